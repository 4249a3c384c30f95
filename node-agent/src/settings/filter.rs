//! `log.filter`: levels and modules. A word that is neither would be taken for the name of a module, and the log would stay empty.

use lockkeeper_core::{
    document::{Item, closest},
    fault::{Fault, FaultCode},
};

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// Modules that log, and the one whose words are quiet unless it is named.
const MODULES: [&str; 8] = [
    "lockkeeper",
    "lockkeeper_agent",
    "lockkeeper_adapters",
    "lockkeeper_coordinator",
    "lockkeeper_core",
    "lockkeeper_database",
    "lockkeeper_proto",
    "openraft",
];

/// The filter as the log reads it.
pub(super) fn filter(item: &Item<'_>) -> Option<String> {
    let text = item.filled()?;
    // Spans and patterns have a notation of their own, which whoever knows it wrote on purpose.
    if text.contains(['[', '{', '/']) {
        return Some(text.to_owned());
    }
    let mut parts = Vec::new();
    for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        match directive(part) {
            Ok(part) => parts.push(part),
            Err(word) => {
                let mut fault =
                    Fault::new(FaultCode::BadWord, format!("{:?} does not know {word:?}", item.path()));
                if let Some(meant) = closest(&word, LEVELS.into_iter().chain(MODULES)) {
                    fault.message.push_str(&format!("; did you mean {meant:?}?"));
                }
                item.fault(fault.allowed(format!(
                    "{}; or MODULE=LEVEL, such as \"info,lockkeeper_agent=debug\"",
                    LEVELS.join(", ")
                )));
                return None;
            }
        }
    }
    Some(parts.join(","))
}

/// One part in its usual spelling, or the word that is not known.
fn directive(part: &str) -> Result<String, String> {
    let ours = |target: &str| MODULES.contains(&target.split("::").next().unwrap_or(target));
    let Some((target, wanted)) = part.split_once('=').map(|(target, level)| (target.trim(), level.trim()))
    else {
        return if ours(part) { Ok(part.to_owned()) } else { level(part) };
    };
    // Other modules have names that are not known here.
    if !ours(target) && closest(target, MODULES).is_some() {
        return Err(target.to_owned());
    }
    Ok(format!("{target}={}", level(wanted)?))
}

fn level(word: &str) -> Result<String, String> {
    let small = word.to_ascii_lowercase();
    match small.as_str() {
        "warning" => Ok("warn".to_owned()),
        "0" | "1" | "2" | "3" | "4" | "5" => Ok(small),
        known if LEVELS.contains(&known) => Ok(small),
        _ => Err(word.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_that_would_silence_the_log_is_not_taken() {
        let read = |text: &str| -> Result<String, String> {
            text.split(',').map(directive).collect::<Result<Vec<_>, _>>().map(|parts| parts.join(","))
        };
        for (text, wanted) in [
            ("warning", "warn"),
            ("INFO", "info"),
            ("info,lockkeeper_agent::task=warning", "info,lockkeeper_agent::task=warn"),
            ("lockkeeper", "lockkeeper"),
            ("warn,h2=off", "warn,h2=off"),
            ("info,openraft=debug", "info,openraft=debug"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(wanted), "{text}");
        }
        for (text, word) in [
            ("verbose", "verbose"),
            ("inof", "inof"),
            ("lockkeeper=debgu", "debgu"),
            ("lockkeeper-agent=debug", "lockkeeper-agent"),
            ("lockeeper=debug", "lockeeper"),
        ] {
            assert_eq!(read(text), Err(word.to_owned()), "{text}");
        }
    }
}
