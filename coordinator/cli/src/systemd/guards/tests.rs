//! Against a directory in place of `/` and a program that answers like `systemctl`.

use super::*;
use std::os::unix::fs::PermissionsExt as _;
use tempfile::TempDir;

const UNIT: &str =
    "Id=app.service\nLoadState=loaded\nType=simple\nRestart=no\nActiveState=active\nNeedDaemonReload=no\n";

struct Host {
    home: TempDir,
    systemd: Systemd,
}

/// A machine whose systemd says this of every unit.
fn host(unit: &str) -> Host {
    let home = tempfile::tempdir().unwrap();
    let root = home.path().join("root");
    fs::create_dir_all(root.join("run/systemd/system")).unwrap();
    fs::write(home.path().join("unit"), unit).unwrap();
    let systemctl = home.path().join("systemctl");
    let script = r#"#!/bin/sh
cd "${0%/*}"
drop_ins=$(ls "$PWD/root"/etc/systemd/system/app.service.d/*.conf 2>/dev/null)
case $1 in
--version) cat version 2>/dev/null || echo 'systemd 252 (252.1)' ;;
show) cat unit; echo DropInPaths=$drop_ins
  awk '/^EnvironmentFile=$/ {n = 0; next} /^EnvironmentFile=/ {line[n++] = $0} END {for (i = 0; i < n; i++) print line[i]}' $drop_ins /dev/null ;;
*) echo "$@" >>asked ;;
esac
"#;
    lockkeeper_kit::process::script(&systemctl, script).unwrap();
    Host { systemd: Systemd { root, manager: lockkeeper_adapters::systemd::Manager { systemctl } }, home }
}

impl Host {
    fn asked(&self) -> String {
        fs::read_to_string(self.home.path().join("asked")).unwrap_or_default()
    }

    fn file(&self) -> PathBuf {
        self.systemd.root.join("etc/systemd/system/app.service.d/lockkeeper.conf")
    }

    fn guards_unit(&self) -> String {
        fs::read_to_string(own_unit(&self.systemd, "app.service")).unwrap_or_default()
    }

    fn may_start(&self) -> bool {
        self.systemd.root.join(allowed("app.service")).exists()
    }

    /// Puts a program where units name it.
    fn install(&self, program: &str) {
        let path = self.systemd.root.join(program.trim_start_matches('/'));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "").unwrap();
    }

    fn write(&self, text: &str) {
        fs::create_dir_all(self.file().parent().unwrap()).unwrap();
        fs::write(self.file(), text).unwrap();
    }
}

fn by(program: &str) -> GuardCommand {
    GuardCommand { program: program.to_owned(), settings: "/etc/lockkeeper/agent.toml".to_owned() }
}

#[test]
fn a_guard_is_put_there_once_and_taken_away() {
    let host = host(UNIT);
    host.install("/usr/bin/lockkeeper");
    let said = enable(&host.systemd, "app.service", &by("/usr/bin/lockkeeper")).unwrap();
    assert!(said.contains("runs before each start of app.service"), "{said}");
    assert!(host.guards_unit().contains("[ ! -x /usr/bin/lockkeeper ] || /usr/bin/lockkeeper agent guard;"));
    assert!(host.may_start(), "the running application needs the file to stop");
    assert_eq!(fs::metadata(host.file()).unwrap().permissions().mode() & 0o777, 0o644);
    assert_eq!(host.asked(), "daemon-reload\n");
    let again = enable(&host.systemd, "app.service", &by("/usr/bin/lockkeeper")).unwrap();
    assert!(again.contains("already runs"), "{again}");
    assert_eq!(host.asked(), "daemon-reload\n", "nothing had changed");
    let there = standing(&host.systemd);
    assert_eq!((there.len(), there[0].unit.as_str(), there[0].works), (1, "app.service", true));
    disable(&host.systemd, "app.service").unwrap();
    assert!(!host.file().parent().unwrap().exists() && host.guards_unit().is_empty() && !host.may_start());
    assert_eq!(host.asked(), "daemon-reload\ndaemon-reload\n");
    assert!(standing(&host.systemd).is_empty());
    let said = disable(&host.systemd, "app.service").unwrap();
    assert_eq!(said, "no boot guard runs before app.service");
}

#[test]
fn a_program_that_moved_is_named_anew_and_added_settings_stay() {
    let host = host(UNIT);
    host.install("/usr/bin/lockkeeper");
    enable(&host.systemd, "app.service", &by("/usr/local/bin/lockkeeper")).unwrap();
    assert!(!standing(&host.systemd)[0].works, "that program is not there");
    let edited = fs::read_to_string(host.file()).unwrap() + "MemoryMax=2G\n";
    host.write(&edited);
    enable(&host.systemd, "app.service", &by("/usr/bin/lockkeeper")).unwrap();
    let text = fs::read_to_string(host.file()).unwrap();
    assert_eq!(text, edited);
    assert!(standing(&host.systemd)[0].works);
    let said = disable(&host.systemd, "app.service").unwrap();
    assert!(said.contains("keeps the settings"), "{said}");
    let left = fs::read_to_string(host.file()).unwrap();
    assert!(left.contains("MemoryMax=2G") && !guards(&left), "{left}");
}

#[test]
fn what_somebody_else_wrote_stays() {
    let host = host(UNIT);
    host.write("[Service]\nMemoryMax=2G\n");
    let refused = enable(&host.systemd, "app.service", &by("/usr/bin/lockkeeper")).unwrap_err();
    assert_eq!(refused.code(), "LK7443");
    assert_eq!(fs::read_to_string(host.file()).unwrap(), "[Service]\nMemoryMax=2G\n");
    // A guard that a person put into a file of another name.
    let other = host.file().with_file_name("override.conf");
    fs::write(&other, "[Service]\nExecStartPre=+/usr/bin/lockkeeper agent guard\n").unwrap();
    let refused = disable(&host.systemd, "app.service").unwrap_err();
    assert_eq!(refused.code(), "LK7443");
    assert!(refused.to_string().contains("override.conf"), "{refused}");
    assert!(other.exists() && host.asked().is_empty());
}

/// `systemctl edit` writes `override.conf`, which is read after ours.
#[test]
fn a_guard_outlasts_a_reset_of_the_environment_files_or_that_is_told() {
    let host = host(UNIT);
    let other = host.file().with_file_name("override.conf");
    fs::create_dir_all(other.parent().unwrap()).unwrap();
    fs::write(&other, "[Service]\nEnvironmentFile=\nEnvironmentFile=/etc/app\n").unwrap();
    enable(&host.systemd, "app.service", &by("/usr/bin/lockkeeper")).unwrap();
    assert!(host.systemd.manager.unit("app.service").unwrap().guarded);
    assert_eq!(standing(&host.systemd).len(), 1);
    fs::rename(&other, other.with_file_name("zzz.conf")).unwrap();
    let refused = enable(&host.systemd, "app.service", &by("/usr/bin/lockkeeper")).unwrap_err();
    assert!(refused.code() == "LK7443" && refused.to_string().contains("zzz.conf"), "{refused}");
    disable(&host.systemd, "app.service").unwrap();
    assert_eq!(fs::read_dir(other.parent().unwrap()).unwrap().count(), 1);
}

#[test]
fn an_update_replaces_our_old_guards_and_leaves_a_persons() {
    let host = host(UNIT);
    let old = "[Service]\nExecStartPre=+/bin/sh -c '[ ! -x /opt/lockkeeper ] || exec /opt/lockkeeper agent guard --config /srv/a.toml'\n";
    host.write(old);
    fs::write(host.systemd.root.join("etc/systemd/system/worker.service"), old).unwrap();
    let outdated = || -> Vec<String> {
        standing(&host.systemd).into_iter().filter(|one| one.outdated).map(|one| one.unit).collect()
    };
    assert_eq!(outdated(), ["worker.service", "app.service"]);
    assert!(matches!(update(&host.systemd).as_slice(), [Ok(_)]));
    assert_eq!(outdated(), ["worker.service"]);
    assert!(host.guards_unit().contains("|| /opt/lockkeeper agent guard --config /srv/a.toml;"));
    assert!(host.systemd.manager.unit("app.service").unwrap().guarded && host.may_start());
    // The guard has refused since.
    fs::remove_file(host.systemd.root.join(allowed("app.service"))).unwrap();
    assert!(matches!(update(&host.systemd).as_slice(), [Ok(_)]));
    assert_eq!((host.asked().as_str(), host.may_start()), ("daemon-reload\n", false));
}

#[test]
fn nothing_is_written_where_it_would_not_count() {
    let gone = host("Id=app.service\nLoadState=not-found\n");
    let code = |host: &Host, guard: &GuardCommand| {
        let refused = enable(&host.systemd, "app.service", guard).unwrap_err();
        assert!(!host.file().exists());
        refused.code().into_owned()
    };
    let guard = by("/usr/bin/lockkeeper");
    assert_eq!(code(&gone, &guard), "LK7442");
    let old = host(UNIT);
    fs::write(old.home.path().join("version"), "systemd 219\n").unwrap();
    assert_eq!(code(&old, &guard), "LK7445");
    let here = host(UNIT);
    assert_eq!(code(&here, &by("/opt/my apps/lockkeeper")), "LK7446");
    fs::remove_dir(here.systemd.root.join("run/systemd/system")).unwrap();
    assert_eq!(code(&here, &guard), "LK7441");
}
