//! Members that people give up because they are away for long: what they find at each host, and what they do when `why`
//! says that the rollout can go on without it.

use super::{People, advice::Advice};
use lockkeeper_core::ids::MemberName;

/// How a host is found that was given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plug {
    /// Off, and it can be said so.
    Out,
    /// On, and it stays so: its agent shall come back.
    In,
    /// On, until `why` asks for the opposite.
    ToPull,
}

impl People {
    /// A member is away for long, and somebody went to its host.
    pub fn give_up(&self, member: &MemberName, plug: Plug) {
        self.lock().given_up.insert(member.clone(), plug);
    }

    /// It is back.
    pub fn welcome(&self, member: &MemberName) {
        self.lock().given_up.remove(member);
    }

    /// Hosts whose plugs were pulled since this was asked last.
    pub fn pulled(&self) -> Vec<MemberName> {
        std::mem::take(&mut self.lock().pulled)
    }

    /// Who is to be left out now, and whether its host is off. Where it must be off first, its plug is pulled now, and the
    /// word is said at the next check.
    pub(super) fn leaves_out(&self, advice: &Advice) -> Option<(MemberName, bool)> {
        let mut inner = self.lock();
        for (name, must_be_off) in advice.without() {
            let found = inner.given_up.iter().find(|(member, _)| member.as_str() == name);
            let Some((member, plug)) = found.map(|(member, plug)| (member.clone(), *plug)) else { continue };
            match plug {
                Plug::Out => return Some((member, true)),
                Plug::In | Plug::ToPull if !must_be_off => return Some((member, false)),
                Plug::ToPull => {
                    inner.given_up.insert(member.clone(), Plug::Out);
                    inner.pulled.push(member);
                }
                Plug::In => {}
            }
        }
        None
    }
}
