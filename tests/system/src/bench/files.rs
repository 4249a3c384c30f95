//! What shared files cost the outage: copied in it, or ahead of it, beside `cp`.

use super::Figure;
use crate::bed::{process::run, tools::path};
use anyhow::{Result, ensure};
use lockkeeper_adapters::files::copy::{self, Copy};
use lockkeeper_core::{ids::DatabaseName, plan::action::CopyFiles};
use std::{
    fs,
    path::Path,
    sync::atomic::AtomicBool,
    time::{Duration, Instant},
};

const WITHIN: Duration = Duration::from_secs(3600);
/// Bytes of a file, and files of a directory, as in a store of documents.
const SIZE: usize = 50_000;
const BESIDE: usize = 100;
/// A file's stamp counts once it is a minute old.
const SETTLED: Duration = Duration::from_secs(62);

/// For a store of so many files, of which users change a hundredth between the advance copy and the upgrade.
#[expect(clippy::disallowed_methods, reason = "files have to grow old")]
pub fn figures(files: usize) -> Result<Vec<Figure>> {
    let directory = tempfile::tempdir()?;
    let (from, never) = (directory.path().join("old"), AtomicBool::new(false));
    let step = |to: &str| -> Result<CopyFiles> {
        let (from, to) = (path(&from)?.to_owned(), path(&directory.path().join(to))?.to_owned());
        Ok(CopyFiles { database: DatabaseName::new("main")?, set: "set".into(), from, to, ahead: false })
    };
    // As the step does it, with the proof afterwards.
    let in_the_outage = |step: &CopyFiles| {
        copy::copy(step, &never)?;
        ensure!(matches!(copy::look(step)?, Copy::Same(_)), "it is no copy");
        Ok(())
    };
    (0..files).try_for_each(|n| put(&from, n, 0))?;
    std::thread::sleep(SETTLED);
    let (by_cp, whole, early) = (step("cp")?, step("whole")?, step("early")?);
    let cp = timed(|| {
        run(WITHIN, &["sh", "-c", "cp -a \"$0\" \"$1\" && sync", &by_cp.from, &by_cp.to])?.ok().map(drop)
    })?;
    let whole = timed(|| in_the_outage(&whole))?;
    let ahead = timed(|| Ok(copy::copy_ahead(&early, &never).map(drop)?))?;
    std::thread::sleep(SETTLED);
    (0..files).step_by(100).try_for_each(|n| put(&from, n, 1))?;
    let rest = timed(|| in_the_outage(&early))?;
    Ok(vec![
        Figure::of("files by cp and sync", cp, "s").note(format!("{files} files of {SIZE} bytes")),
        Figure::of("all of them in the outage", whole, "s"),
        Figure::of("ahead, while users work", ahead, "s"),
        Figure::of("the rest in the outage", rest, "s").note("a hundredth was changed"),
        Figure::of("the rest over cp", rest / cp, "x").within(1.0),
    ])
}

fn put(root: &Path, n: usize, version: u8) -> Result<()> {
    let directory = root.join((n / BESIDE).to_string());
    fs::create_dir_all(&directory)?;
    let mut content = vec![0; SIZE];
    blake3::Hasher::new().update(&n.to_le_bytes()).update(&[version]).finalize_xof().fill(&mut content);
    Ok(fs::write(directory.join(format!("{n}.bin")), content)?)
}

/// In seconds, with nothing left to write from before.
fn timed(work: impl FnOnce() -> Result<()>) -> Result<f64> {
    run(WITHIN, &["sync"])?.ok()?;
    let begun = Instant::now();
    work()?;
    Ok(begun.elapsed().as_secs_f64())
}
