use super::*;

fn inventory(content: &[&str], unclassified: &[(&str, &str, &str)]) -> Inventory {
    let mut all = Inventory::default();
    content.iter().for_each(|line| all.add_content("column", (*line).to_owned()));
    unclassified
        .iter()
        .for_each(|(object, name, value)| all.add_unclassified("column", object, name, (*value).to_owned()));
    all
}

fn open(verdict: InventoryVerdict) -> Vec<String> {
    let InventoryVerdict::Unclassified(differences) = verdict else { panic!("{verdict:?}") };
    differences.iter().map(PropertyDifference::entry).collect()
}

#[test]
fn no_entry_accepts_a_difference_of_content() {
    let live = inventory(&["a", "a", "b"], &[]);
    let everything =
        ["column *: a", "column a: a", "column: only live: a", "column *: definition"].map(str::to_owned);
    for copy in [&["a", "b"][..], &["a", "b", "b"], &["a", "a", "b", "c"]] {
        assert!(
            matches!(live.compare(&inventory(copy, &[]), &everything), InventoryVerdict::Differs(_)),
            "{copy:?}"
        );
    }
    assert_eq!(live.compare(&inventory(&["b", "a", "a"], &[]), &[]), InventoryVerdict::Same(Vec::new()));
}

#[test]
fn an_entry_accepts_one_property_of_one_object_or_of_all() {
    let live = inventory(&[], &[("t.a", "option x", "1"), ("t.b", "option x", "1")]);
    let copy = inventory(&[], &[("t.a", "option x", "2"), ("t.a", "option y", "2")]);
    let entries = open(live.compare(&copy, &[]));
    assert_eq!(entries, ["column t.a: option x", "column t.b: option x", "column t.a: option y"]);
    assert!(entries.iter().all(|entry| names_a_difference(entry)));
    assert_eq!(open(live.compare(&copy, &entries[..1])), entries[1..]);
    assert_eq!(open(live.compare(&copy, &["column *: option x".to_owned()])), entries[2..]);
    assert!(matches!(live.compare(&copy, &entries), InventoryVerdict::Same(accepted) if accepted.len() == 3));
}

#[test]
fn an_accepted_definition_accepts_no_other_change_of_it() {
    let [live, copy, damaged] =
        ["a > 0", "(a > 0)", "a > 1"].map(|text| inventory(&[], &[("t.a", DEFINITION, text)]));
    let entries = open(live.compare(&copy, &[]));
    assert!(matches!(live.compare(&copy, &entries), InventoryVerdict::Same(_)));
    assert_ne!(open(live.compare(&damaged, &entries)), entries);
}

#[test]
fn a_fingerprint_says_how_to_take_it_again() {
    let of = |x, y| inventory(&["a"], &[("t.a", "option x", x), ("t.a", DEFINITION, y)]);
    for entry in ["column t.a: option x", "column *: option x", "column t.a: option x #0123abcd"] {
        let taken = Fingerprinter::accepting(&[entry.to_owned()]).take(&of("1", "1"), "rows");
        let again = Fingerprinter::of(&format!("values {taken}")).unwrap();
        assert_eq!(again.take(&of("2", "1"), "rows"), taken);
        assert_ne!(again.take(&of("1", "2"), "rows"), taken);
        assert_ne!(again.take(&of("1", "1"), "other rows"), taken);
    }
    let whole = Fingerprinter::default();
    assert_ne!(whole.take(&of("1", "1"), ""), whole.take(&of("2", "1"), ""));
    for earlier in ["", "0123456789abcdef0123456789abcdef", "files 0123", "values 0123"] {
        assert_eq!(Fingerprinter::of(earlier), None);
    }
}
