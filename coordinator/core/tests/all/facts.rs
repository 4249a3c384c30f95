//! `coordinator/core/tests/all/facts.md` is held to the steps of the built-in profiles, in both directions, and to the tests that it names.

use lockkeeper_core::{
    plan::ActionKind,
    profile::{BUILT_IN, read_profile},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, mem,
    path::Path,
    sync::LazyLock,
};

/// The letter of a product's facts, how many there are, and its profile.
const PRODUCTS: [(&str, usize, &str); 4] = [
    ("A", 52, "alfresco-v2.toml"),
    ("F", 29, "profisee-v2.toml"),
    ("P", 44, "prysm-chc-v2.toml"),
    ("U", 44, "uwm-v2.toml"),
];
/// Facts that no step stands for. Why that is so stands at the top of the page.
const IN_NO_STEP: [&str; 11] =
    ["A-39", "A-40", "A-41", "A-42", "P-01", "P-02", "U-09", "U-10", "U-11", "U-12", "U-13"];

/// The page. `INSTA_UPDATE=always` first rewrites its last column.
static PAGE: LazyLock<String> = LazyLock::new(|| {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/all/facts.md");
    let text = fs::read_to_string(&path).unwrap();
    if std::env::var("INSTA_UPDATE").is_ok_and(|word| word == "always") {
        let text = with_steps(&text);
        fs::write(&path, &text).unwrap();
        return text;
    }
    text
});

/// Fact -> the steps that name it: stage, number in the stage, kind.
fn steps() -> BTreeMap<String, Vec<(String, usize, ActionKind)>> {
    let mut steps: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for (file, text) in
        BUILT_IN.into_iter().filter(|(file, _)| PRODUCTS.iter().any(|(.., current)| current == file))
    {
        let profile = read_profile(file, text).unwrap_or_else(|r| panic!("{r}"));
        let ways = [("", &profile.stages), ("undo ", &profile.undo), ("restore ", &profile.restore)];
        for (way, stage) in ways.into_iter().flat_map(|(way, stages)| stages.iter().map(move |s| (way, s))) {
            for (at, step) in stage.steps.iter().enumerate() {
                for fact in &step.facts {
                    let place = (format!("{way}{}", stage.name), at + 1, step.kind);
                    steps.entry(fact.clone()).or_default().push(place);
                }
            }
        }
    }
    steps
}

/// The page with its last column as the profiles have it, whether or not it had one.
fn with_steps(page: &str) -> String {
    let steps = steps();
    let (facts, mistakes) = page.split_once("\n## The mistakes").unwrap();
    let row = |line: &str| {
        if !line.starts_with("| ") {
            return line.to_owned();
        }
        let cells: Vec<&str> = line.trim_end_matches(" |").split(" | ").take(4).collect();
        let named = match cells[0].trim_start_matches("| ") {
            "fact" => "steps that name it (stage, number: kind)".to_owned(),
            "---" => "---".to_owned(),
            fact => steps.get(fact).map_or("-".to_owned(), |steps| {
                let steps = steps.iter().map(|(stage, number, kind)| format!("{stage} {number}: {kind}"));
                steps.collect::<Vec<_>>().join(", ")
            }),
        };
        format!("{} | {named} |", cells.join(" | "))
    };
    let facts: Vec<String> = facts.split('\n').map(row).collect();
    format!("{}\n## The mistakes{mistakes}", facts.join("\n"))
}

/// The cells of all rows whose id begins with this letter.
fn rows(letter: &str) -> Vec<Vec<&'static str>> {
    let id = format!("| {letter}-");
    let rows = PAGE.lines().filter(|line| line.starts_with(&id));
    rows.map(|row| row.trim_start_matches("| ").trim_end_matches(" |").split(" | ").collect()).collect()
}

/// Names of all test functions there are. What merely helps a test is none.
fn tests() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut folders = ["coordinator", "node-agent", "chaos", "tests"].map(|part| root.join(part)).to_vec();
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|kind| kind == "rs") {
                let mut marked = false;
                for line in fs::read_to_string(path).unwrap().lines().map(str::trim_start) {
                    if line.starts_with("#[test]") || line.starts_with("#[tokio::test") {
                        marked = true;
                    } else if let Some(function) = line.trim_start_matches("async ").strip_prefix("fn ")
                        && mem::take(&mut marked)
                    {
                        names.extend(function.split('(').next().map(str::to_owned));
                    }
                }
            }
        }
    }
    names
}

#[test]
fn the_steps_that_name_a_fact_stand_in_its_row() {
    assert!(
        *PAGE == with_steps(&PAGE),
        "coordinator/core/tests/all/facts.md is not current: INSTA_UPDATE=always tests/quick core/all facts"
    );
    for fact in steps().keys() {
        assert!(
            PAGE.contains(&format!("\n| {fact} | ")),
            "a profile names {fact}, and there is no such fact"
        );
    }
    // Whoever rewrites the column does not lose a fact's last step by that.
    let rows: Vec<Vec<&str>> = PRODUCTS.iter().flat_map(|(letter, ..)| rows(letter)).collect();
    let in_none: Vec<&str> = rows.iter().filter(|row| row[4] == "-").map(|row| row[0]).collect();
    assert_eq!(in_none, IN_NO_STEP);
}

/// "Kept by" is written by people: a stage or kind of step in code style there must be among the steps that name the fact, and what
/// looks like a parameter must be in the profile.
#[test]
fn a_row_rests_on_no_step_that_does_not_name_its_fact() {
    let steps = steps();
    let stages: BTreeSet<&str> = steps.values().flatten().map(|(stage, ..)| stage.as_str()).collect();
    let kinds = ActionKind::ALL.map(|kind| kind.to_string());
    for (letter, _, file) in PRODUCTS {
        let (_, profile) = BUILT_IN.into_iter().find(|(name, _)| *name == file).unwrap();
        for row in rows(letter) {
            for word in row[2].split('`').skip(1).step_by(2) {
                if stages.contains(word) || kinds.iter().any(|kind| kind == word) {
                    let mut named = steps.get(row[0]).into_iter().flatten();
                    let names = named.any(|(stage, _, kind)| stage == word || kind.to_string() == word);
                    assert!(names, "{}: no step of {word} in {file} names it", row[0]);
                }
                let parameter = word.contains('.') && !word.contains([' ', '/']);
                assert!(!parameter || profile.contains(word), "{}: {file} knows no {word}", row[0]);
            }
        }
    }
}

/// A fact that no test stands for would be a promise, unless its row says where it deviates. A mistake has a control as well.
#[test]
fn every_fact_has_a_test_that_exists() {
    let tests = tests();
    let facts = PRODUCTS.map(|(letter, facts, _)| (letter, facts, 3_usize..4));
    for (letter, facts, cells) in facts.into_iter().chain([("M", 16, 3..5)]) {
        let rows = rows(letter);
        for (number, row) in rows.iter().enumerate() {
            assert_eq!(row[0], format!("{letter}-{:02}", number + 1), "every fact once, in its order");
            for test in row[cells.clone()].iter().flat_map(|cell| cell.split(", ")) {
                if test == "not shown" && row[2].contains("Deviates: ") {
                    continue;
                }
                assert!(tests.contains(test.trim_matches('`')), "{}: {test} is no test", row[0]);
            }
        }
        assert_eq!(rows.len(), facts, "{letter}");
    }
}
