//! Kills a real agent at every place of a rollout, or goes on where it was stopped: a line a place in a file,
//! which is read first; the totals are its last line once every place was played.
//! `cargo run --profile test -p lockkeeper-tests --bin kills -- FILE`; see `docs/internals/simulation.md`.

use anyhow::{Context, Result};
use lockkeeper_tests::kills::{
    at_each,
    place::Place,
    places,
    results::{Totals, read, with_totals},
};
use std::{
    fs::{self, File},
    io::Write as _,
    process::ExitCode,
};

fn main() -> Result<ExitCode> {
    let path = std::env::args().nth(1).filter(|word| !word.starts_with('-')).context("usage: kills FILE")?;
    let mut done = read(&fs::read_to_string(&path).unwrap_or_default()).with_context(|| path.clone())?;
    let all = places()?;
    let left: Vec<Place> = all.iter().copied().filter(|place| !done.contains_key(place)).collect();
    println!("{} places, {} done before", all.len(), all.len() - left.len());
    let mut file = File::options().create(true).append(true).open(&path)?;
    at_each(left, |(place, ended)| {
        let what = match ended {
            Ok(ended) if ended.helped.is_empty() => "ok".to_owned(),
            Ok(ended) => format!("ok, people: {}", ended.helped.join("; ")),
            Err(error) => format!("DIFFERS: {}", format!("{error:#}").replace('\n', " ")),
        };
        println!("{place} {what}");
        writeln!(file, "{place} {what}")?;
        done.insert(place, what);
        Ok(())
    })?;
    let totals = Totals::of(&done);
    println!("{totals}");
    fs::write(&path, with_totals(&fs::read_to_string(&path)?, &totals))?;
    Ok(if totals.differences == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
