//! Puts the pages of `deploy/errors` into the binary, so that `lockkeeper explain CODE` needs no file and no network. Also the
//! product files of `discover`, and the commit that the binary is made of.

use std::{
    env,
    error::Error,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    embed("../../deploy/errors", "md", "pages.rs")?;
    embed("products", "toml", "products.rs")?;
    println!("cargo::rustc-env=LOCKKEEPER_VERSION={}", version()?);
    // An unoptimised program has 400,000 addresses to relocate at each start, and the demo and the tests start it thousands of times.
    // What is installed is optimised, and stays position-independent.
    if env::var("OPT_LEVEL")? == "0" && env::var("TARGET")?.ends_with("-linux-gnu") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
    Ok(())
}

/// Writes a list of the name and text of each file of a directory.
fn embed(directory: &str, extension: &str, list: &str) -> Result<(), Box<dyn Error>> {
    let manifest = env::var_os("CARGO_MANIFEST_DIR").ok_or("cargo names no manifest directory")?;
    let target = env::var_os("OUT_DIR").ok_or("cargo names no output directory")?;
    let pages = PathBuf::from(manifest).join(directory).canonicalize()?;
    println!("cargo::rerun-if-changed={}", pages.display());
    let mut found = Vec::new();
    for entry in fs::read_dir(&pages)? {
        let path = entry?.path();
        if path.extension().is_some_and(|end| end == extension)
            && let Some(code) = path.file_stem().and_then(|name| name.to_str())
        {
            found.push((code.to_owned(), path));
        }
    }
    found.sort();
    let mut text = String::from("&[\n");
    for (code, path) in found {
        println!("cargo::rerun-if-changed={}", path.display());
        writeln!(text, "    ({code:?}, include_str!({:?})),", path.display().to_string())?;
    }
    text.push_str("]\n");
    fs::write(PathBuf::from(target).join(list), text)?;
    Ok(())
}

/// `0.2.0+1a2b3c4d`. A build that is not optimised is nobody's release, and is not made anew for each commit.
fn version() -> Result<String, env::VarError> {
    println!("cargo::rerun-if-env-changed=LOCKKEEPER_COMMIT");
    let version = env::var("CARGO_PKG_VERSION")?;
    // Who builds without the repository says the commit by this variable.
    let named = env::var("LOCKKEEPER_COMMIT").ok().filter(|commit| !commit.is_empty());
    let released = env::var("OPT_LEVEL")? != "0";
    let commit = named.or_else(|| if released { commit() } else { None });
    Ok(commit.map_or_else(|| version.clone(), |commit| format!("{version}+{commit}")))
}

/// The commit of this repository, if the source lies in one.
fn commit() -> Option<String> {
    let git = |words: &[&str]| {
        let output =
            Command::new("git").args(words).output().ok().filter(|output| output.status.success())?;
        Some(String::from_utf8(output.stdout).ok()?.trim().to_owned()).filter(|text| !text.is_empty())
    };
    // A copy of the source inside another repository is not a commit of that one.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    for file in ["logs/HEAD", "HEAD"] {
        let path = git(&["rev-parse", "--git-path", file])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=8", "HEAD"])
}
