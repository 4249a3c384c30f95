//! Upgrades the stand-ins of the three products that live on Windows, each from its sample in `deploy/sample`. The member that upgrades
//! the database has the agent for Windows, under Wine; so has the one that copies files on a share. The others are on Linux.
//! `tests/windows products` builds and runs it.
//!
//! `products-on-wine DIRECTORY [PROFILE...]`: the directory has `lockkeeper.msi`, `library.exe` and `linux.exe`.

#![allow(clippy::print_stdout, reason = "a test tool: its data goes to stdout")]

use anyhow::{Context as _, Result, bail};
use lockkeeper_tests::samples::{Course, profisee, prysm, uwm};
use std::{path::PathBuf, time::Instant};

fn main() -> Result<()> {
    let mut words = std::env::args().skip(1);
    let programs = PathBuf::from(words.next().context("usage: products-on-wine DIRECTORY [PROFILE...]")?);
    let mut profiles: Vec<String> = words.collect();
    if profiles.is_empty() {
        profiles = ["uwm", "prysm-chc", "profisee"].map(str::to_owned).into();
    }
    for profile in profiles {
        let begun = Instant::now();
        match profile.as_str() {
            "uwm" => uwm(Some(&programs)),
            "prysm-chc" => prysm(Some(&programs), Course::Whole),
            "profisee" => profisee(Some(&programs), Course::Whole),
            _ => bail!("{profile:?} is none of uwm, prysm-chc, profisee"),
        }
        .with_context(|| profile.clone())?;
        println!(
            "== {profile}: MSI installed, failed upgrade, rollback, upgrade, rollback after completion, MSI removed ({} s)",
            begun.elapsed().as_secs()
        );
    }
    Ok(())
}
