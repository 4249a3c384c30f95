//! This agent as a service of Windows: installed, started and stopped by its service manager. It has no console, so it logs
//! into a file beside its data.

use super::{NodeError, guard_service};
use crate::exit::Exit;
use lockkeeper_agent::settings::FILE;
use lockkeeper_coordinator::telemetry::EVENT_SOURCE;
use lockkeeper_platform::{
    fs::{self as platform, keep_private},
    signal,
};
use std::{
    ffi::OsString,
    fs, io,
    path::{Path, PathBuf},
    sync::OnceLock,
    time::{Duration, Instant},
};
use tracing::warn;
use windows_registry::LOCAL_MACHINE;
use windows_service::{
    define_windows_service,
    service::{
        Service, ServiceAccess, ServiceAction, ServiceActionType, ServiceControl, ServiceControlAccept,
        ServiceErrorControl, ServiceExitCode, ServiceFailureActions, ServiceFailureResetPeriod, ServiceInfo,
        ServiceStartType, ServiceState, ServiceStatus, ServiceType,
    },
    service_control_handler::{self, ServiceControlHandlerResult, ServiceStatusHandle},
    service_dispatcher,
    service_manager::{ServiceManager, ServiceManagerAccess},
};

pub const NAME: &str = "lockkeeper";
/// As in a unit of systemd: it begins again soon after it failed.
const AGAIN_AFTER: Duration = Duration::from_secs(2);
/// For a start that waits for peers, and for a stop that hands leadership over.
const PATIENCE: Duration = Duration::from_secs(60);
/// From this size a log is set aside at the next start, one at most.
const LOG_BYTES_MAX: u64 = 50 << 20;

/// Makes the event viewer show a message as it stands. Every Windows Server since 2012 has it.
const MESSAGES: &str = r"%SystemRoot%\Microsoft.NET\Framework64\v4.0.30319\EventLogMessages.dll";

/// The self-test's application ends by itself after this long, should its run be killed.
const IDLE_FOR: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceRole {
    Agent,
    Guard,
    /// Nothing: it is the self-test's application.
    Idle,
}

/// What the service was started with: its role, and the settings.
static STARTED: OnceLock<(ServiceRole, PathBuf)> = OnceLock::new();
/// Where its state is told. Nobody is there where the agent runs in a console.
static STATUS: OnceLock<ServiceStatusHandle> = OnceLock::new();

define_windows_service!(entry, serve);

/// Makes a service of this program, or corrects the one that is there.
pub(super) fn make(
    (name, shown): (&str, &str),
    role: ServiceRole,
    start_type: ServiceStartType,
    config: &Path,
) -> windows_service::Result<Service> {
    let access = ServiceManagerAccess::CONNECT | ServiceManagerAccess::CREATE_SERVICE;
    let manager = ServiceManager::local_computer(None::<&str>, access)?;
    let program = std::env::current_exe().map_err(windows_service::Error::Winapi)?;
    let config = std::path::absolute(config).map_err(windows_service::Error::Winapi)?;
    let mut arguments = vec!["agent".into(), "service".into(), "--config".into(), config.into()];
    match role {
        ServiceRole::Agent => {}
        ServiceRole::Guard => arguments.push("--guard".into()),
        ServiceRole::Idle => arguments.push("--idle".into()),
    }
    let info = ServiceInfo {
        name: name.into(),
        display_name: shown.into(),
        service_type: ServiceType::OWN_PROCESS,
        start_type,
        error_control: ServiceErrorControl::Normal,
        executable_path: program,
        launch_arguments: arguments,
        dependencies: Vec::new(),
        account_name: None,
        account_password: None,
    };
    let access = ServiceAccess::CHANGE_CONFIG | ServiceAccess::START;
    match manager.open_service(name, access) {
        Ok(there) => there.change_config(&info).map(|()| there),
        Err(_) => manager.create_service(&info, access),
    }
}

/// Makes the service, to be started with Windows. Answers why Windows will not start it again after a failure, if that is so.
pub fn install(config: &Path) -> windows_service::Result<Option<windows_service::Error>> {
    // Every user may put files into a directory below ProgramData, and programs are looked for beside the one that runs.
    if let Some(home) = Path::new(FILE).parent().filter(|home| home.is_dir()) {
        keep_private(home).map_err(windows_service::Error::Winapi)?;
    }
    let source = LOCAL_MACHINE
        .create(format!(r"SYSTEM\CurrentControlSet\Services\EventLog\Application\{EVENT_SOURCE}"));
    let registered = source.and_then(|source| source.set_expand_string("EventMessageFile", MESSAGES));
    registered.map_err(|error| windows_service::Error::Winapi(error.into()))?;
    let service = make((NAME, "Lockkeeper agent"), ServiceRole::Agent, ServiceStartType::AutoStart, config)?;
    service.set_description("Takes part in the upgrades of this host's application.")?;
    // Without it the service is as good, until it fails.
    Ok(begins_again(&service).err())
}

/// Makes a service that only runs.
pub fn install_idle(name: &str, config: &Path) -> windows_service::Result<()> {
    make((name, name), ServiceRole::Idle, ServiceStartType::OnDemand, config).map(drop)
}

async fn idle() -> Result<Exit, NodeError> {
    let mut stop = signal::signal(signal::SignalKind::terminate()).map_err(NodeError::Signals)?;
    ready();
    let _stopped_or_not = tokio::time::timeout(IDLE_FOR, stop.recv()).await;
    Ok(Exit::Done)
}

fn begins_again(service: &Service) -> windows_service::Result<()> {
    service.update_failure_actions(ServiceFailureActions {
        reset_period: ServiceFailureResetPeriod::After(Duration::from_secs(3600)),
        reboot_msg: None,
        command: None,
        actions: Some(vec![ServiceAction { action_type: ServiceActionType::Restart, delay: AGAIN_AFTER }]),
    })?;
    service.set_failure_actions_on_non_crash_failures(true)
}

/// The service of this name, if it exists.
fn open(name: &str, access: ServiceAccess) -> windows_service::Result<Option<Service>> {
    /// `ERROR_SERVICE_DOES_NOT_EXIST`
    const UNKNOWN: i32 = 1060;
    let manager = ServiceManager::local_computer(None::<&str>, ServiceManagerAccess::CONNECT)?;
    match manager.open_service(name, access | ServiceAccess::QUERY_STATUS) {
        Err(windows_service::Error::Winapi(error)) if error.raw_os_error() == Some(UNKNOWN) => Ok(None),
        opened => opened.map(Some),
    }
}

/// Whether the service exists and is not stopped.
pub fn is_active(name: &str) -> windows_service::Result<bool> {
    let Some(service) = open(name, ServiceAccess::empty())? else { return Ok(false) };
    Ok(service.query_status()?.current_state != ServiceState::Stopped)
}

/// Stops the service and waits for that.
async fn stop(name: &str) -> windows_service::Result<()> {
    let began = Instant::now();
    while is_active(name)? {
        // A service that is starting or stopping refuses the request.
        let refusal = open(name, ServiceAccess::STOP)?.and_then(|service| service.stop().err());
        if began.elapsed() > PATIENCE {
            return Err(refusal.unwrap_or(windows_service::Error::Winapi(io::ErrorKind::TimedOut.into())));
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    Ok(())
}

pub async fn restart(name: &str) -> windows_service::Result<()> {
    stop(name).await?;
    open(name, ServiceAccess::START)?.map_or(Ok(()), |service| service.start::<&str>(&[]))
}

/// Removes the service, if it exists. It ends first, if it runs.
pub async fn remove(name: &str) -> windows_service::Result<()> {
    // The guard's ends by itself.
    if name == NAME {
        stop(name).await?;
    }
    open(name, ServiceAccess::DELETE)?.map_or(Ok(()), |service| service.delete())
}

/// Serves until the service manager ends it. Only that one may call this.
pub fn run(role: ServiceRole, config: PathBuf) -> windows_service::Result<()> {
    // It is the first call of this process.
    let _set = STARTED.set((role, config));
    // The name of a service that has its process to itself is ignored here.
    service_dispatcher::start(NAME, entry)
}

/// The service manager passes the service's name first.
fn serve(arguments: Vec<OsString>) {
    let told = |control| match control {
        ServiceControl::Stop | ServiceControl::Shutdown => {
            tell(ServiceState::StopPending, 0);
            signal::stop();
            ServiceControlHandlerResult::NoError
        }
        ServiceControl::Interrogate => ServiceControlHandlerResult::NoError,
        _ => ServiceControlHandlerResult::NotImplemented,
    };
    // Without this handle nobody could ever be told of anything.
    let Some((role, config)) = STARTED.get() else { return };
    let name = arguments.first().and_then(|name| name.to_str()).unwrap_or(guard_service::NAME);
    let Ok(status) = service_control_handler::register(name, told) else { return };
    let _set = STATUS.set(status);
    tell(ServiceState::StartPending, 0);
    let ended = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(NodeError::Signals)
        .and_then(|runtime| {
            let ended = runtime.block_on(async {
                match role {
                    ServiceRole::Guard => return Ok(guard_service::answer(name, config).await),
                    ServiceRole::Idle => return idle().await,
                    ServiceRole::Agent => {}
                }
                tokio::spawn(guard_service::start_what_was_refused(config.clone()));
                super::run(config).await.map(|()| Exit::Done)
            });
            runtime.shutdown_background();
            ended
        });
    tell(ServiceState::Stopped, ended.unwrap_or(Exit::Error).code().into());
}

pub fn ready() {
    tell(ServiceState::Running, 0);
}

fn tell(state: ServiceState, failed: u32) {
    let Some(status) = STATUS.get() else { return };
    let moving = matches!(state, ServiceState::StartPending | ServiceState::StopPending);
    let told = status.set_service_status(ServiceStatus {
        service_type: ServiceType::OWN_PROCESS,
        current_state: state,
        controls_accepted: if state == ServiceState::Running {
            ServiceControlAccept::STOP | ServiceControlAccept::SHUTDOWN
        } else {
            ServiceControlAccept::empty()
        },
        exit_code: if failed == 0 {
            ServiceExitCode::NO_ERROR
        } else {
            ServiceExitCode::ServiceSpecific(failed)
        },
        checkpoint: 0,
        wait_hint: if moving { PATIENCE } else { Duration::ZERO },
        process_id: None,
    });
    if let Err(error) = told {
        warn!(%error, "cannot notify the service manager that this agent is {state:?}");
    }
}

/// Where the service logs; none for an agent in a console.
pub fn log(data: &Path) -> Option<PathBuf> {
    STATUS.get()?;
    let log = data.join("agent.log");
    if fs::metadata(&log).is_ok_and(|meta| meta.len() > LOG_BYTES_MAX) {
        let _still_open = platform::rename(&log, data.join("agent.log.1"));
    }
    Some(log)
}
