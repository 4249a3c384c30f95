//! What Windows keeps of an application: services by its service manager, or by `sc.exe` from another host, and sites and
//! pools by `appcmd.exe`. All return before their work is done, so what counts is the state that they read back.
//!
//! `sc.exe` speaks the language of its Windows, so its answers are read by places and numbers:
//! <https://learn.microsoft.com/windows-server/administration/windows-commands/sc-query>, with the states of
//! <https://learn.microsoft.com/windows/win32/api/winsvc/ns-winsvc-service_status>. How sites and pools are told:
//! <https://learn.microsoft.com/previous-versions/windows/it-pro/windows-server-2008-R2-and-2008/cc732742(v=ws.10)>.

use crate::{
    code::HostCode,
    exec::{Job, direct},
    service_state::ServiceState,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{plan::action::WindowsService, time::Millis};
use std::{fmt, time::Duration};
use tokio::time::Instant;

/// Limit of a look: both tools answer at once, unless the server they ask hangs.
const LOOK: Millis = Millis::from_secs(30);

/// Between two looks at something that is on its way.
const PAUSE: Duration = Duration::from_millis(250);

/// What a look at one part found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Stopped,
    /// Also a paused service: its process is there.
    Running,
    /// Starting or stopping.
    Moving,
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Mode::Stopped => "stopped",
            Mode::Running => "running",
            Mode::Moving => "starting or stopping",
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Site,
    Pool,
    Service,
}

#[derive(Debug, Clone, Copy)]
pub struct ApplicationPart<'a> {
    tool: &'a [String],
    kind: Kind,
    name: &'a str,
}

/// All of them, in the order in which they are stopped: what takes requests first, what others rest on last.
pub fn parts(service: &WindowsService) -> Vec<ApplicationPart<'_>> {
    let sites = named(&service.appcmd, Kind::Site, &service.sites);
    let pools = named(&service.appcmd, Kind::Pool, &service.pools);
    let services = named(&service.sc, Kind::Service, &service.services);
    sites.chain(pools).chain(services).collect()
}

fn named<'a>(
    tool: &'a [String],
    kind: Kind,
    names: &'a [String],
) -> impl Iterator<Item = ApplicationPart<'a>> {
    names.iter().map(move |name| ApplicationPart { tool, kind, name })
}

impl ApplicationPart<'_> {
    /// Asks for its state.
    pub fn look(&self) -> Vec<String> {
        match self.kind {
            Kind::Site => self.with(&["list", "site", self.name, "/text:state"]),
            Kind::Pool => self.with(&["list", "apppool", self.name, "/text:state"]),
            Kind::Service => self.with(&["query", self.name]),
        }
    }

    /// Starts it, and returns before it runs.
    pub fn start(&self) -> Vec<String> {
        self.told("start")
    }

    /// Stops it, and returns before it is gone.
    pub fn stop(&self) -> Vec<String> {
        self.told("stop")
    }

    fn told(&self, verb: &str) -> Vec<String> {
        match self.kind {
            Kind::Site => self.with(&[verb, "site", &format!("/site.name:{}", self.name)]),
            Kind::Pool => self.with(&[verb, "apppool", &format!("/apppool.name:{}", self.name)]),
            Kind::Service => self.with(&[verb, self.name]),
        }
    }

    fn with(&self, arguments: &[&str]) -> Vec<String> {
        self.tool.iter().cloned().chain(arguments.iter().map(|text| (*text).to_owned())).collect()
    }

    /// A service of this very host.
    #[cfg(windows)]
    fn is_here(&self) -> bool {
        self.kind == Kind::Service && self.tool == [crate::windows::SC]
    }

    /// Says that it shall start or stop; the inner error is a refusal.
    async fn tell(&self, starts: bool, wait: Millis) -> Result<Result<(), Failure>, Failure> {
        #[cfg(windows)]
        if self.is_here() {
            return Ok(crate::windows::services::tell(self.name, starts).await);
        }
        let argv = if starts { self.start() } else { self.stop() };
        let what = argv.join(" ");
        Ok(direct::run(&Job::look(argv, wait)).await?.check_exit(&what, &[]))
    }

    async fn mode(&self) -> Result<Mode, Failure> {
        #[cfg(windows)]
        if self.is_here() {
            let state = crate::windows::services::state(self.name)?;
            return mode(state)
                .ok_or_else(|| HostCode::ServiceUnknown.failure(format!("{self} has state {state}")));
        }
        let argv = self.look();
        let what = argv.join(" ");
        let result = direct::run(&Job::look(argv, LOOK)).await?;
        result.check_exit(&what, &[])?;
        let mode = match self.kind {
            Kind::Site | Kind::Pool => web_state(&result.stdout),
            Kind::Service => service_state(&result.stdout),
        };
        mode.ok_or_else(|| {
            HostCode::ServiceUnknown.failure(format!("{what} reports no state: {:?}", result.stdout.trim()))
        })
    }

    /// Tells it once, or again where something else starts it, and waits until it reads back as wanted.
    async fn bring(&self, wanted: Mode, wait: Millis) -> Result<(), Failure> {
        let (argv, code) = match wanted {
            Mode::Running => (self.start(), HostCode::ServiceNotStarted),
            Mode::Stopped | Mode::Moving => (self.stop(), HostCode::ServiceState),
        };
        let what = argv.join(" ");
        let end = Instant::now() + Duration::from(wait);
        let mut accepted = false;
        loop {
            let now = self.mode().await?;
            if now == wanted {
                return Ok(());
            }
            if Instant::now() >= end {
                return Err(code.failure(format!("{self} is still {now} {wait} after {what}")));
            }
            if now != Mode::Moving {
                if accepted && wanted == Mode::Running {
                    return Err(code.failure(format!("{self} was started and went down again")));
                }
                match self.tell(wanted == Mode::Running, wait).await? {
                    Ok(()) => accepted = true,
                    // It may refuse because it is on its way already; then it no longer is what it was.
                    Err(refused) if !accepted => {
                        if self.mode().await? == now {
                            return Err(code.failure(refused.message()));
                        }
                    }
                    Err(_) => {}
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

impl fmt::Display for ApplicationPart<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Site => "site",
            Kind::Pool => "pool",
            Kind::Service => "service",
        };
        write!(f, "{kind} {}", self.name)
    }
}

pub async fn state(service: &WindowsService) -> ServiceState {
    let mut seen = Vec::new();
    for part in parts(service) {
        match part.mode().await {
            Ok(mode) => seen.push((part, mode)),
            Err(failure) => {
                return ServiceState::Unknown { code: HostCode::ServiceUnknown, why: failure.message() };
            }
        }
    }
    let said: Vec<String> = seen.iter().map(|(part, mode)| format!("{part} {mode}")).collect();
    let evidence = said.join(", ");
    let all = |wanted: Mode| seen.iter().all(|(_, mode)| *mode == wanted);
    if all(Mode::Stopped) {
        ServiceState::Stopped { evidence }
    } else if all(Mode::Running) {
        ServiceState::Running { version: None, evidence }
    } else {
        ServiceState::Partly { evidence: format!("partly running: {evidence}") }
    }
}

/// Stops one after another. May be repeated.
pub async fn stop(service: &WindowsService) -> Result<(), Failure> {
    for part in parts(service) {
        part.bring(Mode::Stopped, service.wait).await?;
    }
    Ok(())
}

/// Starts one after another, the other way round. If one does not start, all are stopped again, so that it may be repeated.
pub async fn start(service: &WindowsService) -> Result<(), Failure> {
    for part in parts(service).iter().rev() {
        if let Err(failure) = part.bring(Mode::Running, service.wait).await {
            // What does not stop is found by the next look.
            drop(stop(service).await);
            return Err(failure);
        }
    }
    Ok(())
}

/// The value of the second field. Fields are indented, their names translated; the first is always the type.
fn second_field(text: &str) -> Option<&str> {
    let fields = text.lines().filter(|line| line.starts_with([' ', '\t']));
    fields.filter_map(|line| line.split_once(':')).nth(1).map(|(_, value)| value.trim())
}

/// The number that a field begins with.
fn number(field: &str) -> Option<u32> {
    field.split_whitespace().next()?.parse().ok()
}

/// Of `sc.exe query`.
fn service_state(text: &str) -> Option<Mode> {
    mode(number(second_field(text)?)?)
}

/// Of the number that the service manager has for a state.
const fn mode(state: u32) -> Option<Mode> {
    match state {
        1 => Some(Mode::Stopped),
        4 | 7 => Some(Mode::Running),
        2 | 3 | 5 | 6 => Some(Mode::Moving),
        _ => None,
    }
}

/// Of `appcmd.exe list … /text:state`.
fn web_state(text: &str) -> Option<Mode> {
    match text.trim() {
        "Stopped" => Some(Mode::Stopped),
        "Started" => Some(Mode::Running),
        "Starting" | "Stopping" => Some(Mode::Moving),
        _ => None,
    }
}

/// Whether a command is `sc.exe [\\SERVER] qc NAME`, behind whatever has to stand before it to reach its server, which may take all
/// of it as one word.
pub fn asks_start_type(argv: &[String]) -> bool {
    // What goes through another program is that one's answer.
    if argv.iter().any(|word| word.contains('|')) {
        return false;
    }
    let sc = |word: &str| {
        let name = word.rsplit(['/', '\\']).next().unwrap_or(word);
        ["sc", "sc.exe"].iter().any(|own| own.eq_ignore_ascii_case(name))
    };
    let words =
        argv.iter().flat_map(|word| word.split_whitespace()).map(|word| word.trim_matches(['"', '\'']));
    let mut words = words.skip_while(|word| !sc(word)).skip(1);
    words.find(|word| !word.starts_with(r"\\")).is_some_and(|verb| verb.eq_ignore_ascii_case("qc"))
}

/// The start type in an answer of `sc.exe qc`, as the word that `sc.exe config … start=` takes; `None` if the text is
/// no such answer.
pub fn start_type(text: &str) -> Option<&'static str> {
    // Only the function's name is the same in every language, not what surrounds it.
    let head = text.trim_start().lines().next()?;
    let field =
        (head.starts_with("[SC]") && head.contains("QueryServiceConfig")).then(|| second_field(text))??;
    match number(field)? {
        0 => Some("boot"),
        1 => Some("system"),
        // The only thing that ever stands in brackets: (DELAYED).
        2 if field.contains('(') => Some("delayed-auto"),
        2 => Some("auto"),
        3 => Some("demand"),
        4 => Some("disabled"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{Mode, asks_start_type, service_state, start_type, web_state};

    /// What the tool answers about a service, with the names of two fields in some language.
    fn query([kind, label]: [&str; 2], state: &str) -> String {
        let fields = [
            format!("        {kind}               : 10  WIN32_OWN_PROCESS  "),
            format!("        {label}              : {state} "),
            "                                (STOPPABLE, NOT_PAUSABLE, ACCEPTS_SHUTDOWN)".to_owned(),
            "        WIN32_EXIT_CODE    : 0  (0x0)".to_owned(),
        ];
        format!("\r\nSERVICE_NAME: AppLog\r\n{}\r\n", fields.join("\r\n"))
    }

    #[test]
    fn states_are_read_in_any_language() {
        for labels in [["TYPE", "STATE"], ["TIPO", "ESTADO"]] {
            for (state, mode) in [
                ("1  STOPPED", Mode::Stopped),
                ("2  START_PENDING", Mode::Moving),
                ("3  STOP_PENDING", Mode::Moving),
                ("4  RUNNING", Mode::Running),
                ("4  РАБОТАЕТ", Mode::Running),
                ("7  PAUSED", Mode::Running),
            ] {
                assert_eq!(service_state(&query(labels, state)), Some(mode), "{labels:?} {state}");
            }
        }
        let missing = "[SC] EnumQueryServicesStatus:OpenService FAILED 1060:\r\n\r\nIt does not exist.\r\n";
        assert_eq!(service_state(missing), None);
        assert_eq!(web_state("Started\r\n"), Some(Mode::Running));
        assert_eq!((web_state(""), web_state("Unknown")), (None, None));
    }

    #[test]
    fn the_command_says_that_a_start_type_is_asked_for() {
        let asks = |words: &str| asks_start_type(&words.split(' ').map(str::to_owned).collect::<Vec<_>>());
        for words in [
            "sc.exe qc AppLog",
            r"C:\Windows\System32\SC.EXE \\app1 qc AppLog",
            "/opt/app/on-windows sc qc AppLog",
        ] {
            assert!(asks(words), "{words}");
        }
        for word in ["sc.exe qc AppLog", "ssh app1 'sc.exe qc AppLog'"] {
            assert!(asks_start_type(&["ssh".into(), "app1".into(), word.into()]), "{word}");
        }
        for words in [
            "sc.exe query AppLog",
            "sc.exe",
            "cat qc",
            "/opt/app/start-type sc-qc AppLog",
            "sc qc AppLog | short",
        ] {
            assert!(!asks(words), "{words}");
        }
    }

    #[test]
    fn start_types_read_as_they_are_written() {
        for (field, word) in [
            ("2   AUTO_START", "auto"),
            ("2   AUTO_START  (DELAYED)", "delayed-auto"),
            ("3   DEMAND_START", "demand"),
            ("4   DISABLED", "disabled"),
        ] {
            let answer = query(["TYPE", "START_TYPE"], field);
            for head in ["QueryServiceConfig SUCCESS", "QueryServiceConfig: успех"] {
                assert_eq!(start_type(&format!("[SC] {head}\r\n{answer}")), Some(word), "{head}");
            }
        }
        assert_eq!(start_type("disabled\n"), None);
        assert_eq!(start_type(&query(["TYPE", "STATE"], "1  STOPPED")), None);
    }
}
