//! `lockkeeper trial --local`: the agents' trial, described by arguments instead of a plan.

use super::{Args, Context, database_url, parse_visible, until::UntilArgs};
use crate::{
    error::CliError,
    exit::Exit,
    files, out,
    progress::{self, Progress},
    render,
};
use lockkeeper_adapters::{HostSettings, trial::LocalTrial};
use lockkeeper_core::{
    cluster::{DatabaseSpec, Engine},
    ids::{DatabaseName, MemberName},
    plan::{
        Targets,
        action::{CommandSpec, CredentialDelivery, OnAgentLoss, SchemaProbe, UpgradeDatabase},
        trial::{TrialOrder, TrialSetup, TrialWay, Tried},
    },
    time::Millis,
    version::Version,
};
use lockkeeper_database::shared::durable::{make_private_dir, remove_dir_if_there};
use lockkeeper_platform::{
    fs::{MetadataExt as _, PermissionsExt as _},
    process,
    signal::{SignalKind, signal},
};
use secrecy::SecretString;
use std::{
    collections::BTreeMap,
    env,
    fmt::Display,
    fs::{self, File},
    path::{Path, PathBuf},
    time::Duration,
};

const POLL_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Without agents")]
pub struct LocalArgs {
    /// Run COMMAND on a copy of --database, from this host. Needs root.
    #[arg(long, group = "target", requires_all = ["database", "command"], conflicts_with = "on")]
    pub local: bool,
    /// The live database and an administrator's login: postgres://USER@HOST/NAME, mysql://... or mariadb://...
    #[arg(long, value_name = "URL", requires = "local", conflicts_with = "to")]
    database: Option<String>,
    /// File with that login's password (default: from the URL, PGPASSWORD or MYSQL_PWD).
    #[arg(long, value_name = "FILE", requires = "local", conflicts_with = "to")]
    password_file: Option<PathBuf>,
    /// The role as which COMMAND migrates (default on PostgreSQL: the one that owns most tables).
    #[arg(long, value_name = "ROLE", requires = "local", conflicts_with = "to")]
    owner: Option<String>,
    /// Set a variable for COMMAND, or pass one of yours on. Otherwise it gets only PATH and HOME.
    #[arg(long, value_name = "NAME[=VALUE]", requires = "local", conflicts_with = "to")]
    env: Vec<String>,
    /// Directory of pg_dump or mysqldump, if they are not installed system-wide.
    #[arg(long, value_name = "DIR", requires = "local", conflicts_with = "to")]
    database_programs: Option<PathBuf>,
    /// Fail if COMMAND runs longer.
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = Millis::parse, requires = "local", conflicts_with = "to")]
    timeout: Millis,
    /// Where to create lockkeeper-trial/, which holds the dump during the trial and the output afterwards.
    #[arg(long, value_name = "DIR", default_value = "/var/tmp", requires = "local", conflicts_with = "to")]
    work_dir: PathBuf,
    /// The new release's migration command.
    #[arg(last = true, requires = "local", conflicts_with = "to")]
    command: Vec<String>,
    #[command(flatten)]
    until: UntilArgs,
}

fn refuse(why: impl Display) -> CliError {
    CliError::LocalTrial(why.to_string())
}

/// The URL's TLS options, if the TLS library's message suggests that they are the cause.
fn advice(failure: &str) -> &'static str {
    if failure.contains("certificate") {
        ". sslrootcert must name the server's authority; add &sslmode=verify-ca if the certificate names no host"
    } else {
        ""
    }
}

fn variable(name: &str) -> Option<String> {
    env::var_os(name)?.into_string().ok()
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let local = &args.local;
    let (mut spec, in_url) = database_url::parse(local.database.as_deref().unwrap_or_default())
        .map_err(|why| refuse(format!("--database: {why}")))?;
    let (password, command) = (local.password(spec.engine, in_url)?, local.command()?);
    if !cfg!(target_os = "linux") || !process::is_root() {
        return Err(refuse("its sandbox needs root on Linux"));
    }
    let (data_dir, _lock) = claim_directory(&local.work_dir)?;
    spec.backups = data_dir.display().to_string();
    spec.owner = local.owner.clone().unwrap_or_default();
    let name = spec.name.clone();
    let programs = local
        .database_programs
        .as_ref()
        .map(fs::canonicalize)
        .transpose()
        .map_err(|error| refuse(format!("--database-programs: {error}")))?;
    let settings = HostSettings {
        data_dir,
        member: MemberName::new("local").map_err(refuse)?,
        program: env::current_exe().map_err(refuse)?,
        database_programs: programs.unwrap_or_default(),
        isolation: Default::default(),
    };
    let start = LocalTrial::start(settings, order(&args, spec, command)?, password);
    let trial = progress::during("connecting to the database", start).await.map_err(|failure| {
        refuse(format!("--database: {}{}", failure.message(), advice(&failure.message())))
    })?;
    let cancelled = follow(&trial, args.json).await?;

    let tried = Tried { trials: trial.progress(), ..Tried::default() };
    // Plain data with text keys always serialises.
    let json = serde_json::to_string_pretty(&tried).unwrap_or_default();
    if args.json {
        out::data(&json)?;
    } else {
        for shown in parse_visible::<Tried>("the trial", &json)?.trials.values() {
            let result = render::trial::result(shown, &trial.output().to_string_lossy(), context.paint());
            out::view(&format!("trial on a copy of {}: {result}", render::visible::line(&name)))?;
        }
    }
    let mut ends = tried.trials.values().flat_map(|trial| &trial.end);
    if local.owner.is_none() && ends.any(|end| end.told.starts_with("LK5214")) {
        out::say("If another role owns the tables, name it with --owner ROLE.");
    }
    Ok(if cancelled { Exit::Interrupted } else { super::exit(&tried) })
}

impl LocalArgs {
    fn password(&self, engine: Engine, in_url: Option<SecretString>) -> Result<SecretString, CliError> {
        if let Some(file) = &self.password_file {
            return Ok(files::read_text(file)?.trim().into());
        }
        let name = if engine == Engine::Postgres { "PGPASSWORD" } else { "MYSQL_PWD" };
        let given = in_url.or_else(|| variable(name).map(SecretString::from));
        given.ok_or_else(|| refuse(format!("no password: use --password-file, or set {name}")))
    }

    /// The program is looked for now, since the copy may take an hour.
    fn command(&self) -> Result<CommandSpec, CliError> {
        let inherited = ["PATH", "HOME"].map(|name| Some((name.to_owned(), variable(name)?)));
        let mut variables: BTreeMap<String, String> = inherited.into_iter().flatten().collect();
        for entry in &self.env {
            let (name, value) = match entry.split_once('=') {
                Some(("", _)) => return Err(refuse("--env needs a name before =")),
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (entry.as_str(), variable(entry)),
            };
            variables
                .insert(name.to_owned(), value.ok_or_else(|| refuse(format!("--env: {name:?} is not set")))?);
        }
        let program = self.command.first().map_or("", String::as_str);
        let search = variables.get("PATH").filter(|_| !program.contains('/')).map_or(".", String::as_str);
        let mut found = env::split_paths(search).filter_map(|place| place.join(program).metadata().ok());
        if !found.any(|file| file.is_file() && file.permissions().mode() & 0o111 != 0) {
            return Err(refuse(format!("{program:?} is not an executable program; give its full path")));
        }
        Ok(CommandSpec {
            argv: self.command.clone(),
            env: variables,
            dir: env::current_dir().map_err(refuse)?.display().to_string(),
            shell: false,
            timeout: self.timeout,
            success: vec![0],
            restart: Vec::new(),
            busy: Vec::new(),
            unit: String::new(),
            user: String::new(),
            on_agent_loss: OnAgentLoss::Kill,
        })
    }
}

/// An empty directory, and the lock that keeps other trials out of it. Its name is fixed, so a killed trial's dump goes too.
fn claim_directory(parent: &Path) -> Result<(PathBuf, File), CliError> {
    let parent =
        parent.canonicalize().map_err(|error| refuse(format!("--work-dir {}: {error}", parent.display())))?;
    let path = parent.join("lockkeeper-trial");
    let failed = |source| CliError::Write { path: path.clone(), source };
    make_private_dir(&path).map_err(failed)?;
    let found = fs::symlink_metadata(&path).map_err(failed)?;
    if !found.is_dir() || found.uid() != process::user() || found.permissions().mode() & 0o077 != 0 {
        return Err(refuse(format!("{} is not private to root; choose another --work-dir", path.display())));
    }
    let lock = File::open(&path).map_err(failed)?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(fs::TryLockError::WouldBlock) => {
            return Err(refuse(format!("another trial is using {}", path.display())));
        }
        Err(fs::TryLockError::Error(error)) => return Err(failed(error)),
    }
    let last = path.join("last");
    remove_dir_if_there(&last).and_then(|()| make_private_dir(&last)).map_err(failed)?;
    Ok((last, lock))
}

fn order(args: &Args, spec: DatabaseSpec, command: CommandSpec) -> Result<TrialOrder, CliError> {
    let (database, unknown) =
        (DatabaseName::new("main").map_err(refuse)?, Version::new("unknown").map_err(refuse)?);
    let until = args.local.until.of(&command);
    let start = until.is_none().then(|| Err("a local trial runs only the migration".to_owned()));
    Ok(TrialOrder {
        way: TrialWay { from: unknown.clone(), to: unknown, profile: String::new() },
        targets: Targets {
            balancers: [].into(),
            databases: [(database.clone(), spec)].into(),
            members: [].into(),
        },
        release: None,
        upgrades: vec![UpgradeDatabase {
            database,
            command,
            credential: CredentialDelivery::None,
            schema: SchemaProbe {
                query: String::new(),
                before: String::new(),
                after: String::new(),
                may_stay: false,
            },
            resumes: false,
            until,
            by_hand: Vec::new(),
            installs: None,
        }],
        setup: TrialSetup { local: true, start, ..TrialSetup::default() },
        most_active: args.options.stop_if_load,
        rate: args.options.rate,
        room: args.options.space(),
        by: String::new(),
    })
}

/// Waits until the trial has cleaned up, which no agent would do later. Returns whether a signal cancelled it.
async fn follow(trial: &LocalTrial, quiet: bool) -> Result<bool, CliError> {
    let listen =
        |kind| signal(kind).map_err(|source| CliError::Start { action: "listen for signals", source });
    let mut interrupt = listen(SignalKind::interrupt())?;
    let (mut terminate, mut hangup) = (listen(SignalKind::terminate())?, listen(SignalKind::hangup())?);
    let (mut progress, mut shown, mut cancelled) = (Progress::start("the trial is running"), None, false);
    while !trial.is_over() {
        if let Some(running) = trial.progress().values().next().filter(|_| !quiet) {
            if shown.replace(running.part) != Some(running.part) {
                progress.say(running.part.told());
            }
            progress.tick();
        }
        tokio::select! {
            () = tokio::time::sleep(POLL_EVERY) => continue,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
        progress.say("cancelling the trial and removing its copy");
        trial.cancel();
        cancelled = true;
    }
    Ok(cancelled)
}
