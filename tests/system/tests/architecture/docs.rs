//! The documentation, as `tests/docs.py` checks it.

use super::root;
use std::{fs, path::Path, process::Command};

fn problems(repository: &Path) -> Vec<String> {
    let out = Command::new(root().join("tests/docs.py")).arg(repository).output().expect("it starts");
    assert_eq!(out.status.success(), out.stdout.is_empty(), "{}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).expect("text").lines().map(str::to_owned).collect()
}

#[test]
fn links_resolve_and_user_pages_use_plain_words() {
    let found = problems(&root());
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn planted_mistakes_in_pages_are_found() {
    let repository = tempfile::tempdir().unwrap();
    // Spelled through a variable, because this file is checked too.
    let docs = "docs";
    let folder = repository.path().join(docs);
    fs::create_dir_all(folder.join("internals")).unwrap();
    let index = "# A `title`\n[good](#a-title) `door`\n```\n# comment [x](y) door\n```\n\
                 [a](gone.md) [b](#comment)\nShut the door: `a_planted_test`\n";
    let source = format!("// {docs}/README.md#a-title, {docs}/gone.md\n#[test]\nfn a_planted_test() {{}}\n");
    for (name, text) in
        [("README.md", index), ("a.rs", &source), ("b.md", ""), ("internals/c.md", "door a_planted_test")]
    {
        fs::write(folder.join(name), text).unwrap();
    }
    let expected = [
        "README.md:6: broken-link: gone.md",
        "README.md:6: broken-link: #comment",
        "README.md:7: jargon: door",
        "README.md:7: test-name: a_planted_test",
        &format!("a.rs:1: missing-path: {docs}/gone.md"),
        "b.md:1: not-in-index: b.md",
    ];
    assert_eq!(problems(repository.path()), expected.map(|problem| format!("{docs}/{problem}")));
}
