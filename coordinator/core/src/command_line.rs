//! What the words of a command line say about it.

/// They exist to run a command as another account, or in a container.
const ACCOUNT_CHANGERS: [&str; 7] = ["sudo", "doas", "su", "runuser", "docker", "docker-compose", "podman"];

/// They do so only if they are given an account.
const OPTIONAL_CHANGERS: [&str; 8] =
    ["setpriv", "systemd-run", "chroot", "start-stop-daemon", "daemonize", "chpst", "setuidgid", "gosu"];

const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ksh", "zsh"];

const INTERPRETERS: [&str; 11] =
    ["python", "platform-python", "bun", "php", "node", "ruby", "perl", "java", "dotnet", "pwsh", "deno"];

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

pub fn is_assignment(word: &str) -> bool {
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

/// Whether the first word runs the others as another account. `is_account` tells the name or number of a user.
pub fn hands_over(words: &[&str], is_account: impl Fn(&str) -> bool) -> bool {
    let Some((program, rest)) = words.split_first() else { return false };
    is_one_of(program, &ACCOUNT_CHANGERS)
        || (is_one_of(program, &OPTIONAL_CHANGERS) && rest.iter().any(|word| is_account(word)))
}
