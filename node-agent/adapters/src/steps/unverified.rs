//! Whether a step waits or fails when its result cannot be read.

use crate::HostCode;
use lockkeeper_agent::host::{Failure, Postcheck};
use lockkeeper_database::DatabaseCode;

/// Errors of other programs, which may be starting, reloading or busy. The agent's own files and the plan do not change by waiting.
const TEMPORARY: &[HostCode] = &[
    HostCode::ActingLate,
    HostCode::BalancerAnswer,
    HostCode::BalancerNoServer,
    HostCode::BalancerReadBack,
    HostCode::BalancerRefused,
    HostCode::BalancerUnreachable,
    HostCode::Busy,
    HostCode::CommandFailed,
    HostCode::CommandTimedOut,
    HostCode::HealthUnchecked,
    HostCode::HealthUrl,
    HostCode::NginxReload,
    HostCode::NotGone,
    HostCode::ServiceState,
    HostCode::ServiceUnknown,
    HostCode::SettingUnread,
];

/// Only an error that may pass by itself is waited for, since users are usually locked out meanwhile.
pub(crate) fn unverified(failure: Failure) -> Postcheck {
    let is_temporary = match DatabaseCode::leading(&failure.code) {
        // Another session holds a lock.
        Some(DatabaseCode::FencingTable) => true,
        Some(code) => {
            code.remedy().is_some() || matches!(code.refuse("").into_postcheck(), Postcheck::NotYet(_))
        }
        None => TEMPORARY.iter().any(|code| code.as_str() == failure.code),
    };
    if is_temporary { Postcheck::NotYet(failure.to_string()) } else { Postcheck::Refuted(failure) }
}
