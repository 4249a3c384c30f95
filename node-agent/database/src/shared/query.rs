//! What can be seen in the text of an operator's query.

/// Whether `name` is a whole word of `query`, in any case.
pub(crate) fn names(query: &str, name: &str) -> bool {
    let (query, name) = (query.to_lowercase().replace("``", "`"), name.to_lowercase());
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_' || letter == '$';
    query
        .match_indices(&name)
        .any(|(at, _)| !query[..at].ends_with(is_word) && !query[at + name.len()..].starts_with(is_word))
}

#[cfg(test)]
mod tests {
    use super::names;

    #[test]
    fn only_a_whole_name_counts() {
        assert!(names("select shop.`Version` ()", "version") && names("select v from meta", "meta"));
        assert!(
            !names("select schema_version from metadata", "version")
                && !names("select v from metadata", "meta")
        );
    }
}
