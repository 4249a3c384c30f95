//! What systemd would start, read from the unit: for a sandbox, which reaches no service manager, and for a migration.

use crate::exec::{Job, direct};
use lockkeeper_core::{
    plan::action::{CommandSpec, SwitchRelease},
    time::Millis,
};
use std::{collections::BTreeMap, path::Path};

const ASK_WITHIN: Millis = Millis::from_secs(20);

/// They have a daemon outside of the sandbox start the application.
const MANAGERS: [&str; 9] =
    ["systemctl", "service", "supervisorctl", "docker", "docker-compose", "podman", "sv", "snap", "ssh"];

/// Beginnings of the settings that give a service what only systemd can.
const NEED_SYSTEMD: [&str; 9] = [
    "DynamicUser",
    "RootDirectory",
    "RootImage",
    "LoadCredential",
    "SetCredential",
    "ImportCredential",
    "BindPaths",
    "BindReadOnlyPaths",
    "Sockets",
];

fn manager(word: &str) -> Option<&str> {
    let name = ["/usr/local/bin/", "/usr/bin/", "/usr/sbin/", "/bin/", "/sbin/", ""]
        .iter()
        .find_map(|place| word.strip_prefix(place))?;
    MANAGERS.contains(&name).then_some(name)
}

/// What a service manager would run for `start`, or why that is not known; none if `start` runs the application itself.
pub(super) async fn job(start: &CommandSpec, switches: &[SwitchRelease]) -> Option<Result<Job, String>> {
    let words =
        start.argv.iter().flat_map(|word| word.split_whitespace()).filter(|word| !word.starts_with('-'));
    let words: Vec<&str> = words
        .skip_while(|word| {
            ["sudo", "env", "sh", "bash"].iter().any(|wrapper| Path::new(word).ends_with(wrapper))
        })
        .collect();
    let (program, rest) = words.split_first()?;
    Some(match (manager(program)?, rest) {
        ("systemctl", ["start" | "restart", unit]) | ("service", [unit, "start" | "restart"]) => {
            read(unit, switches).await.map_err(|why| format!("the unit {unit} {why}"))
        }
        (manager, _) => Err(format!("{manager} starts it")),
    })
}

pub(super) async fn printed(argv: &[&str]) -> Result<String, String> {
    let result =
        direct::run(&Job::look(argv.iter().map(|word| (*word).to_owned()).collect(), ASK_WITHIN)).await;
    result
        .and_then(|result| result.judge(&argv.join(" "), &[]).map(|()| result.stdout))
        .map_err(|failure| format!("cannot be read: {}", failure.text))
}

/// A unit, and the line of its user in the password file.
async fn load(name: &str, user: &str) -> Result<(Unit, String), String> {
    let mut text = if name.is_empty() { String::new() } else { printed(&["systemctl", "cat", name]).await? };
    if !user.is_empty() {
        text += &format!("\n[Service]\nUser={user}\nGroup=\n");
    }
    let mut unit = Unit::parse(name, &text);
    let account =
        printed(&["getent", "passwd", unit.values("User")?.last().map_or("root", String::as_str)]).await?;
    if let Some(groups) = unit.settings.get_mut("SupplementaryGroups") {
        groups.push(printed(&["id", "-Gn", account.split(':').next().unwrap_or_default()]).await?);
    }
    Ok((unit, account))
}

/// How a unit's commands are run.
#[derive(Default)]
pub(super) struct Context {
    pub env: BTreeMap<String, String>,
    pub dir: String,
    /// Stands before a command, to run it as the unit's user.
    pub as_user: Vec<String>,
    /// Its `ExecStart`; empty if that cannot be read.
    pub start: Vec<String>,
}

/// The context of a unit, perhaps with another user.
pub(super) async fn context(name: &str, user: &str) -> Result<Context, String> {
    if name.is_empty() && user.is_empty() {
        return Ok(Context::default());
    }
    let read = load(name, user)
        .await
        .and_then(|(unit, account)| unit.context(&account, |file| std::fs::read_to_string(file).ok()));
    read.map_err(|why| format!("the unit {name} {why}"))
}

pub(super) async fn read(name: &str, switches: &[SwitchRelease]) -> Result<Job, String> {
    let (unit, account) = load(name, "").await?;
    unit.job(&account, |file| {
        let switched = switches.iter().find_map(|switch| {
            Some(Path::new(&switch.directory).join(Path::new(file).strip_prefix(&switch.link).ok()?))
        });
        std::fs::read_to_string(switched.unwrap_or_else(|| file.into())).ok()
    })
}

/// The `[Service]` sections of a unit and its drop-ins.
struct Unit {
    name: String,
    settings: BTreeMap<String, Vec<String>>,
}

fn lines(text: &str) -> Vec<String> {
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])).collect();
    lines.join("\n").replace("\\\n", " ").lines().map(str::to_owned).collect()
}

fn words(text: &str) -> Result<Vec<String>, String> {
    shlex::split(text).ok_or_else(|| "has an unterminated quote".to_owned())
}

impl Unit {
    fn parse(name: &str, text: &str) -> Self {
        let (mut settings, mut inside) = (BTreeMap::<String, Vec<String>>::new(), false);
        for line in lines(text) {
            match line.split_once('=').map(|(key, value)| (key.trim(), value.trim())) {
                _ if line.starts_with('[') => inside = line == "[Service]",
                Some((key, "")) if inside => drop(settings.remove(key)),
                Some((key, value)) if inside => {
                    settings.entry(key.to_owned()).or_default().push(value.to_owned())
                }
                _ => {}
            }
        }
        Self { name: name.trim_end_matches(".service").to_owned(), settings }
    }

    /// With the specifiers filled in.
    fn values(&self, key: &str) -> Result<Vec<String>, String> {
        let (prefix, instance) = self.name.split_once('@').unwrap_or((&self.name, ""));
        let known = [
            ("%n", "%N.service"),
            ("%N", &self.name),
            ("%p", prefix),
            ("%i", instance),
            ("%t", "/run"),
            ("%S", "/var/lib"),
            ("%L", "/var/log"),
            ("%E", "/etc"),
        ];
        let filled = |value: &String| {
            let parts: Vec<String> = value
                .split("%%")
                .map(|part| {
                    known.iter().fold(part.to_owned(), |part, (short, long)| part.replace(short, long))
                })
                .collect();
            if parts.iter().any(|part| part.contains('%')) {
                Err(format!("has an unknown specifier in {key}"))
            } else {
                Ok(parts.join("%"))
            }
        };
        self.settings.get(key).into_iter().flatten().map(filled).collect()
    }

    fn environment(&self, file: impl Fn(&str) -> Option<String>) -> Result<BTreeMap<String, String>, String> {
        let mut env = BTreeMap::new();
        for (kind, root) in [
            ("Runtime", "/run"),
            ("State", "/var/lib"),
            ("Cache", "/var/cache"),
            ("Logs", "/var/log"),
            ("Configuration", "/etc"),
        ] {
            let paths: Vec<String> = words(&self.values(&format!("{kind}Directory"))?.join(" "))?
                .iter()
                .map(|name| format!("{root}/{name}"))
                .collect();
            env.extend(
                (!paths.is_empty()).then(|| (format!("{}_DIRECTORY", kind.to_uppercase()), paths.join(":"))),
            );
        }
        let assigned = words(&self.values("Environment")?.join(" "))?;
        env.extend(
            assigned
                .iter()
                .filter_map(|word| word.split_once('='))
                .map(|(key, value)| (key.to_owned(), value.to_owned())),
        );
        for path in self.values("EnvironmentFile")? {
            let text = file(path.trim_start_matches('-')).or_else(|| path.starts_with('-').then(String::new));
            for line in lines(&text.ok_or_else(|| format!("needs {path}, which cannot be read"))?) {
                let Some((key, value)) = line.split_once('=').map(|(key, value)| (key.trim(), value.trim()))
                else {
                    continue;
                };
                env.insert(
                    key.to_owned(),
                    if value.starts_with(['"', '\'']) { words(value)?.join(" ") } else { value.to_owned() },
                );
            }
        }
        Ok(env)
    }

    fn context(&self, account: &str, file: impl Fn(&str) -> Option<String>) -> Result<Context, String> {
        let [user, _, _, group, _, home, _] = account.split(':').collect::<Vec<_>>()[..] else {
            return Err("has an unknown user".to_owned());
        };
        let mut env: BTreeMap<String, String> = [("USER", user), ("LOGNAME", user), ("HOME", home)]
            .map(|(key, value)| (key.into(), value.into()))
            .into();
        env.extend(self.environment(file)?);
        let group = self.values("Group")?.pop().unwrap_or_else(|| group.to_owned());
        let groups = match words(&self.values("SupplementaryGroups")?.join(" "))?.join(",") {
            more if more.is_empty() => "--init-groups".to_owned(),
            more => format!("--groups={more}"),
        };
        let as_user =
            ["/usr/bin/setpriv".to_owned(), format!("--reuid={user}"), format!("--regid={group}"), groups];
        let dir = self.values("WorkingDirectory")?.pop().unwrap_or_default();
        let dir = match dir.trim_start_matches('-') {
            "~" => home,
            dir => dir,
        }
        .to_owned();
        let start = self.values("ExecStart").and_then(|lines| {
            expanded(words(lines.last().map_or("", |line| line.trim_start_matches(['-', '+', '!'])))?, &env)
        });
        Ok(Context { env, dir, as_user: as_user.into(), start: start.unwrap_or_default() })
    }

    /// `account` is its user's line of `/etc/passwd`.
    fn job(&self, account: &str, file: impl Fn(&str) -> Option<String>) -> Result<Job, String> {
        if let Some(key) =
            self.settings.keys().find(|key| NEED_SYSTEMD.iter().any(|word| key.starts_with(word)))
        {
            return Err(format!("has {key}"));
        }
        let Context { env, dir, as_user, .. } = self.context(account, file)?;
        let prepared_by_root = self
            .values("PermissionsStartOnly")?
            .pop()
            .is_some_and(|flag| ["true", "yes", "on", "1"].contains(&flag.as_str()));
        let mut script = vec!["set -e".to_owned()];
        for file in self.values("PIDFile")? {
            script.push(quoted(&["/bin/rm".to_owned(), "-f".to_owned(), file])?);
        }
        for key in ["ExecStartPre", "ExecStart"] {
            for line in self.values(key)? {
                let (flags, command) = line.split_at(line.find(|c| !"-+!:@".contains(c)).unwrap_or_default());
                let mut argv =
                    if flags.contains(':') { words(command)? } else { expanded(words(command)?, &env)? };
                if flags.contains('@')
                    || argv
                        .first()
                        .is_none_or(|program| manager(program).is_some() || program.ends_with("/true"))
                {
                    return Err("does not run the application itself".to_owned());
                }
                if !(flags.contains(['+', '!']) || prepared_by_root && key == "ExecStartPre") {
                    argv.splice(..0, as_user.clone());
                }
                script.push(quoted(&argv)? + if flags.contains('-') { " || true" } else { "" });
            }
        }
        if !self.settings.contains_key("ExecStart") {
            return Err("has no ExecStart".to_owned());
        }

        Ok(Job { env, dir, shell: true, ..Job::look(vec![script.join("\n")], ASK_WITHIN) })
    }
}

pub(super) fn quoted(argv: &[String]) -> Result<String, String> {
    shlex::try_join(argv.iter().map(String::as_str)).map_err(|error| error.to_string())
}

/// `$NAME` as a word of its own is split into words; `${NAME}` is not.
fn expanded(argv: Vec<String>, env: &BTreeMap<String, String>) -> Result<Vec<String>, String> {
    let value = |name: &str| env.get(name).map_or("", String::as_str);
    let braced = regex::Regex::new(r"\$\$|\$\{(\w+)\}").map_err(|error| error.to_string())?;
    let mut all = Vec::new();
    for word in argv {
        match word.strip_prefix('$').filter(|name| !name.starts_with(['{', '$'])) {
            Some(name) => all.extend(words(value(name))?),
            None => all.push(
                braced
                    .replace_all(&word, |found: &regex::Captures<'_>| {
                        found.get(1).map_or("$", |name| value(name.as_str()))
                    })
                    .into_owned(),
            ),
        }
    }
    Ok(all)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    const NOBODY: &str = "nobody:x:65534:65534::/nonexistent:/bin/false";

    #[tokio::test]
    async fn a_unit_runs_as_its_user_with_its_environment_and_its_drop_ins() {
        let text = "[Service]\nUser=nobody\nWorkingDirectory=/usr\nEnvironment=\"A=a b\" B=old\nEnvironmentFile=/env\nEnvironmentFile=-/gone\n\
                    ExecStartPre=-/bin/false\nExecStartPre=+id -u\nExecStartPre=id -u\nExecStartPre=pwd\nExecStart=/bin/false\n\
                    # drop-in\n[Service]\nExecStart=\nExecStart=printf <%%s> $A \\\n ${A} ${B} %i '$$(id)'\n";
        let job = Unit::parse("web@one.service", text)
            .job(NOBODY, |file| (file == "/env").then(|| "# B=no\nB='x; y'\n".into()))
            .unwrap();
        assert_eq!(direct::run(&job).await.unwrap().stdout, "0\n65534\n/usr\n<a><b><a b><x; y><one><$(id)>");
    }

    #[test]
    fn what_only_systemd_can_start_is_not_guessed() {
        for service in [
            "",
            "ExecStart=/usr/bin/podman run x",
            "ExecStart=/a %H",
            "ExecStart=/a\nDynamicUser=yes",
            "ExecStart=/a\nEnvironmentFile=/gone",
        ] {
            assert!(
                Unit::parse("web", &format!("[Service]\n{service}")).job(NOBODY, |_| None).is_err(),
                "{service}"
            );
        }
    }
}
