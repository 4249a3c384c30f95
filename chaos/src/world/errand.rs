//! What people do by hand on members' hosts. Somebody is told, and does it a little later, whoever looks meanwhile.

use super::World;
use lockkeeper_core::ids::MemberName;

/// How long a person takes, ms. Longer than a killed agent is away: its next life still finds it undone.
const TAKES_MS: u64 = 950;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Errand {
    pub member: MemberName,
    /// What, line by line.
    pub what: Vec<String>,
    /// Since when, virtual ms.
    pub told: u64,
    /// When it is done.
    pub done: u64,
}

impl World {
    /// Tells a person, unless somebody has been told before.
    pub fn tell_person(&mut self, member: &MemberName, what: &[String]) {
        if !self.errands.iter().any(|errand| errand.is(member, what)) {
            let (told, done) = (self.now, self.now.saturating_add(TAKES_MS));
            self.errands.push(Errand { member: member.clone(), what: what.to_vec(), told, done });
        }
    }

    pub fn is_done_by_hand(&self, member: &MemberName, what: &[String]) -> bool {
        self.errands.iter().any(|errand| errand.is(member, what) && errand.done <= self.now)
    }
}

impl Errand {
    fn is(&self, member: &MemberName, what: &[String]) -> bool {
        self.member == *member && self.what == what
    }
}
