//! Commands as release 0.1.0 wrote them into the log, byte for byte. Plans and cluster files, which are long, come from a whole log of
//! that release: `tests/compat`.

use lockkeeper_core::{
    identity::{Actor, Role},
    ids::RequestId,
    rollout::{Command, Envelope, command::CommandKind, stored},
    time::LogTime,
};
use std::collections::BTreeSet;

/// A line a command: its bytes, and what it says.
const WRITTEN: &str = include_str!("stored/commands-0.1.0.txt");

#[test]
fn every_command_of_release_0_1_0_reads_back_and_is_still_written_so() {
    let mut seen = BTreeSet::new();
    for line in WRITTEN.lines() {
        let (hex, said) = line.split_once(' ').unwrap();
        let bytes: Vec<u8> =
            (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect();
        let command: Command = serde_json::from_slice(said.as_bytes()).unwrap();
        seen.insert(command.kind());
        let by = Actor { name: "ada".into(), role: Role::Admin, via: "n1".into() };
        let envelope = Envelope {
            id: RequestId("id".into()),
            time: LogTime(7),
            actor: Some(by),
            trace: "00-t".into(),
            command,
        };
        assert_eq!(stored::decode_envelope(&bytes).unwrap(), envelope, "{said}");
        assert_eq!(stored::encode_envelope(&envelope).unwrap(), bytes, "{said}");
    }
    // Those about identities stand still in `trust.rs`.
    let elsewhere = [
        CommandKind::Apply,
        CommandKind::SetCluster,
        CommandKind::OperatorIssue,
        CommandKind::OperatorRevoke,
        CommandKind::MemberRemove,
        CommandKind::MemberGone,
        CommandKind::AddVoter,
        CommandKind::Certificate,
        CommandKind::CaRotate,
        CommandKind::CaAdvance,
        CommandKind::CaFinish,
        CommandKind::RaiseFloor,
        // Newer than that release.
        CommandKind::ExcludeBalancer,
        CommandKind::TrialEnded,
        CommandKind::LinkIssue,
        CommandKind::CredentialRevoke,
        CommandKind::RenewalPermit,
        CommandKind::Rollback,
        CommandKind::Cancel,
        CommandKind::Submit,
        CommandKind::Withdraw,
        CommandKind::ExcludeInstance,
        CommandKind::DatabaseObserved,
        CommandKind::AutoRollback,
        CommandKind::AutoReopen,
        CommandKind::AcceptSchema,
        CommandKind::Removed,
        CommandKind::AutoContinue,
        CommandKind::Dumped,
    ];
    let missing: Vec<_> = <CommandKind as strum::VariantArray>::VARIANTS
        .iter()
        .filter(|kind| !seen.contains(kind) && !elsewhere.contains(kind))
        .collect();
    assert!(missing.is_empty(), "no bytes of {missing:?}");
}
