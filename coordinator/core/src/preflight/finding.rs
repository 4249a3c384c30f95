//! The result of one check, and results as text.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    pub subject: String,
    pub verdict: FindingVerdict,
    /// What was seen, or why it could not be.
    pub text: String,
    /// The code or word whose page explains it; empty: it has none.
    #[serde(default)]
    pub code: String,
    /// What to do, as a command where there is one; empty: the text says it, or nothing is wrong.
    #[serde(default)]
    pub remedy: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FindingVerdict {
    Good,
    /// Should be known before the upgrade.
    Warning,
    /// A rollout would not start.
    Blocked,
}

pub fn count(findings: &[Finding], verdict: FindingVerdict) -> u32 {
    u32::try_from(findings.iter().filter(|f| f.verdict == verdict).count()).unwrap_or(u32::MAX)
}

/// For people, a line each.
pub fn text(findings: &[Finding]) -> String {
    findings
        .iter()
        .map(|f| {
            let word = match f.verdict {
                FindingVerdict::Good => "ok     ",
                FindingVerdict::Warning => "WARN   ",
                FindingVerdict::Blocked => "BLOCKED",
            };
            let line = format!("{word}  {:<12}  {}\n", f.subject, f.coded());
            if f.remedy.is_empty() { line } else { format!("{line}         {:<12}  -> {}\n", "", f.remedy) }
        })
        .collect()
}

/// The problems, the worst first, the databases' servers and backups, and one line for all that passed.
pub fn summary(findings: &[Finding]) -> String {
    let (passed, mut problems): (Vec<_>, Vec<_>) =
        findings.iter().cloned().partition(|finding| finding.verdict == FindingVerdict::Good);
    problems.sort_by_key(|finding| std::cmp::Reverse(finding.verdict));
    let shown = [super::code::TOPOLOGY, super::code::FASTER_BACKUP, super::code::KEPT_DATABASES];
    problems.extend(passed.iter().filter(|finding| shown.contains(&finding.code.as_str())).cloned());
    let mut subjects: BTreeMap<&str, usize> = BTreeMap::new();
    for finding in &passed {
        *subjects.entry(&finding.subject).or_default() += 1;
    }
    let subjects: Vec<String> =
        subjects.iter().map(|(subject, count)| format!("{subject} {count}")).collect();
    let rest =
        format!("ok       {} checks passed: {}; check --all lists them\n", passed.len(), subjects.join(", "));
    text(&problems) + if passed.is_empty() { "" } else { &rest }
}

impl Finding {
    /// A problem. Without a remedy of its own it refers to its code's page.
    pub fn new(
        subject: impl Into<String>,
        verdict: FindingVerdict,
        code: impl Into<String>,
        text: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        let (code, remedy): (String, String) = (code.into(), remedy.into());
        let remedy =
            if remedy.is_empty() && !code.is_empty() { format!("lockkeeper explain {code}") } else { remedy };
        Self { subject: subject.into(), verdict, text: text.into(), code, remedy }
    }

    pub fn passed(subject: impl Into<String>, text: impl Into<String>) -> Self {
        Self::new(subject, FindingVerdict::Good, "", text, "")
    }

    /// Its evidence, with its code once.
    pub fn coded(&self) -> String {
        if self.text.contains(&self.code) {
            self.text.clone()
        } else {
            format!("{}: {}", self.code, self.text)
        }
    }
}

/// The code of a host's failure. Agents of every release send one as `CODE: TEXT`.
pub(super) fn code_of(failure: &str) -> Option<&str> {
    let (code, _) = failure.split_once(": ")?;
    code.strip_prefix("LK")?.parse::<u16>().ok().map(|_| code)
}
