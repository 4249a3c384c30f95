//! What a database is and holds, and whether a copy is the same.

use super::{
    ConnectedServer, Engine,
    session::{AdvisorySession, Protocol, Purpose},
};
use crate::{
    Answer, DatabaseCode,
    acts::{LoginAdapter, Proven},
    backup::{
        compare::{self, Description, Rows},
        manifest::Reprinted,
        verify,
    },
};
use async_trait::async_trait;
use lockkeeper_core::inventory::{Fingerprinter, Inventory};
use std::convert::identity;

#[async_trait]
pub trait Catalog: Protocol {
    /// What the session's database is made of.
    async fn description(session: &AdvisorySession<Self>) -> Answer<Description>;

    /// The same, classified. A copy of the database's pages has all of it as it is.
    async fn inventory(session: &AdvisorySession<Self>) -> Answer<Inventory> {
        Ok(Self::description(session).await?.into_inventory())
    }

    /// Every row of the session's database, summed up by table; of the `sampled` tables only the first and last ones.
    async fn rows(session: &AdvisorySession<Self>, sampled: &[String]) -> Answer<Rows>;

    /// A line of a description as 0.2.0 hashed it when rows were compared by value.
    fn meaning(line: String) -> String {
        line
    }

    /// As [`Catalog::rows`], but of values and not of how they are stored; none where a copy is stored as the original is.
    async fn values(_session: &AdvisorySession<Self>, _sampled: &[String]) -> Answer<Option<Rows>> {
        Ok(None)
    }
}

/// Begins the content of a database whose copy is equal and stored in another way.
const BY_VALUE: &str = "values ";

/// Marks a content that does not cover every row.
pub(super) const SAMPLED: &str = "sampled ";

fn prefix(by_value: bool, sampled: &[String]) -> String {
    format!("{}{}", if by_value { BY_VALUE } else { "" }, if sampled.is_empty() { "" } else { SAMPLED })
}

/// Undoes in a copy's inventory what was changed on purpose when the copy was made.
pub type InventoryUndo<'a> = &'a (dyn Fn(Inventory) -> Inventory + Sync);

impl<E: Engine> LoginAdapter<E> {
    /// Compares objects and rows of the live database with those of the restored one.
    pub(crate) async fn compare(
        &self,
        found: &ConnectedServer<E>,
        scratch: &str,
        sampled: &[String],
        undo: InventoryUndo<'_>,
    ) -> Answer<Proven> {
        let live = self.inside(found, &self.spec.name, Purpose::ReadAll).await?;
        let restored = self.inside(found, scratch, Purpose::ReadAll).await?;
        let (there, beside) = futures::try_join!(E::inventory(&live), E::inventory(&restored))?;
        let beside = undo(beside);
        let otherwise = verify::same(&there, &beside, &self.name, &self.spec)?;
        let (mut rows, mut copied) =
            futures::try_join!(E::rows(&live, sampled), E::rows(&restored, sampled))?;
        let mut by_value = false;
        if rows != copied
            && let (Some(values), Some(others)) =
                futures::try_join!(E::values(&live, sampled), E::values(&restored, sampled))?
        {
            (rows, copied, by_value) = (values, others, true);
        }
        let (prefix, how) = (prefix(by_value, sampled), if by_value { ", by value" } else { "" });
        let differences = rows.differences(&copied);
        if !differences.is_empty() {
            return Err(DatabaseCode::BackupDiffers.refuse(differences.join("; ")));
        }
        let take = |by: &Fingerprinter, of| format!("{prefix}{}", compare::fingerprint(by, of, &rows));
        let content = take(&Fingerprinter::accepting(&self.spec.accept_differences), &beside);
        let live = take(&Fingerprinter::default(), &there);
        Ok(Proven {
            told: format!("{} lines of catalog, {}{how}", there.lines(), rows.told()),
            reprinted: Reprinted { copy: content.clone(), live, otherwise, sampled: sampled.to_vec() },
            content,
        })
    }

    /// Objects and rows of a database, as one text: read in the way in which `proven`, another such text, was read.
    pub(crate) async fn content(
        &self,
        found: &ConnectedServer<E>,
        name: &str,
        proven: &str,
    ) -> Answer<String> {
        Ok(self.contents(found, name, (proven, &[]), &identity).await?.0)
    }

    /// The same, and a second text that leaves no accepted difference out.
    pub(crate) async fn contents(
        &self,
        found: &ConnectedServer<E>,
        name: &str,
        (proven, sampled): (&str, &[String]),
        undo: InventoryUndo<'_>,
    ) -> Answer<(String, String)> {
        let session = self.inside(found, name, Purpose::ReadAll).await?;
        let values = if proven.starts_with(BY_VALUE) { E::values(&session, sampled).await? } else { None };
        let prefix = prefix(values.is_some(), sampled);
        let rows = match values {
            Some(values) => values,
            None => E::rows(&session, sampled).await?,
        };
        let Some(by) = Fingerprinter::of(proven) else {
            let meant = |line| Some(if prefix == BY_VALUE { E::meaning(line) } else { line });
            let description = E::description(&session).await?.filter_map(meant);
            let content = format!("{prefix}{}", compare::content(&description, &rows));
            return Ok((content.clone(), content));
        };
        let inventory = undo(E::inventory(&session).await?);
        let take = |by: &Fingerprinter| format!("{prefix}{}", compare::fingerprint(by, &inventory, &rows));
        Ok((take(&by), take(&Fingerprinter::default())))
    }
}
