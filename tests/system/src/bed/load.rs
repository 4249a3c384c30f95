//! The client: an open loop of reads and writes through the balancer, from a host of its own, all the time.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::host::{Daemon, Host};
use super::process::wait_for;
use super::{FRONT, tools};

/// At 20 requests per second a hundred acknowledged writes take twelve seconds.
const PROGRESS_WITHIN: Duration = Duration::from_secs(180);

#[derive(Debug)]
pub struct Load {
    client: Daemon,
    log: PathBuf,
}

impl Load {
    /// Starts `load.py` on the client's host; its log goes to `log`.
    pub fn start(host: &Host, rate: u32, log: &Path) -> Result<Self> {
        Self::of("load.py", host, rate, log)
    }

    /// The same with another product's requests, by a script of the bed's.
    pub fn of(script: &str, host: &Host, rate: u32, log: &Path) -> Result<Self> {
        let (script, rate, url) =
            (tools::scripts().join(script), rate.to_string(), format!("http://{FRONT}"));
        let argv =
            ["python3", tools::path(&script)?, "--url", &url, "--rate", &rate, "--out", tools::path(log)?];
        Ok(Self { client: host.daemon("load", &argv)?, log: log.into() })
    }

    pub fn acknowledged(&self) -> Result<usize> {
        let log = fs::read_to_string(&self.log)?;
        Ok(log.lines().filter(|line| line.contains("\"hash\"") && line.contains("\"ok\": true")).count())
    }

    /// Waits until so many more writes are acknowledged.
    pub fn wait_acknowledged(&self, more: usize) -> Result<()> {
        let begin = self.acknowledged().unwrap_or_default();
        wait_for(&format!("{more} acknowledged writes"), PROGRESS_WITHIN, || {
            Ok((self.acknowledged()? >= begin + more).then_some(()))
        })
    }

    /// Ends it cleanly: what is in flight is finished and logged.
    pub fn stop(self) -> Result<()> {
        self.client.stop()
    }
}

pub(super) fn entries(log: &Path) -> Result<Vec<Value>> {
    Ok(fs::read_to_string(log)?.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}

/// How many requests succeeded, and those that failed.
pub(super) fn outcomes(entries: &[Value]) -> (usize, Vec<String>) {
    let ended = |ok: bool| entries.iter().filter(move |entry| entry["ok"] == ok);
    (ended(true).count(), ended(false).map(Value::to_string).collect())
}

/// Prints a summary of a client's log and returns its failed requests. An acknowledged write that is not in `rows` is an error.
pub fn failed_requests(log: &Path, rows: &str) -> Result<Vec<String>> {
    let lines = entries(log)?;
    let written: Vec<&str> = lines.iter().filter_map(|line| line["record"].as_str()).collect();
    let lost = written.iter().filter(|id| !rows.contains(&format!("\"{id}\""))).count();
    let slowest = lines
        .iter()
        .filter_map(|line| Some(line["end"].as_f64()? - line["start"].as_f64()?))
        .fold(0.0, f64::max);
    let (answered, failed) = outcomes(&lines);
    eprintln!(
        "{answered} answered, {} failed, slowest {slowest:.1} s; {lost} of {} writes lost",
        failed.len(),
        written.len()
    );
    ensure!(lost == 0 && !written.is_empty(), "{lost} acknowledged writes are lost");
    Ok(failed)
}
