//! A login without the privilege to end others' sessions, as on RDS. The group `database-versions` runs whole upgrades on models of the providers.

use super::bed::*;
use lockkeeper_database::DatabaseAdapter;
use lockkeeper_kit::managed::IdleSession;

#[tokio::test(flavor = "multi_thread")]
async fn sessions_are_ended_by_the_providers_procedure_and_its_own_stays() {
    let bed = Bed::new();
    let unmet = async || {
        let acts = bed.adapter("n1").capabilities().await;
        println!("{acts:#?}");
        Vec::from_iter(acts.into_iter().filter_map(|(act, seen)| Some((act, seen.err()?.code))))
    };
    let kills = pick("connection admin", "CONNECTION_ADMIN");
    bed.server.sql("", &format!("revoke super, {kills} on *.* from lockkeeper@'%'"));
    assert_eq!(unmet().await, [("end a session", "LK5217".to_owned())]);

    bed.server.sql(
        "",
        "create user rdsadmin@'%' identified by 'rdsadmin-secret'; grant all on *.* to rdsadmin@'%';
         create procedure mysql.rds_kill(id bigint) kill connection id",
    );
    let _sessions = [("rdsadmin", "mysql"), ("reporting", "appdb")]
        .map(|(user, database)| IdleSession::of(bed.server.client(user, database)));
    let listed = "select group_concat(user order by user) from information_schema.processlist where user in ('rdsadmin', 'reporting')";
    wait_for("both to be connected", || bed.server.sql("", listed) == "rdsadmin,reporting");
    assert_eq!(unmet().await, []);
    assert_eq!(bed.adapter("n1").foreign_locks().await.unwrap().writers, []);
    Rollout::new("c-1").step(&bed.adapter("n1"), "n1", Do::LockOut, token(11)).await;
    assert_eq!(bed.server.sql("", listed), "rdsadmin");
    assert!(bed.can_enter("rdsadmin") && !bed.can_enter("app"));
}
