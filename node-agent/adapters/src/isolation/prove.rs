//! Proof of isolation: everything forbidden is tried and must get no answer, everything allowed is tried and must
//! answer, and the ruleset must be whole and must have counted what it refused.
//!
//! A refusal by the other side is an answer: a packet got there. Without the counter "no answer" might merely mean that
//! the other side is down, and without the positive probes that this machine has no network yet.

use super::{IsolationState, firewall::standing, rules::Isolation};
use crate::code::HostCode;
use lockkeeper_agent::host::Failure;
use serde::{Deserialize, Serialize};
use std::{io, net::SocketAddr, time::Duration};
use tokio::net::TcpStream;

/// For one attempt: the first packet and its repetition after a second. An open path answers in milliseconds.
const ATTEMPT: Duration = Duration::from_millis(1_500);

const NONE_FORBIDDEN: &str = "\
no forbidden target is known, so none was tried: name what this machine must not reach, as IP:PORT, in \
`forbidden` of [isolation] in agent.toml, and restart its agent if one runs";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectionAttempt {
    pub target: SocketAddr,
    /// What happened, for people.
    pub saw: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsolationCheck {
    /// Forbidden, tried, and without an answer.
    pub refused: Vec<ConnectionAttempt>,
    /// Allowed, tried, and answered.
    pub reached: Vec<ConnectionAttempt>,
    /// Outgoing packets that our rules counted as refused during the attempts.
    pub packets_refused: u64,
}

enum Saw {
    Answer(String),
    Nothing(String),
    /// This machine itself did not let the attempt out.
    Denied(String),
}

/// Tries everything. The error says what got through, or what did not that should. Without anything forbidden there is
/// nothing to prove it by, and it fails.
pub async fn prove(
    isolation: &Isolation,
    forbidden: &[SocketAddr],
    allowed: &[SocketAddr],
) -> Result<IsolationCheck, Failure> {
    if forbidden.is_empty() {
        return Err(HostCode::IsolationBlind.failure(NONE_FORBIDDEN));
    }
    if let Some(both) = forbidden.iter().find(|target| isolation.lets_through(target)) {
        return Err(HostCode::IsolationLeak.failure(format!("{both} is forbidden and on the allow list")));
    }
    let before = whole(isolation).await?;
    let (refused, reached) = tokio::join!(attempts(forbidden), attempts(allowed));
    let counted = whole(isolation).await?.saturating_sub(before);
    // Windows has no counter, but tells each caller whom a filter stops.
    let denied = refused.iter().filter(|(_, saw)| matches!(saw, Saw::Denied(_))).count() as u64;
    let packets_refused = if cfg!(windows) { denied } else { counted };
    let mut proof = IsolationCheck { refused: Vec::new(), reached: Vec::new(), packets_refused };
    for (target, saw) in refused {
        match saw {
            Saw::Nothing(saw) | Saw::Denied(saw) => proof.refused.push(ConnectionAttempt { target, saw }),
            Saw::Answer(saw) => {
                return Err(HostCode::IsolationLeak
                    .failure(format!("{target} is forbidden and can be reached: {saw}")));
            }
        }
    }
    for (target, saw) in reached {
        match saw {
            Saw::Answer(saw) => proof.reached.push(ConnectionAttempt { target, saw }),
            Saw::Nothing(saw) | Saw::Denied(saw) => {
                let text = format!(
                    "{target} is allowed and cannot be reached ({saw}): perhaps there is no network yet"
                );
                return Err(HostCode::IsolationBlind.failure(text));
            }
        }
    }
    if packets_refused < proof.refused.len() as u64 {
        let text = format!(
            "{} attempts got no answer, but the rules refused {packets_refused} packets: something else blocked them",
            proof.refused.len()
        );
        return Err(HostCode::IsolationBlind.failure(text));
    }
    Ok(proof)
}

async fn whole(isolation: &Isolation) -> Result<u64, Failure> {
    match standing(isolation).await? {
        IsolationState::Whole(refused) => Ok(refused),
        IsolationState::Absent => Err(HostCode::IsolationLeak.failure("this machine is not isolated")),
        IsolationState::Differs(how) => Err(HostCode::IsolationReadBack.failure(how)),
    }
}

async fn attempts(targets: &[SocketAddr]) -> Vec<(SocketAddr, Saw)> {
    futures::future::join_all(targets.iter().map(|target| async move { (*target, attempt(target).await) }))
        .await
}

async fn attempt(target: &SocketAddr) -> Saw {
    match tokio::time::timeout(ATTEMPT, TcpStream::connect(target)).await {
        Ok(Ok(_)) => Saw::Answer("it accepted the connection".to_owned()),
        Ok(Err(error)) => match error.kind() {
            io::ErrorKind::PermissionDenied => Saw::Denied(error.to_string()),
            io::ErrorKind::NetworkUnreachable | io::ErrorKind::TimedOut => Saw::Nothing(error.to_string()),
            _somebody_answered => Saw::Answer(error.to_string()),
        },
        Err(_) => Saw::Nothing(format!("no answer within {} ms", ATTEMPT.as_millis())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A wiped clone knows no peers: without `forbidden` nothing would be tried, and everything would hold.
    #[tokio::test]
    async fn a_proof_without_a_forbidden_target_fails() {
        let failure = prove(&Isolation::default(), &[], &[]).await.unwrap_err();
        assert_eq!(failure.code, HostCode::IsolationBlind.as_str(), "{}", failure.text);
        assert!(failure.text.contains("`forbidden` of [isolation] in agent.toml"), "{}", failure.text);
    }
}
