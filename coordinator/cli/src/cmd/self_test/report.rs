//! The self-test's report, as text and as JSON. Its sections are masked already.

use crate::{exit::Exit, render::visible, version::VERSION};
use lockkeeper_database::self_test::{Check, CheckOutcome, Section};
use serde::Serialize;

/// How the whole run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Verdict {
    Passed,
    /// Nothing failed, but something was not tried.
    Incomplete,
    Failed,
    Interrupted,
}

/// What `--json` prints.
#[derive(Debug, Serialize)]
pub struct SelfTestOutput {
    result: Verdict,
    version: &'static str,
    system: &'static str,
    sections: Vec<Section>,
}

impl SelfTestOutput {
    pub fn new(sections: Vec<Section>, interrupted: bool) -> Self {
        let any = |outcome| {
            sections.iter().flat_map(|section| &section.checks).any(|check| check.outcome == outcome)
        };
        let result = if interrupted {
            Verdict::Interrupted
        } else if any(CheckOutcome::Failed) {
            Verdict::Failed
        } else if any(CheckOutcome::NotTried) {
            Verdict::Incomplete
        } else {
            Verdict::Passed
        };
        Self { result, version: VERSION, system: std::env::consts::OS, sections }
    }

    pub const fn exit(&self) -> Exit {
        match self.result {
            Verdict::Passed => Exit::Done,
            Verdict::Incomplete => Exit::Changes,
            Verdict::Failed => Exit::Blocked,
            Verdict::Interrupted => Exit::Interrupted,
        }
    }

    pub fn json(&self) -> String {
        // Plain data with text keys always serialises.
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    pub fn text(&self) -> String {
        let mut lines = vec![format!("Self-test of Lockkeeper {} on {}", self.version, self.system)];
        for Section { subject, kind, version, checks, .. } in &self.sections {
            lines.push(format!("\n{subject}: {kind} {version}").trim_end().to_owned());
            lines.extend(checks.iter().map(line));
        }
        let mut all = self.sections.iter().flat_map(|section| &section.checks);
        let first_failure = all.find(|check| check.outcome == CheckOutcome::Failed);
        lines.push(String::new());
        lines.push(match (self.result, first_failure) {
            (Verdict::Interrupted, _) => "The self-test was interrupted.".to_owned(),
            (_, Some(Check { code, .. })) => {
                format!("The self-test failed. For the first failure: lockkeeper explain {code}")
            }
            (Verdict::Incomplete, None) => "Nothing failed, but some checks were not tried.".to_owned(),
            (Verdict::Passed | Verdict::Failed, None) => "The self-test passed.".to_owned(),
        });
        lines.join("\n") + "\n"
    }
}

fn line(Check { name, outcome, code, text, .. }: &Check) -> String {
    let word = match outcome {
        CheckOutcome::Passed => "passed",
        CheckOutcome::Failed => "FAILED",
        CheckOutcome::NotTried => "not tried",
        CheckOutcome::NotApplicable => "n/a",
    };
    let code = if code.is_empty() { String::new() } else { format!("{code} ") };
    format!("  {word:<10}{name:<17} {code}{}", visible::line(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_not_tried_is_never_a_pass() {
        let exit = |outcomes: &[CheckOutcome], interrupted| {
            let check = |outcome: &CheckOutcome| Check {
                name: "iis-site",
                outcome: *outcome,
                code: String::new(),
                text: String::new(),
                took_ms: 0,
            };
            let section = Section {
                subject: "host".into(),
                kind: "windows",
                version: String::new(),
                missing_privileges: Vec::new(),
                checks: outcomes.iter().map(check).collect(),
            };
            SelfTestOutput::new(vec![section], interrupted).exit().code()
        };
        assert_eq!(exit(&[CheckOutcome::Passed, CheckOutcome::NotApplicable], false), 0);
        assert_eq!(exit(&[CheckOutcome::Passed, CheckOutcome::NotTried], false), 2);
        assert_eq!(exit(&[CheckOutcome::NotTried, CheckOutcome::Failed], false), 3);
        assert_eq!(exit(&[CheckOutcome::Passed], true), 130);
    }
}
