//! The way to the hosts: the system's own `ssh`, with the user's configuration, keys and known hosts. The host that the command runs on needs none.

use super::{HostError, HostRefusal, HostRequest};
use crate::{error::CliError, version::VERSION};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use lockkeeper_discover::PackageKind;
use lockkeeper_setup::{Host, THIS_HOST};
use serde::de::DeserializeOwned;
use std::{
    cell::{OnceCell, RefCell},
    collections::BTreeMap,
    env::consts::{ARCH, OS},
    fs, io,
    path::Path,
    process::Stdio,
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    process::{Child, ChildStdout, Command},
    sync::Semaphore,
    task::JoinHandle,
};

const START: &str = include_str!("start.sh");
/// Begins the line in which that script tells the host's processor, and the size of the installed program.
const GREETING: &str = "lockkeeper-host ";
/// Below the number of logins at once that a jump host allows.
const AT_ONCE: usize = 8;
/// The longest answer, in bytes.
const ANSWER_MAX: u64 = 256 << 20;
/// For ssh to end once its input has.
const END_WITHIN: Duration = Duration::from_secs(10);

pub struct Package {
    pub kind: PackageKind,
    pub bytes: Vec<u8>,
}

impl Package {
    pub fn read(path: &Path) -> Result<Self, CliError> {
        let mut kinds = [PackageKind::Deb, PackageKind::Rpm].into_iter();
        let kind =
            kinds.find(|kind| path.extension().is_some_and(|end| end == kind.word())).ok_or_else(|| {
                let text = format!("{}: the package must be a .deb or .rpm file", path.display());
                CliError::Setup { code: "LK7305", text }
            })?;
        Ok(Self {
            kind,
            bytes: fs::read(path).map_err(|source| CliError::Read { path: path.to_owned(), source })?,
        })
    }
}

/// One ssh session.
struct Connection {
    ssh: Child,
    answers: BufReader<ChildStdout>,
    errors: JoinHandle<Vec<u8>>,
}

impl Connection {
    fn open(target: &str) -> io::Result<Self> {
        // For the user's shell there, whichever it is: the command has neither inner quotes nor line ends to understand.
        let (script, run) = (STANDARD.encode(START), r#"sh -c "$s" sh "$SSH_CONNECTION""#);
        let command = format!(
            "sh -c 's=$(echo {script}|base64 -d); if [ $(id -u) = 0 ]; then exec {run}; fi; exec sudo -n {run}'"
        );
        // Nobody is asked for a password or a host's key: a question in the middle of four hosts has no answer.
        let options = "-T -o BatchMode=yes -o ConnectTimeout=15 -o ServerAliveInterval=15 --";
        let mut ssh = Command::new(if target == THIS_HOST { "sh" } else { "ssh" });
        let before =
            if target == THIS_HOST { vec!["-c"] } else { options.split(' ').chain([target]).collect() };
        ssh.args(before).arg(command).kill_on_drop(true);
        let mut ssh = ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let (answers, mut errors) =
            ssh.stdout.take().zip(ssh.stderr.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        let errors = tokio::spawn(async move {
            let mut said = Vec::new();
            let _broke_off = (&mut errors).take(1 << 16).read_to_end(&mut said).await;
            let _broke_off = tokio::io::copy(&mut errors, &mut tokio::io::sink()).await;
            said
        });
        Ok(Self { ssh, answers: BufReader::new(answers), errors })
    }

    /// None once the session has ended.
    async fn line(&mut self) -> Option<Vec<u8>> {
        let mut line = Vec::new();
        (&mut self.answers).take(ANSWER_MAX).read_until(b'\n', &mut line).await.ok()?;
        line.ends_with(b"\n").then_some(line)
    }

    /// Sends a line and the bytes that it announces, and returns the next line.
    async fn exchange(&mut self, line: String, bytes: &[u8]) -> Option<Vec<u8>> {
        let input = self.ssh.stdin.as_mut()?;
        input.write_all((line + "\n").as_bytes()).await.ok()?;
        input.write_all(bytes).await.ok()?;
        input.flush().await.ok()?;
        self.line().await
    }

    /// The host's processor, and the size of its program. The login's own scripts may print something before.
    async fn greeting(&mut self) -> Option<(String, usize)> {
        loop {
            if let Some(told) = String::from_utf8_lossy(&self.line().await?).strip_prefix(GREETING) {
                let mut words = told.split_whitespace().map(str::to_owned);
                return words.next().zip(words.next()?.parse().ok());
            }
        }
    }

    /// The exit status of ssh, and the session's error output.
    async fn end(mut self) -> (Option<i32>, String) {
        let ended =
            async { (self.ssh.wait().await.ok().and_then(|status| status.code()), self.errors.await) };
        let Ok((code, said)) = tokio::time::timeout(END_WITHIN, ended).await else {
            return (None, String::new());
        };
        (code, String::from_utf8_lossy(&said.unwrap_or_default()).into_owned())
    }
}

/// The sessions of one command, one to each host.
pub struct Remotes {
    pub package: Option<Package>,
    /// This program.
    own: OnceCell<io::Result<Vec<u8>>>,
    idle: RefCell<BTreeMap<String, Connection>>,
    logins: Semaphore,
}

impl Remotes {
    pub fn new(package: Option<&Path>) -> Result<Self, CliError> {
        let package = package.map(Package::read).transpose()?;
        Ok(Self { package, own: OnceCell::new(), idle: RefCell::default(), logins: Semaphore::new(AT_ONCE) })
    }

    /// What to start on a host, the best first: the word for `start.sh`, and the bytes to send.
    fn programs(&self, machine: &str, installed: usize) -> Result<Vec<(&str, &[u8])>, String> {
        let (mut all, mut is_same) = (Vec::new(), false);
        if (OS, ARCH) == ("linux", machine) {
            let own = self.own.get_or_init(|| std::env::current_exe().and_then(fs::read));
            let own = own.as_ref().map_err(ToString::to_string)?;
            all.push(("program", own.as_slice()));
            is_same = own.len() == installed;
        }
        all.extend(self.package.iter().map(|package| (package.kind.word(), package.bytes.as_slice())));
        if installed > 0 {
            // One of the same size and release is this build, and saves the copy.
            all.insert(if is_same { 0 } else { all.len() }, ("installed", &[]));
        }
        Ok(all)
    }

    /// Tries each program in a session of its own, until one answers as this release.
    async fn connect(&self, name: &str, target: &str) -> Result<Connection, HostError> {
        let _turn = self.logins.acquire().await;
        let release = |version: &str| version.split('+').next().unwrap_or_default().to_owned();
        let mut refusals = Vec::new();
        loop {
            let opened = Connection::open(target);
            let mut connection = opened
                .map_err(|error| HostError::on(name, "start ssh", &error.to_string()).code("LK7304"))?;
            let Some((machine, installed)) = connection.greeting().await else {
                let (code, said) = connection.end().await;
                let doing = if code == Some(255) {
                    format!("reach it with `ssh {target}`")
                } else if target == THIS_HOST {
                    "become root; run this command with sudo".into()
                } else {
                    "become root there".into()
                };
                return Err(HostError::on(name, &doing, &said).code("LK7301"));
            };
            let programs = self
                .programs(&machine, installed)
                .map_err(|why| HostError::on(name, "read this program", &why))?;
            if let Some((word, bytes)) = programs.get(refusals.len()) {
                let answer = connection.exchange(format!("{word} {}", bytes.len()), bytes).await;
                let why = match answer.and_then(|line| serde_json::from_slice::<String>(&line).ok()) {
                    Some(version) if release(&version) == release(VERSION) => return Ok(connection),
                    Some(version) => format!("it is lockkeeper {version}"),
                    None => match connection.end().await {
                        (Some(255), said) => {
                            return Err(HostError::on(name, &format!("reach it with `ssh {target}`"), &said)
                                .code("LK7301"));
                        }
                        (_, said) => said.trim().to_owned(),
                    },
                };
                let what = match *word {
                    "program" => "this program",
                    "installed" => "the installed program",
                    _ => "the package's program",
                };
                refusals.push(format!("{what} does not serve: {why}"));
            }
            if refusals.len() >= programs.len() {
                let (own, remedy) = (release(VERSION), "pass a package of it for that host with --package");
                refusals.insert(
                    0,
                    format!("the host is {machine}, and this is lockkeeper {own} for {ARCH}; {remedy}"),
                );
                return Err(HostError::on(name, "run Lockkeeper there", &refusals.join("\n")).code("LK7305"));
            }
        }
    }

    /// Asks the host that is called `name` and reached as `target`. `doing` completes "cannot".
    pub async fn ask_at<T: DeserializeOwned>(
        &self,
        (name, target): (&str, &str),
        request: HostRequest,
        doing: &str,
    ) -> Result<T, HostError> {
        let line = Box::pin(self.exchange(name, target, request, doing)).await?;
        match serde_json::from_slice(&line) {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(HostRefusal::Failed(why))) => Err(HostError::on(name, doing, &why)),
            Ok(Err(HostRefusal::Busy)) => {
                let why = "another `lockkeeper setup` has worked on this host for two minutes";
                Err(HostError::on(name, doing, why).code("LK7303"))
            }
            // The error's own text may quote the answer.
            Err(_) => Err(HostError::on(name, doing, "its answer is not understood: it runs another build")),
        }
    }

    async fn exchange(
        &self,
        name: &str,
        target: &str,
        request: HostRequest,
        doing: &str,
    ) -> Result<Vec<u8>, HostError> {
        let request = serde_json::to_string(&request)
            .map_err(|error| HostError::on(name, doing, &error.to_string()))?;
        // A session may have ended while a question waited.
        let mut idle = self.idle.borrow_mut().remove(target);
        idle.take_if(|connection| !matches!(connection.ssh.try_wait(), Ok(None)));
        let mut connection = match idle {
            Some(connection) => connection,
            None => self.connect(name, target).await?,
        };
        let Some(line) = connection.exchange(request, &[]).await else {
            let (_, said) = connection.end().await;
            return Err(HostError::on(name, doing, &format!("the connection ended\n{said}")));
        };
        self.idle.borrow_mut().insert(target.to_owned(), connection);
        Ok(line)
    }

    /// The same for a host of `hosts.toml`.
    pub async fn ask<T: DeserializeOwned>(
        &self,
        host: &Host,
        request: HostRequest,
        doing: &str,
    ) -> Result<T, HostError> {
        self.ask_at((host.name.as_str(), &host.ssh), request, doing).await
    }

    /// Returns once the program has ended on every host.
    pub async fn close(&self) {
        futures::future::join_all(self.idle.take().into_values().map(Connection::end)).await;
    }
}
