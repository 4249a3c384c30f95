//! The copy on which a trial rehearses the rollback.

use super::{Copy, drop_copy};
use crate::{
    Answer, DatabaseCode, MigrationRecord,
    acts::{Carrier as _, Reach as _},
    carry::Writer,
    engines::mariadb::{carry::writer::TableWriter, counters},
    shared::purpose::Purpose,
};
use lockkeeper_core::plan::trial::KeptWrites;

impl Copy {
    pub(super) async fn restore_again(&self, record: Option<&MigrationRecord>) -> Answer<(Self, KeptWrites)> {
        let adapter = &self.adapter;
        let found = adapter.find_for(Purpose::Restore).await?;
        let login = adapter.new_trial_login(&found);
        let name = login.user.as_str();
        adapter.load_tables(&found, &self.dump, &login).await?;
        let inside = adapter.inside(&found, name, Purpose::Restore).await?;
        // A carried row may take a column's default.
        adapter.use_own_sequences(&inside, name).await?;

        // Unlike a preview it is logged, because replicas get what the old release does to these rows.
        let writer = async {
            let writer = TableWriter::begin(adapter.inside(&found, name, Purpose::Restore).await?).await?;
            Answer::<Box<dyn Writer>>::Ok(Box::new(writer))
        };
        let kept = match record {
            Some(record) => record.carry(self, adapter.read_tables(&found, name).await?, writer).await?,
            None => KeptWrites::default(),
        };
        let positions =
            counters::reached(&adapter.inside(&found, &self.route.copy, Purpose::Restore).await?).await?;
        for statement in counters::advancing(&inside, &[positions]).await? {
            inside.run(&statement).await?;
        }
        adapter.load_programs(&found, &self.dump, name).await?;
        if let Some(why) = adapter.hand_over(&inside, name).await? {
            return Err(DatabaseCode::Unsupported.refuse(why));
        }
        drop_copy(&found.server.session, &self.route.copy).await?;
        let route = adapter.route(&found, &login);
        let names = vec![[route.live.clone(), route.copy.clone()]];
        Ok((Self { route, names, login: login.clone(), ..self.clone() }, kept))
    }
}
