//! `netsh advfirewall firewall VERB rule ...`, which does nothing under Wine. The commands that made the rule are kept in a file.

use std::{error::Error, fs, io::Write as _};

const RULE: &str = r"C:\firewall.txt";

pub fn run() -> Result<(), Box<dyn Error>> {
    let words: Vec<String> = std::env::args().skip(3).collect();
    match (words.first().map(String::as_str), fs::exists(RULE)?) {
        (Some("add"), _) | (Some("set"), true) => {
            writeln!(fs::File::options().append(true).create(true).open(RULE)?, "{}", words.join("|"))?;
        }
        (Some("show"), true) => {}
        (Some("delete"), true) => fs::remove_file(RULE)?,
        _ => return Err("no rule matches".into()),
    }
    Ok(())
}
