//! A small application for Windows, as `tests/windows` upgrades it: a service that tells its version, and the tool that upgrades
//! its database.

#[cfg(windows)]
mod netsh;
#[cfg(windows)]
mod orphan;

#[cfg(unix)]
fn main() {
    eprintln!("this is for Windows; tests/windows builds and runs it");
}

#[cfg(windows)]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    match std::env::args().nth(1).as_deref() {
        Some("install") => service::install()?,
        Some("service" | "idle") => service::run()?,
        Some("migrate") => migration::run()?,
        Some("orphan") => orphan::run()?,
        Some("advfirewall") => netsh::run()?,
        _ => return Err("library install | service | idle | migrate | orphan | advfirewall".into()),
    }
    Ok(())
}

/// Answers each request with what stands in the file `VERSION` beside it. As `idle` it only runs, under any name.
#[cfg(windows)]
mod service {
    use std::{
        ffi::OsString,
        io::{Read as _, Write as _},
        net::TcpListener,
        sync::mpsc::channel,
        time::Duration,
    };
    use windows_service::{
        Result, define_windows_service,
        service::{
            ServiceAccess, ServiceControl, ServiceControlAccept, ServiceErrorControl, ServiceExitCode,
            ServiceInfo, ServiceStartType, ServiceState, ServiceStatus, ServiceType,
        },
        service_control_handler::{self, ServiceControlHandlerResult},
        service_dispatcher,
        service_manager::{ServiceManager, ServiceManagerAccess},
    };

    const NAME: &str = "Library";

    define_windows_service!(entry, serve);

    pub fn install() -> Result<()> {
        let access = ServiceManagerAccess::CONNECT | ServiceManagerAccess::CREATE_SERVICE;
        let info = ServiceInfo {
            name: NAME.into(),
            display_name: NAME.into(),
            service_type: ServiceType::OWN_PROCESS,
            start_type: ServiceStartType::OnDemand,
            error_control: ServiceErrorControl::Normal,
            executable_path: std::env::current_exe().unwrap(),
            launch_arguments: vec!["service".into()],
            dependencies: Vec::new(),
            account_name: None,
            account_password: None,
        };
        let service = ServiceManager::local_computer(None::<&str>, access)?
            .create_service(&info, ServiceAccess::START)?;
        service.start::<&str>(&[])
    }

    pub fn run() -> Result<()> {
        service_dispatcher::start(NAME, entry)
    }

    fn answer() {
        let home = std::env::current_exe().unwrap().parent().unwrap().to_owned();
        let version = std::fs::read_to_string(home.join("VERSION")).unwrap();
        let port = std::fs::read_to_string(home.join("PORT")).unwrap();
        let listener = TcpListener::bind(format!("127.0.0.1:{}", port.trim())).unwrap();
        std::thread::spawn(move || {
            for caller in listener.incoming().flatten() {
                let (mut caller, mut request) = (caller, [0; 1024]);
                let _asked = caller.read(&mut request);
                let body = version.trim();
                let head =
                    format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
                let _told = caller.write_all((head + body).as_bytes());
            }
        });
    }

    fn serve(_arguments: Vec<OsString>) {
        let (stop, stopped) = channel();
        let told = move |control| match control {
            ServiceControl::Stop => {
                stop.send(()).unwrap();
                ServiceControlHandlerResult::NoError
            }
            ServiceControl::Interrogate => ServiceControlHandlerResult::NoError,
            _ => ServiceControlHandlerResult::NotImplemented,
        };
        let status = service_control_handler::register(NAME, told).unwrap();
        let tell = |state, accepted| {
            status
                .set_service_status(ServiceStatus {
                    service_type: ServiceType::OWN_PROCESS,
                    current_state: state,
                    controls_accepted: accepted,
                    exit_code: ServiceExitCode::NO_ERROR,
                    checkpoint: 0,
                    wait_hint: Duration::ZERO,
                    process_id: None,
                })
                .unwrap();
        };
        if std::env::args().nth(1).as_deref() != Some("idle") {
            answer();
        }
        tell(ServiceState::Running, ServiceControlAccept::STOP);
        stopped.recv().unwrap();
        tell(ServiceState::Stopped, ServiceControlAccept::empty());
    }
}

/// Brings the schema to version 2, and takes its time.
#[cfg(windows)]
mod migration {
    use std::{error::Error, time::Duration};
    use tokio_postgres::{Config, NoTls};

    pub fn run() -> Result<(), Box<dyn Error>> {
        let told = |name: &str| std::env::var(name).map_err(|_| format!("{name} is not set"));
        for name in ["windir", "SystemRoot", "ProgramData", "PATH"] {
            told(name)?;
        }
        // "Bücher" in the OEM code page, then a line in UTF-8.
        std::io::Write::write_all(&mut std::io::stdout(), b"B\x81cher\r\nGr\xc3\xb6\xc3\x9fe\r\n")?;
        let mut config = Config::new();
        config.host(told("DB_HOST")?).port(told("DB_PORT")?.parse()?).dbname(told("DB_NAME")?);
        config.user(told("DB_USER")?).password(told("DB_PASSWORD")?);
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let (client, connection) = config.connect(NoTls).await?;
            tokio::spawn(connection);
            client.batch_execute("alter table book add isbn text").await?;
            tokio::time::sleep(Duration::from_secs(12)).await;
            client
                .batch_execute("update book set isbn = 'none'; update schema_version set version = 2")
                .await?;
            Ok(())
        })
    }
}
