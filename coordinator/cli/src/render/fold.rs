//! Long lines for a narrow terminal: what does not fit goes on below, under the column it began in.

use textwrap::{Options, WordSeparator, WordSplitter, WrapAlgorithm, core::display_width};

/// Narrower than this nothing can be read anyway.
const WIDTH_MIN: usize = 40;

/// Folds every line that is wider than the terminal. A line of a table goes on under its last column that begins in the left half.
pub fn lines(text: &str, width: usize) -> String {
    if width < WIDTH_MIN {
        return text.to_owned();
    }
    let mut folded = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let (line, end) = line.strip_suffix('\n').map_or((line, ""), |line| (line, "\n"));
        if display_width(line) <= width {
            folded.push_str(line);
        } else {
            fold(line, width, &mut folded);
        }
        folded.push_str(end);
    }
    folded
}

fn fold(line: &str, width: usize, folded: &mut String) {
    let (columns, rest) = line.split_at(last_column(line, width / 2));
    let indent = " ".repeat(display_width(columns));
    let options = Options::new(width)
        .initial_indent(columns)
        .subsequent_indent(&indent)
        .break_words(false)
        .word_separator(WordSeparator::AsciiSpace)
        .word_splitter(WordSplitter::NoHyphenation)
        .wrap_algorithm(WrapAlgorithm::FirstFit);
    folded.push_str(&textwrap::fill(rest, options));
}

/// The byte offset of the last column that begins left of `half`. Two blanks separate columns.
fn last_column(line: &str, half: usize) -> usize {
    let prefixes = line.char_indices().filter(|(_, c)| *c != ' ').map(|(at, _)| &line[..at]);
    let columns = prefixes.filter(|prefix| *prefix == " " || prefix.ends_with("  "));
    columns.take_while(|prefix| display_width(prefix) < half).last().map_or(0, str::len)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_does_not_fit_goes_on_under_its_column() {
        let table = "KEY       STATE  VALUE BEFORE\nfront/n1  owed   a value that nobody could ever read on one line\n";
        let wanted = "KEY       STATE  VALUE BEFORE\nfront/n1  owed   a value that nobody\n                 could ever read on one\n                 line\n";
        assert_eq!(lines(table, 40), wanted);
        assert!(lines(table, 41).lines().all(|line| line.len() <= 41));
        assert_eq!(lines(table, 80), table);
        // A word that is too long stays whole, and colours count for nothing.
        let word = "x".repeat(50);
        assert_eq!(lines(&word, 40), word);
        let colours = format!("\u{1b}[31m{}\u{1b}[0m", "y".repeat(40));
        assert_eq!(lines(&colours, 40), colours);
    }
}
