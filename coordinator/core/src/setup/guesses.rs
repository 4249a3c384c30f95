//! Guesses of `discover` that nobody has confirmed or rejected.

/// How the line above a guess begins.
pub(crate) const GUESS_MARK: &str = "# FILL IN or confirm";

/// The line number and the full key of each guess that is still commented out below its mark.
pub fn unconfirmed_guesses(text: &str) -> Vec<(usize, String)> {
    let (mut found, mut table, mut is_marked) = (Vec::new(), String::new(), false);
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            table = format!("{}.", name.trim_start_matches('[').trim());
        }
        let key = line.strip_prefix('#').and_then(|rest| rest.split_once('=')).map(|(key, _)| key.trim());
        let is_key = |key: &&str| !key.is_empty() && !key.contains(char::is_whitespace);
        found.extend(key.filter(is_key).filter(|_| is_marked).map(|key| (number, format!("{table}{key}"))));
        is_marked = line.starts_with(GUESS_MARK);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guess_counts_until_it_is_confirmed_or_deleted() {
        let text = "# FILL IN or confirm: a\n# unit = \"a\"\n[parameters.release] # b\n\
                    # FILL IN or confirm: confirmed\npath = \"/opt\"\n# data = []\n\
                    # FILL IN or confirm: rejected\n# a remark with x = 1\n\
                    # FILL IN or confirm: c\r\n#install=[\"a=b\"]\r\n# FILL IN or confirm\n";
        assert_eq!(
            unconfirmed_guesses(text),
            [(2, "unit".to_owned()), (10, "parameters.release.install".to_owned())]
        );
    }
}
