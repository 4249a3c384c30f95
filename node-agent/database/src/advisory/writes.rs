//! Whether anything was written in a database since an earlier reading.

use super::{ConnectedServer, CounterScope, Engine, content::SAMPLED, nodes, session::Purpose};
use crate::{
    Answer,
    acts::{LoginAdapter, RowChange, SCAN_LIMIT, SCAN_MAX, Writes},
    adapter::left::{SINCE_BACKUP, UNPROVEN, Written},
    backup::manifest::BackupVerification,
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;

#[async_trait]
impl<E: Engine> Writes for LoginAdapter<E> {
    async fn counter(&self, found: &ConnectedServer<E>) -> Answer<String> {
        nodes::counter(&found.server.session, &self.spec.name, CounterScope::Everything).await
    }

    fn same_counter(before: &str, now: &str) -> bool {
        same_counter(before, now)
    }

    fn moved(backup: &str, now: &str) -> String {
        format!(
            "the write state was {backup} at the backup and is now {now} (a restart of the server also \
             counts as a write)"
        )
    }

    async fn standing(&self, found: &ConnectedServer<E>, exempt: &[String]) -> Answer<String> {
        Ok(format!("{OF_ROWS}{}", self.reading(found, CounterScope::Rows(exempt)).await?))
    }

    /// The server does not count rows.
    async fn rows_since(
        &self,
        found: &ConnectedServer<E>,
        earlier: &str,
        exempt: &[String],
    ) -> Answer<RowChange> {
        match earlier.strip_prefix(OF_ROWS) {
            Some(earlier) => self.compare_reading(found, CounterScope::Rows(exempt), earlier).await,
            None => self.compare_reading(found, CounterScope::Everything, earlier).await,
        }
    }

    async fn uncounted_bytes(&self, found: &ConnectedServer<E>) -> Answer<Option<u64>> {
        let tables = E::uncounted(&found.server.session, &self.spec.name).await?;
        Ok(tables.into_iter().map(|(_, bytes)| bytes).reduce(u64::saturating_add))
    }

    async fn held(&self, found: &ConnectedServer<E>, content: &str) -> Answer<String> {
        Ok(format!("{content}/{}", self.reading(found, CounterScope::Everything).await?))
    }

    async fn holds(
        &self,
        found: &ConnectedServer<E>,
        proof: &BackupVerification,
    ) -> Answer<(String, String, String)> {
        let proven = (proof.content.as_str(), proof.reprinted.sampled.as_slice());
        let (content, whole) = self.contents(found, &self.spec.name, proven, &std::convert::identity).await?;
        Ok((content, proof.content.clone(), whole))
    }

    async fn unwritten_since(&self, found: &ConnectedServer<E>, held: &str) -> Answer<Option<&'static str>> {
        let Some((_, before)) = held.split_once('/') else { return Ok(None) };
        let change = self.compare_reading(found, CounterScope::Everything, before).await?;
        Ok((change == RowChange::Rows(0)).then_some("by the server's statistics nothing was written"))
    }

    async fn written(&self, work: &Work, found: &ConnectedServer<E>, held: Option<&str>) -> Answer<Written> {
        if let Some(why) = self.unwritten_since(found, held.unwrap_or_default()).await? {
            return Ok(Written::Nothing(why));
        }
        let content = match held.and_then(|text| text.split_once('/')) {
            Some((content, _)) => content.to_owned(),
            // The migration was never admitted, or was admitted by an earlier build.
            None if self.is_as_backed_up(work, found).await? => return Ok(Written::Nothing(SINCE_BACKUP)),
            None => self.proven_content(work).await,
        };
        if content.is_empty() {
            return Ok(Written::Perhaps(UNPROVEN.to_owned()));
        }
        if content.contains(SAMPLED) {
            return Ok(Written::Perhaps(
                "it was written to, and is too large to be compared with its backup".to_owned(),
            ));
        }
        Ok(Written::compared(&content, &self.content(found, &self.spec.name, &content).await?))
    }
}

/// Begins a reading of [`CounterScope::Rows`]. Up to 0.4.0 every reading was of everything.
const OF_ROWS: &str = "rows ";

/// Precedes the checksum in a reading of a database with tables that the statistics do not cover.
const CHECKSUM: char = '|';

impl<E: Engine> LoginAdapter<E> {
    async fn reading(&self, found: &ConnectedServer<E>, scope: CounterScope<'_>) -> Answer<String> {
        let statistics = self.statistics(found, scope).await?;
        Ok(match self.checksum(found).await? {
            Some(checksum) => format!("{statistics}{CHECKSUM}{checksum}"),
            None => statistics,
        })
    }

    async fn compare_reading(
        &self,
        found: &ConnectedServer<E>,
        scope: CounterScope<'_>,
        earlier: &str,
    ) -> Answer<RowChange> {
        let (before, checksum) = earlier.split_once(CHECKSUM).unwrap_or((earlier, ""));
        let now = self.statistics(found, scope).await?;
        let memory =
            |reading: &str| reading.split('/').next().filter(|memory| !memory.is_empty()).map(str::to_owned);
        if !stood_still(before, &now) {
            let remembers = memory(&now).is_some() && memory(before) == memory(&now);
            return Ok(if remembers { RowChange::Uncounted } else { RowChange::Unknown });
        }
        Ok(match self.checksum(found).await? {
            Some(now) if now.is_empty() || checksum.is_empty() => RowChange::Unknown,
            Some(now) if now != checksum => RowChange::Uncounted,
            Some(_) | None => RowChange::Rows(0),
        })
    }

    /// What the server remembers of writes, with what tells whether it forgot something. Whoever may not ask that knows nothing.
    async fn statistics(&self, found: &ConnectedServer<E>, scope: CounterScope<'_>) -> Answer<String> {
        let memory = nodes::memory(&found.server.session).await.unwrap_or_default();
        Ok(format!("{memory}/{}", nodes::counter(&found.server.session, &self.spec.name, scope).await?))
    }

    /// Of the tables that the statistics do not cover: none if there are none, and empty if they cannot be read within the limits.
    async fn checksum(&self, found: &ConnectedServer<E>) -> Answer<Option<String>> {
        let tables = E::uncounted(&found.server.session, &self.spec.name).await?;
        if tables.is_empty() {
            return Ok(None);
        }
        if tables.iter().map(|(_, bytes)| *bytes).fold(0, u64::saturating_add) > SCAN_MAX {
            return Ok(Some(String::new()));
        }
        let reader = self.inside(found, &self.spec.name, Purpose::Value).await?;
        let read = async {
            let mut hasher = blake3::Hasher::new();
            for (table, _) in &tables {
                let Some(checksum) = E::checksum(&reader, table).await? else { return Ok(String::new()) };
                hasher.update(format!("{checksum}\n").as_bytes());
            }
            Ok(hasher.finalize().to_hex()[..24].to_owned())
        };
        tokio::time::timeout(SCAN_LIMIT, read).await.unwrap_or(Ok(String::new())).map(Some)
    }
}

/// Begins the last part of a counter, which those of 0.2.0 lack.
pub const TABLE_IDS: &str = ", table ids ";

fn same_counter(before: &str, now: &str) -> bool {
    nodes::same_counter(before, now)
        || now.split_once(TABLE_IDS).is_some_and(|(older_form, _)| older_form == before)
}

/// Whether nothing was written between two readings. A server that may have forgotten something proves nothing.
fn stood_still(before: &str, now: &str) -> bool {
    same_counter(before, now) && !now.starts_with('/')
}

#[cfg(test)]
mod tests {
    use super::stood_still;

    #[test]
    fn table_ids_count_unless_the_earlier_reading_has_none() {
        assert!(stood_still("since 1/state a", "since 1/state a, table ids 1"));
        assert!(!stood_still("since 1/state a, table ids 2", "since 1/state a, table ids 1"));
    }

    #[test]
    fn a_server_that_may_forget_proves_nothing() {
        assert!(stood_still("since 1/7 objects in state a", "since 1/7 objects in state a"));
        assert!(!stood_still("since 1/7 objects in state a", "since 1/7 objects in state b"));
        assert!(
            !stood_still("since 1/7 objects in state a", "since 2/7 objects in state a"),
            "it was restarted"
        );
        assert!(!stood_still("/7 objects in state a", "/7 objects in state a"));
        assert!(!stood_still("7 objects in state a", "since 1/7 objects in state a"), "of an earlier build");
    }
}
