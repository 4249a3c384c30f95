//! What Windows keeps, worked by its own tools: a stand-in for both answers in their words.

use super::support::{again, carry_out, command, host, member, work};
use lockkeeper_adapters::exec::{Job, direct};
use lockkeeper_agent::host::{BUSY, Host, Precheck, Work};
use lockkeeper_core::{
    ids::{SettingName, StepId},
    plan::{
        Action,
        action::{CommandSpec, Probe, RunCommand, ServiceAction, ServiceSpec, Setting, WindowsService},
    },
    time::Millis,
    version::Version,
};
use std::{fs, path::Path};

/// A service that is called otherwise than it is shown, a site with its pool, and an installation that is under way.
const SERVER: &str = r#"{
    "slow": 0.3,
    "service": { "AppLog": { "runs": true, "start": "delayed-auto", "display": "App Log Service" } },
    "site": { "app": { "runs": true, "bindings": "https/*:4433:", "serverAutoStart": "true" } },
    "apppool": { "app pool": { "runs": true, "autoStart": "true" } },
    "file": { "C:\\inetpub\\app\\app_offline.off": 1 },
    "msi": { "busy": 1, "ends": 3010 },
    "booted": 1
}"#;

/// The stand-in as the tool of this name.
fn tool(root: &Path, name: &str) -> Vec<String> {
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/standins/common/windows.py");
    let state = root.join("server.json").display().to_string();
    vec!["python3".to_owned(), program.to_owned(), state, name.to_owned()]
}

fn told(root: &Path, name: &str, arguments: &[&str]) -> CommandSpec {
    let argv = tool(root, name).into_iter().chain(arguments.iter().map(|text| (*text).to_owned())).collect();
    CommandSpec { argv, ..command(&[]) }
}

fn server(root: &Path) -> ServiceAction {
    fs::write(root.join("server.json"), SERVER).unwrap();
    let service = WindowsService {
        sc: tool(root, "sc"),
        appcmd: tool(root, "appcmd"),
        sites: vec!["app".to_owned()],
        pools: vec!["app pool".to_owned()],
        services: vec!["AppLog".to_owned()],
        wait: Millis::from_secs(20),
        log: String::new(),
    };
    let version = Version::new("2.0").unwrap();
    ServiceAction { member: member(), service: ServiceSpec::Windows(service), version, jobs: None }
}

fn start(action: &ServiceAction) -> Work {
    work(Action::StartService(action.clone()))
}

fn stop(action: &ServiceAction) -> Work {
    Work { step: StepId(2), ..work(Action::StopService(action.clone())) }
}

/// What somebody else does on that server.
async fn by_hand(root: &Path, name: &str, arguments: &[&str]) {
    let job = Job::new(&told(root, name, arguments), Vec::new());
    direct::run(&job).await.unwrap().check_exit(name, &[]).unwrap();
}

#[tokio::test]
async fn sites_go_before_their_pools_and_services_and_come_after_them() {
    let root = tempfile::tempdir().unwrap();
    let (host, action) = (host(root.path()), server(root.path()));
    assert_eq!(host.precheck(&stop(&action)).await, Precheck::Ready { captured: "running".into() });
    let stopped = carry_out(&host, &stop(&action)).await.unwrap();
    assert!(stopped.evidence.contains("service AppLog stopped"), "{stopped:?}");
    let back = Work { captured: Some("running".into()), ..start(&action) };
    assert_eq!(carry_out(&host, &back).await.unwrap().read_back.as_deref(), Some("running"));
    let heard = fs::read_to_string(root.path().join("server.json.told")).unwrap();
    let expected = [
        "appcmd stop site /site.name:app",
        "appcmd stop apppool /apppool.name:app pool",
        "sc stop AppLog",
        "sc start AppLog",
        "appcmd start apppool /apppool.name:app pool",
        "appcmd start site /site.name:app",
    ];
    assert_eq!(heard.lines().collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn what_runs_in_part_is_stopped_but_not_taken_for_started() {
    let root = tempfile::tempdir().unwrap();
    let (host, action) = (host(root.path()), server(root.path()));
    by_hand(root.path(), "appcmd", &["stop", "site", "/site.name:app"]).await;
    let Precheck::Mismatch { found, .. } = host.precheck(&start(&action)).await else { panic!() };
    assert!(found.contains("partly running") && found.contains("pool app pool running"), "{found}");
    carry_out(&host, &stop(&action)).await.unwrap();
    assert!(matches!(host.precheck(&again(&stop(&action))).await, Precheck::AlreadyDone(_)));
}

#[tokio::test]
async fn a_refusal_is_told_in_the_words_of_windows() {
    let root = tempfile::tempdir().unwrap();
    let (host, mut action) = (host(root.path()), server(root.path()));
    carry_out(&host, &stop(&action)).await.unwrap();
    by_hand(root.path(), "sc", &["config", "AppLog", "start=", "disabled"]).await;
    let failure = host.perform(&start(&action), &|_| {}).await.unwrap_err();
    assert!(failure.code == "LK5103" && failure.output.contains("FAILED 1058"), "{failure}");

    // Its display name is not its name.
    let ServiceSpec::Windows(service) = &mut action.service else { panic!() };
    service.services = vec!["App Log Service".to_owned()];
    let Precheck::Unknown(why) = host.precheck(&again(&stop(&action))).await else { panic!() };
    assert!(why.contains("LK5102") && why.contains("FAILED 1060"), "{why}");
}

/// Changed for the rollout and given back as it was, by the very commands that an administrator would type.
#[tokio::test]
async fn start_types_bindings_and_the_offline_page_are_settings() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    server(root.path());
    let spec = |name: &str, arguments: &[&str]| told(root.path(), name, arguments);
    let start_type = (
        spec("sc", &["qc", "AppLog"]),
        spec("sc", &["config", "AppLog", "start=", "{setting.value}"]),
        ["delayed-auto", "disabled"],
    );
    let bindings = (
        spec("appcmd", &["list", "site", "app", "/text:bindings"]),
        spec("appcmd", &["set", "site", "/site.name:app", "/bindings:{setting.value}"]),
        ["https/*:4433:", "https/*:4435:"],
    );
    let page = "C:\\inetpub\\app\\app_offline.*";
    let offline = (
        spec("cmd", &["/c", "dir", "/b", page]),
        spec("cmd", &["/c", "ren", page, "{setting.value}"]),
        ["app_offline.off", "app_offline.htm"],
    );
    for (step, (read, write, [before, value])) in [(10, start_type), (20, bindings), (30, offline)] {
        let name = SettingName::new("thing").unwrap();
        let setting = Setting {
            name,
            read,
            write,
            value: value.to_owned(),
            before: String::new(),
            by_hand: Vec::new(),
            loses_writes: false,
            built_in: None,
        };
        let change = Work { step: StepId(step), ..work(Action::ChangeSetting(setting.clone())) };
        assert_eq!(host.precheck(&change).await, Precheck::Ready { captured: before.to_owned() });
        carry_out(&host, &change).await.unwrap();
        let restore = Work {
            step: StepId(step + 1),
            captured: Some(before.to_owned()),
            ..work(Action::RestoreSetting(setting))
        };
        assert_eq!(carry_out(&host, &restore).await.unwrap().read_back.as_deref(), Some(before));
    }
}

/// An installer's code is cut to 8 bits on its way here: 1618 arrives as 82, and 3010 as 194.
#[tokio::test]
async fn an_installer_is_tried_again_and_the_restart_it_asks_for_is_seen() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    server(root.path());
    let run = |command, done| Action::Run(RunCommand { command, done, until: None, reboot: None });
    let arguments = ["/i", "C:\\staged\\app.msi", "/qn", "/norestart", "/l*v", "C:\\logs\\app.log"];
    let installer = told(root.path(), "msiexec", &arguments);
    let installer = CommandSpec { restart: vec![3010, 1641], busy: vec![1618], ..installer };
    let install = work(run(installer, Vec::new()));
    let busy = host.perform(&install, &|_| {}).await.unwrap_err();
    assert!(busy.code == BUSY && busy.text.contains("exited with status 1618"), "{busy}");
    // Nothing is left of it, so the same attempt begins anew.
    assert!(matches!(host.precheck(&install).await, Precheck::Ready { .. }));
    let done = carry_out(&host, &install).await.unwrap();
    assert!(
        done.evidence.contains("exited with status 3010: it succeeded, and the machine has to be restarted"),
        "{done:?}"
    );

    let started = "(Get-CimInstance Win32_OperatingSystem).LastBootUpTime";
    let since = format!("{started} -gt (Get-Item 'C:\\logs\\app.log').LastWriteTime");
    let command = told(root.path(), "powershell", &["-NoProfile", "-Command", &since]);
    let restarted = Probe::Command { command, contains: "True".to_owned() };
    let restart = run(told(root.path(), "shutdown", &["/r", "/t", "5"]), vec![restarted]);
    let restart = Work { step: StepId(2), ..work(restart) };
    assert!(matches!(host.precheck(&restart).await, Precheck::Ready { .. }), "it was started before that");
    carry_out(&host, &restart).await.unwrap();
    assert!(matches!(host.precheck(&again(&restart)).await, Precheck::AlreadyDone(_)));
}
