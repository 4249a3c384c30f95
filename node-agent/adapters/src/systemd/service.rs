//! How systemd runs a service's commands, as systemd itself tells it.

use super::{
    ask::{ASK_WITHIN, Properties, on_bus, show, show_manager, systemctl},
    environment::{self, Environment, assignments},
    is_guard, manager,
};
use crate::HostCode;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use lockkeeper_agent::host::Failure;
use serde::{Deserialize, Serialize};
use std::{fs, io, path::Path};

/// The kinds of directory that systemd makes for a service, and where.
const DIRECTORIES: [(&str, &str); 5] = [
    ("Runtime", "/run"),
    ("State", "/var/lib"),
    ("Cache", "/var/cache"),
    ("Logs", "/var/log"),
    ("Configuration", "/etc"),
];

const SHOWN: &str = "User,Group,SupplementaryGroups,DynamicUser,UID,UMask,WorkingDirectory,Environment,EnvironmentFiles,\
    PassEnvironment,UnsetEnvironment,RuntimeDirectoryPreserve,ImportCredential,BindPaths,BindReadOnlyPaths,ReadWritePaths,\
    LimitNOFILE,LimitNOFILESoft,RootDirectory,RootImage,PIDFile,ControlGroup,TriggeredBy";

/// One `ExecStartPre=` or `ExecStart=`.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Exec {
    pub argv: Vec<String>,
    pub may_fail: bool,
    pub as_root: bool,
    pub expands: bool,
}

impl Exec {
    /// With its variables filled in.
    pub(crate) fn filled(&self, variables: &Environment) -> Vec<String> {
        if self.expands { environment::expand(&self.argv, variables) } else { self.argv.clone() }
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Source {
    File(String),
    /// It stands in the unit. If it is encrypted, this is what a file would hold.
    Bytes(Vec<u8>),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Credential {
    pub name: String,
    pub source: Source,
    pub is_encrypted: bool,
}

/// A directory that systemd makes.
pub(crate) struct Directory {
    /// Such as `State`.
    pub kind: &'static str,
    pub root: &'static str,
    pub name: String,
    pub mode: u32,
}

impl Directory {
    pub(crate) fn path(&self) -> String {
        format!("{}/{}", self.root, self.name)
    }
}

/// Not `Debug`: it may hold secrets.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Service {
    pub(crate) shown: Properties,
    /// Of systemd.
    pub(crate) version: u32,
    /// What systemd gives to all services, and this one's `PassEnvironment=`.
    inherited: Environment,
    pub(crate) credentials: Vec<Credential>,
    /// Without the boot guard.
    pub(crate) prepare: Vec<Exec>,
    /// Empty on a host without D-Bus, where commands cannot be read exactly.
    pub(crate) start: Vec<Exec>,
    pub(crate) sockets: Vec<Properties>,
    /// Another user runs the command, and must not be given the service's directories.
    pub(crate) is_borrowed: bool,
    /// It may be running, and its directories must stay as they are.
    pub(crate) may_run: bool,
    /// The name by which a command asks for it, which may be an alias.
    pub(crate) asked_as: String,
}

/// The application may have written the file. No command can be given more than its beginning.
fn variables_in(file: &Path) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    io::Read::read_to_end(&mut io::Read::take(fs::File::open(file)?, 8 * crate::spawn::JOB_MAX), &mut text)?;
    Ok(text)
}

/// The elements of an array on the bus.
fn array<I: Iterator<Item = String>, T>(
    words: &mut I,
    mut element: impl FnMut(&mut I) -> Option<T>,
) -> Option<Vec<T>> {
    (0..words.next()?.parse::<usize>().ok()?).map(|_| element(words)).collect()
}

async fn commands(service: &str, name: &str) -> Result<Vec<Exec>, Failure> {
    let (words, has_flags) = match on_bus(service, &format!("{name}Ex")).await? {
        Some(words) => (words, true),
        None => (on_bus(service, name).await?.unwrap_or_default(), false),
    };
    let all = array(&mut words.into_iter(), |words| {
        let program = words.next()?;
        let argv = [program].into_iter().chain(array(words, Iterator::next)?.into_iter().skip(1)).collect();
        let flags = if has_flags { array(words, Iterator::next)? } else { vec![words.next()?] };
        let has = |names: &[&str]| flags.iter().any(|flag| names.contains(&flag.as_str()));
        // How its last run ended.
        words.nth(6)?;
        let (may_fail, as_root) = (has(&["ignore-failure", "true"]), has(&["privileged", "no-setuid"]));
        Some(Exec { argv, may_fail, as_root, expands: !has(&["no-env-expand"]) })
    });
    all.ok_or_else(|| HostCode::ServiceUnknown.failure(format!("the {name} of {service} cannot be read")))
}

async fn credentials(service: &str) -> Result<Vec<Credential>, Failure> {
    let mut all = Vec::<Credential>::new();
    for property in ["LoadCredential", "LoadCredentialEncrypted", "SetCredential", "SetCredentialEncrypted"] {
        let is_encrypted = property.ends_with("Encrypted");
        let found = array(&mut on_bus(service, property).await?.unwrap_or_default().into_iter(), |words| {
            let name = words.next()?;
            let source = if property.starts_with("Load") {
                Source::File(words.next()?)
            } else {
                let bytes = array(words, |words| words.next()?.parse::<u8>().ok())?;
                Source::Bytes(if is_encrypted { STANDARD.encode(bytes).into_bytes() } else { bytes })
            };
            Some(Credential { name, source, is_encrypted })
        });
        for new in found.unwrap_or_default() {
            // One that stands in the unit is the default for a file that is missing.
            let is_missing = |old: &Credential| matches!(&old.source, Source::File(file) if file.starts_with('/') && !Path::new(file).exists());
            all.retain(|old| old.name != new.name || !is_missing(old));
            if all.iter().all(|old| old.name != new.name) {
                all.push(new);
            }
        }
    }
    Ok(all)
}

impl Service {
    pub(crate) async fn read(name: &str) -> Result<Self, Failure> {
        let unknown = |why: &str| HostCode::ServiceUnknown.failure(format!("the unit {name} {why}"));
        let directories =
            DIRECTORIES.map(|(kind, _)| format!("{kind}Directory,{kind}DirectoryMode")).join(",");
        let mut shown =
            show(&[name.to_owned()], &format!("{SHOWN},{directories}")).await?.pop().unwrap_or_default();
        if shown.text("LoadState") != "loaded" {
            return Err(unknown(&format!("is {}", shown.text("LoadState"))));
        }
        let files: Vec<String> =
            shown.all("EnvironmentFiles").filter(|file| !is_guard(file)).map(str::to_owned).collect();
        shown.set("EnvironmentFiles", files);

        let systemd = show_manager("Version,Environment").await?;
        let version =
            systemd.text("Version").split(|c: char| !c.is_ascii_digit()).find_map(|part| part.parse().ok());
        let of_boot = fs::read_to_string("/proc/1/environ").unwrap_or_default();
        let mut passed = assignments(of_boot.split('\0').map(str::to_owned).collect());
        passed.retain(|name, _| shown.list("PassEnvironment").contains(name));
        let inherited = assignments(systemd.list("Environment")).into_iter().chain(passed).collect();

        let sockets: Vec<String> =
            shown.list("TriggeredBy").into_iter().filter(|by| by.ends_with(".socket")).collect();
        let sockets =
            show(&sockets, "ActiveState,Listen,SocketUser,SocketGroup,SocketMode,FileDescriptorName").await?;
        let id = shown.text("Id").to_owned();
        let mut service =
            Self { shown, version: version.unwrap_or_default(), inherited, sockets, ..Self::default() };
        if !Path::new("/run/dbus/system_bus_socket").exists() {
            if systemctl(&["cat"], &[id], ASK_WITHIN).await?.contains("Credential") {
                return Err(unknown(
                    "has credentials, which systemd tells only over D-Bus; install and start dbus",
                ));
            }
            return Ok(service);
        }
        (service.start, service.credentials) = (commands(&id, "ExecStart").await?, credentials(&id).await?);
        let as_root = on_bus(&id, "PermissionsStartOnly").await?.is_some_and(|flag| flag == ["true"]);
        let prepare =
            commands(&id, "ExecStartPre").await?.into_iter().filter(|exec| !is_guard(&exec.argv.join(" ")));
        service.prepare = prepare.map(|exec| Exec { as_root: as_root || exec.as_root, ..exec }).collect();
        Ok(service)
    }

    /// Has `user` run the command, without the environment files that are not safe for it. Returns a note about each such file.
    pub(crate) fn lend(&mut self, user: &str, is_safe: impl Fn(&str) -> bool) -> Vec<String> {
        let (kept, left): (Vec<_>, Vec<_>) =
            self.environment_files().into_iter().partition(|(file, _)| is_safe(file));
        let line = |(file, is_optional)| {
            format!("{file} (ignore_errors={})", if is_optional { "yes" } else { "no" })
        };
        self.shown.set("EnvironmentFiles", kept.into_iter().map(line));
        self.shown.set("User", [user.to_owned()]);
        self.shown.set("Group", []);
        self.shown.set("DynamicUser", []);
        (self.is_borrowed, self.prepare) = (true, Vec::new());
        let note = |(file, _)| format!("{file} is not read for {user}, because another account can write it");
        left.into_iter().filter(|(file, _)| Path::new(file).exists()).map(note).collect()
    }

    pub(crate) fn name(&self) -> &str {
        self.shown.text("Id")
    }

    pub(crate) fn is_dynamic(&self) -> bool {
        self.shown.text("DynamicUser") == "yes"
    }

    /// With a `-` before it if it may be missing; `~` is the user's home.
    pub(crate) fn working_directory(&self) -> String {
        let directory = self.shown.text("WorkingDirectory");
        directory.strip_prefix('!').map_or_else(|| directory.to_owned(), |rest| format!("-{rest}"))
    }

    pub(crate) fn directories(&self) -> Vec<Directory> {
        let of_kind = |(kind, root)| {
            let mode = self.shown.octal(&format!("{kind}DirectoryMode")).unwrap_or(0o755);
            self.shown.list(&format!("{kind}Directory")).into_iter().map(move |name| Directory {
                kind,
                root,
                name,
                mode,
            })
        };
        DIRECTORIES.into_iter().flat_map(of_kind).collect()
    }

    pub(crate) fn credentials_directory(&self) -> Option<String> {
        let has_some = !self.credentials.is_empty() || !self.shown.text("ImportCredential").is_empty();
        has_some.then(|| format!("/run/credentials/{}", self.name()))
    }

    /// Each pattern, and whether it may be missing.
    pub(super) fn environment_files(&self) -> Vec<(String, bool)> {
        let files =
            self.shown.all("EnvironmentFiles").filter_map(|line| line.rsplit_once(" (ignore_errors="));
        files.map(|(file, flag)| (file.to_owned(), flag == "yes)")).collect()
    }

    /// Where its directories are, and its `Environment=`.
    pub(super) fn own_variables(&self) -> Environment {
        let mut all = Environment::new();
        for directory in self.directories() {
            let paths = all.entry(format!("{}_DIRECTORY", directory.kind.to_uppercase())).or_default();
            *paths += &format!("{}{}", if paths.is_empty() { "" } else { ":" }, directory.path());
        }
        all.extend(self.credentials_directory().map(|path| ("CREDENTIALS_DIRECTORY".to_owned(), path)));
        all.extend(assignments(self.shown.list("Environment")));
        all
    }

    /// What a command would get now. `of_user` is what systemd tells it of its account.
    pub(crate) fn environment(&self, of_user: Environment) -> io::Result<Environment> {
        let mut all: Environment = self.inherited.clone().into_iter().chain(of_user).collect();
        all.extend(self.own_variables());
        for (pattern, is_optional) in self.environment_files() {
            let files = glob::glob(&pattern).into_iter().flatten().flatten();
            let texts: Vec<Vec<u8>> =
                files.filter(|file| file.is_file()).filter_map(|file| variables_in(&file).ok()).collect();
            if texts.is_empty() && !is_optional {
                return Err(io::Error::other(format!(
                    "{} needs {pattern}, which cannot be read",
                    self.name()
                )));
            }
            all.extend(texts.iter().flat_map(|text| environment::parse(&String::from_utf8_lossy(text))));
        }
        let unset = self.shown.list("UnsetEnvironment");
        all.retain(|name, value| !unset.contains(name) && !unset.contains(&format!("{name}={value}")));
        Ok(all)
    }

    /// The `ExecStartPre=` that run before another command: all, if they may have to fill a runtime directory for it. systemd has
    /// emptied that at the stop.
    pub(crate) fn preparation_for(&self, argv: &[String]) -> &[Exec] {
        let mut texts =
            [argv, &self.shown.list("Environment"), &self.shown.list("EnvironmentFiles")].concat();
        texts.extend(self.prepare.iter().flat_map(|exec| exec.argv.clone()));
        let is_named = |directory: &Directory| {
            texts.iter().any(|text| text.contains(&directory.path()) || text.contains("RUNTIME_DIRECTORY"))
        };
        let is_needed =
            self.directories().iter().any(|directory| directory.kind == "Runtime" && is_named(directory));
        if is_needed { &self.prepare } else { &[] }
    }

    /// Why its commands do not start the application in a sandbox.
    pub(crate) fn not_started_because(&self) -> Option<&'static str> {
        let mut programs = self.prepare.iter().chain(&self.start).filter_map(|exec| exec.argv.first());
        if self.start.is_empty() {
            return Some("has no ExecStart, or this host has no D-Bus, over which systemd tells it");
        }
        let is_empty =
            self.start.iter().all(|exec| exec.argv.first().is_none_or(|program| program.ends_with("/true")));
        (is_empty || programs.any(|program| manager(program).is_some()))
            .then_some("does not run the application itself")
    }

    /// The addresses of its active sockets: the socket unit, the address, and the kind, such as `Stream`.
    pub(crate) fn listeners(&self) -> impl Iterator<Item = (&Properties, &str, &str)> {
        let active = self.sockets.iter().filter(|socket| socket.text("ActiveState") == "active");
        active.flat_map(|socket| {
            let addresses = socket.all("Listen").filter_map(|line| line.strip_suffix(')')?.rsplit_once(" ("));
            addresses.map(move |(address, kind)| (socket, address, kind))
        })
    }

    /// A setting that a sandbox cannot supply.
    pub(crate) fn needs_systemd(&self) -> Option<String> {
        let setting = ["RootDirectory", "RootImage", "ImportCredential"].into_iter();
        let setting = setting.filter(|name| !self.shown.text(name).is_empty()).map(|name| format!("{name}="));
        let is_plain =
            |address: &str| address.starts_with('/') || address.parse::<std::net::SocketAddr>().is_ok();
        let socket = self.listeners().filter(|(_, address, kind)| *kind != "Stream" || !is_plain(address));
        setting.chain(socket.map(|(_, address, kind)| format!("the socket {address} ({kind})"))).next()
    }
}
