//! Whether a restored copy is the live database: what each object is, what every table holds, and what is told of the rest.

use super::{
    ConnectedServers, Postgres, catalog, digest,
    extensions::LeftOut,
    marked::Catalog,
    restore::{Source, settle},
    session::{PostgresSession, Purpose},
};
use crate::{
    Answer, DatabaseCode,
    backup::{compare, verify},
    trial::throttle::Rate,
};
use lockkeeper_core::inventory::{Fingerprinter, Inventory};

/// Subscriptions of the database: no copy gets one.
const SUBSCRIPTIONS: &str = "
    select quote_ident(s.subname) from pg_subscription s join pg_database d on d.oid = s.subdbid
    where d.datname = current_database() order by 1";

/// Options of user mappings that the login may not read, so its dump lacks them.
const HIDDEN_MAPPINGS: &str = "
    select format('%s at %I', m.usename, m.srvname) from pg_user_mappings m
    where m.umoptions is null and not (select r.rolsuper from pg_roles r where r.rolname = current_user) order by 1";

/// What a database is and holds, as hashes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Held {
    /// With what the server keeps outside.
    pub content: String,
    /// Everything in the database, whatever its privileges and its name are.
    pub inside: String,
}

/// What a comparison found.
#[derive(Debug)]
pub(super) struct Compared {
    /// What was compared, for people.
    pub told: String,
    /// What the copy is and holds.
    pub held: Held,
    /// What the live database is and holds; another text where the server prints the copy in other words.
    pub live: String,
    /// What is not as it was once the set is restored.
    pub otherwise: Vec<String>,
}

/// Subscriptions that a copy rightly lacks.
pub(super) async fn subscriptions(live: &PostgresSession) -> Answer<Vec<String>> {
    let told = |name| format!("subscription {name} is left out, as a copy must not take part in replication");
    Ok(live.column(SUBSCRIPTIONS, &[]).await?.into_iter().map(told).collect())
}

/// What a copy rightly has in another way, or has not.
pub(super) async fn otherwise(
    live: &PostgresSession,
    there: &Catalog,
    beside: &Catalog,
    left_out: &[LeftOut],
) -> Answer<Vec<String>> {
    let (old, new) = (there.section("extension"), beside.section("extension"));
    let name = |line: &str| line.split(' ').next().unwrap_or_default().to_owned();
    let mut told = Vec::new();
    for line in old.iter().filter(|line| !new.contains(line)) {
        if let Some(now) = new.iter().find(|now| name(now) == name(line)) {
            told.push(format!("extension {line} is restored as {now}"));
        }
    }
    for LeftOut { name, why, .. } in left_out {
        told.push(format!(
            "extension {name} is left out with all its objects, as it cannot be created in a copy: {why}"
        ));
    }
    told.extend(subscriptions(live).await?);
    for name in live.column(HIDDEN_MAPPINGS, &[]).await? {
        told.push(format!("user mapping of {name} may lack its options, which this login may not read"));
    }
    Ok(told)
}

/// Everything in the session's database as one text, whatever its name and the privileges on it are.
/// It is taken in the way in which `proven` was; a second text leaves no accepted difference out.
pub(super) async fn inside(session: &PostgresSession, proven: &str) -> Answer<(String, String)> {
    let (catalog, rows) = (catalog::read(session).await?, digest::read(session).await?);
    let Some(by) = Fingerprinter::of(proven) else {
        let content = compare::content(&catalog.released(), &rows.compared);
        return Ok((content.clone(), content));
    };
    let inventory = catalog.inventory();
    let take = |by| compare::fingerprint(by, &inventory, &rows.compared);
    Ok((take(&by), take(&Fingerprinter::default())))
}

impl Postgres {
    /// Refuses differences between the live database and its copy; answers those that the cluster file accepts.
    pub(super) fn same(&self, live: &Inventory, copy: &Inventory) -> Answer<Vec<String>> {
        verify::same(live, copy, &self.name, &self.spec)
    }

    /// Compares the live database with its restored copy `scratch`, which gets its privileges meanwhile. While users work it is
    /// compared with its rows as they were `then`, when it was dumped; where sequences stand is of no moment, and not compared then.
    pub(super) async fn compare(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        live: &PostgresSession,
        then: Option<digest::Digests>,
        copy: (&str, Source<'_>, &[LeftOut], &str),
    ) -> Answer<Compared> {
        let read = |of: &Catalog| match then {
            None => (of.facts(), of.inventory()),
            Some(_) => (of.outline(), of.structure()),
        };
        let (scratch, source, left_out, mark) = copy;
        let restored = self.in_copy(found, scratch).await?;
        let (mut there, beside) = futures::try_join!(catalog::read(live), catalog::read(&restored))?;
        let mut otherwise = otherwise(live, &there, &beside, left_out).await?;
        let untouched = there.clone();
        there.forget(&left_out.iter().map(|extension| extension.name.clone()).collect::<Vec<_>>());
        otherwise.extend(super::managed::overlook_grants(live, &mut there, &beside).await?);
        let ((facts, words), (copied_facts, copied_words)) = (read(&there), read(&beside));
        otherwise.extend(self.same(&facts, &copied_facts)?);
        if words != copied_words {
            // Only words differ. Those of a copy are right when another one, made from the live structure, has the same.
            let again = self.copy_structure(found, server, live, &format!("{scratch}_s"), mark).await?;
            let accepted = self.same(&again.inside.structure(), &beside.structure())?;
            let new: Vec<String> = accepted.into_iter().filter(|line| !otherwise.contains(line)).collect();
            otherwise.extend(new);
        }
        let (rows, copied) = if let Some(rows) = then {
            (rows, digest::read_at(&restored, None, self.engine.rate).await?)
        } else {
            let rate = self.engine.rate.map(Rate::halved);
            futures::try_join!(digest::read_at(live, None, rate), digest::read_at(&restored, None, rate))?
        };
        let differences = rows.compared.differences(&copied.compared);
        if !differences.is_empty() {
            return Err(DatabaseCode::BackupDiffers.refuse(differences.join("; ")));
        }
        drop(restored);
        settle(server, found.copies().1, source, scratch).await?;
        let frame = catalog::frame(server, scratch).await?;
        // The server's copy has none of that, and the live database has moved on.
        if live.value("select current_database()::text", &[]).await? == self.spec.name {
            self.same(&catalog::frame(live, &self.spec.name).await?.facts(), &frame.facts())?;
        }
        Ok(Compared {
            told: format!("{there}, {}", rows.compared.told()),
            live: compare::fingerprint(&Fingerprinter::default(), &untouched.inventory(), &rows.compared),
            held: held(beside, frame, &copied, Some(Fingerprinter::accepting(&self.spec.accept_differences))),
            otherwise,
        })
    }

    /// A session that reads all of a database of ours.
    pub(super) async fn in_copy(&self, found: &ConnectedServers, name: &str) -> Answer<PostgresSession> {
        let (instance, login) = found.copies();
        PostgresSession::open(instance, name, login, Purpose::ReadAll)
            .await?
            .ok_or_else(|| DatabaseCode::BackupDiffers.refuse(format!("{name} vanished while it was read")))
    }

    /// Everything that the database `name` is and holds, read in the way in which `proven` was. A `source` is given for a
    /// copy that has not its privileges yet.
    pub(super) async fn held(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        name: &str,
        source: Option<Source<'_>>,
        proven: &str,
    ) -> Answer<Held> {
        let session = self.in_copy(found, name).await?;
        let (inside, rows) = (catalog::read(&session).await?, digest::read(&session).await?);
        drop(session);
        if let Some(source) = source {
            settle(server, &found.login, source, name).await?;
        }
        Ok(held(inside, catalog::frame(server, name).await?, &rows, Fingerprinter::of(proven)))
    }
}

/// Without `by`, as 0.1.0 and 0.2.0 took them.
fn held(inside: Catalog, frame: Catalog, rows: &digest::Digests, by: Option<Fingerprinter>) -> Held {
    match by {
        Some(by) => Held {
            inside: compare::fingerprint(&by, &inside.inventory(), &rows.compared),
            content: compare::fingerprint(&by, &inside.with(frame).inventory(), &rows.compared),
        },
        None => Held {
            inside: compare::content(&inside.released(), &rows.compared),
            content: compare::content(&inside.with(frame).first(), &rows.first),
        },
    }
}
