//! The vendor's ladder: which version may follow which.

use super::{Profile, model::ParameterDecl, resolve::TemplateScope};
use crate::{
    fault::{Fault, FaultCode},
    spec::{ClusterSpec, Parameter},
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// One vendor-supported jump.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hop {
    pub from: Version,
    pub to: Version,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ladder {
    /// From any version to any higher one in one hop.
    Any,
    /// From these versions, and no other, to one.
    Only {
        /// Rising.
        from: Vec<Version>,
        /// Higher than all of them.
        to: Version,
    },
    /// These versions, upwards, at most `max_hop` rungs at a time.
    Rungs {
        /// Rising.
        versions: Vec<Version>,
        /// Rungs a hop may climb, at least 1.
        max_hop: u32,
    },
}

impl Ladder {
    /// Two versions of which the second may follow the first.
    pub fn example(&self) -> Option<(Version, Version)> {
        match self {
            Ladder::Any => Version::new("1").ok().zip(Version::new("2").ok()),
            Ladder::Only { from, to } => Some((from.last()?.clone(), to.clone())),
            Ladder::Rungs { versions, .. } => {
                versions.last_chunk().map(|[from, to]| (from.clone(), to.clone()))
            }
        }
    }

    /// Whether it says itself which of its versions are the newer ones.
    pub const fn has_order(&self) -> bool {
        match self {
            Ladder::Any => false,
            Ladder::Only { .. } | Ladder::Rungs { .. } => true,
        }
    }

    /// The fewest hops from one version to a higher one; `None` if the ladder does not lead there.
    pub fn hops(&self, from: &Version, to: &Version) -> Option<Vec<Hop>> {
        match self {
            Ladder::Any => Some(vec![Hop { from: from.clone(), to: to.clone() }]),
            Ladder::Only { from: known, to: only } => (known.iter().any(|known| known.is_same(from))
                && only.is_same(to))
            .then(|| vec![Hop { from: from.clone(), to: to.clone() }]),
            Ladder::Rungs { versions, max_hop } => {
                let position = |v: &Version| {
                    let named = versions.iter().position(|rung| rung == v);
                    named.or_else(|| versions.iter().position(|rung| rung.is_same(v)))
                };
                let (mut at, end) = (position(from)?, position(to)?);
                let climb = *max_hop as usize;
                let mut hops: Vec<Hop> = Vec::new();
                while at < end {
                    let next = at.saturating_add(climb).min(end);
                    // The ends as they are installed and wished, whatever the ladder calls them.
                    let begin = hops.last().map_or(from, |hop| &hop.to).clone();
                    let top = if next == end { to } else { versions.get(next)? };
                    hops.push(Hop { from: begin, to: top.clone() });
                    at = next;
                }
                (!hops.is_empty()).then_some(hops)
            }
        }
    }

    pub fn describe(&self) -> String {
        match self {
            Ladder::Any => "any higher version in one hop".to_owned(),
            Ladder::Only { from, to } => format!("{} -> {to}", list(from, " or ")),
            Ladder::Rungs { versions, max_hop } => {
                format!("{}, at most {max_hop} at a time", list(versions, " -> "))
            }
        }
    }
}

/// Whether each version is higher than the one before.
pub(super) fn rising(versions: &[Version]) -> bool {
    versions.windows(2).all(|pair| above(&pair[0], &pair[1]))
}

/// Whether `high` may stand above `low`. Where names do not tell which one is newer, the list does.
pub(super) fn above(low: &Version, high: &Version) -> bool {
    low != high && low.compared(high) != Some(Ordering::Greater)
}

fn versions(parameter: &Parameter) -> Option<Vec<Version>> {
    let Parameter::List(texts) = parameter else { return None };
    texts.iter().map(|text| Version::new(text).ok()).collect()
}

impl ParameterDecl {
    /// The versions that its default names.
    pub(super) fn versions(&self) -> Option<Vec<Version>> {
        versions(self.default.as_ref()?)
    }
}

impl Profile {
    /// Pairs of a version and the oldest one from which it, and every later one, can be reached.
    pub fn oldest_of(&self, spec: &ClusterSpec) -> Result<Vec<[Version; 2]>, Box<Fault>> {
        let unreadable = |found: String| {
            let fault = Fault::new(FaultCode::Unfilled, "the list of upgrade paths cannot be read");
            Box::new(fault.found(found).allowed("two versions in each string, such as \"23 7.1\""))
        };
        let pair = |text: String| {
            let versions: Result<Vec<Version>, _> = text.split_whitespace().map(Version::new).collect();
            versions
                .ok()
                .and_then(|versions| versions.try_into().ok())
                .ok_or_else(|| unreadable(format!("{text:?}")))
        };
        let texts = TemplateScope::new(self, spec)
            .list(&self.oldest)
            .map_err(|error| unreadable(error.to_string()))?;
        texts.into_iter().map(pair).collect()
    }

    /// The ladder for this cluster, whose file may know later versions than the profile.
    pub fn ladder_of(&self, spec: &ClusterSpec) -> Result<Ladder, Box<Fault>> {
        let (Ladder::Rungs { max_hop, .. }, Some(said)) = (&self.ladder, spec.parameters.get(&self.rungs))
        else {
            return Ok(self.ladder.clone());
        };
        match versions(said) {
            Some(versions) if versions.len() > 1 && rising(&versions) => {
                Ok(Ladder::Rungs { versions, max_hop: *max_hop })
            }
            Some(_) | None => Err(Box::new(
                Fault::new(FaultCode::Unfilled, format!("{} is not a valid list of versions", self.rungs))
                    .found(format!("{said:?}"))
                    .allowed("at least two versions, each higher than the one before"),
            )),
        }
    }
}

fn list(versions: &[Version], between: &str) -> String {
    versions.iter().map(Version::as_str).collect::<Vec<_>>().join(between)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v(text: &str) -> Version {
        Version::new(text).unwrap()
    }

    #[test]
    fn hops_climb_at_most_max_hop_rungs() {
        let ladder = Ladder::Rungs { versions: ["1", "2", "3", "4"].map(v).to_vec(), max_hop: 2 };
        let hops = ladder.hops(&v("1"), &v("4")).unwrap();
        let text: Vec<_> = hops.iter().map(|h| format!("{}->{}", h.from, h.to)).collect();
        assert_eq!(text, ["1->3", "3->4"]);
        assert_eq!(ladder.hops(&v("1"), &v("5")), None);
        assert_eq!(ladder.hops(&v("3"), &v("2")), None);
        let only = Ladder::Only { from: ["1", "2"].map(v).to_vec(), to: v("4") };
        assert_eq!(only.hops(&v("2"), &v("4")).unwrap().len(), 1);
        assert_eq!((only.hops(&v("3"), &v("4")), only.hops(&v("1"), &v("2"))), (None, None));
        assert_eq!(Ladder::Any.hops(&v("1"), &v("9")).unwrap().len(), 1);
    }
}
