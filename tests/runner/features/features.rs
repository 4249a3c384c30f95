//! Never run: see `Cargo.toml` beside it.

fn main() {}
