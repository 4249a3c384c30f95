//! Lines of a plan in columns. What is too long for its column goes on below it.

use super::{PlanReport, ReportLine, words::numbers};
use crate::ids::StepId;
use textwrap::{Options, WordSeparator, WordSplitter, WrapAlgorithm};

pub(super) const WIDTH: usize = 80;

/// Widths of the last two columns.
const UNDO: usize = 14;
const ABOUT: usize = 11;
/// Spaces between all columns.
const GAPS: usize = 5;
/// Longer lists of steps go on below.
const STEPS_MAX: usize = 9;
/// The least width of what is done.
const WHAT_MIN: usize = 20;

/// The columns' widths. Long numbers and names take their room from what is done, which can be read on several lines.
#[derive(Debug, Clone, Copy)]
pub(super) struct Columns([usize; 5]);

impl Columns {
    pub(super) fn of(report: &PlanReport) -> Self {
        let lines = || report.lines.iter().chain(&report.undo).chain(&report.restore);
        let steps = lines().map(|line| in_order(line).len()).max().unwrap_or(0).clamp(5, STEPS_MAX) + 1;
        let names = lines().flat_map(|line| line.place.split(' '));
        let place = names.map(|name| name.chars().count()).max().unwrap_or(0).max(8) + 1;
        let what = WIDTH.saturating_sub(steps + place + UNDO + ABOUT + GAPS).max(WHAT_MIN);
        Self([steps, place, what, UNDO, ABOUT])
    }

    pub(super) fn heading(self) -> Vec<String> {
        self.row(["steps", "where", "what", "undo", "estimate"])
    }

    pub(super) fn line(self, line: &ReportLine) -> Vec<String> {
        let about = format!("{}{}", line.about, if line.each { " each" } else { "" });
        let serial = line.serial && !line.what.contains("one at a time");
        let what = format!("{}{}", line.what, if serial { " (serial)" } else { "" });
        self.row([&in_order(line), &line.place, &what, &line.undo, &about])
    }

    fn row(self, cells: [&str; 5]) -> Vec<String> {
        let cells = cells.into_iter().zip(self.0);
        let cells: Vec<(usize, Vec<String>)> =
            cells.map(|(text, width)| (width, wrap(text, width))).collect();
        let height = cells.iter().map(|(_, lines)| lines.len()).max().unwrap_or(0);
        let line = |at: usize| {
            let parts = cells.iter().enumerate().map(|(column, (width, lines))| {
                let part = lines.get(at).map_or("", String::as_str);
                if column == 0 { format!("{part:>width$} ") } else { format!("{part:<width$}") }
            });
            parts.collect::<Vec<_>>().join(" ")
        };
        (0..height).map(line).collect()
    }
}

/// Lines of whole words; what stands on lines of its own keeps them. A word that is longer than a line is left whole, so that it
/// can be copied.
pub(super) fn wrap(text: &str, width: usize) -> Vec<String> {
    let options = Options::new(width)
        .break_words(false)
        .word_separator(WordSeparator::AsciiSpace)
        .word_splitter(WordSplitter::NoHyphenation)
        .wrap_algorithm(WrapAlgorithm::FirstFit);
    textwrap::wrap(text, options).into_iter().map(String::from).collect()
}

fn in_order(line: &ReportLine) -> String {
    let mut steps: Vec<StepId> = line.steps.clone();
    steps.sort();
    numbers(&steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_stay_whole() {
        assert_eq!(wrap("back to what it was", 16), ["back to what it", "was"]);
        assert_eq!(wrap("a documentation b", 9), ["a", "documentation", "b"]);
        assert_eq!(wrap("", 9), [""]);
        assert_eq!(wrap("a b\nc d e f g", 5), ["a b", "c d e", "f g"]);
    }
}
