//! Real agents on loopback: hosts that join at the same time, as an installation of many does.

use anyhow::{Result, ensure};
use lockkeeper_tests::loopback::Loopback;
use std::{collections::BTreeSet, thread};

#[test]
fn hosts_that_join_at_once_are_all_let_in() -> Result<()> {
    let group = Loopback::found(&["n1", "n2", "n3", "n4", "n5", "n6", "n7"])?;
    let commands: Vec<[String; 5]> =
        (1..group.agents.len()).map(|at| group.command_to_join(at)).collect::<Result<_>>()?;
    let joins = commands.iter().map(|command| group.later(&command.each_ref().map(String::as_str)));
    let joining: Vec<_> = joins.map(thread::spawn).collect();
    for join in joining {
        let ran = join.join().expect("a command ran")?;
        ensure!(ran.code == 0, "{ran:?}");
    }
    let view = group.json(&["members", "--json"])?;
    let names: BTreeSet<_> =
        view["members"].as_array().into_iter().flatten().map(|m| m["name"].as_str()).collect();
    ensure!(names.len() == group.agents.len(), "{view:#}");
    Ok(())
}
