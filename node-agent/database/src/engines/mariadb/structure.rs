//! Whether this very database would come back from a dump: tried by day, without its rows.

use super::{
    Found, Maria, MariaDb,
    capable::PREFIX,
    definers::{Definers, can_be_made_again},
    dump::{ActingAs, Content, FILES},
    inventory::COUNTER,
    marks,
    restore::{drop_database, made_as, made_with},
    sql,
    tables::EXACT_DEFAULT,
};
use crate::{
    Answer, DatabaseCode,
    advisory::{Catalog, session::Purpose},
    backup::verify,
    shared::workspace::Workspace,
};
use lockkeeper_core::inventory::Inventory;

/// Views that act as an account which was dropped. Nobody can use them, and the server describes them in words that it does not take
/// back; so the error of a restore would name a column instead.
const ORPHANS: &str = "
    select concat(table_name, ' (', definer, ')') from information_schema.views v
    where table_schema = {database} and security_type = 'DEFINER' and not exists (
        select 1 from {accounts} p where v.definer in (concat(p.user, '@', p.host), p.user)) order by 1";

impl MariaDb {
    /// Dumps what the database is made of, loads it beside, and compares.
    pub(super) async fn structure(&self, found: &Found) -> Answer<String> {
        let session = &found.server.session;
        // Every agent is asked at the same time, and one copy tells for all.
        if session.value(&format!("select get_lock({}, 0)", self.trial())).await? != "1" {
            return Ok("another agent is running this check".to_owned());
        }
        let copy = format!("{PREFIX}{}", uuid::Uuid::now_v7().simple());
        let done = self.copied(found, &copy).await;
        drop_database(session, &copy).await?;
        session.run(&format!("do release_lock({})", self.trial())).await?;
        done
    }

    /// Name of the lock of whoever tries it.
    fn trial(&self) -> String {
        sql::literal(&format!("lockkeeper check {}", self.name))
    }

    async fn copied(&self, found: &Found, copy: &str) -> Answer<String> {
        let session = &found.server.session;
        let orphans = ORPHANS.replace("{accounts}", session.flavor().accounts());
        let orphans = session.column(&sql::about(&orphans, &self.spec.name)).await?;
        if !orphans.is_empty() {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "these views cannot be restored from a dump, as their definers were dropped: {}. Drop \
                 the views, or give each another definer",
                orphans.join(", ")
            )));
        }
        can_be_made_again(session, &self.spec.name).await?;
        let now = session.value("select unix_timestamp()").await?;
        let made = made_as(&made_with(session, &self.spec.name).await?);
        let comment = marks::comment(session, &format!("lockkeeper check {now}"));
        session.run(&format!("create database {} {made} {comment}", sql::name(copy))).await?;
        let workspace = Workspace::below(&self.means.data)?;
        let directory = workspace.path();
        self.dump_content(found, directory, &self.spec.name, Content::Structure).await?;
        self.load(found, directory, &FILES, copy, ActingAs::StandIns).await?;
        let definers = Definers::of(session, directory, copy).await?;
        let (live, restored) = self.structures(found, copy).await?;
        let accepted = verify::same(&live, &definers.put_back(restored), &self.name, &self.spec)?;
        Ok(format!("{} lines of catalog were restored unchanged{}", live.lines(), verify::but(&accepted)))
    }

    /// What the live database and a copy are made of, without what changes while the application works. Events are left out of a
    /// copy, where the server would run them, and without rows not every column tells its exact default.
    pub(super) async fn structures(&self, found: &Found, copy: &str) -> Answer<(Inventory, Inventory)> {
        let read = async |name: &str| {
            let inventory = Maria::inventory(&self.inside(found, name, Purpose::ReadAll).await?).await?;
            Ok(inventory.map_content(|kind, line| {
                let is_object = |start| kind == "object" && line.starts_with(start);
                (kind != COUNTER && !is_object("event ") && !is_object(EXACT_DEFAULT)).then_some(line)
            }))
        };
        futures::try_join!(read(&self.spec.name), read(copy))
    }
}
