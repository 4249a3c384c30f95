//! What commands print reaches operators, and nobody else on any route.

use crate::{
    observed::{append, stands},
    people::{browse, by, done},
};
use anyhow::{Context, Result, ensure};
use lockkeeper_tests::kills::{rollout, site::KillSite};

/// As a database quotes a row. The script computes it, so it is in no plan or file.
const ROW: &str = "ROW-9931";

#[test]
fn a_row_that_a_migration_prints_is_shown_only_to_operators() -> Result<()> {
    let site = KillSite::start()?;
    let group = &site.group;
    append(&site, "migrate.sh", r#"echo "Key (token)=(ROW-$((9930 + 1))) is duplicated" >&2; exit 3"#)?;
    rollout::begin(&site)?;
    let rollout = stands(&site, "halted")?;
    let mut steps = rollout["steps"].as_array().context("steps")?.iter();
    let step = steps.find(|step| step["state"] == "failed").context("a failed step")?;
    ensure!(step["output"] == format!("Key (token)=({ROW}) is duplicated"), "{step:#}");

    let quoting = [
        "status --json --linearizable".to_owned(),
        "status --why".to_owned(),
        "history --json".to_owned(),
        format!("history --report {} -o -", rollout["id"]),
        format!("explain {} --json", step["id"]),
    ];
    let others =
        ["doctor --json", "check --json", "members --json", "audit show --json", "rollback --dry-run"];
    for (who, role) in [("olga", "operator"), ("rita", "approver"), ("vera", "viewer")] {
        done(group, "admin", &format!("operator create {who} --role {role}"))?;
        let mut answers = vec![browse(group, &done(group, who, "console --json")?, "watch", None)?];
        for line in &quoting {
            answers.push(by(group, who, line)?.stdout);
        }
        for answer in answers {
            ensure!(answer.contains("LK5002"), "{who} is not told of the failure: {answer}");
            ensure!(answer.contains(ROW) == (role == "operator"), "{who}: {answer}");
        }
    }
    for line in others {
        let ran = by(group, "vera", line)?;
        ensure!(!ran.stdout.is_empty() && !format!("{ran:?}").contains(ROW), "{line}: {ran:?}");
    }
    done(group, "vera", "audit verify").map(drop)
}
