//! The sandbox: what runs there reads this host, but reaches and changes nothing of it except through one forwarded
//! connection.

use super::support::{program, script};
use lockkeeper_adapters::{
    exec::{End, Job},
    sandbox::Apart,
};
use std::{
    fs,
    net::TcpListener,
    os::unix::{
        fs::{PermissionsExt, chown},
        net::UnixListener,
    },
};
use tokio::io::AsyncWriteExt;

/// Tries what would harm, as a user who owns a directory on this host, and tells what came of it.
const TRIES: &str = r#"
tell() { if "$@" 2>/dev/null; then echo "$NAME: yes"; else echo "$NAME: no"; fi; }
NAME='reads a file' tell grep -q here "$D/own/there"
NAME='changes it' tell sh -c 'echo gone > "$D/own/there"'
NAME='makes another' tell touch "$D/own/new"
NAME='reaches a port' tell bash -c 'exec 3<>/dev/tcp/127.0.0.1/$PORT'
NAME='reaches a socket' tell python3 -c 'import socket, os; socket.socket(socket.AF_UNIX).connect(os.environ["D"] + "/own/socket")'
NAME='sets the kernel' tell grep -qv ' /proc/sys ro' <(grep ' /proc/sys ' /proc/self/mountinfo || echo)
NAME='sees a process' tell test -e /proc/$PID/exe
NAME='asks the database' tell bash -c 'exec 3<>/dev/tcp/db.example/5432; read line <&3; test "$line" = copy'
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whatever_runs_apart_reaches_the_copy_alone_and_changes_nothing() {
    let root = tempfile::tempdir().unwrap();
    fs::set_permissions(root.path(), fs::Permissions::from_mode(0o711)).unwrap();
    let (own, place) = (root.path().join("own"), root.path().join("place"));
    for directory in [&own, &place] {
        fs::create_dir(directory).unwrap();
    }
    fs::write(own.join("there"), "here\n").unwrap();
    let port = TcpListener::bind("127.0.0.1:0").unwrap();
    let _socket = UnixListener::bind(own.join("socket")).unwrap();
    for path in [own.clone(), own.join("there"), own.join("socket")] {
        chown(&path, Some(65_534), Some(65_534)).unwrap();
    }
    let mut spec = script(&format!(
        "exec setpriv --reuid=65534 --regid=65534 --clear-groups bash -c '{}'",
        TRIES.replace('\'', "'\\''")
    ));
    spec.env.insert("D".into(), root.path().display().to_string());
    spec.env.insert("PORT".into(), port.local_addr().unwrap().port().to_string());
    // The longest number that no process of the place will have.
    spec.env.insert("PID".into(), std::process::id().max(1000).to_string());

    let listener = tokio::net::UnixListener::bind(Apart::socket(&place)).unwrap();
    let serving = tokio::spawn(async move {
        while let Ok((mut session, _)) = listener.accept().await {
            session.write_all(b"copy\n").await.unwrap();
        }
    });
    let apart = Apart { servers: vec![("db.example".into(), 5432)], ..Apart::default() };
    let ran = apart.run(&program(), &place, &Job::new(&spec, Vec::new())).await.unwrap();
    serving.abort();
    assert_eq!(ran.end, End::Exited(0), "{ran:?}");
    let told: Vec<&str> = ran.stdout.lines().collect();
    let wanted = [
        "reads a file: yes",
        "changes it: yes",
        "makes another: yes",
        "reaches a port: no",
        "reaches a socket: no",
        "sets the kernel: no",
        "sees a process: no",
        "asks the database: yes",
    ];
    assert_eq!(told, wanted, "{}", ran.stderr);
    assert_eq!(fs::read_to_string(own.join("there")).unwrap(), "here\n");
    assert!(!own.join("new").exists());
    assert_eq!(
        fs::read_to_string(place.join("refused")).unwrap(),
        format!("a connection to {}\n", port.local_addr().unwrap())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_what_the_sandbox_lacks_counts_as_refused() {
    const START: &str = "
import socket, subprocess, time
socket.socket().connect_ex(('127.0.0.1', 8001))
socket.socket().connect_ex(('127.0.0.1', 6379))
own = socket.create_server(('127.0.0.1', 8001))
socket.create_connection(('127.0.0.1', 8001))
socket.socket(socket.AF_UNIX).connect_ex('/run/redis/redis.sock')
subprocess.run(['/bin/systemctl'])
time.sleep(1)
";
    // A stand-in for the host's server.
    let root = tempfile::tempdir().unwrap();
    let [run, place] = ["run", "place"].map(|name| root.path().join(name));
    fs::create_dir_all(run.join("redis")).unwrap();
    fs::create_dir(&place).unwrap();
    let _server = UnixListener::bind(run.join("redis/redis.sock")).unwrap();
    let copies = vec![(run.join("redis"), "/run/redis".into())];
    let mut spec = script("python3 -c \"$START\"");
    spec.env.insert("START".into(), START.into());
    let ran = Apart { copies, daemon: true, ..Apart::default() }
        .run(&program(), &place, &Job::new(&spec, Vec::new()))
        .await
        .unwrap();
    assert_eq!(ran.stderr.matches("Traceback").count(), 0, "{ran:?}");
    let mut refused = Apart::refusals(&place);
    refused.sort();
    let wanted =
        ["a call of systemctl", "a connection to /run/redis/redis.sock", "a connection to 127.0.0.1:6379"];
    assert_eq!(refused, wanted);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_finds_the_files_of_the_migration_and_its_services_and_its_death_is_noticed() {
    use lockkeeper_core::{
        plan::action::{Probe, Until},
        spec::trial::TrialService,
        time::Millis,
    };
    let root = tempfile::tempdir().unwrap();
    let cache = TrialService {
        user: String::new(),
        command: ["python3", "-m", "http.server", "6379"].map(str::to_owned).into(),
        port: 6379,
    };
    let apart = Apart {
        layers: Some(root.path().join("layers")),
        services: vec![cache],
        hosts: vec!["cache.example".into()],
        daemon: true,
        ..Apart::default()
    };
    let probes = vec![Probe::Tcp { address: "127.0.0.1:8080".into(), timeout: Millis(1_000) }];
    let until = Until {
        probes,
        settle: Millis(0),
        interval: Millis(100),
        stop_wait: Millis(100),
        log: String::new(),
        stays: false,
    };
    let run = async |text: &str, until| {
        let (place, mut spec) = (tempfile::tempdir().unwrap(), script(text));
        spec.dir = root.path().display().to_string();
        apart.run(&program(), place.path(), &Job::new(&spec, Vec::new()).until(until)).await.unwrap().end
    };
    let start = "setsid bash -c 'test -e migrated && exec 3<>/dev/tcp/cache.example/6379 && python3 -m http.server 8080' >/dev/null 2>&1 &";
    assert!(matches!(run(start, Some(until.clone())).await, End::Early(_)));
    run("touch migrated", None).await;
    assert!(matches!(run(start, Some(until)).await, End::Through(_)));
    assert!(!root.path().join("migrated").exists());
}

#[tokio::test]
async fn a_share_that_squashes_root_is_read_as_the_service_and_not_written() {
    use lockkeeper_core::{plan::action::ServiceSpec, time::Millis};
    use lockkeeper_kit::systemd::{is_on_host, sh};
    if !is_on_host() {
        return;
    }
    fs::write("/srv/export.py", include_str!("../../../../tests/standins/common/nfs_export.py")).unwrap();
    sh("mknod /dev/fuse c 10 229; cd /srv; mkdir -p export/store share all; echo old >export/store/file
        chown -R daemon: export; chmod -R o= export; /usr/bin/python3 export.py /srv/export /srv/share
        /usr/bin/python3 export.py /srv/export /srv/all $(id -u daemon)
        if cat share/store/file; then exit 1; fi");
    let service = ServiceSpec::Systemd { units: Vec::new(), wait: Millis(0), log: String::new() };
    lockkeeper_adapters::exec::account::follow_service(move || {
        Some((
            lockkeeper_core::spec::Accounts { service: "daemon".to_owned(), ..Default::default() },
            service.clone(),
        ))
    });

    for share in ["share", "all"] {
        let mut spec =
            script(&format!("cd /srv/{share}/store && echo more >>file && echo new >other && cat *"));
        spec.user = "daemon".to_owned();
        let place = tempfile::tempdir().unwrap();
        let ran = Apart::default()
            .run(&program(), place.path(), &Job::of_application(&spec, Vec::new()))
            .await
            .unwrap();
        assert_eq!(ran.stdout, "old\nmore\nnew\n", "{ran:?}");
        assert_eq!(sh("cat /srv/export/store/*"), "old\n");
    }
}
