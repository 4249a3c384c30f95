//! A first start that stays in service: an application like any other, but for its login, and that no boot starts it again.

use super::{Fact, Login, NEW, Service, SessionId, World};
use lockkeeper_core::ids::{MemberName, Token};

impl World {
    /// The run that has upgraded the database goes on as its member's application.
    pub(super) fn stay(&mut self, member: &MemberName, session: SessionId) {
        let login = self.database.sessions.get(&session).map(|session| session.login.clone());
        self.set_service(member, Service::Serving { version: NEW.0.to_owned(), session: Some(session) });
        if let Some(site) = self.sites.get_mut(member) {
            site.first_start = login;
        }
        self.note(Some(member), None, Fact::Stayed);
    }

    /// The migration attempt under which the first start that runs there began.
    pub fn first_start(&self, member: &MemberName) -> Option<Token> {
        match self.sites.get(member)?.first_start.as_ref()? {
            Login::Grant { token, .. } => Some(*token),
            Login::App(_) | Login::UnknownClient => None,
        }
    }

    /// Ends it at once, if one runs there.
    pub fn end_first_start(&mut self, member: &MemberName) {
        let Some(login) = self.sites.get_mut(member).and_then(|site| site.first_start.take()) else { return };
        self.kick(|other| *other == login);
        self.set_service(member, Service::Stopped);
        self.note(Some(member), None, Fact::Ended);
    }
}
