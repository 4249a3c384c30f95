//! The commands and flags that error pages recommend exist.

use std::{collections::BTreeMap, fs, process::Command};

/// The help of a subcommand; none if there is no such subcommand.
fn help(subcommand: &str) -> Option<String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_lockkeeper"));
    let output = command.args(subcommand.split_whitespace()).arg("--help").output().unwrap();
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
}

#[test]
fn pages_name_only_commands_and_flags_that_exist() {
    assert_eq!(help("cluster nonesuch"), None);
    let (mut helps, mut wrong) = (BTreeMap::new(), Vec::new());
    for entry in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/errors")).unwrap() {
        let path = entry.unwrap().path();
        for rest in fs::read_to_string(&path).unwrap().split("`lockkeeper ").skip(1) {
            let words: Vec<&str> = rest.split('`').next().unwrap().split_whitespace().collect();
            let words = if words[0] == "--context" { &words[2..] } else { &words[..] };
            let depth = words.iter().take_while(|word| word.starts_with(char::is_lowercase)).count();
            let shown = helps.entry(words[..depth].join(" ")).or_insert_with_key(|name| help(name));
            let mut flags = words.iter().filter(|word| word.starts_with('-'));
            if !shown.as_ref().is_some_and(|shown| flags.all(|flag| shown.contains(flag))) {
                wrong.push(format!("{}: {}", path.display(), words.join(" ")));
            }
        }
    }
    assert!(helps.len() > 30 && wrong.is_empty(), "{wrong:#?}");
}
