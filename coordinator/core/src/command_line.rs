//! The paths that a command line names, for a command whose account is not declared.
//!
//! No program's options are read. Every word may be a path, and an unknown program may run any of them. So a form that nobody
//! foresaw loses root rather than getting it.

/// They exist to run a command as another account, or in a container.
const ACCOUNT_CHANGERS: [&str; 7] = ["sudo", "doas", "su", "runuser", "docker", "docker-compose", "podman"];

/// They do so only if they are given an account.
const OPTIONAL_CHANGERS: [&str; 8] =
    ["setpriv", "systemd-run", "chroot", "start-stop-daemon", "daemonize", "chpst", "setuidgid", "gosu"];

/// They read, write or print their arguments.
const FILE_TOOLS: &str = "[ basename cat cd chgrp chmod chown cmp cp curl dirname echo for grep head install kill ln ls mkdir mktemp \
    mv pgrep pidof pkill printf readlink rm rmdir rsync sed stat systemctl tail tar tee test touch unzip";

/// In a script, a command follows them.
const KEYWORDS: [&str; 10] = ["if", "then", "elif", "else", "do", "while", "until", "!", "{", "exec"];

const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ksh", "zsh"];

const INTERPRETERS: [&str; 11] =
    ["python", "platform-python", "bun", "php", "node", "ruby", "perl", "java", "dotnet", "pwsh", "deno"];

/// How deep scripts inside scripts are split into commands. Deeper ones are only searched for paths.
const DEPTH_MAX: u8 = 4;

/// What a command may do with a path, the most dangerous first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Usage {
    /// It runs it, or loads code from this directory.
    Program,
    /// An interpreter or a program of the system gets it, and may run it.
    Code,
    /// A program of the site gets it.
    Argument,
    /// An inline shell script gets it as `$1`, and does not run it.
    Parameter,
    /// It reads or writes it.
    Data,
    /// Its output goes there.
    Output,
}

/// What only the host knows.
pub trait Host {
    /// Whether this is the name or number of a user.
    fn is_account(&self, word: &str) -> bool;

    /// The text of a program, if that is a script.
    fn script(&self, program: &str) -> Option<String>;
}

/// What a command names.
#[derive(Debug, Default)]
pub struct Named {
    /// Words and parts of words that may be paths, in their order.
    pub paths: Vec<(String, Usage)>,
    /// It hands something to another account. Those words are left out.
    pub changes_account: bool,
    runs_parameters: bool,
}

fn system_name(program: &str) -> Option<&str> {
    let (directory, name) = program.rsplit_once('/').unwrap_or(("/bin", program));
    ["/bin", "/sbin", "/usr/bin", "/usr/sbin"].contains(&directory).then_some(name)
}

/// Whether a program such as `runuser` can run a command as another account.
pub fn changes_account(program: &str) -> bool {
    is_one_of(program, &ACCOUNT_CHANGERS) || is_one_of(program, &OPTIONAL_CHANGERS)
}

fn is_one_of(program: &str, names: &[&str]) -> bool {
    let local =
        ["/usr/local/bin/", "/snap/bin/"].iter().find_map(|directory| program.strip_prefix(directory));
    local.or(system_name(program)).is_some_and(|name| names.contains(&name))
}

fn is_shell(program: &str) -> bool {
    SHELLS.contains(&program.rsplit('/').next().unwrap_or_default())
}

/// Whether a program such as `/usr/bin/python3.11` runs the code that its arguments name.
pub fn is_interpreter(program: &str) -> bool {
    let name = program.rsplit('/').next().unwrap_or_default();
    is_shell(name) || INTERPRETERS.contains(&name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.'))
}

/// Whether a shell takes this word for `NAME=VALUE`.
pub(crate) fn is_assignment(word: &str) -> bool {
    word.split_once('=').is_some_and(|(name, _)| {
        !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    })
}

/// The parts of a word such as `--path=/a:/b` or `-I/a`.
pub fn parts(word: &str) -> impl Iterator<Item = &str> {
    let parts = word.split(|c: char| c.is_whitespace() || "\"'`=:,@;&|<>()[]".contains(c));
    parts.filter(|part| !part.is_empty()).map(|part| match part.find('/') {
        Some(slash) if part.starts_with('-') => &part[slash..],
        _ => part,
    })
}

/// The words of each command in a script, without their quotes. `>` is a word of its own.
fn commands(script: &str) -> Vec<Vec<String>> {
    let (mut all, mut words, mut word) = (Vec::new(), Vec::new(), String::new());
    let (mut chars, mut quote) = (script.chars(), None);
    while let Some(c) = chars.next() {
        match (c, quote) {
            ('\\', None | Some('"')) => word.extend(chars.next().filter(|c| *c != '\n')),
            ('"' | '\'', None) => quote = Some(c),
            _ if quote == Some(c) => quote = None,
            (_, None) if c.is_whitespace() || ";&|()`<>".contains(c) => {
                words.extend((!word.is_empty()).then(|| std::mem::take(&mut word)));
                words.extend((c == '>').then(|| ">".to_owned()));
                all.extend(";&|()`\n".contains(c).then(|| std::mem::take(&mut words)));
            }
            _ => word.push(c),
        }
    }
    words.extend((!word.is_empty()).then_some(word));
    all.push(words);
    all
}

/// An argument's text before its first command substitution, and the rest.
fn split_at_substitution(word: &str) -> (&str, &str) {
    let first = ["$(", "`"].iter().filter_map(|opening| word.find(opening)).min();
    let (text, rest) = word.split_at(first.unwrap_or(0));
    (text, rest.trim_start_matches('$'))
}

/// How a program uses its arguments.
fn usage_by(program: &str) -> Usage {
    match system_name(program) {
        Some(name) if FILE_TOOLS.split(' ').any(|tool| tool == name) => Usage::Data,
        None if !is_interpreter(program) => Usage::Argument,
        _ => Usage::Code,
    }
}

fn has_parameter(word: &str) -> bool {
    word.split('$').skip(1).any(|rest| {
        rest.trim_start_matches('{').starts_with(|c: char| c.is_ascii_digit() || "@*".contains(c))
    })
}

/// Whether `word` has `rest` run as another account.
fn hands_over(word: &str, usage: Usage, rest: &[String], host: &dyn Host) -> bool {
    let has_changer = |script: String| {
        let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
        lines.flat_map(commands).flatten().any(|word| changes_account(&word))
    };
    if is_one_of(word, &OPTIONAL_CHANGERS) {
        rest.iter().flat_map(|word| parts(word)).any(|part| host.is_account(part))
    } else {
        is_one_of(word, &ACCOUNT_CHANGERS)
            || (usage == Usage::Program
                && system_name(word).is_none()
                && host.script(word).is_some_and(has_changer))
    }
}

impl Named {
    /// Reads a program and its arguments.
    pub fn by(argv: &[String], host: &dyn Host) -> Self {
        let mut named = Self::default();
        named.add_command(argv, host, 0);
        named
    }

    fn add_command(&mut self, words: &[String], host: &dyn Host, depth: u8) {
        let (mut next, mut has_shell, mut previous) = (Usage::Program, false, "");
        for (nth, word) in words.iter().enumerate() {
            let before = std::mem::replace(&mut previous, word);
            let usage = match next {
                _ if word == ">" => continue,
                _ if before == ">" => Usage::Output,
                Usage::Program if KEYWORDS.contains(&word.as_str()) => continue,
                Usage::Program if is_assignment(word) => Usage::Data,
                Usage::Program => std::mem::replace(&mut next, usage_by(word)),
                usage => usage,
            };
            let may_run = usage <= Usage::Code;
            let is_script = word.contains(|c: char| c.is_whitespace() || ";&|(`".contains(c))
                && (may_run || word.contains("$(") || word.contains('`'));
            let is_loaded = may_run && is_interpreter(before);
            self.paths.push((word.clone(), if is_loaded { Usage::Program } else { usage }));
            if is_script && depth < DEPTH_MAX {
                let (text, script) = if may_run { ("", word.as_str()) } else { split_at_substitution(word) };
                self.paths.extend(parts(text).map(|part| (part.to_owned(), usage)));
                commands(script).iter().for_each(|command| self.add_command(command, host, depth + 1));
                if has_shell && !self.runs_parameters {
                    next = Usage::Parameter;
                }
                continue;
            }
            self.paths.extend(parts(word).filter(|part| part != word).map(|part| (part.to_owned(), usage)));
            self.runs_parameters |= (may_run || before == "cd") && has_parameter(word);
            if may_run && hands_over(word, usage, &words[nth + 1..], host) {
                self.changes_account = true;
                return;
            }
            has_shell |= may_run && is_shell(word);
            if may_run && is_interpreter(word) && !is_shell(word) {
                self.paths.push((".".to_owned(), Usage::Program));
            }
        }
    }
}
