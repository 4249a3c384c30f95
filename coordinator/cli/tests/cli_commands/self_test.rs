//! `lockkeeper self-test` as a process: its input, its report, and real signals. Each engine's checks are tested with its adapter.

use crate::bed::{Bed, ended, interrupt, until};
use lockkeeper_kit::{postgres, wait};
use std::{fs, os::unix::fs::PermissionsExt as _, path::Path};

fn names(directory: &Path) -> Vec<String> {
    let names =
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.collect()
}

fn with_sqlite() -> Bed {
    let bed = Bed::new();
    for directory in ["site", "work"] {
        fs::create_dir(bed.path(directory)).unwrap();
    }
    bed.write("site/shop.db", "the site's own");
    let table =
        format!("[databases.main]\nengine = 'sqlite'\ninstances = [{:?}]\nname = 'shop'\n", bed.path("site"));
    bed.write("cluster.toml", &table);
    bed
}

#[tokio::test]
async fn sqlite_passes_from_a_file_with_only_its_table_and_nothing_is_left() {
    let bed = with_sqlite();
    let words = ["self-test", "cluster.toml", "--work-dir", "work", "--json", "-o", "report.json"];
    let ran = bed.run_plain(&words).await.ends(0);
    let report = ran.json();
    assert_eq!((&report["result"], &report["sections"][0]["kind"]), (&"passed".into(), &"sqlite".into()));
    let checks = report["sections"][0]["checks"].as_array().unwrap().iter();
    let passed =
        checks.filter(|check| check["outcome"] == "passed").map(|check| check["name"].as_str().unwrap());
    let all = "scratch lockout backup verification temporary-login restore unlock clean-up";
    assert_eq!(Vec::from_iter(passed).join(" "), all);
    assert_eq!(bed.read("report.json"), ran.out);
    assert_eq!((names(&bed.path("site")), names(&bed.path("work"))), (vec!["shop.db".to_owned()], vec![]));
    assert_eq!(bed.read("site/shop.db"), "the site's own");

    fs::remove_dir_all(bed.path("site")).unwrap();
    let failed = bed.run_plain(&words[..4]).await.ends(3);
    assert!(
        failed.out.contains("LK5224") && !failed.out.contains(bed.home.path().to_str().unwrap()),
        "{}",
        failed.out
    );
}

#[tokio::test]
async fn wrong_input_is_refused_before_anything_is_tried() {
    let bed = with_sqlite();
    bed.write("empty.toml", "cluster = 'shop'\n");
    bed.write("faulty.toml", "[databases.main]\nengine = 'postgres'\n");
    for (words, code) in [
        ("cluster.toml --database other", "LK7035"),
        ("cluster.toml --work-dir nowhere", "LK7035"),
        ("cluster.toml -o nowhere/report.txt", "LK7035"),
        ("cluster.toml --replication", "LK7035"),
        ("empty.toml", "LK7035"),
        ("faulty.toml", "LK1"),
        ("missing.toml", "LK7007"),
    ] {
        let ran =
            bed.run_plain(&Vec::from_iter(["self-test"].into_iter().chain(words.split(' ')))).await.ends(1);
        assert!(ran.err.contains(code) && ran.out.is_empty(), "{words}: {ran:?}");
    }
    bed.run_plain(&["self-test"]).await.ends(64);
}

#[tokio::test]
async fn ctrl_c_cleans_up_and_the_next_run_does_so_after_a_kill() {
    let (bed, server) = (Bed::new(), postgres::Server::start());
    server.sql(
        "postgres",
        "create role ada login createrole createdb password 'ada-secret'; grant pg_read_all_stats, pg_signal_backend to ada",
    );
    let password = bed.write("password", "ada-secret");
    fs::set_permissions(&password, fs::Permissions::from_mode(0o600)).unwrap();
    let admin = format!("admin = {{ user = 'ada', password = 'file:{}' }}", password.display());
    let table =
        format!("engine = 'postgres'\ninstances = ['127.0.0.1:{}']\nname = 'shop'\n{admin}", server.port);
    bed.write("cluster.toml", &format!("[databases.main]\n{table}\n"));
    for directory in ["bin", "work"] {
        fs::create_dir(bed.path(directory)).unwrap();
    }
    // The dump stands still for as long as `hold` exists, with the scratch database locked out.
    let (hold, held, real) = (bed.path("hold"), bed.path("held"), postgres::bin());
    let waiting = format!(": >{held:?}; while [ -e {hold:?} ]; do /bin/sleep 0.1; done");
    let dump =
        bed.write("bin/pg_dump", &format!("#!/bin/sh\n{waiting}\nexec {:?} \"$@\"\n", real.join("pg_dump")));
    fs::set_permissions(dump, fs::Permissions::from_mode(0o755)).unwrap();
    std::os::unix::fs::symlink(real.join("pg_restore"), bed.path("bin/pg_restore")).unwrap();

    let words = ["self-test", "cluster.toml", "--work-dir", "work", "--database-programs", "bin", "--json"];
    let state = || {
        let all = "select datname from pg_database union all select rolname from pg_roles order by 1";
        (server.sql("postgres", all), names(&bed.path("work")))
    };
    let in_its_backup = async || {
        bed.write("hold", "");
        let child = bed.command(&words).spawn().unwrap();
        wait::eventually("the dump to begin", || fs::remove_file(&held).is_ok()).await;
        child
    };
    let before = state();

    let mut child = in_its_backup().await;
    interrupt(&child);
    until(child.stderr.as_mut().unwrap(), "cleaning up").await;
    fs::remove_file(&hold).unwrap();
    assert_eq!(ended(child).await.ends(130).json()["result"], "interrupted");
    assert_eq!(state(), before);

    let mut child = in_its_backup().await;
    let mut next = bed.command(&words).spawn().unwrap();
    until(next.stderr.as_mut().unwrap(), "waiting for another").await;
    assert_ne!(state(), before);
    child.kill().await.unwrap();
    fs::remove_file(&hold).unwrap();
    let report = ended(next).await.ends(0).out;
    assert!(!report.contains("\"ada") && !report.contains("127.0.0.1"), "{report}");
    assert_eq!(state(), before);
}
