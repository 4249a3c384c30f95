//! Where lines and tables of a text begin: looked for once, asked at every fault.

pub(super) struct Lines<'t> {
    /// Where each begins.
    starts: Vec<usize>,
    headers: Vec<Header<'t>>,
}

/// A line such as `[members.n1]`.
#[derive(Clone, Copy)]
pub(super) struct Header<'t> {
    pub(super) start: usize,
    pub(super) end: usize,
    line: &'t str,
}

impl<'t> Lines<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        let (mut starts, mut headers, mut start) = (Vec::new(), Vec::new(), 0);
        for line in text.split_inclusive('\n') {
            starts.push(start);
            if line.trim_start().starts_with('[') {
                headers.push(Header { start, end: start + line.len(), line: line.trim() });
            }
            start += line.len();
        }
        // What stands behind the last line end is a line too, even if it is empty.
        if starts.is_empty() || text.ends_with('\n') {
            starts.push(start);
        }
        Self { starts, headers }
    }

    /// The line of a byte, from 1, and where it begins.
    pub(super) fn of(&self, byte: usize) -> (usize, usize) {
        let line = self.starts.partition_point(|start| *start <= byte).max(1);
        (line, self.starts.get(line - 1).copied().unwrap_or(0))
    }

    /// The table header in the line of a byte or the nearest one above it.
    pub(super) fn header(&self, byte: usize) -> Option<Header<'t>> {
        let above = self.headers.partition_point(|header| header.start <= byte);
        self.headers.get(above.checked_sub(1)?).copied()
    }
}

impl Header<'_> {
    /// Whether a key at `at` is the name of a member or witness: `[members.n1]`, or `n1 = …` under `[members]`.
    pub(super) fn names_agent(&self, at: usize) -> bool {
        let inner = self.line.trim_start_matches('[');
        ["members", "witnesses"].iter().filter_map(|table| inner.strip_prefix(table)).any(|rest| {
            let rest = rest.trim_start();
            if at < self.end {
                rest.strip_prefix('.').is_some_and(|name| !name.contains('.'))
            } else {
                rest.starts_with(']')
            }
        })
    }
}
