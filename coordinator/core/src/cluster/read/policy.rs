//! `[policy]`.

use crate::{
    cluster::{OnUpgraderLoss, Policy},
    document::Section,
    spec::OnFailure,
    time::Millis,
};
use std::ops::Range;

/// A member that was not heard of for this long counts as lost. Shorter than a few heartbeats would call every
/// pause a loss; longer than an hour would hide one for a whole upgrade.
const LOST_AFTER: std::ops::RangeInclusive<u64> = 1_000..=3_600_000;

/// Policies with the places of those that depend on others.
#[derive(Debug)]
pub(super) struct ReadPolicy {
    pub(super) policy: Policy,
    pub(super) capacity_floor_at: Range<usize>,
    pub(super) four_eyes_at: Range<usize>,
}

pub(super) fn read(top: &Section<'_>) -> ReadPolicy {
    let mut read = ReadPolicy {
        policy: Policy {
            capacity_floor: 1,
            max_failures: 0,
            on_upgrader_loss: OnUpgraderLoss::Halt,
            lost_after: Millis::from_secs(10),
            four_eyes: false,
            approvals: 0,
            trial: false,
            watch: None,
            end_old_processes: None,
            on_failure: OnFailure::Rollback,
            longest_outage: None,
            auto_outage: true,
            prefer_rolling: true,
            settle_in_service: true,
            keep_upgrades: None,
        },
        capacity_floor_at: 0..0,
        four_eyes_at: 0..0,
    };
    let Some(table) = top.get("policy").and_then(|item| item.table()) else { return read };
    let policy = &mut read.policy;
    if let Some(item) = table.get("capacity_floor") {
        read.capacity_floor_at = item.span();
        policy.capacity_floor = item.number(0..=1_000).unwrap_or(0);
    }
    if let Some(number) = table.get("max_failures").and_then(|item| item.number(0..=1_000)) {
        policy.max_failures = number;
    }
    let words = [
        ("halt", OnUpgraderLoss::Halt),
        ("retry-if-unmodified", OnUpgraderLoss::RegrantIfUntouched),
        ("restore-and-retry", OnUpgraderLoss::RestoreAndRegrant),
    ];
    if let Some(word) = table.get("on_upgrader_loss").and_then(|item| item.renamed_word(&words)) {
        policy.on_upgrader_loss = word;
    }
    if let Some(item) = table.get("lost_after")
        && let Some(duration) = item.duration()
    {
        if LOST_AFTER.contains(&duration.0) {
            policy.lost_after = duration;
        } else {
            item.fault(
                crate::fault::Fault::new(
                    crate::fault::FaultCode::OutOfRange,
                    "\"policy.lost_after\" is out of range",
                )
                .found(duration.to_string())
                .allowed("1s to 1h"),
            );
        }
    }
    if let Some(item) = table.get("four_eyes") {
        read.four_eyes_at = item.span();
        policy.four_eyes = item.flag().unwrap_or(false);
    }
    let approvals = table.get("approvals").and_then(|item| item.number(0..=10));
    policy.approvals = approvals.unwrap_or(u32::from(policy.four_eyes));
    if let Some(item) = table.get("trial") {
        policy.trial = item.flag().unwrap_or(false);
    }
    policy.prefer_rolling = table.get("prefer_rolling").and_then(|item| item.flag()).unwrap_or(true);
    policy.settle_in_service = table.get("settle_in_service").and_then(|item| item.flag()).unwrap_or(true);
    policy.keep_upgrades = table.get("keep_upgrades").and_then(|item| item.number(1..=100));
    policy.watch = table.get("watch").and_then(|item| item.duration());
    policy.end_old_processes = table.get("end_old_processes").and_then(|item| item.duration());
    let words = [("halt", OnFailure::Halt), ("rollback", OnFailure::Rollback)];
    let on_failure = table.get("on_failure").map(|item| item.renamed_word(&words));
    policy.on_failure = on_failure.flatten().unwrap_or(OnFailure::Rollback);
    let longest_outage = table.get("longest_outage").filter(|item| !item.is_auto());
    policy.auto_outage = longest_outage.is_none() && !policy.on_failure.is_halt();
    if let Some(item) = longest_outage {
        policy.longest_outage = item.duration();
        let fault = |text| crate::fault::Fault::new(crate::fault::FaultCode::OutOfRange, text);
        if policy.longest_outage.is_some_and(|limit| limit < Millis::from_secs(1)) {
            item.fault(fault("\"policy.longest_outage\" is out of range").allowed("1s or more"));
        } else if policy.on_failure.is_halt() {
            let help = "delete on_failure = \"halt\"; a halt would only make the outage longer";
            item.fault(fault("\"policy.longest_outage\" needs automatic rollback").help(help));
        }
    }
    table.finish();
    read
}
