//! What came of each place, as a file keeps it: a line a place as they ended, the totals last.

use super::place::Place;
use anyhow::{Context, Result};
use std::{collections::BTreeMap, fmt};

/// Begins the line of totals. No place is written so.
const TOTALS: &str = "places ";

fn results(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.starts_with(TOTALS))
}

/// Reads what was played before. Totals are counted anew, never read.
pub fn read(text: &str) -> Result<BTreeMap<Place, String>> {
    results(text)
        .map(|line| -> Result<(Place, String)> {
            let (place, what) = line.split_once(' ').with_context(|| format!("{line:?} is no result"))?;
            Ok((place.parse()?, what.to_owned()))
        })
        .collect()
}

/// The text of a file with its totals as the last line. Earlier ones go: places may have come since.
pub fn with_totals(text: &str, totals: &Totals) -> String {
    results(text).map(|line| format!("{line}\n")).chain([format!("{totals}\n")]).collect()
}

/// All results in one line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Totals {
    /// Places that were played.
    pub places: usize,
    /// Places after which something differed.
    pub differences: usize,
    /// Places at which people had to help.
    pub helped: usize,
}

impl Totals {
    pub fn of(done: &BTreeMap<Place, String>) -> Self {
        Self {
            places: done.len(),
            differences: done.values().filter(|what| !what.starts_with("ok")).count(),
            helped: done.values().filter(|what| what.starts_with("ok, people")).count(),
        }
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { places, differences, helped } = self;
        let ok = places - differences;
        write!(f, "{TOTALS}{places}, ok {ok}, differences {differences}, people had to help at {helped}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_committed_results_end_with_their_totals() {
        let text = include_str!("../../kills.txt");
        assert_eq!(with_totals(text, &Totals::of(&read(text).unwrap())), text);
    }

    #[test]
    fn totals_of_an_earlier_run_are_no_result() {
        let text =
            "leader@entry-1 ok\nplaces 1, ok 1\nbefore@effect-2 DIFFERS: x\nafter@effect-2 ok, people: y\n";
        let totals = Totals::of(&read(text).unwrap());
        assert_eq!(totals, Totals { places: 3, differences: 1, helped: 1 });
        let lines = with_totals(text, &totals);
        assert_eq!(lines.lines().count(), 4);
        assert!(lines.ends_with("places 3, ok 2, differences 1, people had to help at 1\n"), "{lines}");
        assert!(read("leader@entry-1\n").is_err() && read("nobody@entry-1 ok\n").is_err());
    }
}
