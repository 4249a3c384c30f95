//! Questions to systemd, and the quoting of its answers.

use crate::spawn::direct;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use serde::{Deserialize, Serialize};

pub(super) const ASK_WITHIN: Millis = Millis::from_secs(20);

async fn printed(argv: Vec<String>, limit: Millis) -> Result<String, Failure> {
    let what = argv.join(" ");
    let result = direct::tool(&argv, &[].into(), "", limit).await?;
    result.check_exit(&what, &[]).map(|()| result.stdout)
}

/// Runs `systemctl` for these units; without any it does nothing.
pub(super) async fn systemctl(words: &[&str], units: &[String], limit: Millis) -> Result<String, Failure> {
    if units.is_empty() {
        return Ok(String::new());
    }
    let command = ["systemctl"].iter().chain(words).chain(&["--"]).map(|word| (*word).to_owned());
    printed(command.chain(units.iter().cloned()).collect(), limit).await
}

/// What `systemctl show` prints of one unit.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Properties(Vec<(String, String)>);

impl Properties {
    pub fn of(text: &str) -> Self {
        let lines = text.lines().filter_map(|line| line.split_once('='));
        Self(lines.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// The values of one that takes a line for each.
    pub(crate) fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        let name = name.to_owned();
        self.0.iter().filter(move |(key, _)| *key == name).map(|(_, value)| value.as_str())
    }

    /// Empty if it is not set, or this systemd does not know it.
    pub fn text(&self, name: &str) -> &str {
        self.all(name).next().unwrap_or_default()
    }

    /// The members of a list.
    pub fn list(&self, name: &str) -> Vec<String> {
        self.all(name).flat_map(words).collect()
    }

    /// A mode or a mask.
    pub(crate) fn octal(&self, name: &str) -> Option<u32> {
        u32::from_str_radix(self.text(name), 8).ok()
    }

    pub(super) fn set(&mut self, name: &str, values: impl IntoIterator<Item = String>) {
        self.0.retain(|(key, _)| key != name);
        self.0.extend(values.into_iter().map(|value| (name.to_owned(), value)));
    }
}

/// These properties, separated by commas, of each unit in turn.
pub(super) async fn show(units: &[String], properties: &str) -> Result<Vec<Properties>, Failure> {
    let shown =
        systemctl(&["show", &format!("--property=Id,LoadState,{properties}")], units, ASK_WITHIN).await?;
    Ok(shown.split("\n\n").filter(|block| !block.trim().is_empty()).map(Properties::of).collect())
}

/// The same of systemd itself.
pub(super) async fn show_manager(properties: &str) -> Result<Properties, Failure> {
    let argv = vec!["systemctl".to_owned(), "show".to_owned(), format!("--property={properties}")];
    Ok(Properties::of(&printed(argv, ASK_WITHIN).await?))
}

/// A property that `systemctl show` cannot print exactly, as the flat words of `busctl`: each array has its length before it.
/// None if this systemd does not know it.
pub(super) async fn on_bus(service: &str, property: &str) -> Result<Option<Vec<String>>, Failure> {
    let label = service.bytes().enumerate().map(|(at, byte)| match byte {
        b'a'..=b'z' | b'A'..=b'Z' => char::from(byte).to_string(),
        b'0'..=b'9' if at > 0 => char::from(byte).to_string(),
        _ => format!("_{byte:02x}"),
    });
    let path = format!("/org/freedesktop/systemd1/unit/{}", label.collect::<String>());
    let argv = [
        "busctl",
        "get-property",
        "org.freedesktop.systemd1",
        &path,
        "org.freedesktop.systemd1.Service",
        property,
    ];
    let result = direct::tool(&argv.map(str::to_owned), &[].into(), "", ASK_WITHIN).await?;
    match result.check_exit(&argv.join(" "), &[]) {
        // The first word is its type.
        Ok(()) => Ok(Some(words(&result.stdout).into_iter().skip(1).collect())),
        Err(_) if result.stderr.contains("Unknown") => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// Splits at spaces. Between double quotes stand the escapes of C.
fn words(text: &str) -> Vec<String> {
    let (mut all, mut word, mut is_quoted) = (Vec::new(), None::<Vec<u8>>, false);
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b' ' | b'\n' if !is_quoted => all.extend(word.take()),
            b'"' => {
                is_quoted = !is_quoted;
                word.get_or_insert_default();
            }
            b'\\' if is_quoted => word.get_or_insert_default().extend(unescaped(&mut bytes)),
            byte => word.get_or_insert_default().push(byte),
        }
    }
    all.into_iter().chain(word).map(|word| String::from_utf8_lossy(&word).into_owned()).collect()
}

fn unescaped(bytes: &mut impl Iterator<Item = u8>) -> Option<u8> {
    let first = bytes.next()?;
    let mut number = |high: u32, base: u32| {
        let digits = [bytes.next()?, bytes.next()?].map(|digit| char::from(digit).to_digit(base));
        u8::try_from((high * base + digits[0]?) * base + digits[1]?).ok()
    };
    match first {
        b'0'..=b'3' => number(u32::from(first - b'0'), 8),
        b'x' => number(0, 16),
        _ => Some(
            b"abtnvfr".iter().zip(7..).find(|(letter, _)| **letter == first).map_or(first, |(_, code)| code),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quoting_of_both_tools_is_read() {
        assert_eq!(words(r#"A=1 "B=a b" "C=\t\$x\\y'é""#), ["A=1", "B=a b", "C=\t$x\\y'é"]);
        assert_eq!(words("as 2 \"\" \"\\'\\303\\251\\n\\\"\\x41\"\n"), ["as", "2", "", "'é\n\"A"]);
    }
}
