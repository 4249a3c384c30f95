//! The list of programs, by `reg.exe`: <https://learn.microsoft.com/windows-server/administration/windows-commands/reg-query>.

use super::{LISTS, Program};
use crate::{spawn::End, windows::run};
use lockkeeper_agent::host::Failure;
use std::collections::BTreeMap;

/// One value of every key of a list, by the key's name.
async fn values(list: &str, value: &str) -> Result<BTreeMap<String, String>, Failure> {
    let ran = run(&["reg.exe", "query", &format!(r"HKLM\{list}"), "/s", "/v", value]).await?;
    // So it ends where it finds nothing.
    if ran.end != End::Exited(1) {
        ran.check_exit("reg.exe query", &[])?;
    }
    let (mut all, mut key) = (BTreeMap::new(), "");
    for line in ran.stdout.lines() {
        if line.starts_with("HKEY_") {
            key = line.trim_end().rsplit('\\').next().unwrap_or_default();
        } else if let Some((_, text)) =
            line.split_once("    REG_").and_then(|(_, rest)| rest.split_once("    "))
        {
            all.insert(key.to_owned(), text.trim_end().to_owned());
        }
    }
    Ok(all)
}

/// Every entry that has a name and a version.
pub async fn all() -> Result<Vec<Program>, Failure> {
    let mut all = Vec::new();
    for list in LISTS {
        let (names, mut versions) =
            tokio::try_join!(values(list, "DisplayName"), values(list, "DisplayVersion"))?;
        all.extend(
            names
                .into_iter()
                .filter_map(|(code, name)| Some(Program { version: versions.remove(&code)?, code, name })),
        );
    }
    Ok(all)
}

/// How many keys below this one have `MSIPATCHSTATE_APPLIED`.
pub(super) async fn applied_patches(key: &str) -> Result<usize, Failure> {
    Ok(values(key, "State").await?.values().filter(|state| *state == "0x1").count())
}
