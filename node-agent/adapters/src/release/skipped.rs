//! Keeps a package's script from migrating. Every member installs the package while the database is locked, and so does a
//! rollback; the migration is a step of its own.
//!
//! In this process's mounts alone, a script takes the place of the migration's program and passes on all other calls.

use super::remove;
use crate::exec::blocking::{ask, run};
use std::{fs, io, path::Path};

pub(super) struct Skipped {
    program: String,
    /// Beside the program, which may look for its files from there.
    original: String,
    script: String,
}

/// The arguments that tell the migration from other calls: its plain words, else its first option.
fn telling(arguments: &[String]) -> Vec<&String> {
    let fixed = arguments.iter().filter(|word| !word.contains(['/', '{', '=', '.']));
    let (options, words): (Vec<_>, Vec<_>) = fixed.partition(|word| word.starts_with('-'));
    match options.iter().find(|option| option.contains("migrat")).or(options.first()) {
        Some(option) if words.is_empty() => vec![option],
        None if words.is_empty() => arguments.iter().take(1).collect(),
        _ => words,
    }
}

impl Skipped {
    /// None if this version has no such program, or it is a shell.
    pub(super) fn begin(command: &[String]) -> io::Result<Option<Self>> {
        let Some((program, arguments)) = command.split_first() else { return Ok(None) };
        let found = ask(&["sh", "-c", "command -v \"$0\"", program]).and_then(fs::canonicalize).ok();
        let Some(path) =
            found.filter(|path| !["sh", "dash", "bash"].iter().any(|shell| path.ends_with(shell)))
        else {
            return Ok(None);
        };
        let program = path.display().to_string();
        let [original, script] = ["original", "skip"].map(|name| format!("{program}.lockkeeper-{name}"));
        let quoted = |word: &str| shlex::try_quote(word).map(String::from).map_err(io::Error::other);
        let mut text = "#!/bin/bash\n".to_owned();
        for word in telling(arguments) {
            text += &format!(
                "[[ \" $* \" = *{}* ]] || exec -a \"$0\" {} \"$@\"\n",
                quoted(&format!(" {word} "))?,
                quoted(&original)?
            );
        }
        text += "echo \"lockkeeper: skipped the migration by $0; it is a step of its own\" >&2\n";
        [&original, &script].iter().try_for_each(|left| remove(Path::new(left)))?;
        fs::hard_link(&program, &original)?;
        fs::write(&script, text)?;
        lockkeeper_platform::fs::set_mode(Path::new(&script), 0o755)?;
        run(&["mount", "--bind", &script, &program])?;
        Ok(Some(Self { program, original, script }))
    }

    pub(super) fn end(self) -> io::Result<()> {
        run(&["umount", "--lazy", &self.program])?;
        [self.original, self.script].iter().try_for_each(fs::remove_file)
    }
}
