//! Migrations on a host with a real systemd, which says what is right.

use super::*;
use crate::{
    exec::{direct, launch::like_service, unit::Units},
    sandbox::Apart,
    spawn::{End, RunResult, proc},
    systemd,
};
use lockkeeper_agent::host::VersionQuery;
use lockkeeper_core::{
    ids::DatabaseName,
    plan::action::{CommandSpec, Probe, SchemaProbe, Until},
    time::Millis,
};
use lockkeeper_kit::systemd::{install, is_on_host, sh};
use std::{collections::BTreeMap, fs};

const WITHIN: Millis = Millis::from_secs(60);
const CREDENTIAL: &str = "/srv/private/credential.ini";

fn like(unit: &str, user: &str, files: &[&str]) -> CredentialDelivery {
    let files = files.iter().map(|file| (*file).to_owned()).collect();
    CredentialDelivery::Application {
        unit: unit.into(),
        user: user.into(),
        files,
        variables: BTreeMap::new(),
    }
}

async fn migration(credential: CredentialDelivery, argv: &[&str]) -> Job {
    migration_by(credential, with_unit("", argv)).await
}

fn with_unit(unit: &str, argv: &[&str]) -> CommandSpec {
    CommandSpec {
        unit: unit.into(),
        ..CommandSpec::plain(argv.iter().map(|word| (*word).to_owned()).collect(), WITHIN)
    }
}

async fn migration_by(credential: CredentialDelivery, command: CommandSpec) -> Job {
    let mut job = Job::new(&command, Vec::new());
    job.env.extend(Login::VARIABLES.map(str::to_owned).into_iter().zip(["temp", "new"].map(str::to_owned)));
    let database = DatabaseName::new("main").unwrap();
    let spec = r#"{"engine": "postgres", "instances": [], "name": "shop", "admin": null, "tls": null, "door": "login",
        "owner": "app", "infrastructure": [], "backups": "", "executors": []}"#;
    let databases = BTreeMap::from([(database.clone(), serde_json::from_slice(spec.as_bytes()).unwrap())]);
    let targets = Targets { balancers: BTreeMap::new(), databases, members: BTreeMap::new() };
    let schema =
        SchemaProbe { query: String::new(), before: String::new(), after: String::new(), may_stay: false };
    let step = UpgradeDatabase {
        database,
        command,
        credential,
        schema,
        resumes: false,
        until: None,
        by_hand: vec![],
        installs: None,
    };
    let place = Place {
        program: &lockkeeper_kit::files::step_runner(),
        targets: &targets,
        credential: CREDENTIAL.into(),
        saves: None,
        image: None,
    };
    place.prepared(&step, job).await.unwrap()
}

async fn for_real(job: Job) -> RunResult {
    Units::new(lockkeeper_kit::files::step_runner(), "/srv/spool")
        .run(&uuid::Uuid::now_v7().to_string(), job, &|_| ())
        .await
        .unwrap()
}

async fn in_trial(job: Job) -> RunResult {
    let directory = tempfile::tempdir().unwrap();
    Apart::default().run(&lockkeeper_kit::files::step_runner(), directory.path(), &job).await.unwrap()
}

#[track_caller]
fn output(result: RunResult) -> String {
    assert_eq!(result.end, End::Exited(0), "{}{}", result.stdout, result.stderr);
    result.stdout
}

#[tokio::test]
async fn twelve_vendors_units_give_the_migration_what_they_give_the_service() {
    if !is_on_host() {
        return;
    }
    sh(include_str!("../../tests/systemd/vendors.sh"));
    let units = include_str!("../../tests/systemd/vendors.txt")
        .replace("[Service]\n", "[Service]\nStandardOutput=file:/srv/seen-%n\n");
    let services: Vec<&str> = install(&units).into_iter().filter(|unit| unit.ends_with(".service")).collect();
    assert_eq!(services.len(), 12);
    for unit in services {
        sh(&format!(
            "systemctl start {unit}; until grep -q '== ready' /srv/seen-{unit}; do sleep 0.05; done"
        ));
        let of_service = fs::read_to_string(format!("/srv/seen-{unit}")).unwrap();
        let logins = [
            ("app:secret", "temp:new"),
            ("app password~secret", "temp password~new"),
            ("NAME~app", "NAME~temp"),
            ("WORD~secret", "WORD~new"),
        ];
        let wanted = of_service.split("== service").next().unwrap().to_owned();
        let wanted = logins.iter().fold(wanted, |text, (own, temporary)| text.replace(own, temporary));
        let active =
            || sh("systemctl list-units --type=service,socket --state=active,failed --plain --no-legend");
        let before = active();

        let job = migration(like(unit, "", &[]), &["/srv/probe", "migrate"]).await;
        assert_eq!(output(in_trial(job).await), wanted, "{unit}: the trial's migration");
        let start = Launch { service: Some(Service::read(unit).await.unwrap()), ..Launch::default() };
        let start = start.job(&lockkeeper_kit::files::step_runner(), Job::look(Vec::new(), WITHIN)).unwrap();
        assert_eq!(output(in_trial(start).await), of_service, "{unit}: the trial's start");

        let own = systemd::Units {
            names: vec![unit.into()],
            wait: WITHIN,
            record: "/srv/units.json".into(),
            rollout: None,
        };
        own.stop().await.unwrap();
        let job = migration(like(unit, "", &[]), &["/srv/probe", "migrate"]).await;
        assert_eq!(output(for_real(job).await), wanted, "{unit}: the migration");
        own.start(None).await.unwrap();
        assert_eq!(active(), before, "{unit}");
    }
    assert_eq!(sh("find /run/lockkeeper-commands -mindepth 1 -type d"), "");
}

/// The loader writes a file for every process that gets these variables.
#[tokio::test]
async fn root_takes_neither_variables_nor_programs_nor_links_from_the_application() {
    if !is_on_host() {
        return;
    }
    sh("useradd --system shop; install -d -o shop /srv/shop; install -d -m 1777 /srv/markers; install -d -m 700 /srv/private
        echo 'url = postgres://app:secret@db/shop' | tee /srv/private/other.ini /srv/private/credential.ini >/srv/shop/shop.ini
        printf 'LD_DEBUG=libs\nLD_DEBUG_OUTPUT=/srv/markers/loader\n' >/srv/shop/.env
        printf '#!/bin/sh\nid -un; cat \"$@\" | tr @ %%\n' | install /dev/stdin /srv/shop/migrate
        ln -s /srv/private/other.ini /srv/shop/link.ini; chown -hR shop /srv/shop; chmod 600 /srv/shop/shop.ini");
    install(
        "== shop.service\n[Service]\nUser=shop\nStateDirectory=shop\nEnvironmentFile=/srv/shop/.env\nExecStart=/bin/true\n",
    );
    sh("systemctl start shop");
    let template = || CredentialDelivery::FileTemplate { template: String::new() };
    for is_trial in [true, false] {
        let run = async |job| if is_trial { in_trial(job).await } else { for_real(job).await };
        let script =
            "/srv/shop/migrate /srv/shop/shop.ini; find /srv/markers -type f -printf '%u\\n' | sort -u";
        let job = migration(like("shop", "", &["/srv/shop/shop.ini"]), &["/bin/sh", "-c", script]).await;
        assert_eq!(output(run(job).await), "shop\nurl = postgres://temp:new%db/shop\nshop\n");

        let job = migration(
            like("shop", "root", &[]),
            &["/bin/sh", "-c", "echo \"$USER<$LD_DEBUG>$STATE_DIRECTORY\""],
        )
        .await;
        assert!(output(run(job).await).ends_with("\nroot<>/var/lib/shop\n"));

        let refused = run(migration(like("shop", "", &["/srv/shop/link.ini"]), &["/bin/true"]).await).await;
        assert_eq!(refused.end, End::Exited(1));

        for argv in [
            &["/srv/shop/migrate", CREDENTIAL][..],
            &["sh", "/srv/shop/migrate", CREDENTIAL],
            &["flock", "/etc/passwd", "/srv/shop/migrate", CREDENTIAL],
        ] {
            assert_eq!(
                output(run(migration(template(), argv).await).await),
                "shop\nurl = postgres://app:secret%db/shop\n"
            );
        }
        assert_eq!(output(run(migration(template(), &["id", "-un"]).await).await), "root\n");
        let declared = CommandSpec { user: "nobody".into(), ..with_unit("", &["id", "-un"]) };
        for credential in [template(), like("shop", "", &[])] {
            assert!(
                output(run(migration_by(credential, declared.clone()).await).await).ends_with("nobody\n")
            );
        }
    }
    assert_eq!(
        sh("find /srv/markers -type f ! -user shop; stat -Lc %U /var/lib/shop; cat /srv/shop/shop.ini"),
        "shop\nurl = postgres://app:secret@db/shop\n"
    );
}

#[tokio::test]
async fn a_transient_unit_ends_as_its_command_does_and_with_its_job() {
    if !is_on_host() {
        return;
    }
    install(
        "== shop.service\n[Service]\nUser=nobody\nExecStart=/bin/true\n== gone.service\n[Service]\nEnvironmentFile=/gone\nExecStart=/bin/true\n",
    );
    let script = async |text| migration(like("shop", "", &[]), &["/bin/sh", "-c", text]).await;
    let failed =
        for_real(script("grep -c lockkeeper-command /proc/self/cgroup; echo why >&2; exit 3").await).await;
    assert_eq!((failed.end, failed.stderr.as_str()), (End::Exited(3), "why\n"));
    assert_ne!(failed.stdout, "0\n");
    assert_eq!(for_real(script("kill -9 $$").await).await.end, End::Exited(137));
    assert_eq!(for_real(migration(like("gone", "", &[]), &["/bin/true"]).await).await.end, End::Exited(1));

    // Nothing but its control group tells whose it is.
    let (units, job) = (
        Units::new(lockkeeper_kit::files::step_runner(), "/srv/spool"),
        script("exec env -i /bin/sh -c 'echo $$ >/tmp/pid; exec sleep 300'").await,
    );
    let begun = async {
        while !fs::read_to_string("/tmp/pid").is_ok_and(|pid| pid.ends_with('\n')) {
            tokio::time::sleep(crate::spawn::POLL).await;
        }
    };
    tokio::select! {
        ended = units.run("long", job, &|_| ()) => panic!("{ended:?}"),
        () = begun => {}
    }
    let pid = fs::read_to_string("/tmp/pid").unwrap().trim().parse().unwrap();
    let crate::exec::unit::UnitFacts::Begun(unit) = units.known("long").unwrap() else { panic!() };
    assert!(proc::process(pid).is_some());
    units.kill(&unit).await.unwrap();
    assert!(proc::process(pid).is_none());
    assert_eq!(
        sh(
            "systemctl list-units --all --plain --no-legend 'lockkeeper-*'; find /run/lockkeeper-commands -mindepth 1 -type d"
        ),
        ""
    );
}

#[tokio::test]
async fn systemd_is_given_no_file_to_open_and_the_log_gets_every_line_in_order() {
    if !is_on_host() {
        return;
    }
    install("== shop.service\n[Service]\nUser=nobody\nExecStart=/bin/true\n");
    let script =
        "test -p /dev/fd/1 && test -p /dev/fd/2 && seq 50000 && echo a >&2 && echo b >/dev/fd/1 && exit 3";
    let until = Until {
        probes: vec![Probe::Tcp { address: "127.0.0.1:9".into(), timeout: Millis(100) }],
        settle: Millis(0),
        interval: Millis(100),
        stop_wait: Millis(100),
        log: "/srv/first-start.log".into(),
        stays: false,
    };
    let job = migration(like("shop", "", &[]), &["/bin/sh", "-c", script]).await;
    let spooled = for_real(job.clone().spooling()).await;
    assert_eq!((spooled.end, spooled.stderr.as_str()), (End::Exited(3), "a\n"));
    assert!(spooled.stdout.ends_with("\n50000\nb\n"), "{}", spooled.stdout);
    for_real(job.until(Some(until))).await;
    assert_eq!(sh("seq 50000; echo a; echo b"), fs::read_to_string("/srv/first-start.log").unwrap());
}

#[tokio::test]
async fn any_command_that_names_a_unit_gets_its_settings() {
    if !is_on_host() {
        return;
    }
    like_service::use_program(&lockkeeper_kit::files::step_runner());
    sh(&format!("install -d -m 700 /srv/private; echo temporary >{CREDENTIAL}; chmod 600 {CREDENTIAL}"));
    install(
        "== shop.service\n[Service]\nUser=www-data\nEnvironment=SHOP=open\nRuntimeDirectory=shop\n\
         ExecStartPre=/bin/sh -c 'echo started >>/run/shop/state'\nExecStart=/bin/sleep infinity\n",
    );
    sh("systemctl start shop");
    let tell = ["/bin/sh", "-c", "echo $USER $SHOP $(cat $0)"];
    let check = with_unit("shop.service", &[&tell[..], &["/run/shop/state"]].concat());

    // A health check and a version command, beside the running service.
    let asked = direct::run(&Job::of_site(&check, Vec::new())).await.unwrap();
    assert_eq!(output(asked), "www-data open started\n");
    let version =
        crate::release::version::version(&VersionQuery::Command(with_unit("shop.service", &["id", "-u"])))
            .await;
    assert_eq!(version.unwrap(), "33");
    assert_eq!(sh("cat /run/shop/state"), "started\n", "its runtime directory is as it was");

    let other = CommandSpec { user: "nobody".into(), ..check.clone() };
    assert_eq!(
        output(direct::run(&Job::of_application(&other, Vec::new())).await.unwrap()),
        "nobody open started\n"
    );

    let hangs =
        CommandSpec { timeout: Millis::from_secs(3), ..with_unit("shop.service", &["sleep", "4711"]) };
    assert_ne!(direct::run(&Job::of_site(&hangs, Vec::new())).await.unwrap().end, End::Exited(0));
    assert_eq!(sh("pgrep -cfx 'sleep 4711' || true"), "0\n");
    let unknown = direct::run(&Job::of_site(&with_unit("none.service", &["true"]), Vec::new())).await;
    assert_eq!(unknown.unwrap().end, End::Exited(1));

    // The same check in a trial.
    let probes = vec![Probe::Command { command: check, contains: "www-data open started".into() }];
    let (settle, interval, stop_wait) = (Millis(0), Millis(100), Millis(100));
    let until = Until { probes, settle, interval, stop_wait, log: String::new(), stays: false };
    let start = Launch { service: Some(Service::read("shop").await.unwrap()), ..Launch::default() };
    let start = start
        .job(&lockkeeper_kit::files::step_runner(), Job::look(Vec::new(), WITHIN))
        .unwrap()
        .until(Some(until));
    let tried = in_trial(start).await;
    assert!(matches!(tried.end, End::Through(_)), "{tried:?}");

    // A migration whose login is in a file.
    sh("systemctl stop shop");
    for is_trial in [true, false] {
        let template = CredentialDelivery::FileTemplate { template: String::new() };
        let job =
            migration_by(template, with_unit("shop.service", &[&tell[..], &[CREDENTIAL]].concat())).await;
        let ended = if is_trial { in_trial(job).await } else { for_real(job).await };
        assert_eq!(output(ended), "www-data open temporary\n");
    }
    assert_eq!(sh("grep -rl temporary /run/lockkeeper-commands || true"), "");
}
