//! Who may speak in the group: removed members, operators, certificates, authorities, added votes and the feature
//! floor. Plain data and the commands that change it; how a certificate is checked is the transport's business.

use crate::{
    identity::Role,
    ids::{ActorName, CredentialId, Digest, Incarnation, MemberName, NodeId},
    rollout::{
        State,
        command::{Command, CommandKind},
        people::{CREDENTIALS_FEATURE, Credential, PeopleCommand, RenewalPermit},
        rejection::Rejection,
    },
    time::LogTime,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trust {
    /// Highest number any node ever had, so that none is given twice.
    pub highest_node: NodeId,
    /// Members that are being removed: they lose vote and log first, their identity is revoked when both are gone.
    pub leaving: BTreeSet<MemberName>,
    /// Members that vote beside those the cluster file chooses.
    pub votes: BTreeSet<MemberName>,
    /// What each agent said of the certificate it shows.
    pub certificates: BTreeMap<MemberName, CertificateReport>,
    /// Operators the group issued certificates to, and those it revoked.
    pub operators: BTreeMap<ActorName, OperatorRecord>,
    /// Authorities; empty until the first roll-over, then every agent trusts exactly these roots.
    pub authorities: Vec<Authority>,
    pub roll_over: Option<RollOver>,
    /// Commands up to this feature may be used; 0 counts as [`FEATURE_BASE`].
    pub feature_floor: u32,
    /// People's certificates and console links.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub credentials: BTreeMap<CredentialId, Credential>,
    /// The last permission to renew, by person.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renewals: BTreeMap<String, RenewalPermit>,
}

/// How long the old root stays trusted by itself after every agent was reissued: an operator's certificate lives
/// 30 days by default, and a day is for clocks.
pub const OVERLAP_MS: u64 = 31 * 24 * 3_600_000;

/// The feature every build knows.
pub const FEATURE_BASE: u32 = 1;

/// The highest feature this build knows: what its agents announce, and the highest floor whose store it opens.
pub const FEATURE: u32 = 11;

/// A root with the issuing certificate under it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    /// BLAKE3 of the root's DER.
    pub root: Digest,
    /// The root, PEM.
    pub root_pem: String,
    /// BLAKE3 of the issuing certificate's DER; none where the group never learned it.
    pub issuing: Option<Digest>,
    /// The issuing certificate as the root before signed it, PEM: shown beside the other one, so that whoever knows the
    /// old root only goes on to trust agents until that root is dropped. None if the old root's key was not at hand.
    pub cross_pem: Option<String>,
    pub since: LogTime,
}

/// How far a new authority has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollOver {
    pub root: Digest,
    pub issuing: Digest,
    pub by: String,
    pub stage: RollOverStage,
    pub since: LogTime,
}

/// The stages of a roll-over. Each begins when every enrolled agent has said that it is through the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RollOverStage {
    /// Agents learn to trust the new root and fetch the new issuing key; the old one still issues.
    Trust,
    /// The new key issues; agents renew under it.
    Reissue,
    /// Every agent shows a new certificate. The old root is trusted for operators' sake.
    Overlap,
}

impl RollOverStage {
    pub const fn as_str(self) -> &'static str {
        match self {
            RollOverStage::Trust => "trust",
            RollOverStage::Reissue => "reissue",
            RollOverStage::Overlap => "overlap",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateReport {
    /// `notAfter`, unix milliseconds.
    pub expires: LogTime,
    /// BLAKE3 of the issuing certificate behind it.
    pub issuer: Digest,
    /// Roots it trusts.
    pub trusted: BTreeSet<Digest>,
    /// Issuing certificates whose keys it holds.
    pub holds: BTreeSet<Digest>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorRecord {
    /// Role of the newest certificate; none for a name that was revoked without one.
    pub role: Option<Role>,
    /// When that one ends.
    pub expires: LogTime,
    /// BLAKE3 of its issuing certificate.
    pub issuer: Digest,
    /// Since when the name is revoked, for ever: a name in the audit is one person.
    pub revoked: Option<LogTime>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TrustCommand {
    OperatorIssue {
        name: ActorName,
        role: Role,
        expires: LogTime,
        /// Under which issuing certificate.
        issuer: Digest,
    },
    OperatorRevoke {
        name: ActorName,
        reason: String,
    },
    MemberRemove {
        member: MemberName,
        reason: String,
    },
    /// The leader says that a leaving member has neither vote nor log any more.
    MemberGone {
        member: MemberName,
    },
    /// A member votes beside those the cluster file chooses.
    AddVoter {
        member: MemberName,
    },
    /// An agent says which certificate it shows.
    Certificate {
        member: MemberName,
        incarnation: Incarnation,
        report: CertificateReport,
    },
    /// A person introduces a new authority. The key of its issuing certificate never comes here.
    CaRotate {
        /// Roots trusted so far: the group's memory of them is empty before the first roll-over.
        old: Vec<Authority>,
        new: Authority,
    },
    /// The leader says that every agent is through a stage.
    CaAdvance {
        stage: RollOverStage,
    },
    /// The old roots are dropped.
    CaFinish,
    /// The leader says that every node knows a feature.
    RaiseFloor {
        feature: u32,
    },
    People(PeopleCommand),
}

impl TrustCommand {
    pub const fn kind(&self) -> CommandKind {
        match self {
            TrustCommand::OperatorIssue { .. } => CommandKind::OperatorIssue,
            TrustCommand::OperatorRevoke { .. } => CommandKind::OperatorRevoke,
            TrustCommand::MemberRemove { .. } => CommandKind::MemberRemove,
            TrustCommand::MemberGone { .. } => CommandKind::MemberGone,
            TrustCommand::AddVoter { .. } => CommandKind::AddVoter,
            TrustCommand::Certificate { .. } => CommandKind::Certificate,
            TrustCommand::CaRotate { .. } => CommandKind::CaRotate,
            TrustCommand::CaAdvance { .. } => CommandKind::CaAdvance,
            TrustCommand::CaFinish => CommandKind::CaFinish,
            TrustCommand::RaiseFloor { .. } => CommandKind::RaiseFloor,
            TrustCommand::People(command) => command.kind(),
        }
    }

    /// The feature an agent must know to apply it.
    pub const fn feature(&self) -> u32 {
        match self {
            TrustCommand::CaRotate { .. } | TrustCommand::CaAdvance { .. } | TrustCommand::CaFinish => 2,
            TrustCommand::People(_) => CREDENTIALS_FEATURE,
            TrustCommand::OperatorIssue { .. }
            | TrustCommand::OperatorRevoke { .. }
            | TrustCommand::MemberRemove { .. }
            | TrustCommand::MemberGone { .. }
            | TrustCommand::AddVoter { .. }
            | TrustCommand::Certificate { .. }
            | TrustCommand::RaiseFloor { .. } => FEATURE_BASE,
        }
    }
}

impl State {
    /// The highest feature that may be used now.
    pub fn floor(&self) -> u32 {
        self.trust.feature_floor.max(FEATURE_BASE)
    }

    /// The command that raises the floor to what every agent supports, if that is higher.
    pub fn pending_floor(&self) -> Option<TrustCommand> {
        let feature = self.nodes.values().map(|n| n.feature).min()?;
        // Never during a rollout: what its plan rests on stays as it is.
        (self.rollout.is_none() && feature > self.floor()).then_some(TrustCommand::RaiseFloor { feature })
    }

    /// Refuses a command above the floor. Whoever commits asks before it enters the log, where an older node could not
    /// read it and would come to another state; applying asks again.
    pub fn known_to_all(&self, command: &Command) -> Result<(), Rejection> {
        let (needs, has) = (command.feature(), self.floor());
        if needs > has { Err(Rejection::FeatureMissing { needs, has }) } else { Ok(()) }
    }

    pub fn next_node(&self) -> NodeId {
        let present = self.nodes.values().map(|n| n.id).max().unwrap_or_default();
        NodeId(present.max(self.trust.highest_node).0.saturating_add(1))
    }

    /// The incarnation `member` gets when it is enrolled: above every one it had.
    pub fn next_incarnation(&self, member: &MemberName) -> Incarnation {
        let present = self.nodes.get(member).map_or(0, |n| n.incarnation.0);
        let revoked = self.revoked.iter().filter(|(m, _)| m == member).map(|(_, i)| i.0).max().unwrap_or(0);
        Incarnation(present.max(revoked).saturating_add(1))
    }

    /// The agents that should vote: those of the cluster file, and those a person added. Before there is a file,
    /// whoever was enrolled first.
    pub fn wanted_voters(&self) -> Vec<MemberName> {
        let mut names = match &self.config {
            Some(config) => config.spec.voter_names(),
            None => self
                .nodes
                .iter()
                .min_by_key(|(_, n)| n.id)
                .map(|(name, _)| name.clone())
                .into_iter()
                .collect(),
        };
        let added: Vec<MemberName> =
            self.trust.votes.iter().filter(|m| !names.contains(m)).cloned().collect();
        names.extend(added);
        names.retain(|m| !self.trust.leaving.contains(m));
        names
    }

    /// What the leader should propose about identities, `raft_members` being those that vote or hold the log.
    /// Proposing it twice, or late, is harmless.
    pub fn next_trust(&self, raft_members: &BTreeSet<MemberName>) -> Vec<Command> {
        let gone = self.trust.leaving.iter().filter(|m| !raft_members.contains(*m));
        let mut commands: Vec<TrustCommand> =
            gone.map(|member| TrustCommand::MemberGone { member: member.clone() }).collect();
        commands.extend(self.pending_floor());
        if let Some(roll) = &self.trust.roll_over
            && self.roll_over_waits_for().is_empty()
        {
            match roll.stage {
                RollOverStage::Trust => {
                    commands.push(TrustCommand::CaAdvance { stage: RollOverStage::Reissue })
                }
                RollOverStage::Reissue => {
                    commands.push(TrustCommand::CaAdvance { stage: RollOverStage::Overlap })
                }
                RollOverStage::Overlap if self.time.0 >= roll.since.0.saturating_add(OVERLAP_MS) => {
                    commands.push(TrustCommand::CaFinish);
                }
                RollOverStage::Overlap => {}
            }
        }
        commands.into_iter().map(Command::Trust).collect()
    }

    /// Agents that are not yet through the present stage of a roll-over; empty without one.
    pub fn roll_over_waits_for(&self) -> BTreeSet<MemberName> {
        let Some(roll) = &self.trust.roll_over else { return BTreeSet::new() };
        let through = |report: &CertificateReport| match roll.stage {
            RollOverStage::Trust => {
                // Whoever holds an issuing key will be asked to issue, so it must hold the new one.
                report.trusted.contains(&roll.root)
                    && (report.holds.is_empty() || report.holds.contains(&roll.issuing))
            }
            RollOverStage::Reissue | RollOverStage::Overlap => report.issuer == roll.issuing,
        };
        let waits = |m: &&MemberName| !self.trust.certificates.get(*m).is_some_and(through);
        self.nodes.keys().filter(waits).cloned().collect()
    }
}
