//! Encrypted connections to PostgreSQL, against one certificate authority's file.

use crate::{
    Answer,
    authority::{client, roots, unusable},
};
use std::path::Path;
use tokio_postgres_rustls::MakeRustlsConnect;

/// A connector that accepts servers certified by the authority in `file` (PEM).
pub fn connector(file: &Path) -> Answer<MakeRustlsConnect> {
    let config = client(roots(file)?).map_err(|error| unusable(file, &error.to_string()))?;
    Ok(MakeRustlsConnect::new(config))
}
