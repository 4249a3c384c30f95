//! Letting a restored set take the live database's place: both databases change names. These are two statements: a crash in
//! between leaves no database of the live name, and the repetition goes on there.

use super::{
    Found, SqlServer,
    fencing_table::beside,
    restore::{NAME_MAX, check_pages},
    snapshot, sql,
    state::exists,
};
use crate::{
    Answer, DatabaseCode,
    acts::{Restoring, Swaps},
    backup::{manifest::BackupVerification, set::BackupSet},
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::cluster::BackupMethod;

/// What a database that is going to take the live one's name is called before its number.
const BESIDE: &str = "lk_restore_";

#[async_trait]
impl Swaps for SqlServer {
    async fn swap(
        &self,
        work: &Work,
        found: Found,
        set: &BackupSet,
        proof: BackupVerification,
        _later: &crate::acts::Later,
    ) -> Answer<()> {
        if snapshot::of(set).is_some() {
            return self.revert(work, &found, set, &proof).await;
        }
        let (session, live) = (&found.server.session, self.spec.name.as_str());
        let (generation, index) = (work.token.generation.0, work.token.index.0);
        let failed = format!("{}{generation}_{index}", failed(live));
        let beside = if exists(session, live).await? && !exists(session, &failed).await? {
            self.prepared(work, &found, set, &proof).await?
        } else {
            // An earlier life crashed after the first new name, or after both.
            left_beside(&found, work).await?
        };
        let Some(restoring) = Restoring::begin(self, work, &found).await? else { return Ok(()) };
        for (from, to) in [(live, failed.as_str()), (beside.as_str(), live)] {
            // What is there already was renamed before a crash.
            if exists(session, from).await? && !exists(session, to).await? {
                restoring.act.still_ours().await?;
                session.run(&renamed(from, to)).await?;
            }
        }
        // It stays as it is when the session that made it so is gone, so this is not left to the act that gave the name.
        for database in [failed.as_str(), live] {
            if exists(session, database).await? {
                session.run(&format!("alter database {} set multi_user", sql::name(database))).await?;
            }
        }
        for statement in &set.manifest.properties {
            session.run(&statement.replace("{database}", &sql::name(live))).await?;
        }
        restoring.finish(work, &failed).await
    }

    async fn kept(&self, found: &Found) -> Answer<String> {
        if self.spec.backup_method == BackupMethod::Snapshot {
            return Ok(
                "the failed database is overwritten, and log backups need a full backup before they continue"
                    .to_owned(),
            );
        }
        let like = sql::literal(&failed(&self.spec.name));
        let kept =
            format!("select name from sys.databases where left(name, len({like})) = {like} order by 1");
        let kept = found.server.session.column(&kept).await?.join(", ");
        Ok(format!("the databases of failed upgrades are kept: {kept}"))
    }

    async fn kept_sizes(&self, found: &Found) -> Answer<Vec<[String; 2]>> {
        let like = sql::literal(&failed(&self.spec.name));
        let sizes = format!(
            "select d.name, convert(nvarchar(20), sum(convert(bigint, f.size)) * 8192) as bytes
             from sys.databases d left join sys.master_files f on f.database_id = d.database_id
             where left(d.name, len({like})) = {like} group by d.name order by 1"
        );
        found.server.session.texts(&sizes).await
    }
}

impl SqlServer {
    /// The set restored beside, and proven there; answers its name.
    async fn prepared(
        &self,
        work: &Work,
        found: &Found,
        set: &BackupSet,
        proof: &BackupVerification,
    ) -> Answer<String> {
        let beside = format!("{BESIDE}{}_{}_{}", self.name, work.token.generation.0, work.token.index.0);
        self.end_visitors(found).await?;
        self.sweep_scratch(found, &work.cluster).await?;
        self.restore_as(found, set, &beside, &work.cluster).await?;
        match self.holds(found, set, proof, &beside).await {
            Ok(()) => self.record_swap(work, found).await.map(|_| beside),
            Err(refusal) => {
                self.clear(found, &beside, &work.cluster).await;
                Err(refusal)
            }
        }
    }

    /// Refuses a restored database that is not whole, or not what the set was proven to hold.
    async fn holds(
        &self,
        found: &Found,
        set: &BackupSet,
        proof: &BackupVerification,
        database: &str,
    ) -> Answer<()> {
        check_pages(&found.server.session, database).await?;
        self.same_content(found, set, proof, database).await
    }

    /// Refuses a database that is not what the set was proven to hold.
    pub(super) async fn same_content(
        &self,
        found: &Found,
        set: &BackupSet,
        proof: &BackupVerification,
        database: &str,
    ) -> Answer<()> {
        let content = self.content(found, database, &proof.content).await?;
        if content == proof.content {
            return Ok(());
        }
        Err(DatabaseCode::BackupDiffers.refuse(format!(
            "{database} has content checksum {content}; backup {} was verified with {}",
            set.manifest.set, proof.content
        )))
    }
}

/// The restored database that an earlier attempt prepared, by whatever token; an empty name when it has the live one already.
async fn left_beside(found: &Found, work: &Work) -> Answer<String> {
    for beside in beside(&found.server, &work.cluster).await? {
        if beside.starts_with(BESIDE) && exists(&found.server.session, &beside).await? {
            return Ok(beside);
        }
    }
    Ok(String::new())
}

/// How the name of a failed database begins. A long one is cut, so that the numbers of a token have room behind it.
fn failed(live: &str) -> String {
    const MARK: &str = "__failed_";
    /// Two numbers of 64 bits, and what stands between them.
    const TOKEN_MAX: usize = 41;
    let mut room = NAME_MAX - MARK.len() - TOKEN_MAX;
    let fits = |letter: &char| {
        let left = room.checked_sub(letter.len_utf16());
        room = left.unwrap_or_default();
        left.is_some()
    };
    live.chars().take_while(fits).collect::<String>() + MARK
}

/// Renames a database. It must have no session, and ours that read it may not be gone yet. During the lockout nobody can take
/// the single-user slot, except the server itself for its statistics. The database is left in single-user mode, and without
/// its broker: of two databases with the same broker, only one can have it enabled.
fn renamed(from: &str, to: &str) -> String {
    let to = sql::name(to);
    let options =
        ["auto_update_statistics_async off", "single_user with rollback immediate", "disable_broker"];
    let set = options.map(|option| format!("alter database {} set {option}", sql::name(from))).join("; ");
    format!("{set}; alter database {} modify name = {to}", sql::name(from))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_is_in_a_database_that_gets_another_name() {
        assert_eq!(
            renamed("app", "old"),
            "alter database [app] set auto_update_statistics_async off; \
             alter database [app] set single_user with rollback immediate; alter database [app] set disable_broker; \
             alter database [app] modify name = [old]"
        );
    }

    #[test]
    fn the_name_of_a_failed_database_is_never_too_long() {
        assert_eq!(failed("app"), "app__failed_");
        for long in ["a".repeat(NAME_MAX), "\u{1F512}".repeat(NAME_MAX / 2)] {
            let name = format!("{}{}_{}", failed(&long), u64::MAX, u64::MAX);
            assert!((NAME_MAX - 1..=NAME_MAX).contains(&name.encode_utf16().count()), "{name}");
        }
    }
}
