//! An upgrader that writes all the time, and freezes.

use super::bed::*;
use crate::drill::{Ground, drill};

#[tokio::test(flavor = "multi_thread")]
async fn a_thawed_upgrader_tries_to_write_and_nothing_lands() {
    let bed = Bed::new();
    bed.server.sql("appdb", "set role appowner; create table landed (who varchar(20), n int)");
    let program = bin().join("psql");
    let client = format!("{} -X -q -w -h $HOST -p $PORT -U $USER -d $DATABASE", program.display());
    drill(&Ground {
        engine: "PostgreSQL",
        session: &client,
        once: &format!("{client} -c"),
        home: bed.home(),
        adapter: &|who| Box::new(bed.adapter(who)),
        ask: &|sql| bed.server.sql("appdb", sql),
    })
    .await;
}
