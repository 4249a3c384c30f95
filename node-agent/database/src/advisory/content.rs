//! What a database is and holds, and whether a copy is the same.

use super::{
    Engine, Found,
    session::{Protocol, Purpose, Session},
};
use crate::{
    Answer, DatabaseCode,
    acts::LoginAdapter,
    backup::compare::{self, Description, Rows},
};
use async_trait::async_trait;

/// How an engine tells what a database is and holds.
#[async_trait]
pub trait Catalog: Protocol {
    /// What the session's database is made of.
    async fn description(session: &Session<Self>) -> Answer<Description>;

    /// Every row of the session's database, summed up by table.
    async fn rows(session: &Session<Self>) -> Answer<Rows>;

    /// A line of a description without what a copy may rightly have in another way.
    fn meaning(line: String) -> String {
        line
    }

    /// As [`Catalog::rows`], but of values and not of how they are stored; none where a copy is stored as the original is.
    async fn values(_session: &Session<Self>) -> Answer<Option<Rows>> {
        Ok(None)
    }
}

/// Begins the content of a database whose copy is equal and stored in another way.
const BY_VALUE: &str = "values ";

fn by_value<E: Catalog>(description: Description, rows: &Rows) -> String {
    format!("{BY_VALUE}{}", compare::content(&meant::<E>(description), rows))
}

fn meant<E: Catalog>(description: Description) -> Description {
    description.filter_map(|line| Some(E::meaning(line)))
}

fn equal(differences: Vec<String>) -> Answer<()> {
    if differences.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::BackupDiffers.refuse(differences.join("; ")))
}

impl<E: Engine> LoginAdapter<E> {
    /// Objects and rows of the live database and of the restored one: what was compared, and its content as one text.
    pub(crate) async fn compare(&self, found: &Found<E>, scratch: &str) -> Answer<(String, String)> {
        let live = self.inside(found, &self.spec.name, Purpose::ReadAll).await?;
        let restored = self.inside(found, scratch, Purpose::ReadAll).await?;
        let (there, beside) = futures::try_join!(E::description(&live), E::description(&restored))?;
        let told = |rows: &Rows| format!("{} objects, {}", there.lines(), rows.told());
        let stored_alike = there.differences(&beside).is_empty();
        if !stored_alike {
            let (there, beside) = (meant::<E>(there.clone()), meant::<E>(beside));
            equal(there.differences(&beside))?;
        }
        let mut differences = Vec::new();
        if stored_alike {
            let (rows, restored) = futures::try_join!(E::rows(&live), E::rows(&restored))?;
            differences = rows.differences(&restored);
            if differences.is_empty() {
                return Ok((told(&rows), compare::content(&there, &rows)));
            }
        }
        let (Some(rows), Some(restored)) = futures::try_join!(E::values(&live), E::values(&restored))? else {
            return Err(DatabaseCode::BackupDiffers.refuse(differences.join("; ")));
        };
        equal(rows.differences(&restored))?;
        Ok((format!("{}, by value", told(&rows)), by_value::<E>(there, &rows)))
    }

    /// Objects and rows of a database, as one text: read in the way in which `proven`, another such text, was read.
    pub(crate) async fn content(&self, found: &Found<E>, name: &str, proven: &str) -> Answer<String> {
        let session = self.inside(found, name, Purpose::ReadAll).await?;
        let description = E::description(&session).await?;
        if proven.starts_with(BY_VALUE)
            && let Some(rows) = E::values(&session).await?
        {
            return Ok(by_value::<E>(description, &rows));
        }
        Ok(compare::content(&description, &E::rows(&session).await?))
    }
}
