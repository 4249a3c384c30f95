//! Product files: the built-in ones of `coordinator/cli/products`, and the user's.

use crate::{error::CliError, files::read_text};
use lockkeeper_discover::Product;
use std::{collections::BTreeMap, fs, path::Path};

/// The name and text of each.
const BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/products.rs"));

/// A file in `directory` replaces a built-in one of its name.
pub(super) fn load(directory: Option<&Path>) -> Result<Vec<Product>, CliError> {
    let built_in = BUILT_IN
        .iter()
        .map(|(name, text)| ((*name).to_owned(), (format!("{name}.toml"), (*text).to_owned())));
    let mut texts: BTreeMap<String, (String, String)> = built_in.collect();
    if let Some(directory) = directory {
        let unread = |source| CliError::Read { path: directory.to_owned(), source };
        for entry in fs::read_dir(directory).map_err(unread)? {
            let path = entry.map_err(unread)?.path();
            let name = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".toml"));
            if let Some(name) = name.filter(|name| !name.starts_with('.')) {
                texts.insert(name.to_owned(), (path.display().to_string(), read_text(&path)?));
            }
        }
    }
    let read = |(file, text): (String, String)| {
        Product::read(&text)
            .map_err(|fault| CliError::Setup { code: "LK7307", text: format!("{file}: {fault}") })
    };
    texts.into_values().map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_users_file_joins_or_replaces_the_built_in_ones() {
        let (directory, built_in) = (tempfile::tempdir().unwrap(), load(None).unwrap());
        assert!(built_in.iter().any(|product| product.name == "Miniflux"));
        for name in ["miniflux.toml", "shop.toml"] {
            fs::write(directory.path().join(name), "name = 'Mine'\nrecognise.program = ['shop']").unwrap();
        }
        fs::write(directory.path().join("notes.txt"), "no product").unwrap();
        let all = load(Some(directory.path())).unwrap();
        assert_eq!(all.len(), built_in.len() + 1);
        assert!(all.iter().all(|product| product.name != "Miniflux"));
        fs::write(directory.path().join("shop.toml"), "name = 'Mine'").unwrap();
        assert_eq!(load(Some(directory.path())).unwrap_err().code(), "LK7307");
    }
}
