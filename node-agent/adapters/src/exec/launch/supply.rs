//! What systemd would make for a service: its account, directories, credentials and sockets.

use super::{
    Identity,
    account::{Account, gid_of, uid_of},
    modes::{SCRATCH, about},
};
use crate::{
    spawn::{blocking::run, is_in_sandbox},
    systemd::{
        environment::Environment,
        service::{Service, Source},
    },
};
use rustix::{
    io::{FdFlags, fcntl_setfd},
    process::{Resource, Rlimit, getrlimit, setrlimit, umask},
};
use std::{
    fs, io,
    net::TcpListener,
    os::{
        fd::{AsRawFd as _, OwnedFd},
        unix::{
            fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink},
            net::UnixListener,
        },
    },
    path::Path,
};

/// The last number that systemd gives to a dynamic user.
const DYNAMIC_UID: u32 = 65519;

/// The first socket that a service is given.
const FIRST_SOCKET: i32 = 3;

fn set_mode(path: &str, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).map_err(about(path))
}

/// Mounts an empty directory.
pub(super) fn in_memory(path: &str, mode: u32) -> io::Result<()> {
    fs::create_dir_all(path).map_err(about(path))?;
    run(&["mount", "-t", "tmpfs", "-o", &format!("mode={mode:o}"), "tmpfs", path])
}

pub(super) fn account(service: &Service) -> io::Result<Account> {
    let (user, group) = (service.shown.text("User"), service.shown.text("Group"));
    if service.is_dynamic() && uid_of(user).is_err() {
        if !is_in_sandbox() {
            return Err(io::Error::other(format!(
                "{} has a dynamic user, which only systemd can give",
                service.name()
            )));
        }
        add_dynamic_user(service, user, group)?;
    }
    let mut account = Account::of(
        if user.is_empty() { "0" } else { user },
        group,
        &service.shown.list("SupplementaryGroups"),
    )?;
    if user.is_empty() {
        account.variables.clear();
    }
    Ok(account)
}

/// Only the sandbox's processes see it. It keeps the number that owns its files, so that they need not be copied.
fn add_dynamic_user(service: &Service, user: &str, group: &str) -> io::Result<()> {
    let owners =
        service.directories().into_iter().filter_map(|directory| fs::metadata(directory.path()).ok());
    let mut numbers = owners.map(|found| found.uid()).chain(service.shown.text("UID").parse().ok());
    let uid = numbers.find(|uid| *uid != 0).unwrap_or(DYNAMIC_UID);
    let gid = gid_of(group).unwrap_or(uid);
    let lines = [
        ("passwd", format!("{user}:x:{uid}:{gid}::/:/usr/sbin/nologin")),
        ("group", format!("{group}:x:{gid}:")),
    ];
    for (name, line) in lines {
        let (file, copy) = (format!("/etc/{name}"), format!("{SCRATCH}-{name}"));
        let text = format!("{}\n{line}\n", fs::read_to_string(&file)?.trim_end());
        fs::write(&copy, text)?;
        run(&["mount", "--bind", &copy, &file])?;
    }
    Ok(())
}

pub(super) fn directories(service: &Service, owner: &Identity) -> io::Result<()> {
    for directory in service.directories().iter().filter(|_| !service.is_borrowed) {
        let (is_runtime, mut path) = (directory.kind == "Runtime", directory.path());
        if is_runtime
            && is_in_sandbox()
            && !service.may_run
            && service.shown.text("RuntimeDirectoryPreserve") != "yes"
        {
            // The stop will have removed what the running service has there.
            in_memory(&path, directory.mode)?;
        } else {
            let private = format!("{}/private", directory.root);
            let is_private = service.is_dynamic() && directory.kind != "Configuration" && is_in_sandbox();
            if is_private {
                fs::create_dir_all(&private)?;
                set_mode(&private, 0o755)?;
            }
            if Path::new(&path).exists() {
                continue;
            }
            if is_private {
                let link = std::mem::replace(&mut path, format!("{private}/{}", directory.name));
                fs::create_dir_all(Path::new(&link).parent().unwrap_or(Path::new("/")))?;
                symlink(&path, link)?;
            }
            fs::create_dir_all(&path).map_err(about(&path))?;
            set_mode(&path, directory.mode)?;
        }
        if directory.kind != "Configuration" {
            lchown(&path, Some(owner.uid), Some(owner.gid))?;
        }
    }
    binds(service)
}

fn binds(service: &Service) -> io::Result<()> {
    for (setting, mode) in [("BindPaths", "rw"), ("BindReadOnlyPaths", "ro")] {
        for bind in service.shown.list(setting) {
            let mut parts = bind.trim_start_matches('-').split(':');
            let (Some(from), Some(to)) = (parts.next(), parts.next()) else { continue };
            match (fs::metadata(from), Path::new(to)) {
                (Err(_), _) if bind.starts_with('-') => continue,
                (found, to) if !to.exists() => {
                    let is_directory = found.map_err(about(from))?.is_dir();
                    fs::create_dir_all(to.parent().filter(|_| !is_directory).unwrap_or(to))?;
                    if !is_directory {
                        fs::write(to, "")?;
                    }
                }
                _ => {}
            }
            run(&["mount", "--rbind", "-o", mode, from, to])?;
        }
    }
    Ok(())
}

pub(super) fn credentials(service: &Service, owner: &Identity) -> io::Result<()> {
    let Some(directory) = service.credentials_directory().filter(|_| !service.credentials.is_empty()) else {
        return Ok(());
    };
    in_memory(&directory, 0o500)?;
    for credential in &service.credentials {
        let (path, plain) = (format!("{directory}/{}", credential.name), format!("{directory}/.plain"));
        let content = match &credential.source {
            Source::Bytes(bytes) => bytes.clone(),
            Source::File(file) => {
                let store = if credential.is_encrypted { "credstore.encrypted" } else { "credstore" };
                let places = ["/etc", "/run", "/usr/lib"].map(|top| Path::new(top).join(store).join(file));
                match places.iter().find(|place| place.exists()) {
                    // systemd leaves out one that is named without a path and not found.
                    None if !file.starts_with('/') => continue,
                    found => fs::read(found.unwrap_or(&places[0])).map_err(about(file))?,
                }
            }
        };
        fs::write(&path, content)?;
        if credential.is_encrypted {
            run(&["systemd-creds", "decrypt", &format!("--name={}", credential.name), &path, &plain])?;
            fs::rename(&plain, &path)?;
        }
        set_mode(&path, 0o400)?;
        lchown(&path, Some(owner.uid), None)?;
    }
    lchown(&directory, Some(owner.uid), None)
}

/// The umask and the number of open files.
pub(super) fn limits(service: &Service) {
    umask(rustix::fs::Mode::from_raw_mode(service.shown.octal("UMask").unwrap_or(0o022)));
    let [current, maximum] =
        ["LimitNOFILESoft", "LimitNOFILE"].map(|name| service.shown.text(name).parse().ok());
    if setrlimit(Resource::Nofile, Rlimit { current, maximum }).is_err() {
        let most = getrlimit(Resource::Nofile).maximum;
        let _stays_the_agents =
            setrlimit(Resource::Nofile, Rlimit { current: current.min(most).or(most), maximum: most });
    }
}

/// Opens its sockets for the program that this process becomes, and returns them with the variables that tell of them.
pub(super) fn sockets(service: &Service) -> io::Result<(Vec<OwnedFd>, Environment)> {
    let (mut open, mut names) = (Vec::<OwnedFd>::new(), Vec::new());
    for ((unit, address, _), number) in service.listeners().zip(FIRST_SOCKET..) {
        let socket: OwnedFd = if address.starts_with('/') {
            let mask = umask(rustix::fs::Mode::from_raw_mode(0o022));
            fs::create_dir_all(Path::new(address).parent().unwrap_or(Path::new("/")))?;
            umask(mask);
            let _of_the_live_one = fs::remove_file(address);
            let socket = UnixListener::bind(address).map_err(about(address))?;
            set_mode(address, unit.octal("SocketMode").unwrap_or(0o666))?;
            let (user, group) = (unit.text("SocketUser"), unit.text("SocketGroup"));
            let owner = Account::of(if user.is_empty() { "0" } else { user }, group, &[])?.identity;
            lchown(address, Some(owner.uid), Some(owner.gid))?;
            socket.into()
        } else {
            let without_ipv6 = |_| TcpListener::bind(address.replace("[::]", "0.0.0.0"));
            TcpListener::bind(address).or_else(without_ipv6).map_err(about(address))?.into()
        };
        if socket.as_raw_fd() != number {
            return Err(io::Error::other(format!(
                "descriptor {number} is not free for the socket {address}"
            )));
        }
        fcntl_setfd(&socket, FdFlags::empty())?;
        open.push(socket);
        names.push(unit.text("FileDescriptorName"));
    }
    let variables = [
        ("LISTEN_PID", std::process::id().to_string()),
        ("LISTEN_FDS", open.len().to_string()),
        ("LISTEN_FDNAMES", names.join(":")),
    ];
    let variables = variables
        .into_iter()
        .filter(|_| !open.is_empty())
        .map(|(name, value)| (name.to_owned(), value))
        .collect();
    Ok((open, variables))
}
