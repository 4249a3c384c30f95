//! The command line is complete, consistent, and its help is enough for an operator.

use super::{Cli, overview};
use clap::{Command, CommandFactory as _};
use std::path::{Path, PathBuf};

fn whole() -> Command {
    let mut top = Cli::command().term_width(100).disable_help_subcommand(true);
    top.build();
    top
}

/// Every visible command with its words, depth first.
fn commands(command: &Command, words: &str, all: &mut Vec<(String, Command)>) {
    all.push((words.to_owned(), command.clone()));
    for inner in command.get_subcommands().filter(|c| !c.is_hide_set()) {
        commands(inner, &format!("{words} {}", inner.get_name()), all);
    }
}

pub(super) fn all() -> Vec<(String, Command)> {
    let mut all = Vec::new();
    commands(&whole(), "lockkeeper", &mut all);
    all
}

#[test]
fn the_definitions_hold_together() {
    Cli::command().debug_assert();
}

#[test]
fn every_command_of_the_design_exists() {
    let designed = [
        "agent run",
        "agent guard",
        "agent restart",
        "agent removable",
        "guard enable",
        "guard disable",
        "guard update",
        "guard show",
        "emergency guard-open",
        "setup",
        "init",
        "join",
        "token create",
        "operator create",
        "operator list",
        "operator revoke",
        "member add-voter",
        "member remove",
        "ca rotate",
        "ca show",
        "ca finish",
        "cluster check",
        "cluster apply",
        "cluster show",
        "profile list",
        "profile show",
        "profile check",
        "check",
        "plan",
        "plan show",
        "plan diff",
        "approve",
        "apply",
        "rehearse",
        "status",
        "history",
        "explain",
        "pause",
        "resume",
        "abort",
        "retry",
        "changes",
        "changes accept",
        "locks",
        "doctor",
        "members",
        "isolate",
        "isolation verify",
        "isolation lift",
        "audit show",
        "audit verify",
        "record export",
        "replay",
        "completions",
        "man",
        "demo",
        "takeover",
        "exclude",
        "include",
        "emergency show",
        "recover",
    ];
    let present: Vec<String> = all().into_iter().map(|(words, _)| words).collect();
    for words in designed {
        assert!(present.contains(&format!("lockkeeper {words}")), "lockkeeper {words} is missing");
    }
}

#[test]
fn every_help_says_what_changes_what_ctrl_c_does_exit_codes_and_an_example() {
    for (words, command) in all() {
        let mut command = command;
        let does = !command.has_subcommands() || words.ends_with(" plan") || words.ends_with(" changes");
        let help = command.render_long_help().to_string();
        for part in ["Changes:", "Ctrl-C:", "Exit codes:", "Example"] {
            assert!(!does || help.contains(part), "{words} --help lacks {part:?}");
        }
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        assert!(!about.is_empty(), "{words} has no description");
    }
}

#[test]
fn the_first_page_of_help() {
    let help = overview::grouped(Cli::command()).term_width(100).render_long_help().to_string();
    // What clap aligns with, and editors take away.
    let text: Vec<&str> = help.lines().map(str::trim_end).collect();
    assert_eq!(text.iter().find(|line| line.chars().count() > 100), None);
    insta::assert_snapshot!("lockkeeper", text.join("\n"));
}

#[test]
fn every_command_is_in_exactly_one_group() {
    let top = whole();
    let mut visible: Vec<&str> =
        top.get_subcommands().filter(|c| !c.is_hide_set()).map(Command::get_name).collect();
    let mut grouped = overview::GROUPS.map(|(_, names)| names).concat();
    visible.sort_unstable();
    grouped.sort_unstable();
    assert_eq!(visible, grouped);
}

#[test]
fn the_name_that_profiles_call_means_manual() {
    let read = |line: &str| format!("{:?}", Cli::read(words_of(&format!("lockkeeper {line}"))).unwrap());
    assert_eq!(read("by-hand confirmed credentials"), read("manual confirmed credentials"));
}

/// The nearest word to `stop` is `restore`.
#[test]
fn who_is_in_a_hurry_is_told_what_does_it() {
    for (typed, told) in [
        ("stop", "lockkeeper pause"),
        ("halt", "lockkeeper abort"),
        ("undo", "lockkeeper rollback"),
        ("update --to 2.0", "lockkeeper upgrade --to"),
        ("upgrade 2.0", "--to 2.0"),
        ("plan 2.0", "lockkeeper plan --to 2.0"),
        ("plan v2.0", "lockkeeper plan --to v2.0"),
        ("apply --to 2.0", "lockkeeper plan --to VERSION"),
        ("check cluster.toml", "lockkeeper cluster check cluster.toml"),
        ("owed --json", "lockkeeper changes"),
        ("breakglass show", "lockkeeper emergency"),
        ("isolation prove n2", "lockkeeper isolation verify"),
        ("plan simulate upgrade.plan", "lockkeeper trial"),
        ("statsu", "'status'"),
    ] {
        let refused = Cli::read(["lockkeeper"].into_iter().chain(typed.split(' '))).unwrap_err().to_string();
        assert!(refused.contains(told) && !refused.contains("'history'"), "{typed}: {refused}");
    }
}

#[test]
fn examples_in_the_help_are_accepted_as_they_stand() {
    let mut tried = 0;
    for (words, mut command) in all() {
        let help = command.render_long_help().to_string();
        let examples = help.split("Example:").nth(1).unwrap_or_default();
        for call in examples.lines().map(str::trim).flat_map(calls) {
            accepted(&words, &call);
            tried += 1;
        }
    }
    assert!(tried > 30, "only {tried} examples were found");
}

#[test]
fn commands_in_the_documents_are_accepted_as_they_stand() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let docs = pages(&root.join("docs")).into_iter();
    let mut tried = 0;
    for path in docs.chain([root.join("README.md")]) {
        let page = std::fs::read_to_string(&path).unwrap();
        for call in fenced(&page).iter().flat_map(|line| calls(line)) {
            accepted(&path.display().to_string(), &call);
            tried += 1;
        }
    }
    assert!(tried > 60, "only {tried} commands were found");
}

/// The Markdown files in a directory and below it.
fn pages(path: &Path) -> Vec<PathBuf> {
    if path.is_dir() {
        return std::fs::read_dir(path).unwrap().flat_map(|entry| pages(&entry.unwrap().path())).collect();
    }
    path.extension().filter(|end| *end == "md").map(|_| path.to_owned()).into_iter().collect()
}

fn accepted(place: &str, call: &[String]) {
    let parsed = Cli::read(call);
    let is_help = parsed.as_ref().is_err_and(|error| !error.use_stderr());
    assert!(parsed.is_ok() || is_help, "{place}: {}: {}", call.join(" "), parsed.unwrap_err());
}

/// The lines of a page's fenced blocks: continued ones in one piece, without the prompts that documents show.
fn fenced(page: &str) -> Vec<String> {
    let mut inside = false;
    let mut lines = Vec::new();
    for line in page.replace("\\\n", " ").lines().map(str::trim) {
        if line.starts_with("```") {
            inside = !inside;
        } else if inside {
            let prompts = ["$ ", "n1# ", "n2# "];
            let typed = prompts.into_iter().find_map(|prompt| line.strip_prefix(prompt));
            let line = typed.unwrap_or(line);
            // Advice that the program prints has its explanation in a second column.
            let advice = line.split_once("   ").filter(|(_, rest)| typed.is_none() && !rest.contains(" --"));
            lines.push(advice.map_or(line, |(call, _)| call).to_owned());
        }
    }
    lines
}

/// Every call of ours in a line, without comment and redirection, unless somebody has to complete it first.
fn calls(line: &str) -> Vec<Vec<String>> {
    let words = words_of(line).into_iter().filter(|word| !word.is_empty());
    let words: Vec<String> = words.take_while(|word| !word.starts_with('#')).collect();
    let mut calls = Vec::new();
    for part in words.split(|word| ["&&", "||", "|"].contains(&word.as_str())) {
        let call: Vec<String> =
            part.iter().take_while(|word| ![">", "&"].contains(&word.as_str())).cloned().collect();
        let complete = !call.iter().any(|word| word.contains(['<', '…', '$']));
        if complete && call.first().is_some_and(|word| word == "lockkeeper") {
            calls.push(call);
        }
    }
    calls
}

/// Splits like a shell, as far as the examples need it.
fn words_of(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quoted) = (Vec::new(), String::new(), false);
    for c in line.chars() {
        match c {
            '\'' => quoted = !quoted,
            ' ' if !quoted => words.push(std::mem::take(&mut word)),
            c => word.push(c),
        }
    }
    words.push(word);
    words
}

#[test]
fn mistakes_are_refused() {
    let wrong = [
        "lockkeeper",
        "lockkeeper plan",
        "lockkeeper plan --to",
        "lockkeeper plan --to ../../etc",
        "lockkeeper plan --to 2.0 show x.plan",
        "lockkeeper plan --to 2.0 --strategy yolo",
        "lockkeeper plan --to 2.0 --force",
        "lockkeeper upgrade",
        "lockkeeper upgrade --to 2.0 --no-trial --rate 5",
        "lockkeeper approve --plan 1",
        "lockkeeper join",
        "lockkeeper join --token a --token-file b",
        "lockkeeper approve x.plan --plan 0123abcd",
        "lockkeeper approve x.plan --as king",
        "lockkeeper pause",
        "lockkeeper retry first",
        "lockkeeper exclude --reason x",
        "lockkeeper exclude n1",
        "lockkeeper exclude n1 --address 10.0.0.9 --reason x",
        "lockkeeper exclude --address here --reason x",
        "lockkeeper include --reason x",
        "lockkeeper token create UPPER",
        "lockkeeper token create n1 --valid soon",
        "lockkeeper operator create alice",
        "lockkeeper changes accept front/n1",
        "lockkeeper status --why --watch",
        "lockkeeper --socket a --context b status",
        "lockkeeper --socket a status --context b",
        "lockkeeper explain",
        "lockkeeper completions cmd",
    ];
    for line in wrong {
        assert!(Cli::read(words_of(line)).is_err(), "{line} was accepted");
    }
}

#[test]
fn connection_options_stand_before_or_after_the_command() {
    for line in ["lockkeeper --context a status --json", "lockkeeper status --json --context a"] {
        let cli = Cli::read(words_of(line)).unwrap();
        assert_eq!(cli.place.context.as_deref(), Some("a"));
    }
}

#[test]
fn a_version_may_be_typed_as_apt_shows_it() {
    use clap::Parser as _;
    for command in ["check", "trial", "plan", "upgrade", "rollback"] {
        let parsed = |version| {
            let more = if command == "rollback" { &["--dry-run"][..] } else { &[] };
            format!(
                "{:?}",
                Cli::try_parse_from([&["lockkeeper", command, "--to", version], more].concat()).unwrap()
            )
        };
        assert_eq!(parsed("1:1.43.9+dfsg-1~deb13u1"), parsed("1.43.9+dfsg-1-deb13u1"));
    }
    for wrong in ["shop:2.0", "1:", "~1", "1:2:3"] {
        assert_eq!(super::target_version(wrong).unwrap_err().found, wrong);
    }
}
