//! What the agents tell whoever watches a rollout from outside: metrics, lines of a log, spans. Knows their
//! names; links nothing of Lockkeeper.

use super::{host::Host, process::wait_for};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{collections::BTreeMap, fs, time::Duration};

/// Where an agent's metrics are, on its own host.
const METRICS: &str = "http://127.0.0.1:7441/metrics";
/// A page of metrics, and a follower's way to what its leader knows.
const SOON: Duration = Duration::from_secs(60);

/// Waits until the metrics of a host's agent hold these lines, and answers the page.
pub fn metrics(host: &Host, wanted: &[&str]) -> Result<String> {
    wait_for(&format!("the metrics of {}", host.name()), SOON, || {
        let page = host.run(SOON, &["curl", "--silent", "--show-error", "--fail", METRICS])?.ok()?;
        let missing: Vec<_> = wanted.iter().filter(|line| !page.lines().any(|l| l == **line)).collect();
        ensure!(missing.is_empty(), "{missing:?} not in\n{page}");
        Ok(Some(page))
    })
}

/// Checks that the log of a host's agent tells the end of each step it did, with all that leads back to the
/// rollout. Answers how many there were.
pub fn logged(host: &Host, rollout: &Value) -> Result<usize> {
    let log = fs::read_to_string(host.directory().join("log/agent.err"))?;
    let steps = rollout["steps"].as_array().context("steps")?;
    let own = steps.iter().filter(|step| step["state"] == "done" && step["member"] == host.name());
    let mut count = 0;
    for step in own {
        let token = step["token"].as_str().context("a step that was done has a token")?;
        let words = [
            format!("rollout={} ", rollout["id"]),
            format!("step={} ", step["id"]),
            format!("member={} ", host.name()),
            format!("token={token} "),
        ];
        let tells =
            |line: &str| line.contains("attempt done") && words.iter().all(|word| line.contains(word));
        ensure!(log.lines().any(tells), "no line of {}'s log tells {words:?}", host.name());
        count += 1;
    }
    ensure!(count > 0, "{} did nothing", host.name());
    Ok(count)
}

/// Checks that no step's span began before those of the steps it waits for had ended, and answers how many
/// pairs were compared. There is no play, because all of these are timed by the log's clock.
pub fn in_order(spans: &[Value], plan: &Value) -> Result<usize> {
    let timed = |span: &Value| {
        let step = span["attributes"]["lockkeeper.step"].as_u64()?;
        Some((step, (span["start"].as_u64()?, span["end"].as_u64()?)))
    };
    let times: BTreeMap<u64, (u64, u64)> = spans.iter().filter_map(timed).collect();
    let mut count = 0;
    for step in plan["steps"].as_array().context("the plan's steps")? {
        let id = step["id"].as_u64().context("a step's number")?;
        let Some((began, _)) = times.get(&id) else { continue };
        let after = step["after"].as_array().context("what a step waits for")?;
        let up_to = step["after_all"].as_u64().unwrap_or(0);
        let before =
            times.iter().filter(|(other, _)| **other <= up_to || after.contains(&Value::from(**other)));
        for (other, (_, ended)) in before {
            ensure!(ended <= began, "step {id} began {} ns before step {other} ended", ended - began);
            count += 1;
        }
    }
    ensure!(count > 0, "no step waits for another");
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_step_that_began_too_early_is_noticed() {
        let plan = json!({ "steps": [
            { "id": 1, "after": [] },
            { "id": 2, "after": [1] },
            { "id": 3, "after": [], "after_all": 2 },
        ]});
        let span = |step: u64, start: u64, end: u64| {
            let attributes = json!({ "lockkeeper.step": step });
            json!({ "attributes": attributes, "start": start, "end": end })
        };
        let spans = |second: u64, third: u64| [span(1, 10, 20), span(2, second, 30), span(3, third, 40)];
        assert_eq!(in_order(&spans(20, 30), &plan).unwrap(), 3);
        assert!(in_order(&spans(19, 30), &plan).is_err());
        assert!(in_order(&spans(20, 29), &plan).is_err());
    }
}
