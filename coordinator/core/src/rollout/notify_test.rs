//! The notice that `lockkeeper notify test` sends, and its results. Nothing of it enters the log.

use super::notices::{Notice, Sent};
use crate::{
    cluster::{ChatFormat, NoticeKind, Receiver},
    ids::{ClusterName, MemberName, RolloutId},
    time::LogTime,
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestReport {
    /// One for each sending node and target.
    pub results: Vec<TestResult>,
}

/// The result for one target; each mail recipient is one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestResult {
    pub node: MemberName,
    /// Which `[[notify]]` of the cluster file, counted from 1.
    pub entry: usize,
    /// A mail address, a program, a chat's format or `webhook`. Never a URL, which may be a secret.
    pub target: String,
    /// Why it failed; none if the target accepted the notice.
    pub error: Option<String>,
}

/// The test notice of one node. It has every key of a real one, so that programs can parse it.
pub fn notice(cluster: &ClusterName, node: &MemberName, requested_by: &str, now: LogTime) -> Notice {
    Notice {
        id: format!("test-{}-{node}", now.0),
        kind: NoticeKind::Test,
        cluster: cluster.to_string(),
        rollout: RolloutId(0),
        from: String::new(),
        to: String::new(),
        subject: node.to_string(),
        code: NoticeKind::Test.to_string(),
        text: format!(
            "This is a test notice from Lockkeeper on {node}, requested by {requested_by}. No action is needed."
        ),
        remedy: "nothing to do".to_owned(),
        since: now,
        users: super::notices::Users::Unknown,
        closing: None,
    }
}

pub fn results(node: &MemberName, entry: usize, to: &Receiver, sent: &Sent) -> Vec<TestResult> {
    let targets = match to {
        Receiver::Mail(mail) => mail.to.clone(),
        Receiver::Chat(chat) => {
            let named = ChatFormat::WORDS.iter().filter(|(_, format)| *format == chat.format);
            named.map(|(word, _)| (*word).to_owned()).collect()
        }
        Receiver::Run(_) | Receiver::Webhook(_) => vec![to.to_string()],
    };
    let result = |target: String| {
        let error = sent.as_ref().map_or_else(Some, |refused| refused.get(&target)).cloned();
        TestResult { node: node.clone(), entry, target, error }
    };
    targets.into_iter().map(result).collect()
}
