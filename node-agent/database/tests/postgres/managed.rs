//! Providers' servers, on the kit's models. The group `database-versions` runs whole upgrades on them.

use super::bed::*;
use lockkeeper_core::{
    cluster::{DatabaseTls, Engine},
    provider::{Provider, login_sql, names_query, recognise},
};
use lockkeeper_database::{Arrivals, Copied, DatabaseAdapter, Means, engines::postgres::Postgres};
use lockkeeper_kit::managed::{ManagedPostgres, Service};
use secrecy::ExposeSecret as _;
use std::{sync::Arc, time::Duration};

struct Site {
    model: ManagedPostgres,
    home: tempfile::TempDir,
    any_name: bool,
}

impl Site {
    /// With the login that `discover` prints, once the application's own login has recognised the provider.
    fn new(service: Service, provider: Provider) -> Self {
        let site = Self::without_login(service);
        let names = site.model.sql("app", "appdb", names_query(Engine::Postgres));
        assert_eq!(
            recognise(Engine::Postgres, "", &Vec::from_iter(names.lines().map(str::to_owned))),
            Some(provider)
        );
        site.model.as_master(
            "postgres",
            &login_sql(provider, Engine::Postgres, "lockkeeper", "lockkeeper-secret", "app", "appdb"),
        );
        site
    }

    fn without_login(service: Service) -> Self {
        let model = ManagedPostgres::start(service);
        model.sql("app", "appdb", "create table metadata (name text, value text); insert into metadata values ('schema_version', '23')");
        Self { model, home: tempfile::tempdir().unwrap(), any_name: service == Service::CloudSql }
    }

    fn adapter(&self, member: &str) -> Postgres {
        let mut spec = spec_for(self.model.server.port, self.home.path());
        spec.tls = Some(DatabaseTls {
            ca: self.model.tls.authority().display().to_string(),
            any_name: self.any_name,
        });
        (spec.owner, spec.infrastructure) = ("app".to_owned(), Vec::new());
        let data = self.home.path().join(member);
        let means =
            Means { data, secrets: Arc::new(Suffixed), programs: Arc::new(Direct), bin: bin(), recent: None };
        Postgres::new(main_database(), spec, means).trying_for(Duration::from_secs(600))
    }

    /// The acts of `check` that do not pass, with their codes.
    async fn unmet(&self) -> Vec<(&'static str, String)> {
        let adapter = self.adapter("n1");
        adapter.enter_as_upgrader().await.unwrap().unwrap();
        let acts = adapter.capabilities().await;
        assert!(acts.iter().any(|(act, _)| *act == "upgrade a scratch database"), "{acts:#?}");
        acts.into_iter().filter_map(|(act, seen)| Some((act, seen.err()?.code))).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_log_positions_check_warns_and_writes_are_still_noticed() {
    let site = Site::new(Service::Aurora, Provider::Aurora);
    assert_eq!(site.unmet().await, [("read the position of the log", "LK5243".to_owned())]);
    let (adapter, mut rollout) = (site.adapter("n1"), Rollout::new("c-1"));
    assert_eq!(adapter.replication(None).await.unwrap().map(|seen| seen.timeline), Some(0));
    assert!(adapter.copier().unwrap().disks().await.is_ok());
    rollout.step(&adapter, "n1", Do::Backup, token(12)).await;
    site.model.server.sql("appdb", "set role app; update metadata set value = '24'");
    assert_eq!(adapter.perform(&rollout.work("n1", Do::Prove, token(13))).await.unwrap_err().code, "LK5223");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_of_cloud_sqls_console_is_accepted_with_a_warning_and_its_certificate_by_authority_alone() {
    let mut site = Site::new(Service::CloudSql, Provider::CloudSql);
    assert_eq!(site.unmet().await, [("confine the migration", "LK5243".to_owned())]);
    site.any_name = false;
    assert_eq!(site.adapter("n1").facts(SCHEMA).await.unwrap_err().code, "LK5215");
    site.any_name = true;
    std::fs::write(site.model.tls.authority(), crate::certificates::certificates().0).unwrap();
    assert_eq!(site.adapter("n1").facts(SCHEMA).await.unwrap_err().code, "LK5215");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_providers_session_and_grants_stop_neither_migration_nor_restore() {
    let site = Site::new(Service::Azure, Provider::Azure);
    let visit = site.model.visit("appdb");
    let (executor, mut rollout) = (site.adapter("n1"), Rollout::new("c-1").granted("n2", token(20)));
    for (step, at) in [(Do::Quiet, 10), (Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&executor, "n1", step, token(at)).await;
    }
    rollout.step(&site.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    executor.watch(&rollout.work("n1", Do::Admit, token(20))).await.unwrap();
    site.model.sql("lk_main_1_20", "appdb", "update metadata set value = '26'");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    drop(visit);
    rollout.step(&executor, "n1", Do::Restore, token(30)).await;
    rollout.step(&executor, "n1", Do::Open, token(31)).await;
    assert_eq!(site.model.sql("app", "appdb", SCHEMA), "23");
}

/// A login that is no member of the provider's role may not even try to grant anything on the catalog.
#[tokio::test(flavor = "multi_thread")]
async fn a_trial_takes_clients_that_verify_the_server() {
    let site = Site::without_login(Service::Rds);
    site.model
        .as_provider("appdb", "grant execute on function pg_replication_origin_advance to rds_superuser");
    site.model.as_master(
        "postgres",
        "create role lockkeeper login createrole createdb password 'lockkeeper-secret';
         grant app, pg_read_all_stats, pg_signal_backend to lockkeeper with admin option",
    );
    let Copied::Ready(copy) = site.adapter("n1").copier().unwrap().copy(None, &|_| {}).await.unwrap() else {
        panic!("no copy")
    };
    let trusted = site.home.path().join("trial.pem");
    let hosts = ["localhost", "127.0.0.1"].map(str::to_owned);
    std::fs::write(&trusted, copy.offer_tls(&hosts).unwrap().unwrap()).unwrap();
    let enters = async |[user, password]: [&str; 2], authority: &std::path::Path| {
        let place = tempfile::tempdir().unwrap();
        let socket = place.path().join("relay");
        let (arrivals, listener) =
            (Arrivals::bind(&socket).unwrap(), tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap());
        let mut psql = tokio::process::Command::new(bin().join("psql"));
        psql.args(["-XqAtw", "-h127.0.0.1", "-dappdb", "-U", user, "-c", SCHEMA, "-p"]);
        psql.arg(listener.local_addr().unwrap().port().to_string());
        psql.env("PGPASSWORD", password).env("PGSSLMODE", "verify-full").env("PGSSLROOTCERT", authority);
        // As the sandbox does; it ends when the relay has let go of the session.
        let forward = async {
            let (mut client, mut relay) =
                (listener.accept().await.unwrap().0, tokio::net::UnixStream::connect(&socket).await.unwrap());
            let _either_ended = tokio::io::copy_bidirectional(&mut client, &mut relay).await;
        };
        tokio::select! {
            (ran, ()) = futures::future::join(psql.output(), forward) => ran.unwrap().stdout == b"23\n",
            () = copy.relay(arrivals) => unreachable!("it serves for good"),
        }
    };
    let values = copy.values();
    assert!(
        enters(["credential.user", "credential.password"].map(|key| values[key].expose_secret()), &trusted)
            .await
    );
    copy.admit_application();
    assert!(enters(["app", "app-secret"], &trusted).await);
    assert!(!enters(["app", "wrong"], &trusted).await && copy.refused().is_none());
    assert!(!enters(["app", "app-secret"], &site.model.tls.authority()).await && copy.refused().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_server_of_ones_own_no_name_is_the_providers() {
    let bed = Bed::new();
    bed.server.sql("postgres", "create role rdsadmin superuser login");
    let acts = bed.adapter("n1").own_capabilities().await;
    let refused: Vec<String> = acts.into_iter().filter_map(|(_, seen)| Some(seen.err()?.code)).collect();
    assert_eq!(refused, ["LK5209"]);
}
