//! The two modes, and the private copies of files that a launch makes.

use super::{Command, Launch, VARIABLE, by_systemd, here};
use crate::{
    exec::account::RunAs,
    spawn::{blocking::run, starting::adopt_orphans},
    systemd::{self, environment::Environment, service::Service, transient},
    trusted,
};
use lockkeeper_core::decode;
use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};
use serde::de::DeserializeOwned;
use std::{
    fs,
    io::{self, Read as _, Write as _},
    os::{
        fd::AsRawFd as _,
        unix::{fs::chroot, process::CommandExt as _},
    },
    process::ExitCode,
};

/// The longest configuration file that gets a temporary login, in bytes.
const FILE_MAX: u64 = 16 << 20;

/// In memory. Below it are the copies that commands get.
pub(super) const SCRATCH: &str = "/run/lockkeeper-commands";

pub(crate) fn order<T: DeserializeOwned>() -> io::Result<T> {
    // The parser's text could quote a secret.
    serde_json::from_slice(std::env::var_os(VARIABLE).unwrap_or_default().as_encoded_bytes())
        .map_err(|_| io::Error::other(format!("{VARIABLE} cannot be read")))
}

/// Names a file in an error.
pub(super) fn about(path: &str) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::other(format!("{path}: {error}"))
}

/// `--launch`: ends as the command does.
pub(crate) fn launch() -> io::Result<ExitCode> {
    let mut launch: Launch = order()?;
    if !launch.unit.is_empty() {
        let mut service = launch.service.take().map_or_else(|| read(&launch.unit), Ok)?;
        service.prepare.clear();
        service.may_run = true;
        if let RunAs::User(user) = &launch.run_as {
            // Standard output may be the command's answer.
            let notes = super::like_service::lend(&mut service, user)?;
            notes.iter().try_for_each(|note| writeln!(io::stderr(), "lockkeeper: {note}"))?;
        }
        launch.service = Some(service);
    }
    launch.notes.iter().try_for_each(|note| writeln!(io::stdout(), "lockkeeper: {note}"))?;
    match &launch.service {
        Some(service)
            if !launch.stays_here && systemd::is_running() && service.version >= transient::SINCE =>
        {
            by_systemd::run(launch.clone(), service)
        }
        _ => here::run(launch),
    }
}

fn read(unit: &str) -> io::Result<Service> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(Service::read(unit)).map_err(|failure| io::Error::other(failure.message()))
}

/// `--as-user`: returns only if the command cannot be started.
pub(crate) fn as_user() -> io::Result<ExitCode> {
    order::<Command>()?.replace_process()
}

impl Command {
    pub(super) fn replace_process(self) -> io::Result<ExitCode> {
        let (program, arguments) =
            self.argv.split_first().ok_or_else(|| io::Error::other("the command is empty"))?;
        if self.adopts_orphans {
            adopt_orphans()?;
        }
        if !self.root.is_empty() {
            chroot(&self.root)?;
            std::env::set_current_dir("/")?;
        }
        if let Some(identity) = self
            .identity
            .filter(|identity| Uid::effective().is_root() || identity.uid != Uid::effective().as_raw())
        {
            setgroups(&identity.groups.into_iter().map(Gid::from_raw).collect::<Vec<_>>())?;
            setgid(Gid::from_raw(identity.gid))?;
            setuid(Uid::from_raw(identity.uid))?;
        }
        match self.dir.strip_prefix('-') {
            Some(optional) => drop(std::env::set_current_dir(optional)),
            None if self.dir.is_empty() => {}
            None => std::env::set_current_dir(std::path::Path::new("/").join(&self.dir))
                .map_err(about(&self.dir))?,
        }
        let mut command = std::process::Command::new(program);
        let base = match self.base {
            Some(base) => {
                command.env_clear().envs(&base);
                base
            }
            None => {
                command.env_remove(VARIABLE);
                own_environment()
            }
        };
        let login = self.login.map(|login| login.substitute().in_environment(&base));
        if let Some(token) = &self.tracer {
            // The tracer's record then says that it has not seen the command.
            let _goes_on_untraced = crate::exec::traced::meeting::await_tracer(token);
        }
        Err(about(program)(command.args(arguments).envs(login.unwrap_or_default()).envs(self.env).exec()))
    }
}

/// This process's variables, without its order.
pub(super) fn own_environment() -> Environment {
    let all = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    all.filter(|(name, _)| name != VARIABLE).collect()
}

impl Launch {
    /// Has the command name `copy` wherever it names [`Launch::handed`].
    pub(super) fn hand_over(&mut self, copy: &str) {
        let Some(file) = &self.handed else { return };
        for text in self.command.argv.iter_mut().chain(self.command.env.values_mut()) {
            *text = text.replace(file.as_str(), copy);
        }
    }

    /// Copies [`Launch::files`] into `directory` with the login in them. Returns each file with its copy.
    pub(crate) fn copy_files(&self, directory: &str) -> io::Result<Vec<(String, String)>> {
        let login = self.command.login.clone().unwrap_or_default();
        let copy = |(nth, file): (usize, &String)| {
            let (original, mut bytes) = (trusted::open(file.as_ref()).map_err(about(file))?, Vec::new());
            if (&original).take(FILE_MAX + 1).read_to_end(&mut bytes).map_err(about(file))? as u64 > FILE_MAX
            {
                return Err(io::Error::other(format!("{file} is larger than {FILE_MAX} bytes")));
            }
            let text =
                decode::exact_text(&bytes).map_err(|why| io::Error::other(format!("{file}: {why}")))?;
            let text = login.substitute().in_text(&text).ok_or_else(|| {
                let database = &login.database;
                io::Error::other(format!(
                    "no login for {database} was recognised in {file}; pass it with upgrade.environment"
                ))
            })?;
            // From the file that was read, whatever has its name by now.
            let (opened, copy) = (
                format!("/proc/{}/fd/{}", std::process::id(), original.as_raw_fd()),
                format!("{directory}/file-{nth}"),
            );
            run(&["cp", "--attributes-only", "--preserve=all", "--dereference", &opened, &copy])?;
            fs::write(&copy, decode::saved_like(&bytes, text.into_bytes())).map(|()| (file.clone(), copy))
        };
        self.files.iter().enumerate().map(copy).collect()
    }
}
