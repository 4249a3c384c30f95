//! Releases on a real file system: one hash for equal trees, another for any difference, and nothing overwritten.

use super::support::{carry_out, give_away, host, owner, work};
use lockkeeper_adapters::{
    files::tree::{release_files, release_hash, tree_hash},
    release::directories::stage::Staged,
};
use lockkeeper_agent::host::{Host, Precheck, Work};
use lockkeeper_core::{
    observe::first_difference,
    plan::{
        Action,
        action::{StageRelease, SwitchRelease},
    },
    version::Version,
};
use proptest::prelude::*;
use rustix::fs::XattrFlags;
use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt, symlink},
    path::Path,
};

#[derive(Debug, Clone, PartialEq)]
enum Entry {
    Directory,
    File(Vec<u8>, bool),
    Link(String),
}

/// A tree by path; parents are made as needed.
type Tree = BTreeMap<String, Entry>;

fn build(root: &Path, tree: &Tree) {
    for (path, entry) in tree {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        match entry {
            Entry::Directory => fs::create_dir_all(&path).unwrap(),
            Entry::File(content, executable) => {
                fs::write(&path, content).unwrap();
                fs::set_permissions(
                    &path,
                    PermissionsExt::from_mode(if *executable { 0o755 } else { 0o640 }),
                )
                .unwrap();
            }
            Entry::Link(target) => symlink(target, &path).unwrap(),
        }
    }
}

fn entry() -> impl Strategy<Value = Entry> {
    prop_oneof![
        Just(Entry::Directory),
        (prop::collection::vec(any::<u8>(), 0..40), any::<bool>()).prop_map(|(c, x)| Entry::File(c, x)),
        "[a-z]{1,3}".prop_map(Entry::Link),
    ]
}

/// Directories have upper-case names and leaves lower-case ones, so that no leaf is in the way.
fn tree() -> impl Strategy<Value = Tree> {
    prop::collection::btree_map("([A-C]/){0,2}[a-d]{1,2}", entry(), 1..8)
}

fn hash_of(tree: &Tree) -> String {
    let root = tempfile::tempdir().unwrap();
    build(root.path(), tree);
    tree_hash(root.path()).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn equal_trees_and_only_those_have_one_hash(a in tree(), b in tree()) {
        prop_assert_eq!(hash_of(&a), hash_of(&a));
        prop_assert_eq!(hash_of(&a) == hash_of(&b), a == b);
    }

    #[test]
    fn any_single_change_shows(tree in tree(), which in any::<prop::sample::Index>(), flip in any::<prop::sample::Index>()) {
        let name = tree.keys().nth(which.index(tree.len())).unwrap().clone();
        let mut changed = tree.clone();
        match changed.get_mut(&name).unwrap() {
            Entry::File(content, executable) if content.is_empty() => *executable = !*executable,
            Entry::File(content, _) => {
                let at = flip.index(content.len());
                content[at] ^= 1;
            }
            Entry::Link(target) => target.push('x'),
            directory @ Entry::Directory => *directory = Entry::File(Vec::new(), false),
        }
        prop_assert_ne!(hash_of(&tree), hash_of(&changed));
        let mut renamed = tree.clone();
        let entry = renamed.remove(&name).unwrap();
        renamed.insert(format!("{name}z"), entry);
        prop_assert_ne!(hash_of(&tree), hash_of(&renamed));
    }

    #[test]
    fn a_staged_copy_is_the_same_tree(tree in tree()) {
        let root = tempfile::tempdir().unwrap();
        let (source, target) = (root.path().join("source"), root.path().join("releases/2.0"));
        build(&source, &tree);
        lockkeeper_adapters::release::directories::stage::stage(&step(&source, &target, "")).unwrap();
        prop_assert_eq!(tree_hash(&source).unwrap(), tree_hash(&target).unwrap());
    }
}

fn step(source: &Path, target: &Path, tree: &str) -> StageRelease {
    StageRelease {
        source: source.display().to_string(),
        directory: target.display().to_string(),
        version: Version::new("2.0").unwrap(),
        tree: tree.to_owned(),
        own: Vec::new(),
        release: None,
        assembly: None,
    }
}

fn release(root: &Path) -> Tree {
    let tree = Tree::from([
        ("bin/app".to_owned(), Entry::File(b"#!/bin/sh\n".to_vec(), true)),
        ("lib/empty".to_owned(), Entry::Directory),
        ("lib/current".to_owned(), Entry::Link("empty".to_owned())),
    ]);
    build(root, &tree);
    tree
}

#[tokio::test]
async fn a_release_is_staged_once_and_compared_afterwards() {
    let root = tempfile::tempdir().unwrap();
    let (source, target) = (root.path().join("source"), root.path().join("opt/2.0"));
    release(&source);
    for inside in ["lib", "lib/empty", "bin/app"] {
        give_away(&source.join(inside));
    }
    // A group's directory, and a program that may open port 443 (as far as these tests may give such a right).
    fs::set_permissions(source.join("lib"), PermissionsExt::from_mode(0o2775)).unwrap();
    let net_bind_service = [1, 0, 0, 2, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    let name = "security.capability";
    let _if_root =
        rustix::fs::lsetxattr(source.join("bin/app"), name, &net_bind_service, XattrFlags::empty());
    let hash = release_hash(&source, &[]).unwrap();
    let host = host(root.path());
    let work = work(Action::StageRelease(step(&source, &target, &hash)));
    assert_eq!(host.precheck(&work).await, Precheck::Ready { captured: String::new() });
    let done = carry_out(&host, &work).await.unwrap();
    assert!(done.evidence.contains(&hash), "{done:?}");
    assert_eq!(fs::metadata(target.join("bin/app")).unwrap().permissions().mode() & 0o777, 0o755);
    for inside in ["", "bin", "bin/app", "lib", "lib/empty", "lib/current"] {
        let of = |root: &Path| {
            let (path, mut rights) = (root.join(inside), [0; 64]);
            let length = rustix::fs::lgetxattr(&path, name, &mut rights[..]).unwrap_or(0);
            (owner(&path), fs::symlink_metadata(&path).unwrap().mode(), rights[..length].to_vec())
        };
        assert_eq!(of(&target), of(&source), "{inside:?}");
    }
    assert!(matches!(host.precheck(&work).await, Precheck::AlreadyDone(_)));
    // Staged by the operator, only compared.
    let compare = |target: &Path| Work {
        action: Action::StageRelease(StageRelease { source: String::new(), ..step(&source, target, &hash) }),
        ..work.clone()
    };
    assert!(matches!(host.precheck(&compare(&target)).await, Precheck::AlreadyDone(_)));
    let link = root.path().join("on-another-disk");
    symlink(&target, &link).unwrap();
    assert!(matches!(host.precheck(&compare(&link)).await, Precheck::AlreadyDone(_)));
    // One byte somewhere, and nothing is touched.
    fs::write(target.join("lib/empty/stale.jar"), "x").unwrap();
    assert!(matches!(host.precheck(&work).await, Precheck::Mismatch { .. }));
    assert_eq!(host.perform(&work, &|_| {}).await.unwrap_err().code, "LK5302");
    assert!(target.join("lib/empty/stale.jar").exists());
}

/// One member has tried the release, or was the first to start it, and then the rollout went back. The next plan must not refuse it.
#[test]
fn what_a_server_writes_into_its_installation_is_no_part_of_the_release() {
    let root = tempfile::tempdir().unwrap();
    let put = |file: &str, text: &str| {
        let file = root.path().join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    };
    let hash = || release_hash(root.path(), &[]).unwrap();
    put("server/webapps/app.war", "1");
    put("server/webapps/app/META-INF/war-tracker", "");
    // Unpacked by a person or an installer: what runs is the directory.
    put("server/webapps/theirs.war", "1");
    let mut last = hash();
    for written in ["logs/server.out", "work/host/app/a.class", "temp/upload", "webapps/app/index.jsp"] {
        put(&format!("server/{written}"), "written");
        assert_eq!(hash(), last, "{written}");
    }
    fs::create_dir_all(root.path().join("server/conf/host")).unwrap();
    assert_eq!(hash(), last, "an empty directory");
    for code in [
        "server/webapps/app.war",
        "server/webapps/theirs/WEB-INF/lib/a.jar",
        "server/webapps/other/index.jsp",
        "lib/temp/a.jar",
        "logs",
    ] {
        put(code, "2");
        assert_ne!(hash(), last, "{code}");
        last = hash();
    }
}

/// Python writes its byte code beside the sources when a release is tried. A plan that was made when that counted is still kept.
#[test]
fn byte_code_is_no_part_of_a_release_and_an_older_hash_of_it_holds() {
    let root = tempfile::tempdir().unwrap();
    let release = root.path().join("opt/2.0");
    let put = |file: &str, text: &str| {
        fs::create_dir_all(release.join(file).parent().unwrap()).unwrap();
        fs::write(release.join(file), text).unwrap();
    };
    put("lib/app.py", "1");
    let hash = || release_hash(&release, &[]).unwrap();
    let clean = hash();
    // The hash of this very file, as agents of earlier builds make it.
    assert_eq!(clean, "1516ef91146aaa9fbf69d1bbc30deafc694213f7a58541151914a8a2af6fdf1a");
    put("lib/__pycache__/app.cpython-311.pyc", "1");
    assert_eq!(hash(), clean);
    let older = "2c94bca606bc9876abc25f53713fd8264f0487560c1d521abde781a8086e5c2a";
    for (tree, staged) in [(clean.as_str(), true), (older, true), (&"0".repeat(64), false)] {
        let staged_by_hand = StageRelease { source: String::new(), ..step(&release, &release, tree) };
        let seen = lockkeeper_adapters::release::directories::stage::look(&staged_by_hand).unwrap();
        assert_eq!(matches!(seen, Staged::Same(_)), staged, "{tree}: {seen:?}");
    }
    put("lib/__pycache__.py", "a module");
    assert_ne!(hash(), clean);
}

/// Sticky sessions need a `jvmRoute` of each member's own in a file that is otherwise the release's.
#[test]
fn what_each_member_has_for_itself_is_not_compared() {
    let root = tempfile::tempdir().unwrap();
    let members = ["n1", "n2"].map(|member| {
        let release = root.path().join(member);
        fs::create_dir_all(release.join("conf")).unwrap();
        fs::write(release.join("conf/server.xml"), member).unwrap();
        fs::write(release.join("conf/web.xml"), "the same").unwrap();
        release
    });
    let own = ["conf/server.xml".to_owned()];
    let [one, other] = members.each_ref().map(|release| release_hash(release, &own).unwrap());
    assert_eq!(one, other);
    let files = || members.each_ref().map(|release| release_files(release, &[]).unwrap());
    let [one, other] = files();
    assert_eq!(first_difference(&one, &other), Some("conf/server.xml"));
    fs::write(members[1].join("a.jar"), "").unwrap();
    let [one, other] = files();
    assert_eq!(first_difference(&one, &other), Some("a.jar"), "only one has it");
    assert_eq!(first_difference(&one, &one), None);
}

#[tokio::test]
async fn a_copy_that_is_not_what_the_plan_says_is_not_staged() {
    let root = tempfile::tempdir().unwrap();
    let (source, target) = (root.path().join("source"), root.path().join("opt/2.0"));
    release(&source);
    let host = host(root.path());
    let work = work(Action::StageRelease(step(&source, &target, &"0".repeat(64))));
    assert_eq!(host.perform(&work, &|_| {}).await.unwrap_err().code, "LK5303");
    assert!(!target.exists());
    let left: Vec<_> = fs::read_dir(root.path().join("opt")).unwrap().collect();
    assert!(left.is_empty(), "{left:?}");
}

#[tokio::test]
async fn what_an_earlier_life_left_half_copied_is_swept() {
    let root = tempfile::tempdir().unwrap();
    let (source, target) = (root.path().join("source"), root.path().join("opt/2.0"));
    release(&source);
    // A process id that is not in use: the kernel's highest is below.
    let rest = root.path().join("opt/.lockkeeper-staging.2.0.4194304999");
    fs::create_dir_all(rest.join("half")).unwrap();
    fs::create_dir_all(&target).unwrap();
    let work = work(Action::StageRelease(step(&source, &target, "")));
    carry_out(&host(root.path()), &work).await.unwrap();
    assert!(!rest.exists());
}

#[tokio::test]
async fn switching_captures_the_old_target_and_gives_it_back() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    for version in ["1.0", "2.0"] {
        fs::create_dir(root.path().join(version)).unwrap();
    }
    let link = root.path().join("current");
    symlink("1.0", &link).unwrap();
    let new = root.path().join("2.0").display().to_string();
    let switch = SwitchRelease {
        data: Vec::new(),
        link: link.display().to_string(),
        directory: new.clone(),
        version: Version::new("2.0").unwrap(),
        release: None,
    };
    let forward = work(Action::SwitchRelease(switch.clone()));
    assert_eq!(host.precheck(&forward).await, Precheck::Ready { captured: "1.0".into() });
    let done = carry_out(&host, &forward).await.unwrap();
    assert!(done.evidence.contains("-> 1.0") && done.evidence.contains(&new), "{done:?}");
    assert_eq!(done.read_back, None);
    assert!(matches!(host.precheck(&forward).await, Precheck::AlreadyDone(_)));
    let back =
        Work { captured: Some("1.0".into()), attempt: lockkeeper_core::ids::Attempt(2), ..forward.clone() };
    let done = carry_out(&host, &back).await.unwrap();
    assert_eq!(done.read_back.as_deref(), Some("1.0"), "word for word as it was");
    assert_eq!(fs::read_link(&link).unwrap().to_str(), Some("1.0"));
    // There was none before.
    let back =
        Work { captured: Some(String::new()), attempt: lockkeeper_core::ids::Attempt(3), ..forward.clone() };
    assert_eq!(carry_out(&host, &back).await.unwrap().read_back.as_deref(), Some(""));
    assert!(!link.exists());
    // Deleted since: a link that leads nowhere is no release.
    symlink("2.0", &link).unwrap();
    assert!(matches!(host.precheck(&forward).await, Precheck::AlreadyDone(_)));
    fs::remove_dir(root.path().join("2.0")).unwrap();
    assert!(matches!(host.precheck(&forward).await, Precheck::Mismatch { .. }));
}

/// A patch tool, a person, or the new release through a link: whoever goes back to it reads that.
#[tokio::test]
async fn a_release_that_was_changed_out_of_use_is_told_in_a_rollback() {
    let root = tempfile::tempdir().unwrap();
    let old = root.path().join("opt/1.0");
    release(&old);
    fs::create_dir_all(root.path().join("opt/2.0")).unwrap();
    let link = root.path().join("opt/current");
    symlink("1.0", &link).unwrap();
    let host = host(root.path());
    let switch = |version: &str, step| {
        let switch = SwitchRelease {
            data: Vec::new(),
            link: link.display().to_string(),
            directory: root.path().join("opt").join(version).display().to_string(),
            version: Version::new(version).unwrap(),
            release: None,
        };
        let captured = (version == "1.0").then(|| "1.0".to_owned());
        Work { step: lockkeeper_core::ids::StepId(step), captured, ..work(Action::SwitchRelease(switch)) }
    };
    carry_out(&host, &switch("2.0", 1)).await.unwrap();
    let back = carry_out(&host, &switch("1.0", 2)).await.unwrap().evidence;
    assert!(back.contains("1.0: nothing in it was changed"), "{back}");
    carry_out(&host, &switch("2.0", 3)).await.unwrap();
    let moment = |path: &Path| {
        let meta = fs::symlink_metadata(path).unwrap();
        (meta.ctime(), meta.ctime_nsec())
    };
    // File systems count in some milliseconds.
    while moment(&old.join("bin/app")) <= moment(&link) {
        fs::write(old.join("bin/app"), "patched").unwrap();
    }
    let back = carry_out(&host, &switch("1.0", 4)).await.unwrap().evidence;
    assert!(back.contains("1 of its entries were changed") && back.contains("bin/app"), "{back}");
}

#[test]
fn a_list_of_files_that_is_too_large_to_send_is_left_out() {
    let root = tempfile::tempdir().unwrap();
    let deep = root.path().join(vec!["x".repeat(200); 15].join("/"));
    fs::create_dir_all(&deep).unwrap();
    for (files, listed) in [(10, 10), (3000, 0)] {
        (0..files).for_each(|number| fs::write(deep.join(number.to_string()), "").unwrap());
        assert_eq!(lockkeeper_adapters::files::tree::release_files(root.path(), &[]).unwrap().len(), listed);
    }
}
