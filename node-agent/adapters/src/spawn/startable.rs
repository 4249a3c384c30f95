//! Whether the system would start a program, told without starting it. What works when a person types it can fail here: a shell
//! also runs scripts that have no first line, and forgives much.

use super::{SEARCH_PATH, Tool};
use std::{
    fs::File,
    io::Read,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

/// As much of a program's beginning as Linux reads of a script's first line.
const HEAD: u64 = 256;

/// Why the system would refuse it. One that cannot be read may be in order.
pub fn startable(program: &str) -> Result<(), String> {
    let path = if program.contains('/') {
        // Commands begin in this directory.
        Path::new("/").join(program)
    } else {
        Tool::find(program).ok_or_else(|| format!("{program} was not found in {SEARCH_PATH}"))?
    };
    let told = path.display();
    let meta = path.metadata().map_err(|error| format!("{told}: {error}"))?;
    if !meta.is_file() {
        return Err(format!("{told} is not a file"));
    }
    if meta.permissions().mode() & 0o111 == 0 {
        return Err(format!("{told} is not executable: chmod +x {told}"));
    }
    match head(&path) {
        Some(head) => script(&head).map_err(|why| format!("{told} {why}")),
        None => Ok(()),
    }
}

fn head(path: &PathBuf) -> Option<Vec<u8>> {
    let mut head = Vec::new();
    File::open(path).ok()?.take(HEAD).read_to_end(&mut head).ok()?;
    Some(head)
}

/// Of a program in machine code nothing can be said.
fn script(head: &[u8]) -> Result<(), String> {
    if head.contains(&0) {
        return Ok(());
    }
    let text = String::from_utf8_lossy(head);
    let first = text.split('\n').next().unwrap_or_default();
    let Some(interpreter) = first.strip_prefix("#!") else {
        return Err("has no first line such as #!/bin/sh, so only a shell would run it".to_owned());
    };
    if first.ends_with('\r') {
        return Err("has Windows line endings, which break its #! line: sed -i 's/\\r$//' FILE".to_owned());
    }
    let interpreter = interpreter.split_whitespace().next().unwrap_or_default();
    if Path::new(interpreter).exists() {
        Ok(())
    } else {
        Err(format!("begins with #!{interpreter}, which does not exist"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_startable_by_its_mode_and_its_first_line() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("stop.sh");
        let tried = |text: &str, mode: u32| {
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(&path, PermissionsExt::from_mode(mode)).unwrap();
            startable(path.to_str().unwrap())
        };
        assert_eq!(tried("#!/bin/sh -e\nexit 0\n", 0o755), Ok(()));
        for (text, mode, why) in [
            ("#!/bin/sh\n", 0o644, "chmod +x"),
            ("#!/bin/sh\r\nexit 0\r\n", 0o755, "Windows line endings"),
            ("#!/no/such/bash\n", 0o755, "#!/no/such/bash, which does not exist"),
            ("exit 0\n", 0o755, "no first line"),
            ("\u{feff}#!/bin/sh\n", 0o755, "no first line"),
        ] {
            let refused = tried(text, mode).unwrap_err();
            assert!(refused.contains(why), "{text:?}: {refused}");
            // The system says so too.
            assert!(std::process::Command::new(&path).status().is_err(), "{text:?}");
        }
        assert_eq!(startable("sh"), Ok(()), "machine code, by the search path");
        assert!(startable("no-such-program").is_err() && startable("/bin").is_err());
    }
}
