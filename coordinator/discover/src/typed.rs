//! What a typed answer means: the same as in a shell, or it is refused.

use lockkeeper_core::{command_line::is_assignment, profile::template::Template};

/// The last parts of the keys that hold a command.
const COMMAND_KEYS: &str =
    "command until_command install start stop status read write run proof smoke patch pooler_reset";

/// First words that only a shell understands.
const BUILT_INS: [&str; 9] = ["cd", ".", "exec", "eval", "export", "umask", "ulimit", "command", "!"];

/// `/bin/sh` may read these differently from bash.
const BASH_ONLY: [&str; 7] = ["&>", "|&", "<(", ">(", "<<<", "[[", "$'"];

pub(super) fn is_command(key: &str) -> bool {
    COMMAND_KEYS.split(' ').any(|name| key.rsplit('.').next() == Some(name))
}

/// The line with `_` for each character that quotes or a backslash protect.
fn unprotected(line: &str) -> String {
    let (mut quote, mut is_escaped) = (None, false);
    let mask = |c: char| {
        match (c, quote) {
            _ if is_escaped => is_escaped = false,
            ('\\', None | Some('"')) => is_escaped = true,
            ('"' | '\'', None) => {
                quote = Some(c);
                return c;
            }
            _ if quote == Some(c) => quote = None,
            (_, None) | ('$' | '`', Some('"')) => return c,
            _ => {}
        }
        '_'
    };
    line.chars().map(mask).collect()
}

fn has_brace_expansion(bare: &str) -> bool {
    let mut insides = bare.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    insides.any(|inside| !inside.contains(' ') && (inside.contains(',') || inside.contains("..")))
}

/// Whether a shell would do more with the line than split it into words.
pub(super) fn has_shell_syntax(line: &str) -> bool {
    let bare = unprotected(line);
    bare.contains(|c| "|&;<>()$`*?[\n".contains(c))
        || bare.split_whitespace().any(|word| word.starts_with('~'))
        || has_brace_expansion(&bare)
}

fn split(line: &str) -> Result<Vec<String>, &'static str> {
    let words = shlex::split(line).ok_or("has an open quote")?;
    if words.is_empty() { Err("is only a comment") } else { Ok(words) }
}

/// The items of a list that is no command.
pub(super) fn words(line: &str) -> Result<Vec<String>, &'static str> {
    if has_shell_syntax(line) {
        return Err(
            "is a list that no shell will read; write each item out, and put special characters in single quotes",
        );
    }
    split(line)
}

/// A program and its arguments, or `/bin/sh -c LINE` if the line needs a shell.
pub(super) fn command(line: &str) -> Result<Vec<String>, &'static str> {
    let (words, bare) = (split(line)?, unprotected(line));
    let has_source =
        bare.split([';', '&', '|', '(']).any(|command| command.trim_start().starts_with("source "));
    if has_source || has_brace_expansion(&bare) || BASH_ONLY.iter().any(|syntax| bare.contains(syntax)) {
        return Err("needs bash; type bash -c 'COMMAND'");
    }
    if bare.starts_with(['&', '|', ';']) || bare.ends_with(['|', '<', '>']) || bare.ends_with("&&") {
        return Err("is not a complete command");
    }
    if ["&&", ">&", "<&"].iter().fold(bare.clone(), |rest, other| rest.replace(other, "")).contains('&') {
        return Err(
            "would leave a command in the background, where its failure is not seen; put & in quotes, or use &&",
        );
    }
    let is_placeholder =
        |name: &str| !Template::parse(&format!("{{{name}}}")).is_ok_and(|text| text.slots().next().is_none());
    if line.split("${").skip(1).filter_map(|rest| rest.split_once('}')).any(|(name, _)| is_placeholder(name))
    {
        return Err("has ${name}, which would be read as the placeholder {name}; write $name or {name}");
    }
    let first = bare.split_whitespace().next().unwrap_or_default();
    let needs_shell = has_shell_syntax(line) || is_assignment(first) || BUILT_INS.contains(&first);
    Ok(if needs_shell { ["/bin/sh", "-c", line].map(str::to_owned).into() } else { words })
}
