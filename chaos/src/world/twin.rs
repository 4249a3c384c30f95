//! A copy of the whole group, as the database sees it: it comes under the group's name, knows the effects up to the moment
//! of the copying, and lets a migrating node of its own in if the fencing table takes it for the group.
//!
//! Of the copy's inside there is nothing: whatever its members agree on, all that counts here is what it does outside.

use super::{Fact, FencingState, Login, World};
use crate::plant::{self, Planted};
use lockkeeper_core::{
    ids::{DatabaseName, LogIndex, Token},
    rollout::{Mark, Marks},
};
use std::sync::Arc;

#[derive(Debug)]
pub struct Twin {
    /// What its log knows of effects.
    marks: Arc<Marks>,
    /// How far its log reached when it was made.
    log: LogIndex,
    wakes: u64,
    /// Whether it has tried; it tries once.
    tried: bool,
    /// Whether its migrating node may come in.
    inside: bool,
}

impl World {
    /// Whether a group whose log knows these marks is the one that acted last.
    pub fn knows(&self, marks: &Marks) -> bool {
        plant::is(Planted::TwinPasses) || self.database.mark.is_none_or(|last| marks.knows(&last))
    }

    /// The newest effect of a group that may act becomes the last one.
    pub fn mark(&mut self, database: &DatabaseName, marks: &Marks) {
        let newest = marks.newest(database);
        if newest.map(|mark| mark.token) > self.database.mark.map(|mark| mark.token) {
            self.database.mark = newest;
        }
    }

    /// All members are copied now, and their copies wake up `after` ms later.
    pub fn copy_group(&mut self, marks: Arc<Marks>, log: LogIndex, after: u64) {
        let wakes = self.now.saturating_add(after);
        self.twin = Some(Twin { marks, log, wakes, tried: false, inside: false });
    }

    /// People switch the copy off and take the group out of the fencing table, as they are told to.
    pub fn end_twin(&mut self) {
        if self.twin.take().is_some_and(|twin| twin.inside) {
            self.database.admitted = None;
            self.database.fencing_table = None;
            self.database.mark = None;
            self.note(None, None, Fact::TwinOut);
        }
    }

    /// It starts a migration attempt of its own as soon as clients are locked out.
    pub(super) fn advance_twin(&mut self) {
        let Some(twin) = &mut self.twin else { return };
        if twin.tried || twin.wakes > self.now || self.database.open {
            return;
        }
        twin.tried = true;
        let (marks, log) = (twin.marks.clone(), twin.log);
        let Some((Token { generation, index }, _)) = self.database.fencing_table else { return };
        // The copy's members have the originals' names.
        let Some(migrating_node) = self.sites.keys().next().cloned() else { return };
        if !self.knows(&marks) {
            self.note(None, None, Fact::TwinRefused);
            return;
        }
        // An attempt in its log is open there too, on a node that its members do not hear of: that node is locked out
        // first.
        if let Some((_, token, _)) = self.database.admitted.take_if(|(_, token, _)| token.index <= log) {
            self.kick(|login| matches!(login, Login::Grant { .. }));
            self.note(None, None, Fact::MigrationLockedOut { token, schema: self.database.schema });
        }
        let token = Token { generation, index: LogIndex(index.0 + 1) };
        self.database.mark = Some(Mark { token, nonce: 0 });
        self.database.fencing_table = Some((token, FencingState::Open));
        self.database.admitted = Some((migrating_node, token, "twin".to_owned()));
        if let Some(twin) = &mut self.twin {
            twin.inside = true;
        }
        self.note(None, None, Fact::TwinAdmitted);
    }
}
