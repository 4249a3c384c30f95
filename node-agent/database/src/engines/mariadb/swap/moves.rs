//! Moves the live tables to the failed database, and the restored ones to the live database.
//!
//! One RENAME takes time quadratic in its tables, so many are moved in several. Meanwhile the scratch database has a marker: an
//! empty table whose name says which half is under way, and whose comment names the failed database. Every restore first finishes
//! such a move, and so finds either all tables moved or none.

use super::{is_kept_of, tables};
use crate::{
    Answer,
    acts::{Acting as _, Restoring},
    advisory::fencing_table::AccountLock,
    engines::mariadb::{
        Found, Maria, MariaDb, references::lead_back, restore::drop_database, session::MariadbSession, sql,
    },
};
use lockkeeper_agent::host::Work;

/// Tables that one statement renames.
pub(super) const AT_ONCE: usize = 500;

/// The marker's names.
const MOVING_OUT: &str = "lk_moving_out";
const MOVING_IN: &str = "lk_moving_in";

pub(super) struct Move<'a> {
    pub live: &'a str,
    pub failed: &'a str,
    pub scratch: &'a str,
}

impl Move<'_> {
    /// Returns the number of tables moved.
    pub async fn run(&self, act: &AccountLock<'_, Maria>) -> Answer<usize> {
        let session = act.session();
        let mut all = renames(session, self.live, self.failed).await?;
        all.extend(renames(session, self.scratch, self.live).await?);
        if all.len() <= AT_ONCE {
            rename(act, &all).await?;
        } else {
            let (scratch, failed) = (sql::name(self.scratch), sql::literal(self.failed));
            session
                .run(&format!("create table {scratch}.{MOVING_OUT} (id int primary key) comment {failed}"))
                .await?;
            self.resume(act, MOVING_OUT).await?;
        }
        Ok(all.len())
    }

    /// All live tables leave first, because the names of constraints must be unique in a database.
    async fn resume(&self, act: &AccountLock<'_, Maria>, marker: &str) -> Answer<()> {
        let (session, scratch) = (act.session(), sql::name(self.scratch));
        if marker == MOVING_OUT {
            rename(act, &renames(session, self.live, self.failed).await?).await?;
            rename(act, &[format!("{scratch}.{MOVING_OUT} to {scratch}.{MOVING_IN}")]).await?;
        }
        rename(act, &renames(session, self.scratch, self.live).await?).await
    }
}

pub(super) async fn renames(session: &MariadbSession, from: &str, to: &str) -> Answer<Vec<String>> {
    let tables = tables(session, from).await?.into_iter().filter(|table| table != MOVING_IN);
    Ok(tables
        .map(|table| format!("{0}.{2} to {1}.{2}", sql::name(from), sql::name(to), sql::name(&table)))
        .collect())
}

async fn rename(act: &AccountLock<'_, Maria>, renames: &[String]) -> Answer<()> {
    for some in renames.chunks(AT_ONCE) {
        act.still_ours().await?;
        act.session().run(&format!("rename table {}", some.join(", "))).await?;
    }
    Ok(())
}

impl MariaDb {
    /// Finishes a move that this or an earlier attempt has begun, and drops the database that it has emptied.
    pub(in crate::engines::mariadb) async fn finish_move(&self, work: &Work, found: &Found) -> Answer<()> {
        let (session, live) = (&found.server.session, self.spec.name.as_str());
        let kept = format!("select schema_name from information_schema.schemata where {}", is_kept_of(live));
        let markers = format!(
            "select table_name, table_comment from information_schema.tables
             where table_schema = {{database}} and table_name in ('{MOVING_OUT}', '{MOVING_IN}')"
        );
        let mut sources = self.scratch_databases(session, &work.cluster).await?;
        sources.extend(self.copies(session, &work.cluster).await?);
        sources.extend(self.own_databases(session, "preview", &work.cluster).await?);
        for scratch in &sources {
            let Some(Restoring { act, .. }) = Restoring::begin(self, work, found).await? else { break };
            match session.texts(&sql::about(&markers, scratch)).await?.first() {
                Some([marker, failed]) if session.column(&kept).await?.contains(failed) => {
                    Move { live, failed, scratch }.resume(&act, marker).await?;
                    lead_back(session, failed, live).await?;
                    drop_database(session, scratch).await?;
                    act.finish(
                        work,
                        "move-tables",
                        &format!("the remaining tables, the failed ones to {failed}"),
                    )
                    .await?;
                }
                // A move in one statement has no marker.
                None if tables(session, scratch).await?.is_empty() => {
                    drop_database(session, scratch).await?;
                    act.release().await?;
                }
                Some(_) | None => act.release().await?,
            }
        }
        Ok(())
    }
}
