//! A TOML text as a tree that knows where everything stands and collects *every* fault instead of stopping at one.
//!
//! Knows nothing about clusters or profiles: they ask for keys, types and words here, and faults gather in the
//! [`Document`]. A key nobody asked for is a fault too.

mod address;
mod item;
mod lines;
mod mask;
mod renamed;
mod section;
mod short;
mod suggest;

pub use address::{canonical_host, endpoint, is_host, is_loopback, split_address};
pub use item::{Item, bad_name};
pub use mask::looks_secret;
pub(crate) use mask::nearly_secret;
pub use renamed::current_name;
pub use section::Section;
pub use suggest::closest;
pub(crate) use suggest::distance;

use crate::{
    decode::trimmed,
    fault::{Fault, FaultCode, Location, Report, Severity},
};
use lines::{Header, Lines};
use std::{
    cell::{Cell, RefCell},
    ops::Range,
};
use toml::de::DeTable;

/// The largest file read, in bytes. A thousand members with labels and values take about 200 KiB.
pub const FILE_MAX: usize = 1 << 20;
/// The most entries of a table, such as members, and of a list.
const TABLE_MAX: usize = 2_500;
const LIST_MAX: usize = 25_000;

/// The place of a table or list with too many entries, their number, and the limit.
fn too_long(value: &toml::Spanned<toml::de::DeValue<'_>>) -> Option<(Range<usize>, usize, usize)> {
    let over =
        |count, most| (count > most).then(|| (value.span().start..value.span().start + 1, count, most));
    match value.get_ref() {
        toml::de::DeValue::Table(table) => {
            over(table.len(), TABLE_MAX).or_else(|| table.values().find_map(too_long))
        }
        toml::de::DeValue::Array(list) => {
            over(list.len(), LIST_MAX).or_else(|| list.iter().find_map(too_long))
        }
        _ => None,
    }
}

/// The most errors kept of one file, and the most warnings: nobody reads further, and a file of another kind could make one a byte.
const FAULTS_MAX: usize = 200;

pub struct Document<'t> {
    file: &'t str,
    text: &'t str,
    lines: Lines<'t>,
    faults: RefCell<Vec<Fault>>,
    secrets: RefCell<Vec<Range<usize>>>,
    /// The first fault says that the text is Markdown, and all others follow from that.
    fenced: Cell<bool>,
}

impl<'t> Document<'t> {
    /// Parses as much of `text` as can be parsed; syntax faults are already in the document.
    pub fn parse(file: &'t str, text: &'t str) -> (Self, DeTable<'t>) {
        let lines = Lines::new(if text.len() > FILE_MAX { "" } else { text });
        let document = Self {
            file,
            text,
            lines,
            faults: RefCell::default(),
            secrets: RefCell::default(),
            fenced: Cell::new(false),
        };
        if text.len() > FILE_MAX {
            document.push(
                Fault::new(FaultCode::FileTooLarge, "the file is too large")
                    .found(format!("{} bytes", text.len()))
                    .allowed(format!("up to {FILE_MAX} bytes"))
                    .help("check that this is the right file"),
            );
            return (document, DeTable::new());
        }
        let (root, errors) = DeTable::parse_recoverable(text);
        if let Some((span, count, most)) = root.get_ref().values().find_map(too_long) {
            let fault = Fault::new(FaultCode::FileTooLarge, "this has too many entries");
            let fault = fault.found(count.to_string()).allowed(format!("up to {most}"));
            document.at(span, fault.help("check that this is the right file"));
            return (document, DeTable::new());
        }
        let broken: Vec<usize> = errors.iter().filter_map(|error| Some(error.span()?.start)).collect();
        if let Some(fence) = fence(text, &broken) {
            document.fenced.set(true);
            document.at(
                fence,
                Fault::new(FaultCode::Syntax, "invalid TOML: this line is a Markdown code fence")
                    .help("delete the opening and the closing fence, and any text outside them"),
            );
            return (document, root.into_inner());
        }
        let mut twice: Vec<Header<'_>> = Vec::new();
        for error in errors {
            if document.is_full(Severity::Error) {
                break;
            }
            let span = error.span().unwrap_or(0..0);
            let header = document.lines.header(span.start);
            if error.message().contains("duplicate key") {
                // What stands in a table that is there twice is there twice as well; that is not told again.
                if header
                    .as_ref()
                    .is_some_and(|h| twice.iter().any(|t| t.start == h.start && t.end <= span.start))
                {
                    continue;
                }
                twice.extend(header.filter(|h| h.end > span.start));
            }
            document.at(span.clone(), document.syntax(error.message(), span.start, header.as_ref()));
        }
        (document, root.into_inner())
    }

    fn syntax(&self, message: &str, start: usize, header: Option<&Header<'_>>) -> Fault {
        if !message.contains("duplicate key") {
            let help = self.text.get(start..).and_then(|rest| look_alike(rest.chars().next()?));
            return Fault::new(FaultCode::Syntax, format!("invalid TOML: {message}"))
                .help(help.unwrap_or_else(|| "see toml.io for the syntax".to_owned()));
        }
        let name = self.word_at(start);
        if header.is_some_and(|header| header.names_agent(start)) {
            return Fault::new(FaultCode::DuplicateMember, format!("{name:?} is defined twice"))
                .found("a second definition")
                .help("give every member and witness a unique name, or delete one of the two");
        }
        Fault::new(FaultCode::DuplicateKey, format!("the key {name:?} is defined twice"))
            .found("a second definition")
            .help("keep one of the two")
    }

    /// The key that begins at `start`, as written.
    fn word_at(&self, start: usize) -> String {
        let rest = self.text.get(start..).unwrap_or("").trim_start_matches(['"', '\'']);
        let end = rest.find(['.', '=', ']', ' ', '"', '\'', '\n']).unwrap_or(rest.len());
        rest.get(..end).unwrap_or("").to_owned()
    }

    /// The table as a section to ask keys of.
    pub fn section<'d>(&'d self, path: String, table: &'d DeTable<'t>, span: Range<usize>) -> Section<'d>
    where
        't: 'd,
    {
        Section::new(self, path, table, span)
    }

    pub fn push(&self, fault: Fault) {
        if !self.is_full(fault.severity) {
            self.faults.borrow_mut().push(fault);
        }
    }

    /// Whether no more faults of this severity are kept, so that nobody needs to look for them.
    pub fn is_full(&self, severity: Severity) -> bool {
        let faults = self.faults.borrow();
        faults.len() >= FAULTS_MAX && faults.iter().filter(|f| f.severity == severity).count() >= FAULTS_MAX
    }

    pub fn at(&self, span: Range<usize>, mut fault: Fault) {
        if !self.is_full(fault.severity) {
            fault.at = Some(self.locate(span));
            self.push(fault);
        }
    }

    pub fn failed(&self) -> bool {
        self.errors() > 0
    }

    pub fn errors(&self) -> usize {
        self.faults.borrow().iter().filter(|f| f.severity == Severity::Error).count()
    }

    /// Whether a fault of one of these kinds was recorded so far.
    pub fn has(&self, codes: &[FaultCode]) -> bool {
        self.faults.borrow().iter().any(|fault| codes.contains(&fault.code))
    }

    pub fn hide(&self, span: Range<usize>) {
        self.secrets.borrow_mut().push(span);
    }

    pub fn finish(self) -> Report {
        let mut faults = self.faults.into_inner();
        if self.fenced.get() {
            faults.truncate(1);
        }
        // What is missing from a text that could not be read whole may well stand in the part that was not read.
        let broken = faults.iter().any(|f| f.code == FaultCode::Syntax);
        if broken {
            faults.retain(|f| !matches!(f.code, FaultCode::MissingKey | FaultCode::MissingParameter));
        }
        let hidden = mask::hidden(self.text, &self.secrets.into_inner(), broken);
        mask::purge(&mut faults, &mask::pieces(self.text, &hidden, broken));
        // Of a broken text a value may have been taken for a key, and told in quotes of another kind.
        for fault in faults.iter_mut().filter(|fault| broken && fault.code != FaultCode::Syntax) {
            if fault.at.as_ref().is_some_and(|at| mask::touches(&hidden, &at.span)) {
                fault.message = "unexpected text; it may be a secret and is not shown".to_owned();
                fault.found = String::new();
            }
        }
        // Not before the secrets are out: half of one would not be found.
        for fault in &mut faults {
            for text in [&mut fault.message, &mut fault.found, &mut fault.allowed, &mut fault.help] {
                *text = short::short(text);
            }
        }
        let masked = mask::covered(self.text, &hidden);
        Report::new(faults, masked)
    }

    fn locate(&self, span: Range<usize>) -> Location {
        let start =
            (0..=span.start.min(self.text.len())).rev().find(|i| self.text.is_char_boundary(*i)).unwrap_or(0);
        let (line, line_start) = self.lines.of(start);
        Location {
            file: self.file.to_owned(),
            line,
            column: self.text.get(line_start..start).unwrap_or("").chars().count() + 1,
            span: start..span.end.max(start),
        }
    }
}

/// The first line that opens or closes a code block of Markdown. Inside a string it does neither, so it must begin the text or
/// hold one of the syntax errors, which are at the offsets `broken`.
fn fence(text: &str, broken: &[usize]) -> Option<Range<usize>> {
    let (mut start, mut first) = (0, true);
    for line in text.split_inclusive('\n') {
        let (words, whole) = (trimmed(line), start..start + line.len());
        if (words.starts_with("```") || words.starts_with("~~~"))
            && (first || broken.iter().take(FAULTS_MAX).any(|at| whole.contains(at)))
        {
            return Some(start..start + line.trim_end().len());
        }
        (start, first) = (whole.end, first && words.is_empty());
    }
    None
}

/// What to do about a character that looks like another one, as word processors and web pages write it.
fn look_alike(c: char) -> Option<String> {
    let code = u32::from(c);
    match c {
        '\u{201c}'..='\u{201f}' | '\u{ab}' | '\u{bb}' => {
            Some(format!("{c} (U+{code:04X}) is a typographic quote: write \""))
        }
        '\u{2018}'..='\u{201b}' => Some(format!("{c} (U+{code:04X}) is a typographic quote: write '")),
        _ if !c.is_ascii() && trimmed(c.encode_utf8(&mut [0; 4])).is_empty() => Some(format!(
            "an invisible character (U+{code:04X}) is here, perhaps copied from a web page: delete it"
        )),
        _ => None,
    }
}
