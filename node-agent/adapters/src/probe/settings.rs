//! Whether a properties file has the expected values.

use super::ProbeResult;
use crate::{
    files::{properties::read, squashed::reach},
    trusted,
};
use lockkeeper_core::decode;
use std::{collections::BTreeMap, io::Read as _, path::Path};

pub(super) fn look(file: &str, wanted: &BTreeMap<String, String>) -> ProbeResult {
    let mut bytes = Vec::new();
    let path = Path::new(file);
    let found = match reach(path, || trusted::open(path)?.read_to_end(&mut bytes)) {
        Ok(_) => read(&decode::lossy(&bytes)),
        Err(error) => return ProbeResult::Missed(format!("{file}: {error}")),
    };
    for (key, value) in wanted {
        match found.get(key) {
            Some(found) if found == value => {}
            Some(found) if decode::is_damaged(found) => {
                return ProbeResult::Missed(format!(
                    "{file}: {key} is not UTF-8; write \\uXXXX for what is not ASCII"
                ));
            }
            Some(found) => return ProbeResult::Missed(format!("{file}: {key} is {found:?}, not {value:?}")),
            None => return ProbeResult::Missed(format!("{file}: {key} is not set, {value:?} was expected")),
        }
    }
    ProbeResult::Passed(format!("{file}: {} of {} settings as expected", wanted.len(), wanted.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_key_and_a_missing_file_prove_nothing() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join("a.properties");
        std::fs::write(&file, "a=1\n").unwrap();
        let look = |key: &str, value: &str| {
            look(file.to_str().unwrap(), &BTreeMap::from([(key.to_owned(), value.to_owned())]))
        };
        assert!(matches!(look("a", "1"), ProbeResult::Passed(_)));
        assert!(matches!(look("a", "2"), ProbeResult::Missed(why) if why.contains("\"1\", not \"2\"")));
        assert!(matches!(look("b", "1"), ProbeResult::Missed(_)));
        std::fs::write(&file, b"a=1\nb=f\xfcr\n").unwrap();
        assert!(matches!(look("a", "1"), ProbeResult::Passed(_)));
        assert!(matches!(look("b", "für"), ProbeResult::Missed(why) if why.contains("UTF-8")));
        std::fs::remove_file(&file).unwrap();
        assert!(matches!(look("a", "1"), ProbeResult::Missed(_)));
    }
}
