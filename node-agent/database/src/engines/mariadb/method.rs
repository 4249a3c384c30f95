//! `backup_method = "auto"`: what `check` and a trial find out about copying the large tables as files.

use super::{
    Found, MariaDb,
    tablespaces::{copyable, data_directory},
};
use crate::Answer;
use lockkeeper_core::{
    cluster::BackupMethod,
    observe::{BACKUP_ADVICE, COPY_TABLESPACES},
    plan::trial::{LARGE_TABLE, faster_backup},
};

impl MariaDb {
    /// For `check`. Only the agent on the server's host says anything.
    pub(super) async fn try_method(&self, found: &Found) -> Answer<Option<(&'static str, String)>> {
        let session = &found.server.session;
        if session.is_mysql() || data_directory(session).await?.is_none() {
            return Ok(None);
        }
        let advice = faster_backup(copyable(session, &self.spec.name, LARGE_TABLE).await?.values().sum());
        if self.spec.backup_method.is_dump() && advice.is_none() {
            return Ok(None);
        }
        let tried = match self.why_no_tablespaces(session).await? {
            Some(why) => Err(why),
            None => self.try_tablespaces(found).await.map_err(|refusal| refusal.text),
        };
        Ok(match (tried, self.spec.backup_method == BackupMethod::Dump) {
            (Ok(seen), false) => Some((COPY_TABLESPACES, seen)),
            (Ok(_), true) => advice.map(|advice| (BACKUP_ADVICE, advice)),
            (Err(why), true) => advice.map(|advice| (BACKUP_ADVICE, format!("{advice}, but {why}"))),
            (Err(why), false) => {
                advice.map(|_| (BACKUP_ADVICE, format!("it is dumped during the outage, because {why}")))
            }
        })
    }

    /// For a trial, whose order names the agent that can copy files, if there is one. None if the cluster file names the method.
    #[cfg(unix)]
    pub(super) async fn choose_method(
        &self,
        found: &Found,
    ) -> Answer<Option<lockkeeper_core::plan::trial::BackupChoice>> {
        use lockkeeper_core::plan::trial::{BackupChoice, CopiedTables, size};
        /// Below this a dump takes a second or two, and it survives the loss of the server's disk.
        const WORTH_IT: u64 = 20_000_000;
        const SIZES: &str =
            "select table_name, coalesce(data_length + index_length, 0) from information_schema.tables
                             where table_schema = {database} and table_type <> 'VIEW'";
        if self.spec.backup_method.is_dump() {
            return Ok(None);
        }
        let (session, live) = (&found.server.session, self.spec.name.as_str());
        let large = copyable(session, live, LARGE_TABLE).await?;
        let copied = large.values().sum();
        let reason = match (self.why_no_tablespaces(session).await?, &self.spec.backup_method) {
            _ if copied < WORTH_IT => {
                format!("its tables that could be copied as files have less than {}", size(WORTH_IT))
            }
            (Some(why), _) => why,
            (None, BackupMethod::Tablespaces { on, .. }) => {
                let all = session.texts::<2>(&super::sql::about(SIZES, live)).await?;
                let others = all.iter().filter(|[table, _]| !large.contains_key(table));
                let dumped = others.filter_map(|[_, bytes]| bytes.parse::<u64>().ok()).sum();
                let tables = CopiedTables { on: on.clone(), copied, dumped };
                return Ok(Some(BackupChoice::Tablespaces { dump: self.kept_dump()?, tables }));
            }
            (None, _) => {
                "no executor on the server's host has shown that it can copy the server's files".to_owned()
            }
        };
        Ok(Some(BackupChoice::Dump { reason }))
    }
}
