//! Guesses of `discover` that nobody has confirmed or rejected.

/// How the line above a guess begins.
pub const GUESS_MARK: &str = "# FILL IN or confirm";

/// How the line above a value that `discover` could not find begins.
pub const MISSING_MARK: &str = "# FILL IN:";

/// The line number and the full key of each guess that is still commented out below its mark.
pub fn unconfirmed_guesses(text: &str) -> Vec<(usize, String)> {
    commented_out(text, GUESS_MARK)
}

/// The same for missing values. Files of working 0.3.0 sites may have some, so they are no reason to refuse one.
pub fn unfilled_values(text: &str) -> Vec<(usize, String)> {
    commented_out(text, MISSING_MARK)
}

fn commented_out(text: &str, mark: &str) -> Vec<(usize, String)> {
    let (mut found, mut table, mut is_marked) = (Vec::new(), String::new(), false);
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            table = format!("{}.", name.trim_start_matches('[').trim());
        }
        let key = line.strip_prefix('#').and_then(|rest| rest.split_once('=')).map(|(key, _)| key.trim());
        let is_key = |key: &&str| !key.is_empty() && !key.contains(char::is_whitespace);
        found.extend(key.filter(is_key).filter(|_| is_marked).map(|key| (number, format!("{table}{key}"))));
        is_marked = line.starts_with(mark);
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

    #[test]
    fn missing_values_are_told_from_guesses() {
        let text = "[databases.main]\n# FILL IN: its CA\n# tls = { ca = \"a\" }\n# FILL IN or confirm: b\n# name = \"b\"\n";
        assert_eq!(unfilled_values(text), [(3, "databases.main.tls".to_owned())]);
        assert_eq!(unconfirmed_guesses(text), [(5, "databases.main.name".to_owned())]);
    }
}
