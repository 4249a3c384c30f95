//! "Did you mean": the nearest of some words.

pub(crate) use strsim::osa_distance as distance;

/// How much of a text is compared.
const LONGEST: usize = 128;

/// The closest of `words` to `found`, if it is close enough to be a slip of the pen.
pub fn closest<'w>(found: &str, words: impl IntoIterator<Item = &'w str>) -> Option<&'w str> {
    let limit = (found.chars().count() / 3).clamp(1, 3);
    // What is longer than any word by more than that is none with a slip, and may be long.
    let found = &found.chars().take(LONGEST).collect::<String>().to_lowercase();
    words
        .into_iter()
        .map(|word| (distance(found, &word.to_lowercase()), word))
        // A word of which no letter is left is another one.
        .filter(|(d, word)| {
            (*d <= limit && *d < word.chars().count())
                || (word.len() >= 4 && found.len() >= 4 && related(found, word))
        })
        .min()
        .map(|(_, word)| word)
}

/// One holds the other, as in `command` and `upgrade-command`.
fn related(a: &str, b: &str) -> bool {
    a.contains(b) || b.contains(a)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slips_are_found_and_unrelated_words_are_not() {
        assert_eq!(closest("addres", ["address", "labels"]), Some("address"));
        assert_eq!(closest("darin", ["drain", "admit"]), Some("drain"));
        assert_eq!(closest("c", ["a", "b"]), None);
        assert_eq!(closest("HAPROXY", ["haproxy", "program"]), Some("haproxy"));
        assert_eq!(closest(&"x".repeat(1_000_000), ["address"]), None);
        assert_eq!(closest("colour", ["address", "labels"]), None);
        assert_eq!(distance("", "abc"), 3);
        assert_eq!(distance("ab", "ba"), 1);
    }
}
