//! `lockkeeper self-test`: runs the checks of `lockkeeper_database::self_test`, on Windows also those of this host, and reports them.

mod report;
#[cfg(windows)]
mod windows;

use super::Context;
use crate::{
    error::CliError,
    exit::Exit,
    files::{Existing, read_text, write_text},
    out,
    progress::Progress,
    render::faults,
};
use lockkeeper_core::{
    cluster::{DatabaseSpec, Engine, read_databases},
    ids::DatabaseName,
};
use lockkeeper_database::{
    dispatch,
    self_test::{Extras, Observer, Section},
};
use lockkeeper_platform::signal::{SignalKind, signal};
use report::SelfTestOutput;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

const TICK: Duration = Duration::from_millis(200);

/// Try lockout, backup and restore on a scratch database of your server.
///
/// Needs no cluster or agent. It runs the steps of an upgrade and its rollback with the login from the cluster file, and never
/// opens your own database. On Windows it also tries a scratch service, IIS site and boot guard. The report has no passwords,
/// host names or user names.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// A cluster file, or one with only its [databases.NAME] tables; - for stdin. Optional on Windows.
    #[arg(value_name = "FILE", required = cfg!(unix))]
    file: Option<PathBuf>,
    /// Test only the server of this database (default: of all).
    #[arg(long, value_name = "NAME", requires = "file")]
    database: Option<DatabaseName>,
    /// On SQL Server, also pause a scratch job of SQL Server Agent.
    #[arg(long, requires = "file")]
    jobs: bool,
    /// On SQL Server, also drop and create scratch publications. The server must be its own distributor.
    #[arg(long, requires = "file")]
    replication: bool,
    /// Also write the report to this file.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Report as JSON, with documented and stable keys (`docs/how-to/self-test.md`).
    #[arg(long)]
    json: bool,
    /// Directory of pg_dump or mysqldump, if they are not installed system-wide.
    #[arg(long, value_name = "DIR")]
    database_programs: Option<PathBuf>,
    /// Where to keep the scratch backup during the test (default: the system's temporary directory).
    #[arg(long, value_name = "DIR")]
    work_dir: Option<PathBuf>,
}

const HELP: &str = "\
Changes: creates databases, logins and files with `selftest` in their names, on Windows also
  services and an IIS site, and on request jobs and publications. It removes them again. It waits
  for another self-test on the same server.
Ctrl-C: finishes the current check and cleans up. A second one ends it at once; the next run then
  removes what is left, as it does after a kill.
Exit codes: 0 passed; 1 error, nothing was tested; 2 nothing failed, but something was not tried;
  3 a check failed; 64 wrong usage; 130 interrupted.
Example:
  lockkeeper self-test cluster.toml -o self-test.txt";

/// Shows which check runs, and passes Ctrl-C on.
struct Terminal {
    progress: Mutex<Progress>,
    interrupted: AtomicBool,
}

impl Terminal {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observer for Terminal {
    fn begins(&self, subject: &str, check: &str) {
        *self.progress() = Progress::start(format!("{subject}: {check}"));
    }

    fn waits(&self, subject: &str) {
        self.progress().say(&format!("{subject}: waiting for another self-test to end"));
    }

    fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let mut databases = BTreeMap::new();
    if let Some(file) = &args.file {
        match read_databases(&file.display().to_string(), &read_text(file)?) {
            Ok(all) => databases = chosen(all, args.database.as_ref(), file)?,
            Err(report) => {
                out::say(&faults::text(&report, context.style));
                return Ok(Exit::Error);
            }
        }
    }
    let extras = Extras { jobs: args.jobs, replication: args.replication };
    if !extras.checks().is_empty() && databases.values().all(|spec| spec.engine != Engine::Sqlserver) {
        return Err(CliError::SelfTest("--jobs and --replication need a database on SQL Server".to_owned()));
    }
    let work = directory("--work-dir", &args.work_dir.clone().unwrap_or_else(std::env::temp_dir))?;
    let programs = args.database_programs.as_ref().map(|given| directory("--database-programs", given));
    let programs = programs.transpose()?.unwrap_or_default();
    if let Some(parent) = args.output.as_deref().and_then(Path::parent).filter(|parent| !parent.is_empty()) {
        directory("--output", parent)?;
    }
    let terminal =
        Terminal { progress: Mutex::new(Progress::start("connecting")), interrupted: false.into() };
    let test = async {
        let means = lockkeeper_adapters::database_means(work.clone(), programs);
        let mut sections = Vec::new();
        for (name, spec) in &databases {
            if !terminal.is_interrupted() {
                sections.push(dispatch::self_test(name, spec, &means, extras, &terminal).await);
            }
        }
        #[cfg(windows)]
        if !terminal.is_interrupted() {
            sections.push(windows::run(&work, &terminal).await);
        }
        sections
    };
    let sections = watched(&terminal, test).await?;
    let interrupted = terminal.is_interrupted();
    drop(terminal);
    let Some(sections) = sections else {
        out::say("The self-test did not clean up. Run it again to remove what is left.");
        return Ok(Exit::Interrupted);
    };
    let report = SelfTestOutput::new(sections, interrupted);
    let text = if args.json { report.json() } else { report.text() };
    out::data(&text)?;
    if let Some(path) = &args.output {
        write_text(path, &text, crate::files::PRIVATE, Existing::Replace)?;
    }
    Ok(report.exit())
}

/// The databases to test; at least one.
fn chosen(
    mut all: BTreeMap<DatabaseName, DatabaseSpec>,
    only: Option<&DatabaseName>,
    file: &Path,
) -> Result<BTreeMap<DatabaseName, DatabaseSpec>, CliError> {
    let there: Vec<String> = all.keys().map(ToString::to_string).collect();
    all.retain(|name, _| only.is_none_or(|only| only == name));
    if !all.is_empty() {
        return Ok(all);
    }
    let (file, wanted) = (file.display(), only.map_or("NAME", DatabaseName::as_str));
    let others = if there.is_empty() { String::new() } else { format!("; it has {}", there.join(", ")) };
    Err(CliError::SelfTest(format!("{file} has no table [databases.{wanted}]{others}")))
}

/// The absolute path of a directory that exists.
fn directory(option: &str, given: &Path) -> Result<PathBuf, CliError> {
    let found = std::path::absolute(given).ok().filter(|path| path.is_dir());
    found.ok_or_else(|| CliError::SelfTest(format!("{option}: {} is not a directory", given.display())))
}

/// Runs the test to its end; none if a second Ctrl-C abandons it.
async fn watched(
    terminal: &Terminal,
    test: impl Future<Output = Vec<Section>>,
) -> Result<Option<Vec<Section>>, CliError> {
    let listen =
        |kind| signal(kind).map_err(|source| CliError::Start { action: "listen for signals", source });
    let mut interrupt = listen(SignalKind::interrupt())?;
    let (mut terminate, mut hangup) = (listen(SignalKind::terminate())?, listen(SignalKind::hangup())?);
    let mut test = Box::pin(test);
    loop {
        tokio::select! {
            sections = &mut test => return Ok(Some(sections)),
            () = tokio::time::sleep(TICK) => {
                terminal.progress().tick();
                continue;
            }
            _ = interrupt.recv() => if terminal.is_interrupted() { return Ok(None) },
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
        if !terminal.interrupted.swap(true, Ordering::Relaxed) {
            terminal.progress().say("finishing this check, then cleaning up; Ctrl-C again ends at once");
        }
    }
}
