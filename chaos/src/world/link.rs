//! Machines whose link is dead: their agents reach nothing that is shared, and their applications run on without the database.

use super::{Fact, Login, Service, Thing, World};
use lockkeeper_core::ids::MemberName;

impl World {
    /// A machine's link dies. The engine keeps its application's session until it notices.
    pub fn unplug(&mut self, member: &MemberName) {
        self.unplugged.insert(member.clone());
        self.cut.extend([Thing::Database, Thing::Balancer].map(|thing| (member.clone(), thing)));
        let lost = match self.sites.get_mut(member).map(|site| &mut site.service) {
            Some(Service::Serving { session, .. }) => session.take(),
            Some(_) | None => None,
        };
        if let Some(session) = lost {
            self.orphan(session);
        }
    }

    /// The link is back.
    pub fn plug_in(&mut self, member: &MemberName) {
        self.unplugged.remove(member);
        for thing in [Thing::Database, Thing::Balancer] {
            self.cut.remove(&(member.clone(), thing));
        }
    }

    /// An application that runs goes on with the database as it finds it: it looked at the schema when it was started.
    pub(super) fn reconnect(&mut self, member: &MemberName, version: String) {
        let existing = self.sites.get(member).and_then(|site| site.first_start.clone());
        if let Some(session) = self.log_in(member, existing.unwrap_or_else(|| Login::App(member.clone()))) {
            self.set_service(member, Service::Serving { version: version.clone(), session: Some(session) });
            self.note(Some(member), None, Fact::Serving { version });
        }
    }
}
