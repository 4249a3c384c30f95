//! Services by `sc.exe`, whose answers are read by places and numbers.

use super::application;
use crate::{
    HostCode,
    windows::{SC, run, told},
};
use lockkeeper_agent::host::Failure;

/// Whether the tool reports error 1060, no such service. The words and punctuation around the number depend on the language.
fn is_unknown(output: &str) -> bool {
    let mut results = output.lines().filter(|line| line.starts_with("[SC]"));
    results.any(|line| line.split(|c: char| !c.is_ascii_digit()).any(|number| number == "1060"))
}

/// The key name of the service that has this one, or is shown by it.
pub async fn key(name: &str) -> Result<Option<String>, Failure> {
    let asked = run(&[SC, "query", name]).await?;
    if !is_unknown(&asked.stdout) {
        return asked.check_exit(&format!("{SC} query {name}"), &[]).map(|()| Some(name.to_owned()));
    }
    let asked = run(&[SC, "getkeyname", name]).await?;
    if is_unknown(&asked.stdout) {
        return Ok(None);
    }
    asked.check_exit(&format!("{SC} getkeyname {name}"), &[])?;
    let key = asked.stdout.split_once('=').map(|(_, key)| key.trim().to_owned());
    key.map(Some).ok_or_else(|| HostCode::ServiceUnknown.failure(format!("{SC} names no key for {name}")))
}

/// `auto`, `delayed-auto`, `demand` or `disabled`.
pub async fn start_type(key: &str) -> Result<&'static str, Failure> {
    application::start_type(&told(&[SC, "qc", key, "8192"]).await?)
        .ok_or_else(|| HostCode::SettingUnread.failure(format!("{SC} names no start type of {key}")))
}

/// Makes it one of these words.
pub async fn set_start_type(key: &str, word: &str) -> Result<(), Failure> {
    told(&[SC, "config", key, "start=", word]).await.map(drop)
}
