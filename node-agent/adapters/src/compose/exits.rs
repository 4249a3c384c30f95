//! How the application's containers have exited. A container forgets that when it is restarted, so the daemon's events are read.

use super::{docker, of_services};
use crate::clock;
use lockkeeper_core::{
    compose::Project,
    observe::{Exit, ExitHistory},
};
use serde_json::Value;

pub(crate) async fn histories(project: &Project) -> Result<Vec<ExitHistory>, String> {
    let own = of_services(project).await?;
    let events = if own.iter().any(|one| one.restarts > 0) {
        // It would wait for a time in the future.
        let until = format!("--until={}", clock::wall_ms() / 1000);
        docker(["events", "--since=1", &until, "--filter=event=die", "--format={{json .}}"]).printed().await?
    } else {
        String::new()
    };
    let histories = own.iter().map(|one| ExitHistory {
        name: one.service().to_owned(),
        restarts: one.restarts,
        exits: if one.restarts > 0 { exits(&events, &one.id) } else { Vec::new() },
        ..ExitHistory::default()
    });
    Ok(histories.collect())
}

/// From the output of `docker events`, which has the oldest first.
fn exits(events: &str, id: &str) -> Vec<Exit> {
    let events = events.lines().rev().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let exit = |event: Value| {
        let code = event["Actor"]["Attributes"]["exitCode"].as_str()?;
        let failure = (code != "0").then(|| format!("exit status {code}"));
        Some(Exit { at: event["timeNano"].as_u64()? / 1_000_000, failure })
    };
    events.filter(|event| event["Actor"]["ID"] == id).filter_map(exit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_containers_own_exits_are_read_from_the_newest_on() {
        let die = |(id, code, seconds): (&str, &str, u64)| {
            let actor = serde_json::json!({ "ID": id, "Attributes": { "exitCode": code } });
            format!("{}\n", serde_json::json!({ "Actor": actor, "timeNano": seconds * 1_000_000_000 }))
        };
        let events = [("a", "0", 1), ("b", "1", 2), ("a", "137", 3)].map(die).concat();
        let found = exits(&events, "a").into_iter().map(|exit| (exit.at, exit.failure.is_some()));
        assert_eq!(Vec::from_iter(found), [(3000, true), (1000, false)]);
    }
}
