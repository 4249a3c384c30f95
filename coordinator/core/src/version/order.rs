//! Which of two versions is newer, as their vendors write them; unsure where the names do not tell.
//!
//! A version is a row of numbers and words: `2021.1 SU2` is 2021, 1, SU, 2. The first place where two rows differ decides.
//! `Version`'s own `Ord` is another thing: it sorts maps and always answers.

use super::Version;
use std::cmp::Ordering;

/// Words of what comes before a release, with the stages they may stand for: alpha is 1, beta 2, a release candidate 3.
const BEFORE: [(&str, u8, u8); 13] = [
    ("alpha", 1, 1),
    ("beta", 2, 2),
    ("rc", 3, 3),
    ("cr", 3, 3),
    ("milestone", 1, 2),
    ("snapshot", 1, 3),
    ("nightly", 1, 3),
    ("dev", 1, 3),
    ("pre", 1, 3),
    ("prerelease", 1, 3),
    ("preview", 1, 3),
    ("ea", 1, 3),
    ("eap", 1, 3),
];

/// Words for a fix that follows a release.
const AFTER: [&str; 26] = [
    "sp",
    "su",
    "sr",
    "cu",
    "ru",
    "fp",
    "hf",
    "mr",
    "mp",
    "pl",
    "ep",
    "p",
    "u",
    "r",
    "fix",
    "fixpack",
    "hotfix",
    "ifix",
    "patch",
    "post",
    "rev",
    "service",
    "servicepack",
    "upd",
    "update",
    "rollup",
];

/// Words that say nothing: `6.0.Final` is `6.0`.
const SILENT: [&str; 6] = ["ga", "final", "release", "lts", "stable", "build"];

/// Words before the first number that say nothing: `v26.5` is `26.5`.
const TITLES: [&str; 5] = ["v", "ver", "version", "rel", "release"];

/// The shortest text of hexadecimal digits alone that is taken for the name of a commit, which has no order.
const COMMIT_MIN: usize = 7;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part<'a> {
    /// A number, and whether it follows a dot or a word.
    Number(&'a str, bool),
    /// Stages before the release.
    Before(&'a str, u8, u8),
    /// A fix that follows the release.
    After(&'a str),
    /// A single letter behind a number, as in `1.1.1k`.
    Letter(&'a str),
    Word(&'a str),
}

impl Version {
    /// Whether this version is below, the same as, or above another one; `None` where their names do not tell.
    pub fn compared(&self, other: &Version) -> Option<Ordering> {
        if self == other {
            return Some(Ordering::Equal);
        }
        let (left, right) = (self.0.to_ascii_lowercase(), other.0.to_ascii_lowercase());
        let (left, right) = (parts(&left), parts(&right));
        let (mut left, mut right) = (left.as_slice(), right.as_slice());
        let mut doubtful = false;
        loop {
            let order = match (left, right) {
                ([], []) => return (!doubtful).then_some(Ordering::Equal),
                ([Part::Number(a, dot_a), ..], [Part::Number(b, dot_b), ..]) => {
                    // `20_1` may be `20.1`, and `01` may be `1`; nobody is told that they are.
                    doubtful |= dot_a != dot_b || a != b;
                    numbers(a, b)?
                }
                // `2.0` goes on with zeros.
                ([Part::Number(a, _), rest @ ..], _) if zero(a) => {
                    left = rest;
                    continue;
                }
                (_, [Part::Number(b, _), rest @ ..]) if zero(b) => {
                    right = rest;
                    continue;
                }
                ([a, ..], [b, ..]) => differing(a, b)?,
                ([a, ..], []) => alone(a)?,
                ([], [b, ..]) => alone(b)?.reverse(),
            };
            if order != Ordering::Equal {
                return Some(order);
            }
            (left, right) = (&left[1..], &right[1..]);
        }
    }

    /// Whether both are names of one version, such as `2.0` and `v2.0.0`.
    pub fn is_same(&self, other: &Version) -> bool {
        self.compared(other) == Some(Ordering::Equal)
    }
}

/// Two parts at one place.
fn differing(a: &Part<'_>, b: &Part<'_>) -> Option<Ordering> {
    use Part::{After, Before, Letter, Number, Word};
    match (a, b) {
        (Before(one, low, high), Before(other, others_low, others_high)) => {
            let sure = low == high && others_low == others_high;
            if one == other || (sure && low == others_low) {
                Some(Ordering::Equal)
            } else if high < others_low {
                Some(Ordering::Less)
            } else if others_high < low {
                Some(Ordering::Greater)
            } else {
                None
            }
        }
        (Before(..), After(_) | Letter(_) | Number(..)) => Some(Ordering::Less),
        (After(_) | Letter(_) | Number(..), Before(..)) => Some(Ordering::Greater),
        (Letter(one), Letter(other)) => Some(one.cmp(other)),
        (After(one), After(other)) | (Word(one), Word(other)) => (one == other).then_some(Ordering::Equal),
        (_, _) => None,
    }
}

/// What a part makes of a version that would end before it.
fn alone(part: &Part<'_>) -> Option<Ordering> {
    match part {
        Part::Number(..) | Part::After(_) | Part::Letter(_) => Some(Ordering::Greater),
        Part::Before(..) => Some(Ordering::Less),
        Part::Word(_) => None,
    }
}

/// Two numbers. With a zero in front, as in `1.09`, they may have been meant as decimals: then both readings must agree.
fn numbers(a: &str, b: &str) -> Option<Ordering> {
    let (bare_a, bare_b) = (a.trim_start_matches('0'), b.trim_start_matches('0'));
    let order = bare_a.len().cmp(&bare_b.len()).then_with(|| bare_a.cmp(bare_b));
    let padded = |text: &str| text.len() > 1 && text.starts_with('0');
    let as_decimals = a.trim_end_matches('0').cmp(b.trim_end_matches('0'));
    let sure = !padded(a) && !padded(b) || order == Ordering::Equal || order == as_decimals;
    sure.then_some(order)
}

fn zero(number: &str) -> bool {
    number.bytes().all(|byte| byte == b'0')
}

/// The row of numbers and words of a text in small letters.
fn parts(text: &str) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    let mut dot = true;
    for piece in text.split_inclusive(['.', '-', '+', '_']) {
        let word = piece.trim_end_matches(['.', '-', '+', '_']);
        if is_commit(word) {
            parts.push(Part::Word(word));
        } else {
            row(word, dot, &mut parts);
        }
        dot = piece.ends_with('.');
    }
    // Silent words are left out unless a number belongs to them, as in `7.4-ga3`.
    let is_silent = |at: usize, part: &Part<'_>| {
        let numbered = matches!(parts.get(at + 1), Some(Part::Number(..)));
        match part {
            Part::Word(word) if at == 0 => numbered && TITLES.contains(word),
            Part::Word(word) => !numbered && SILENT.contains(word),
            _ => false,
        }
    };
    parts.iter().enumerate().filter(|(at, part)| !is_silent(*at, part)).map(|(_, part)| *part).collect()
}

/// Cuts a piece without separators where digits and letters meet.
fn row<'a>(piece: &'a str, mut dot: bool, parts: &mut Vec<Part<'a>>) {
    // The number of a word may stand apart from it.
    dot |= !matches!(parts.last(), None | Some(Part::Number(..)));
    let mut rest = piece;
    while let Some(first) = rest.chars().next() {
        let digits = first.is_ascii_digit();
        let end = rest.find(|c: char| c.is_ascii_digit() != digits).unwrap_or(rest.len());
        let (part, after) = rest.split_at(end);
        let attached = rest.len() < piece.len();
        parts.push(if digits { Part::Number(part, dot) } else { word(part, attached, !after.is_empty()) });
        dot = true;
        rest = after;
    }
}

/// A word; `attached` to a number before it, and `numbered` by one behind it.
fn word(word: &str, attached: bool, numbered: bool) -> Part<'_> {
    if let Some((_, low, high)) = BEFORE.iter().find(|(known, _, _)| *known == word) {
        return Part::Before(word, *low, *high);
    }
    match (word.len(), numbered) {
        // `M1` is a milestone; `a1` and `b1` are alpha and beta of some vendors and patches of others.
        (1, true) if word == "m" => Part::Before("milestone", 1, 2),
        (1, false) if attached => Part::Letter(word),
        (1, false) => Part::Word(word),
        (_, _) if AFTER.contains(&word) => Part::After(word),
        (_, _) => Part::Word(word),
    }
}

/// The name of a commit, perhaps with the `g` that git writes before it.
fn is_commit(piece: &str) -> bool {
    let name = piece.strip_prefix('g').unwrap_or(piece);
    name.len() >= COMMIT_MIN
        && name.bytes().all(|byte| byte.is_ascii_hexdigit())
        && name.bytes().any(|byte| byte.is_ascii_alphabetic())
}

#[cfg(test)]
mod tests {
    use super::*;
    use Ordering::{Equal, Less};

    fn order(a: &str, b: &str) -> Option<Ordering> {
        let (a, b) = (Version::new(a).unwrap(), Version::new(b).unwrap());
        let order = a.compared(&b);
        assert_eq!(b.compared(&a), order.map(Ordering::reverse), "{a} and {b}");
        order
    }

    #[test]
    fn versions_rise_as_their_vendors_write_them() {
        for rising in [
            "26.4 v26.5 26.10 V27",
            "2.0-alpha 2.0-beta2 2.0-beta10 2.0-rc1 2.0.RC2 2.0 2.0.1",
            "26.5.0-SNAPSHOT 26.5.0 26.5.1-SNAPSHOT",
            "6.0.0.M1 6.0.0.M2 6.0.0.CR1 6.0.0.Final 6.0.0.SP1",
            "2021.1 2021.1SU1 2021.1-SU2 2021.1SU2HF1 2021.2",
            "20.1 20.1a 20.1b 20.2",
            "2.3.1 2.3.1-hf2 2.3.1-hf10 2.3.2",
            "2008 2008R2 2012",
            "8u66 8u202 11.0.2+9",
            "20_1 20_2 20_10",
            "1.8.0_202 1.8.1",
            "R12.1 R12.2",
            "2.0-rc1 2.0-rc1-hf1 2.0",
            "20.04 20.10 22.04",
            "9.3p1 9.3p2 9.4",
            "7.4.3-ga3 7.4.3-ga112",
            "1.2.3-4 1.2.3-10",
        ] {
            let versions: Vec<&str> = rising.split(' ').collect();
            for (at, low) in versions.iter().enumerate() {
                for high in &versions[at + 1..] {
                    assert_eq!(order(low, high), Some(Less), "{low} and {high}");
                }
            }
        }
    }

    #[test]
    fn one_version_may_have_several_names() {
        for same in
            ["2.0 2.0.0 v2 release-2.0 2.0.Final 2.0-GA", "2.0-rc1 2.0.0.RC1 2.0RC-1", "2021.1SU2 2021.1.su2"]
        {
            let names: Vec<&str> = same.split(' ').collect();
            for (a, b) in names.iter().flat_map(|a| names.iter().map(move |b| (a, b))) {
                assert_eq!(order(a, b), Some(Equal), "{a} and {b}");
            }
        }
    }

    #[test]
    fn what_names_do_not_tell_is_not_guessed() {
        for (a, b) in [
            ("kepler", "luna"),
            ("2.0-acme", "2.0"),
            ("2021.1SU2", "2021.1HF1"),
            ("2021.1SU2", "2021.1.3"),
            ("2.0-SNAPSHOT", "2.0-rc1"),
            ("2.0b1", "2.0"),
            ("4f2a9c1", "9be01d7"),
            ("1.09", "1.1"),
            ("20_1", "20.1"),
            ("kinto-20.1", "21.0"),
        ] {
            assert_eq!(order(a, b), None, "{a} and {b}");
        }
    }

    /// Every pair and every three of some thousand names: who is below whom never leads round in a circle.
    #[test]
    fn the_order_has_no_circles() {
        let bases = ["1", "v1.0", "1.1", "1.01", "1.10", "x1"];
        let ends = "|-rc1|-rc|-beta|-SNAPSHOT|M2|SU1|SU2|-hf1|a|b|a1|.0|.0.1|.Final|-ga1|-x|_1|-1|.01|-4f2a9c1|SU1-rc1";
        let names: Vec<String> =
            bases.iter().flat_map(|base| ends.split('|').map(move |end| format!("{base}{end}"))).collect();
        let table: Vec<Vec<Option<Ordering>>> =
            names.iter().map(|a| names.iter().map(|b| order(a, b)).collect()).collect();
        for (a, row) in table.iter().enumerate() {
            for b in (0..names.len()).filter(|b| matches!(row[*b], Some(Less | Equal))) {
                for c in 0..names.len() {
                    let expected = match (row[b], table[b][c]) {
                        (Some(Equal), Some(order)) => order,
                        (Some(_), Some(Less | Equal)) => Less,
                        (_, _) => continue,
                    };
                    let found = row[c];
                    assert!(
                        found.is_none_or(|found| found == expected),
                        "{} {:?} {} {:?} {}, but {found:?}",
                        names[a],
                        row[b],
                        names[b],
                        table[b][c],
                        names[c]
                    );
                }
            }
        }
    }
}
