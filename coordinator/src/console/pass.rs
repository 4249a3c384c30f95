//! Passes: what a browser without a certificate shows instead. Signed with a key that follows from the issuing key, which every
//! agent has, so that each of them can look at a pass and none has to remember it.

use crate::pki::Keys;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use lockkeeper_core::{
    identity::{Actor, Role},
    ids::CredentialId,
    rollout::State,
};
use serde::{Deserialize, Serialize};

/// How long a link can be opened, milliseconds: it may lie in a chat or in the history of a browser.
const OPEN_MS: u64 = 10 * 60 * 1000;
/// How long a console that was opened with it lasts: an overnight upgrade, with time before and after.
const LIFETIME_MS: u64 = 12 * 60 * 60 * 1000;
/// Longest text that is looked at. Ours have some 300 characters.
const TEXT_MAX: usize = 1024;
/// What the signing key is for, so that it signs nothing else.
const PURPOSE: &str = "lockkeeper 2026-12 pass for the console";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass {
    /// The person who asked for it, by the name of the audit.
    pub name: String,
    pub role: Role,
    /// It counts until then, unix ms.
    pub until: u64,
    /// When the console that was opened with it ends.
    pub ends: u64,
    /// The link's id, if it is one, then the certificate behind it. Revoking either ends the pass.
    #[serde(default)]
    pub credentials: Vec<CredentialId>,
}

impl Pass {
    /// For a link.
    pub const fn made(name: String, role: Role, now: u64) -> Self {
        Self { name, role, until: now + OPEN_MS, ends: now + LIFETIME_MS, credentials: Vec::new() }
    }

    /// The same for a link that can be opened until `until`.
    #[must_use]
    pub fn open_until(self, until: u64) -> Self {
        Self { until, ends: self.ends.max(until), ..self }
    }

    /// The same for the page that was opened with it.
    #[must_use]
    pub fn opened(self) -> Self {
        Self { until: self.ends, ..self }
    }

    /// As text; none on a node without an issuing key.
    pub fn signed(&self, keys: &Keys) -> Option<String> {
        let issuing = keys.issuing()?;
        // Plain data always serialises.
        let content = URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).unwrap_or_default());
        let seal = URL_SAFE_NO_PAD.encode(seal(&issuing.key_der(), &content).as_bytes());
        Some(format!("{content}.{seal}"))
    }

    /// The pass with this text, if one of our agents signed it and it counts still.
    pub fn read(text: &str, keys: &Keys, state: &State, now: u64) -> Option<Self> {
        let (content, shown) = text.split_once('.').filter(|_| text.len() <= TEXT_MAX)?;
        let shown: [u8; 32] = URL_SAFE_NO_PAD.decode(shown).ok()?.try_into().ok()?;
        // While the authority is replaced there are two keys. `Hash` compares in constant time.
        let held = keys.holds().into_iter().filter_map(|digest| keys.find(&digest));
        let mut seals = held.map(|issuing| seal(&issuing.key_der(), content));
        if !seals.any(|seal| seal == blake3::Hash::from_bytes(shown)) {
            return None;
        }
        let pass: Self = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(content).ok()?).ok()?;
        let pass = Self { role: state.trust.role_within(&pass.name, pass.role)?, ..pass };
        pass.counts(state, now).then_some(pass)
    }

    /// Whether it has neither ended nor been revoked, and the person still has its role.
    pub fn counts(&self, state: &State, now: u64) -> bool {
        now < self.until
            && state.trust.role_within(&self.name, self.role) == Some(self.role)
            && !self.credentials.iter().any(|id| state.trust.is_revoked(id))
    }

    /// Who acts with it, through this agent.
    pub fn actor(&self, via: &str) -> Actor {
        Actor { name: self.name.clone(), role: self.role, via: via.to_owned() }
    }
}

fn seal(issuing_key: &[u8], content: &str) -> blake3::Hash {
    blake3::keyed_hash(&blake3::derive_key(PURPOSE, issuing_key), content.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::RootCa;
    use lockkeeper_core::{ids::ClusterId, time::LogTime};

    fn keys() -> Keys {
        let root = RootCa::create(&ClusterId("c".into()), LogTime(1_000_000)).unwrap();
        Keys::new(Some(root.issuing(LogTime(1_000_000)).unwrap()), Vec::new())
    }

    #[test]
    fn a_pass_counts_for_its_cluster_until_it_ends() {
        let (ours, others, state) = (keys(), keys(), State::default());
        let pass = Pass::made("alice".into(), Role::Approver, 0);
        let text = pass.signed(&ours).unwrap();
        assert_eq!(Pass::read(&text, &ours, &state, OPEN_MS - 1), Some(pass.clone()));
        assert_eq!(Pass::read(&text, &ours, &state, OPEN_MS), None);
        assert_eq!(Pass::read(&text, &others, &state, 0), None);
        let opened = pass.opened().signed(&ours).unwrap();
        assert!(Pass::read(&opened, &ours, &state, LIFETIME_MS - 1).is_some());
        assert!(Pass::read(&opened, &ours, &state, LIFETIME_MS).is_none());
    }

    #[test]
    fn a_changed_pass_counts_for_nothing() {
        let (keys, state) = (keys(), State::default());
        let text = Pass::made("vera".into(), Role::Viewer, 0).signed(&keys).unwrap();
        let (_, seal) = text.split_once('.').unwrap();
        let admin = Pass::made("vera".into(), Role::Admin, 0).signed(&keys).unwrap();
        let (content, _) = admin.split_once('.').unwrap();
        for wrong in [format!("{content}.{seal}"), content.to_owned(), String::new(), format!("{text}A")] {
            assert_eq!(Pass::read(&wrong, &keys, &state, 0), None, "{wrong}");
        }
    }
}
