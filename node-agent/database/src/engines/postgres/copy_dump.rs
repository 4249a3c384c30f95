//! Dumps the server's copy after the outage, restores that beside it, and compares every row.

use super::{
    ConnectedServers, Postgres,
    clone::OF_COPY,
    copy_check::while_open,
    dump::What,
    equal::Compared,
    fencing_table::ServerSession,
    restore::{DUMP, Source},
    session::Purpose,
};
use crate::{
    Answer,
    acts::Proven,
    backup::{
        dump_of_copy::Make,
        manifest::{BackupVerification, Reprinted},
        set::BackupSet,
        space,
    },
};
use std::path::Path;

impl Postgres {
    /// See [`crate::acts::Copies::dump_copy`].
    pub(super) async fn dump_files(
        &self,
        found: &ConnectedServers,
        copy: &str,
        (set, proof): (&BackupSet, &BackupVerification),
        (directory, scratch): (&Path, &str),
    ) -> Answer<(Make, Proven)> {
        let server =
            ServerSession::open(&found.primary.instance, &found.login, Purpose::Restore).await?.session;
        let (dump, mark) = (directory.join(DUMP), self.scratch_mark(&set.manifest.cluster));
        self.sweep_scratch(&server, &set.manifest.cluster).await?;
        let work = async {
            self.is_unchanged(found, &server, copy, (set, proof)).await?;
            let session = self.in_copy(found, copy).await?;
            // The copy has neither the owner nor the settings of the database.
            let mut make = self.noted(found, &session).await?.0;
            make.extend(set.manifest.make.clone());
            make.retain(|key, _| !OF_COPY.contains(&key.as_str()));
            space::while_serving(directory, self.dump(&found.login, &dump, &session, What::Everything))
                .await?;
            self.room_for(found, copy).await?;
            let source = Source { dump: &dump, make: &make, properties: &set.manifest.properties };
            let left_out = self.restore_within_room(found, &server, source, scratch, &mark).await?;
            Ok((
                self.compare(found, &server, &session, None, (scratch, source, &left_out, &mark)).await,
                make,
            ))
        };
        // A dump that differs says nothing against the copy.
        let verified = while_open(&server, copy, async {
            let verified = work.await?;
            self.is_unchanged(found, &server, copy, (set, proof)).await.map(|()| verified)
        })
        .await;
        let swept = self.sweep_scratch(&server, &set.manifest.cluster).await;
        let (compared, make) = verified?;
        let Compared { told, held, live, mut otherwise } = swept.and(compared)?;
        otherwise.extend(proof.reprinted.otherwise.iter().cloned());
        let told = format!("dumped from {copy}, restored as {scratch} and dropped again, equal in {told}");
        let reprinted = Reprinted { copy: held.inside, live, otherwise, sampled: Vec::new() };
        Ok((make, Proven { told, content: held.content, reprinted }))
    }
}
