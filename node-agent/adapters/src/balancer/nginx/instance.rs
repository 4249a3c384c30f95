//! One nginx on this host: where its files are, its configuration test, its workers and its reload.

use super::linger;
use crate::{
    HostCode,
    exec::{Job, direct},
    spawn::{End, proc},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use lockkeeper_setup::nginx::{Configuration, parse};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// For one call of nginx, which resolves names and loads certificates.
const CALL_LIMIT: Millis = Millis::from_secs(20);

/// For new workers to replace the old ones.
const RELOAD_LIMIT: Duration = Duration::from_secs(15);

#[derive(Debug, Clone)]
pub(super) struct Instance {
    command: Vec<String>,
    /// Lockkeeper's own, beside the main configuration file.
    pub directory: PathBuf,
    pid_file: PathBuf,
    /// Whether its workers can exit in the middle of a response; see [`linger`].
    exits_early: bool,
    /// Whether it keeps its connections to servers unless an upstream says otherwise.
    pub keeps_connections: bool,
}

pub(super) struct Worker {
    pub process: proc::Process,
    /// It finishes its connections with the configuration from before a reload.
    pub retired: bool,
}

impl Instance {
    pub async fn locate(command: &[String]) -> Result<Self, Failure> {
        if cfg!(windows) {
            return Err(HostCode::NginxSetup.failure("kind = \"nginx\" needs Linux"));
        }
        let command = if command.is_empty() { vec!["nginx".to_owned()] } else { command.to_vec() };
        let build = direct::run(&job(&command, &["-V"])).await?;
        build.check_exit("nginx -V", &[])?;
        let built = |option: &str| build.stderr.split_whitespace().find_map(|word| word.strip_prefix(option));
        let given = |flag: &str| command.iter().skip_while(|word| *word != flag).nth(1).map(String::as_str);
        let prefix = Path::new(given("-p").or(built("--prefix=")).unwrap_or("/usr/local/nginx"));
        let main = prefix.join(given("-c").or(built("--conf-path=")).unwrap_or("conf/nginx.conf"));
        let text = fs::read(&main).map_err(super::files::failed(&main))?;
        let top = parse(&format!("{}\n{}", given("-g").unwrap_or_default(), String::from_utf8_lossy(&text)));
        let pid = top.iter().find(|directive| directive.word(0) == "pid").map(|directive| directive.word(1));
        let pid_file = prefix.join(pid.or(built("--pid-path=")).unwrap_or("logs/nginx.pid"));
        let version =
            build.stderr.lines().next().and_then(|line| line.split_once('/')).map_or("", |(_, rest)| rest);
        let version =
            Vec::from_iter(version.split(['.', ' ']).map_while(|number| number.parse::<u32>().ok()));
        let is_before = |other: [u32; 3]| !version.is_empty() && version[..] < other[..];
        let (exits_early, keeps_connections) = (is_before(linger::FIXED_IN), !is_before([1, 29, 7]));
        Ok(Self {
            directory: main.with_file_name("lockkeeper"),
            pid_file,
            command,
            exits_early,
            keeps_connections,
        })
    }

    async fn call(&self, arguments: &[&str], code: HostCode) -> Result<String, Failure> {
        let job = job(&self.command, arguments);
        let result = direct::whole(&job).await?;
        match result.end {
            End::Exited(0) => Ok(result.stdout),
            End::TimedOut => Err(code.failure(format!("{} took more than {CALL_LIMIT}", job.argv.join(" ")))),
            // Standard output is the configuration, which may hold secrets.
            _ => Err(code.failure(format!("{} failed", job.argv.join(" "))).with_output(&result.stderr)),
        }
    }

    /// The configuration on disk, if it passes nginx's test.
    pub async fn tested(&self) -> Result<Configuration, Failure> {
        Ok(Configuration::read(&self.call(&["-t", "-T"], HostCode::NginxTest).await?))
    }

    fn master(&self) -> Result<proc::Process, Failure> {
        let pid = fs::read_to_string(&self.pid_file).ok().and_then(|text| text.trim().parse().ok());
        pid.filter(|pid| title(*pid).contains("master process")).and_then(proc::process).ok_or_else(|| {
            let text = format!("nginx is not running: {} names no master process", self.pid_file.display());
            HostCode::BalancerUnreachable.failure(text)
        })
    }

    /// The soft and the hard limit of open files that new workers inherit.
    pub fn files_max(&self) -> Option<(u64, u64)> {
        files_max(&self.master().ok()?)
    }

    pub fn workers(&self) -> Result<Vec<Worker>, Failure> {
        let master = self.master()?;
        let parent = format!("\nPPid:\t{}\n", master.pid);
        let is_child = |process: &proc::Process| {
            process.group == master.group
                && fs::read_to_string(format!("/proc/{}/status", process.pid))
                    .is_ok_and(|status| status.contains(&parent))
        };
        let worker = |process: proc::Process| {
            let title = title(process.pid);
            title
                .contains("worker process")
                .then(|| Worker { process, retired: title.contains("process is") })
        };
        Ok(proc::all().map_err(uncounted)?.into_iter().filter(is_child).filter_map(worker).collect())
    }

    pub async fn signal_reload(&self) -> Result<(), Failure> {
        self.call(&["-s", "reload"], HostCode::NginxReload).await.map(drop)
    }

    /// Returns once only new workers accept connections. nginx reports a failed reload to its log alone.
    pub async fn reload(&self, configuration: &Configuration) -> Result<(), Failure> {
        let active = || -> Result<BTreeSet<u32>, Failure> {
            Ok(self
                .workers()?
                .iter()
                .filter(|worker| !worker.retired)
                .map(|worker| worker.process.pid)
                .collect())
        };
        let before = active()?;
        let mut helped = self.workers()?;
        helped.retain(|worker| self.exits_early && !worker.retired);
        let lingering = linger::Connections::open(helped, &configuration.http_ports()).await;
        self.signal_reload().await?;
        let begin = Instant::now();
        while begin.elapsed() < RELOAD_LIMIT {
            sleep(Duration::from_millis(50)).await;
            if active().is_ok_and(|now| !now.is_empty() && now.is_disjoint(&before)) {
                tokio::spawn(lingering.close_when_idle());
                return Ok(());
            }
        }
        Err(HostCode::NginxReload.failure(format!(
            "nginx still runs its old workers {} s after a reload; see its error log",
            RELOAD_LIMIT.as_secs()
        )))
    }
}

impl Worker {
    /// The inodes of its sockets.
    pub fn sockets(&self) -> Result<BTreeSet<u64>, Failure> {
        let inode = |link: &PathBuf| link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok();
        let links = fs::read_dir(format!("/proc/{}/fd", self.process.pid)).and_then(|entries| {
            let links = entries.map(|entry| fs::read_link(entry?.path()));
            let closed = |link: &io::Result<PathBuf>| {
                link.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::NotFound)
            };
            links.filter(|link| !closed(link)).collect::<io::Result<Vec<_>>>()
        });
        match links {
            Ok(links) => Ok(links.iter().filter_map(inode).collect()),
            Err(_) if proc::argv(self.process.pid).is_empty() => Ok(BTreeSet::new()),
            Err(error) => Err(uncounted(error)),
        }
    }

    /// Whether it can take no further connection, of which its configuration allows so many.
    pub fn is_full(&self, connections: u64) -> bool {
        let open = fs::read_dir(format!("/proc/{}/fd", self.process.pid))
            .map_or(0, |entries| entries.count() as u64);
        open >= connections.min(files_max(&self.process).map_or(u64::MAX, |(soft, _)| soft))
    }

    /// Whether it certainly started after a file was last written.
    pub fn is_newer_than(&self, file: &Path) -> bool {
        let written = fs::metadata(file).and_then(|meta| meta.modified()).ok();
        let written = written.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
        #[cfg(unix)]
        let started = self.process.since();
        #[cfg(windows)]
        let started = 0;
        written.is_some_and(|written| started > written.as_secs())
    }
}

fn title(pid: u32) -> String {
    proc::argv(pid).join(" ")
}

fn files_max(process: &proc::Process) -> Option<(u64, u64)> {
    let limits = fs::read_to_string(format!("/proc/{}/limits", process.pid)).ok()?;
    let mut numbers = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?.split_whitespace();
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

pub(super) fn uncounted(error: io::Error) -> Failure {
    HostCode::BalancerAnswer.failure(format!("cannot count nginx's connections: {error}"))
}

fn job(command: &[String], arguments: &[&str]) -> Job {
    Job::look(
        command.iter().cloned().chain(arguments.iter().map(|word| (*word).to_owned())).collect(),
        CALL_LIMIT,
    )
}
