//! Generates `docs/reference/cli.md` from the definitions behind `--help`, and fails when that page is stale.

use super::{overview::GROUPS, tests::all};
use clap::{Arg, Command};
use std::path::Path;

const REGENERATE: &str = "INSTA_UPDATE=always tests/quick cli/lib reference";

#[test]
fn the_command_reference_is_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/cli.md");
    let page = page();
    #[expect(clippy::disallowed_methods, reason = "the switch that rewrites all golden files")]
    if std::env::var("INSTA_UPDATE").is_ok_and(|value| value == "always") {
        std::fs::write(&path, &page).unwrap();
    }
    assert!(
        std::fs::read_to_string(&path).unwrap() == page,
        "docs/reference/cli.md is stale; run: {REGENERATE}"
    );
}

fn page() -> String {
    let all = all();
    let mut text = format!(
        "# Commands\n\n<!-- Generated; do not edit. To update: {REGENERATE} -->\n\n\
         This is the text of `lockkeeper COMMAND --help`. [Scripting](scripting.md) has contexts, roles, exit codes and JSON keys.\n\n\
         | task | commands |\n| --- | --- |\n"
    );
    for (heading, names) in GROUPS {
        let links: Vec<String> = names.iter().map(|name| format!("[{name}](#lockkeeper-{name})")).collect();
        text += &format!("| {heading} | {} |\n", links.join(", "));
    }
    text += "\nEvery command takes these options:\n";
    text += &table(all[0].1.get_arguments().filter(|arg| arg.is_global_set()));
    for (heading, names) in GROUPS {
        text += &format!("\n## {heading}\n");
        for name in names {
            let family = all.iter().filter(|(words, _)| words.split(' ').nth(1) == Some(name));
            text.extend(family.map(|(words, command)| section(words, command)));
        }
    }
    text
}

fn section(words: &str, command: &Command) -> String {
    let about = command.get_long_about().or(command.get_about()).unwrap().to_string();
    let mut text = format!("\n### {words}\n\n{}.\n", about.trim_end_matches('.'));
    let usage = command.clone().render_usage().to_string();
    let forms: Vec<String> =
        usage.trim_start_matches("Usage:").lines().map(|form| format!("`{}`", form.trim())).collect();
    text += &format!("\nUsage: {}\n", forms.join(" or "));
    text.extend(command.get_visible_aliases().map(|alias| format!("\nAlias: `{alias}`\n")));
    text += &table(command.get_arguments().filter(|arg| !arg.is_global_set() && arg.get_id() != "help"));
    let after = command.get_after_long_help().map(ToString::to_string).unwrap_or_default();
    let (notes, examples) = after.split_once("Example:").unwrap_or((&after, ""));
    if !notes.is_empty() {
        let labels = ["Changes:", "Ctrl-C:", "Exit codes:"];
        let notes = labels
            .iter()
            .fold(one_line(notes), |notes, label| notes.replace(label, &format!("\n- **{label}**")));
        text += &format!(
            "\n{}\n",
            notes.replace(" \n- **Changes", "\n\n- **Changes").replace(" \n", "\n").trim()
        );
    }
    if !examples.is_empty() {
        text += &format!("\n```sh\n{}\n```\n", examples.replace("\n  ", "\n").trim());
    }
    text
}

fn table<'a>(arguments: impl Iterator<Item = &'a Arg>) -> String {
    let rows: String = arguments.filter(|arg| !arg.is_hide_set()).map(row).collect();
    if rows.is_empty() { rows } else { format!("\n| argument | meaning |\n| --- | --- |\n{rows}") }
}

fn row(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).unwrap_or_else(|| panic!("{arg} has no help"));
    let mut meaning = format!("{}.", one_line(&help.to_string()).trim_end_matches('.'));
    let mut list = |label: &str, values: Vec<String>| {
        if arg.get_action().takes_values() && values.iter().any(|value| !value.is_empty()) {
            meaning += &format!(" {label}: `{}`.", values.join("`, `"));
        }
    };
    list("Values", arg.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect());
    list("Default", arg.get_default_values().iter().map(|value| value.display().to_string()).collect());
    list("Environment", arg.get_env().iter().map(|name| name.display().to_string()).collect());
    list("Alias", arg.get_visible_aliases().iter().flatten().map(|alias| format!("--{alias}")).collect());
    let short = arg.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    format!("| `{short}{}` | {} |\n", arg.to_string().replace('|', "\\|"), meaning.replace('|', "\\|"))
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
