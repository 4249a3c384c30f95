//! Upgraders that froze: one that writes all the time, and one in the middle of its log-in.

use super::bed::*;
use crate::drill::{Ground, drill};
use lockkeeper_database::DatabaseAdapter;
use secrecy::ExposeSecret;

/// The server itself gives up no log-in that hangs while a test looks.
const PATIENT: &str = "--connect-timeout=600";

#[tokio::test(flavor = "multi_thread")]
async fn a_thawed_upgrader_tries_to_write_and_nothing_lands() {
    let bed = Bed::new();
    bed.server.sql("appdb", "create table landed (who varchar(20), n int)");
    let client = format!("{} --no-defaults -h $HOST -P $PORT -u $USER -D $DATABASE", engine());
    drill(&Ground {
        engine: pick("MariaDB", "MySQL"),
        session: &format!("{client} --force"),
        once: &format!("{client} -e"),
        home: bed.home(),
        adapter: &|who| Box::new(bed.adapter(who)),
        ask: &|sql| bed.server.sql("appdb", sql),
    })
    .await;
}

/// A client that froze in the middle of its log-in, whose account the server had looked up before it was locked, would be let
/// in by its next packet. It is in no database and has no session yet, and is ended like one.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_in_that_hangs_half_way_does_not_survive_the_close() {
    let bed = Bed::with(&[PATIENT]);
    Rollout::new("c-1").step(&bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&bed.adapter("n1"), "n1", Do::Admit, token(20)).await;
    let values =
        bed.adapter("n2").migration_values(&rollout.work("n2", Do::CreateLogin, token(20))).await.unwrap();
    let mut half = stalled(&bed, "lk_main_1_20");
    rollout.step(&bed.adapter("n1"), "n1", Do::Close, token(20)).await;
    assert!(!half.finish(values["credential.password"].expose_secret()), "it was let in after the close");
}

/// The same log-in is let in when nobody closes the grant, so the test above tells something.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_in_that_hangs_half_way_passes_a_mere_lock() {
    let bed = Bed::with(&[PATIENT]);
    assert!(bed.can_enter("app"));
    let mut half = stalled(&bed, "app");
    bed.server.sql("", "alter user app account lock");
    assert!(half.finish("app-secret"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_in_that_hangs_half_way_does_not_survive_the_lockout() {
    let bed = Bed::with(&[PATIENT]);
    assert!(bed.can_enter("reporting"));
    let mut half = stalled(&bed, "reporting");
    Rollout::new("c-1").step(&bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    assert!(!half.finish("reporting-secret"));
}

fn stalled(bed: &Bed, user: &str) -> super::half::LogIn {
    let half = super::half::LogIn::begin(bed.server.port, user);
    let user = pick(user, "unauthenticated user");
    let there = format!(
        "select count(*) from information_schema.processlist where user = '{user}' and command = 'Connect'"
    );
    wait_for("the server waits for the rest", || bed.server.sql("", &there) == "1");
    half
}
