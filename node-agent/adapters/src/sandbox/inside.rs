//! The inside of a place apart, made by the runner that will run a command there: every address leads to this network, which only knows
//! the database's relay; every file can be read, and what is written lies in a layer that is thrown away.

mod processes;
mod refusals;
mod shares;
mod trust;

pub(crate) use processes::Services;

use super::{Apart, HIDDEN, LOWER, PLACE};
use crate::{
    exec::launch::Identity,
    files::squashed::reach,
    release::directories::{data, link},
    spawn::{SANDBOX_MARK, spool::read_json},
};
use lockkeeper_core::observe::DirectoryFacts;
use rustix::fs::{StatVfsMountFlags, statvfs};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Write as _},
    os::unix::{
        ffi::OsStrExt as _,
        fs::{FileTypeExt as _, MetadataExt as _, chown, chroot},
    },
    path::{Component, Path, PathBuf},
    process::Command,
    time::Duration,
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, UnixListener, UnixSocket},
    sync::watch,
    task::JoinSet,
};

/// Mounts that hold no files of an application. The first stands for one that nobody has asked for yet.
const NOT_LAYERED: [&str; 3] = ["autofs", "nsfs", "rpc_pipefs"];

/// Directories of the kernel's, each made in its own way.
const KERNELS: [&str; 3] = ["/proc", "/sys", "/dev"];

/// What a path must not hold to be named among options of a mount.
const SPECIAL: [char; 4] = [',', ':', '\\', '"'];

/// Where memory runs out, this goes before anything else.
const FIRST_TO_GO: &str = "1000";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Mount {
    at: PathBuf,
    kind: String,
}

/// Makes the place in `dir` and enters it for good.
pub(crate) fn enter(dir: &Path) -> io::Result<Apart> {
    let apart: Apart = read_json(&dir.join(PLACE))
        .map_err(io::Error::other)?
        .ok_or_else(|| io::Error::other("the sandbox configuration is missing"))?;
    if !apart.online {
        own_network()?;
    }
    let root = dir.join("root");
    let mounts = mounts(&fs::read("/proc/self/mountinfo")?);
    let layers = Layers {
        dir,
        root: &root,
        kept: apart.layers.clone().unwrap_or_else(|| dir.join("layers")),
        tries_switch: apart.tries_switch,
        records_renames: !(apart.installs || apart.tries_switch),
        mounts: &mounts,
        service: crate::exec::account::of_runner(),
    };
    fs::create_dir_all(&root)?;
    layers.above(Path::new("/"))?;
    // A layer can be mounted only once, and these get theirs as copies.
    let shown_again: Vec<PathBuf> =
        apart.copies.iter().filter(|(from, to)| from == to).map(|(_, to)| resolved(to)).collect();
    let comes_later = |at: &Path| shown_again.iter().any(|top| at.starts_with(top));
    for mount in mounts.iter().filter(|mount| !is_apart(&mount.at, dir) && !comes_later(&mount.at)) {
        layers.mount(mount)?;
    }
    layers.kernels()?;
    layers.show(dir, dir)?;
    for (from, to) in &apart.seen_at {
        layers.show(from, to)?;
    }
    for (from, to) in &apart.copies {
        layers.copy(from, to).map_err(|error| {
            io::Error::other(format!("showing {} at {}: {error}", from.display(), to.display()))
        })?;
    }
    if !apart.online {
        names(&layers, &apart)?;
    }
    if apart.tries_switch {
        mounts
            .iter()
            .filter(|mount| !is_apart(&mount.at, dir))
            .for_each(|mount| layers.keep_read_only(mount));
    }
    // Whatever serves users on this host comes first: for the processor, and for the memory that is there.
    rustix::process::nice(crate::spawn::priority::NICE)?;
    fs::write("/proc/self/oom_score_adj", FIRST_TO_GO)?;
    if apart.last_pid > 0 {
        let _not_in_every_kernel = fs::write("/proc/sys/kernel/ns_last_pid", apart.last_pid.to_string());
    }
    chroot(&root)?;
    std::env::set_current_dir("/")?;
    fs::write(SANDBOX_MARK, "")?;
    if let Some(switch) = &apart.shares_data {
        data::share(switch, Path::new(&switch.directory))?;
        apart.deleted.iter().try_for_each(|path| crate::trusted::remove(path))?;
    }
    for switch in &apart.switches {
        link::switch(Path::new(&switch.link), &switch.directory)
            .map_err(|failure| io::Error::other(failure.message()))?;
    }
    if let Some(authority) = &apart.authority {
        trust::add(dir, authority, &apart.ca_files)?;
    }
    Ok(apart)
}

fn own_network() -> io::Result<()> {
    // Every address leads to this network.
    run("ip", &["link", "set", "lo", "up"])?;
    run("ip", &["route", "add", "local", "0.0.0.0/0", "dev", "lo"])?;
    let _without_ipv6_nobody_uses_it = run("ip", &["-6", "route", "add", "local", "::/0", "dev", "lo"]);
    // A unit may have the right to listen there.
    let _older_kernel = fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    Ok(())
}

/// Whether a mount is made anew, or is of this very place.
fn is_apart(at: &Path, dir: &Path) -> bool {
    at == Path::new("/") || at.starts_with(dir) || KERNELS.iter().any(|kernels| at.starts_with(kernels))
}

/// The mounts of this process, outer ones first.
fn mounts(info: &[u8]) -> BTreeSet<Mount> {
    let text = String::from_utf8_lossy(info);
    let mounts = crate::mountinfo::parse(&text).map(|mount| (mount.mount_point, mount.fs_type));
    // Of several in one place the last is seen.
    mounts.collect::<BTreeMap<_, _>>().into_iter().map(|(at, kind)| Mount { at, kind }).collect()
}

struct Layers<'d> {
    dir: &'d Path,
    root: &'d Path,
    kept: PathBuf,
    /// See [`Apart::tries_switch`].
    tries_switch: bool,
    /// Renaming a file does not copy it. See [`Apart::installs`].
    records_renames: bool,
    mounts: &'d BTreeSet<Mount>,
    /// The account of the application's service.
    service: Option<Identity>,
}

impl Layers<'_> {
    /// Where a path of the host is in the new place.
    fn new_place(&self, of: &Path) -> PathBuf {
        let plain = of.components().filter(|part| matches!(part, Component::Normal(_)));
        self.root.join(plain.collect::<PathBuf>())
    }

    /// What is there, with a layer of its own above it that takes all changes.
    fn above(&self, lower: &Path) -> io::Result<()> {
        self.overlay(lower, lower)
    }

    /// Shows `from`, with the mounts below it, at `to` as well. Nothing is copied, so its size does not matter.
    fn copy(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (from, to) = (reach(from, || from.canonicalize())?, reach(to, || resolved(to)));
        let mut missing: Vec<PathBuf> =
            self.new_place(&to).ancestors().take_while(|path| !path.exists()).map(Path::to_owned).collect();
        while let Some(directory) = missing.pop() {
            // The agent's umask would keep the application's user out.
            fs::create_dir(&directory)?;
            fs::set_permissions(&directory, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
        }
        self.overlay(&from, &to)?;
        for mount in self.mounts.iter().filter(|mount| mount.at != from) {
            if let Ok(below) = mount.at.strip_prefix(&from) {
                self.overlay(&mount.at, &to.join(below))?;
            }
        }
        Ok(())
    }

    /// Shows the host's directory `lower` at `at`, below a layer that takes all changes.
    fn overlay(&self, lower: &Path, at: &Path) -> io::Result<()> {
        let name = [lower, at].map(|path| path.as_os_str().as_bytes()).join(&0);
        let layer = self.kept.join(blake3::hash(&name).to_hex().as_str());
        let (upper, work) = (layer.join("upper"), layer.join("work"));
        let words = [lower, &upper, &work].map(|path| path.display().to_string());
        if words.iter().any(|word| word.contains(SPECIAL)) {
            return Err(io::Error::other(format!("{} cannot be used as a mount path", lower.display())));
        }
        for path in [&upper, &work] {
            fs::create_dir_all(path)?;
        }
        let _of_an_earlier_command = std::os::unix::fs::symlink(at, layer.join(LOWER));
        // The topmost directory is seen as the layer has it.
        let there = reach(lower, || fs::metadata(lower))?;
        chown(&upper, Some(there.uid()), Some(there.gid()))?;
        fs::set_permissions(&upper, there.permissions())?;
        let [lower_word, upper, work] = words;
        let options = format!("lowerdir={lower_word},upperdir={upper},workdir={work}");
        let to = self.new_place(at).display().to_string();
        let reader = self.reader_of(lower);
        let mount = |more: &str| match reader {
            Some(account) => shares::overlay_as(account, &format!("{more}{options}"), &to),
            None => run("mount", &["-t", "overlay", "-o", &format!("{more}{options}"), "overlay", &to]),
        };
        if self.tries_switch && mount("redirect_dir=on,volatile,").is_ok() {
            return Ok(());
        }
        if self.records_renames && mount("redirect_dir=on,metacopy=on,").is_ok() {
            return Ok(());
        }
        // Without this option a directory cannot be renamed.
        mount("redirect_dir=on,").or_else(|_| mount(""))
    }

    /// The account as which a directory of a file server is read, where root may have fewer rights than the application.
    fn reader_of(&self, directory: &Path) -> Option<&Identity> {
        let mount = self.mounts.iter().rfind(|mount| directory.starts_with(&mount.at))?;
        let is_shared = !DirectoryFacts::is_local(&mount.kind);
        self.service.as_ref().filter(|_| is_shared && shares::may_squash_root(directory))
    }

    /// A layer would otherwise accept the writes that the host's mount refuses.
    fn keep_read_only(&self, mount: &Mount) {
        if !NOT_LAYERED.contains(&mount.kind.as_str())
            && statvfs(&mount.at).is_ok_and(|found| found.f_flag.contains(StatVfsMountFlags::RDONLY))
        {
            let place = self.new_place(&resolved(&mount.at)).display().to_string();
            let _may_be_hidden = run("mount", &["-o", "remount,bind,ro", &place]);
        }
    }

    /// A socket or a pipe of the host can be used through a read-only mount too, but not through a layer.
    fn mount(&self, mount: &Mount) -> io::Result<()> {
        let (at, to) = (&mount.at, self.new_place(&mount.at));
        // Hidden by another one.
        if !to.exists() {
            return Ok(());
        }
        match fs::metadata(at).ok().filter(|_| !NOT_LAYERED.contains(&mount.kind.as_str())) {
            Some(there) if there.is_dir() && self.above(at).is_ok() => Ok(()),
            Some(there) if there.is_file() => read_only(&at.display().to_string(), &to.display().to_string()),
            _ => writeln!(
                fs::File::options().create(true).append(true).open(self.dir.join(HIDDEN))?,
                "{}",
                at.display()
            ),
        }
    }

    fn kernels(&self) -> io::Result<()> {
        let [proc, sys, dev] = KERNELS.map(|path| self.new_place(Path::new(path)).display().to_string());
        run("mount", &["-t", "proc", "proc", &proc])?;
        for settings in ["sys", "sysrq-trigger", "irq", "bus", "fs"].map(|name| format!("{proc}/{name}")) {
            if Path::new(&settings).exists() {
                read_only(&settings, &settings)?;
            }
        }
        read_only("/sys", &sys)?;
        run("mount", &["--rbind", "/dev", &dev])?;
        for entry in fs::read_dir(&dev)?.flatten().filter(|entry| {
            entry
                .path()
                .symlink_metadata()
                .is_ok_and(|found| found.file_type().is_socket() || found.file_type().is_fifo())
        }) {
            run("mount", &["--bind", "/dev/null", &entry.path().display().to_string()])?;
        }
        let shared = format!("{dev}/shm");
        if Path::new(&shared).is_dir() { run("mount", &["-t", "tmpfs", "tmpfs", &shared]) } else { Ok(()) }
    }

    /// Shows a directory or file of the host itself.
    fn show(&self, from: &Path, at: &Path) -> io::Result<()> {
        let to = self.new_place(&resolved(at));
        if !to.exists() {
            fs::create_dir_all(&to)?;
        }
        run("mount", &["--bind", &from.display().to_string(), &to.display().to_string()])
    }
}

/// A path without links, as far as it exists. Before the `chroot` an absolute link would lead to the host's own files.
fn resolved(path: &Path) -> PathBuf {
    let real = |part: &Path| Some(part.canonicalize().ok()?.join(path.strip_prefix(part).ok()?));
    path.ancestors().find_map(real).unwrap_or_else(|| path.to_owned())
}

/// Names that lead to the database although nobody can be asked for its address.
fn names(layers: &Layers<'_>, apart: &Apart) -> io::Result<()> {
    let known = Path::new("/etc/hosts");
    let mut text = fs::read(known).unwrap_or_default();
    let is_name = |host: &&String| !host.starts_with('/') && host.parse::<std::net::IpAddr>().is_err();
    let own = rustix::system::uname().nodename().to_string_lossy().into_owned();
    for host in apart.servers.iter().map(|(host, _)| host).chain(&apart.hosts).chain([&own]).filter(is_name) {
        writeln!(text, "\n127.0.0.1 {host}")?;
    }
    let ours = layers.dir.join("hosts");
    fs::write(&ours, text)?;
    if known.exists() { layers.show(&ours, known) } else { Ok(()) }
}

fn read_only(from: &str, to: &str) -> io::Result<()> {
    run("mount", &["--bind", from, to])?;
    run("mount", &["-o", "remount,bind,ro", to])
}

fn run(program: &str, words: &[&str]) -> io::Result<()> {
    let told = |why: String| io::Error::other(format!("{program} {}: {why}", words.join(" ")));
    let ran = Command::new(program).args(words).output().map_err(|error| told(error.to_string()))?;
    if ran.status.success() {
        return Ok(());
    }
    Err(told(String::from_utf8_lossy(&ran.stderr).trim().to_owned()))
}

/// The way to the database, for as long as this is kept.
pub(crate) struct Forwarders {
    listeners: JoinSet<()>,
    is_cut: watch::Sender<bool>,
}

impl Forwarders {
    /// Ends all sessions, and later ones at once. They are still accepted, since a refusal would be blamed on the sandbox.
    pub(crate) fn cut(&self, is_cut: bool) {
        self.is_cut.send_replace(is_cut);
    }
}

/// Listens where the database's servers would, and takes whoever comes to the relay outside.
pub(crate) async fn serve(dir: &Path, apart: &Apart) -> io::Result<Forwarders> {
    let relay = Apart::socket(dir);
    let mut forwarders = Forwarders { listeners: JoinSet::new(), is_cut: watch::Sender::new(false) };
    if apart.online {
        return Ok(forwarders);
    }
    refusals::watch(dir, apart)?;
    let ports: BTreeSet<u16> =
        apart.servers.iter().filter(|(host, _)| !host.starts_with('/')).map(|(_, port)| *port).collect();
    for port in ports {
        let both = TcpListener::bind(("::", port)).await;
        let listener = match both {
            Ok(listener) => listener,
            Err(_) => TcpListener::bind(("0.0.0.0", port)).await?,
        };
        let relay = relay.clone();
        let is_cut = forwarders.is_cut.subscribe();
        forwarders.listeners.spawn(async move {
            loop {
                if let Some((stream, _)) = kept(listener.accept().await).await {
                    tokio::spawn(pass(stream, false, relay.clone(), is_cut.clone()));
                }
            }
        });
    }
    for socket in &apart.sockets {
        socket.parent().map(fs::create_dir_all).transpose()?;
        let _of_the_live_one = fs::remove_file(socket);
        let (listener, relay) = (UnixListener::bind(socket)?, relay.clone());
        fs::set_permissions(socket, std::os::unix::fs::PermissionsExt::from_mode(0o777))?;
        let is_cut = forwarders.is_cut.subscribe();
        forwarders.listeners.spawn(async move {
            loop {
                if let Some((stream, _)) = kept(listener.accept().await).await {
                    tokio::spawn(pass(stream, true, relay.clone(), is_cut.clone()));
                }
            }
        });
    }
    Ok(forwarders)
}

/// Whoever arrived; after a failure, such as too many open files, the next one is awaited a little later.
async fn kept<T>(arrived: io::Result<T>) -> Option<T> {
    if arrived.is_err() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    arrived.ok()
}

async fn pass(
    mut stream: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
    by_socket: bool,
    relay: PathBuf,
    mut is_cut: watch::Receiver<bool>,
) {
    let session = async {
        let end = UnixSocket::new_stream()?;
        if by_socket {
            // The kernel chooses a name, and the relay can tell that there is one.
            end.bind("")?;
        }
        copy_bidirectional(&mut stream, &mut end.connect(relay).await?).await
    };
    tokio::select! {
        biased;
        _ = is_cut.wait_for(|is_cut| *is_cut) => {}
        _either_ended = session => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_are_read_as_the_kernel_writes_them() {
        let info = b"22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n\
                     40 22 0:40 / /srv/a\\040b/files rw - nfs4 nas:/x rw\n\
                     41 22 0:41 / /srv rw master:2 - xfs /dev/sdb rw\nnonsense\n";
        let found: Vec<(String, String)> =
            mounts(info).into_iter().map(|mount| (mount.at.display().to_string(), mount.kind)).collect();
        let wanted = [("/", "ext4"), ("/srv", "xfs"), ("/srv/a b/files", "nfs4")];
        assert_eq!(found, wanted.map(|(at, kind)| (at.to_owned(), kind.to_owned())));
    }

    #[test]
    fn the_place_itself_and_the_kernels_directories_are_no_layers() {
        let dir = Path::new("/var/lib/lockkeeper/run/trial");
        for at in ["/", "/proc/sys", "/dev/shm", "/var/lib/lockkeeper/run/trial/root"] {
            assert!(is_apart(Path::new(at), dir), "{at}");
        }
        for at in ["/device", "/var/lib", "/run"] {
            assert!(!is_apart(Path::new(at), dir), "{at}");
        }
    }
}
