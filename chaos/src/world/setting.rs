//! What products keep on each of their hosts: settings, and what is installed, where that is a setting like the others.

use super::{EffectId, Fact, Site, World};
use lockkeeper_core::ids::MemberName;

/// What every setting says before anybody changes it.
pub const AS_FOUND: &str = "on";

/// The setting that is the release in use, of products with an installer instead of a link.
pub(super) const INSTALLATION: &str = "installation";

impl Site {
    pub fn setting(&self, name: &str) -> &str {
        if name == INSTALLATION {
            return &self.link;
        }
        self.settings.get(name).map_or(AS_FOUND, String::as_str)
    }
}

impl World {
    /// Changes one on a member; answers whether it said anything else before.
    pub fn set(&mut self, member: &MemberName, name: &str, to: &str, by: &EffectId) -> bool {
        let Some(site) = self.sites.get_mut(member).filter(|site| site.setting(name) != to) else {
            return false;
        };
        if name == INSTALLATION {
            to.clone_into(&mut site.link);
            self.note(Some(member), Some(by), Fact::Linked { version: to.to_owned() });
        } else {
            site.settings.insert(name.to_owned(), to.to_owned());
        }
        true
    }
}
