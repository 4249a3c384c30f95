//! A new release that passes its health check and dies at its first user.

use super::{Fact, NEW, Service, World};
use lockkeeper_core::ids::MemberName;

/// Its word in the books.
pub const DIES_ADMITTED: &str = "dies-admitted";

impl World {
    /// `member` has just been admitted.
    pub fn first_user(&mut self, member: &MemberName) {
        let site =
            self.sites.get(member).filter(|site| site.first_start.is_none() && site.answers() == Some(NEW.0));
        let Some(Service::Serving { session: Some(session), .. }) = site.map(|site| site.service.clone())
        else {
            return;
        };
        if self.luck.release_fails(&mut self.random) {
            self.log_out(session);
            self.set_service(member, Service::Stopped);
            self.note(Some(member), None, Fact::Misfortune { what: DIES_ADMITTED.to_owned() });
            self.note(Some(member), None, Fact::Ended);
        }
    }
}
