//! The self-test's checks of a Windows host: a scratch service, a scratch boot guard before it, and a scratch site of IIS.
//!
//! Both services are this program. The guard's is the real one under another name, with settings of its own.

use crate::node::{guard_service, service};
use lockkeeper_adapters::{
    HostCode,
    service::ServiceState,
    windows::{
        parts::{PartNames, PresentParts},
        scratch_site, services,
    },
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::guard::Reason;
use lockkeeper_database::self_test::{
    CheckOutcome, Directory, Mask, Observer, Recorder, ScratchNames, Section,
    check::{CLEAN_UP, LEFTOVERS, PRIVILEGES, SCRATCH},
    left_behind, unexpected,
};
use lockkeeper_platform::process;
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tokio::net::windows::named_pipe::ServerOptions;
use windows_registry::LOCAL_MACHINE;

const SERVICE: &str = "service";
const GUARD_REFUSES: &str = "guard-refuses";
const GUARD_BLOCKS: &str = "guard-blocks";
const GUARD_ALLOWS: &str = "guard-allows";
const IIS_SITE: &str = "iis-site";

/// The lock of this host's runs: only one process can create it, and it ends with that process.
const TURN: &str = r"\\.\pipe\lockkeeper-self-test";
/// `ERROR_PIPE_BUSY`
const TAKEN: i32 = 231;

/// How long a deleted service may still be listed. A guard notices within 5 s that nobody waits for it.
const GONE_WITHIN: Duration = Duration::from_secs(60);

pub(super) async fn run(work: &Path, observer: &dyn Observer) -> Section {
    let mut recorder = Recorder::new("host", "windows", Mask::of_host(), observer);
    let current = LOCAL_MACHINE.open(r"SOFTWARE\Microsoft\Windows NT\CurrentVersion");
    let version = current.and_then(|key| {
        let [major, minor] =
            ["Major", "Minor"].map(|part| key.get_u32(format!("Current{part}VersionNumber")));
        Ok(format!("{}.{}.{}", major?, minor?, key.get_string("CurrentBuildNumber")?))
    });
    recorder.version(&version.unwrap_or_default());
    let is_elevated = process::is_root();
    if !is_elevated {
        recorder.missing(vec!["Administrator".to_owned()]);
    }
    let elevated = async {
        let refused = || Failure::new("LK7035", "it must run as an administrator, in an elevated console");
        is_elevated.then(|| "it runs as an administrator".to_owned()).ok_or_else(refused)
    };
    recorder.check(PRIVILEGES, &[], elevated).await;

    let mut turn = None;
    let take_turn =
        async || match ServerOptions::new().first_pipe_instance(true).max_instances(1).create(TURN) {
            Ok(pipe) => {
                turn = Some(pipe);
                Ok(true)
            }
            Err(error)
                if error.kind() == io::ErrorKind::PermissionDenied || error.raw_os_error() == Some(TAKEN) =>
            {
                Ok(false)
            }
            Err(error) => Err(HostCode::Files.failure(format!("cannot take the self-test's lock: {error}"))),
        };
    let waited = recorder.wait_for_turn(take_turn).await;
    let sweep = async {
        waited?;
        let count = remove_all().await?;
        Ok(if count == 0 {
            "none".to_owned()
        } else {
            format!("{count} objects of an earlier run were removed")
        })
    };
    recorder.check(LEFTOVERS, &[PRIVILEGES], sweep).await;

    let names = ScratchNames::random();
    let (scratch, mut directory) = (Scratch::new(work, &names), None);
    let create = async {
        directory = Some(Directory::claim(work, &names)?);
        scratch.create()
    };
    recorder.check(SCRATCH, &[LEFTOVERS], create).await;
    recorder.check(SERVICE, &[SCRATCH], scratch.service()).await;
    recorder.check(GUARD_REFUSES, &[SCRATCH], scratch.guard_refuses()).await;
    if LOCAL_MACHINE.open(r"SOFTWARE\Wine").is_ok() {
        recorder.skip(
            GUARD_BLOCKS,
            CheckOutcome::NotTried,
            "Wine does not start the services that another depends on",
        );
    } else {
        recorder.check(GUARD_BLOCKS, &[SERVICE, GUARD_REFUSES], scratch.guard_blocks()).await;
    }
    recorder.check(GUARD_ALLOWS, &[SERVICE, GUARD_REFUSES], scratch.guard_allows()).await;
    match scratch_site::obstacle().await {
        Some(why) => recorder.skip(IIS_SITE, CheckOutcome::NotTried, why),
        None => {
            let root = scratch.home.join("site");
            recorder.check(IIS_SITE, &[SCRATCH], scratch_site::try_out(&names, &root)).await;
        }
    }
    if let Some(directory) = directory {
        let clean_up = async {
            remove_all().await.and(directory.remove())?;
            Ok("no service, site or file is left".to_owned())
        };
        recorder.always(CLEAN_UP, clean_up).await;
    }
    drop(turn);
    recorder.finish()
}

/// The two services, and the guard's files.
struct Scratch {
    application: String,
    guard: String,
    home: PathBuf,
}

fn managed(error: windows_service::Error) -> Failure {
    let why = match error {
        windows_service::Error::Winapi(why) => why.to_string(),
        other => other.to_string(),
    };
    HostCode::ServiceUnknown.failure(format!("the service manager reports: {why}"))
}

fn file_failed(error: io::Error) -> Failure {
    HostCode::Files.failure(format!("a file of the scratch guard: {error}"))
}

async fn find(service: &str) -> Result<PresentParts, Failure> {
    PartNames { services: vec![service.to_owned()], ..PartNames::default() }.find().await
}

impl Scratch {
    fn new(work: &Path, names: &ScratchNames) -> Self {
        Self { application: names.of("app"), guard: names.of("guard"), home: work.join(names.database()) }
    }

    /// With an identity that cannot be read, the guard takes this host for a possible clone.
    fn identity(&self) -> PathBuf {
        self.home.join("identity")
    }

    fn create(&self) -> Result<String, Failure> {
        let config = self.home.join("agent.toml");
        // A string of JSON is one of TOML.
        let data = serde_json::Value::from(self.home.display().to_string());
        let settings =
            format!("name = 'self-test'\nlisten = '127.0.0.1:7440'\ndata = {data}\n[metrics]\nlisten = ''\n");
        fs::write(&config, settings)
            .and_then(|()| fs::write(self.identity(), "damaged"))
            .map_err(file_failed)?;
        service::install_idle(&self.application, &config).map_err(managed)?;
        guard_service::install_as((&self.guard, &self.guard), &config).map_err(managed)?;
        Ok(format!("the services {} and {} were created", self.application, self.guard))
    }

    async fn service(&self) -> Result<String, Failure> {
        scratch_site::exercise(&find(&self.application).await?).await?;
        Ok("it was started and stopped, and its start type was switched".to_owned())
    }

    /// Starts a service, which must fail because the guard has run and refused.
    async fn is_refused(&self, service: &str) -> Result<(), Failure> {
        let (parts, note) = (find(service).await?, self.home.join(guard_service::REFUSED));
        let Err(failure) = parts.start().await else {
            return Err(unexpected(format!("{service} started although the guard must refuse")));
        };
        if !fs::read_to_string(&note).is_ok_and(|code| code == Reason::Identity.code()) {
            return Err(unexpected(format!("the guard recorded no refusal: {}", failure.message())));
        }
        fs::remove_file(&note).map_err(file_failed)
    }

    async fn guard_refuses(&self) -> Result<String, Failure> {
        services::set_depends_on(&self.application, &self.guard, true)?;
        if services::dependents(&self.guard) != [self.application.as_str()] {
            return Err(unexpected("the service does not depend on its guard"));
        }
        self.is_refused(&self.guard).await?;
        Ok("the service depends on the guard, which refuses a damaged identity".to_owned())
    }

    async fn guard_blocks(&self) -> Result<String, Failure> {
        self.is_refused(&self.application).await?;
        Ok("Windows ran the guard first, and did not start the service".to_owned())
    }

    async fn guard_allows(&self) -> Result<String, Failure> {
        fs::remove_file(self.identity()).map_err(file_failed)?;
        find(&self.guard).await?.start().await?;
        let application = find(&self.application).await?;
        application.start().await?;
        if !matches!(application.state().await, ServiceState::Running { .. }) {
            return Err(unexpected("the service does not run although the guard allows it"));
        }
        services::set_depends_on(&self.application, &self.guard, false)?;
        if !services::dependents(&self.guard).is_empty() {
            return Err(unexpected("the service still depends on its guard"));
        }
        Ok("without that reason the guard runs and the service starts; the guard was then disabled"
            .to_owned())
    }
}

/// The services of self-tests; each before its guard, which runs for as long as a service waits for it.
fn leftover_services() -> Vec<String> {
    let mut ours: Vec<String> =
        services::all().into_iter().filter(|key| ScratchNames::is_scratch(key)).collect();
    ours.sort();
    ours
}

/// Removes what any self-test has on this host, and reads that back. Answers how much it was.
async fn remove_all() -> Result<usize, Failure> {
    let sites = scratch_site::remove_all().await;
    let ours = leftover_services();
    for key in &ours {
        let removed = async {
            if let Some(key) = services::key(key).await? {
                find(&key).await?.stop().await?;
            }
            service::remove(key).await.map_err(managed)
        };
        removed
            .await
            .map_err(|failure| left_behind(format!("service {key} remains: {}", failure.message())))?;
    }
    let began = Instant::now();
    while let Some(key) = leftover_services().first() {
        if began.elapsed() > GONE_WITHIN {
            return Err(left_behind(format!("service {key} remains until every program has closed it")));
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    Ok(sites? + ours.len())
}
