//! Passes over trees that change between them and while they run. What the copy must be is said by `diff` and `find`.

use super::*;
use crate::files::tree::tree_hash;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::{
    os::unix::{
        fs::{PermissionsExt as _, symlink},
        net::UnixListener,
    },
    process::Command,
};

static NEVER: AtomicBool = AtomicBool::new(false);

struct Store {
    _directory: tempfile::TempDir,
    from: PathBuf,
    to: PathBuf,
}

impl Store {
    /// So many files in seven directories.
    fn with(files: usize) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (from, to) = (directory.path().join("old"), directory.path().join("new"));
        let store = Self { _directory: directory, from, to };
        (0..files).for_each(|n| store.put(&format!("{}/{n}.bin", n % 7), &format!("file {n}")));
        store
    }

    fn put(&self, name: &str, text: &str) {
        let path = self.from.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn mirror(&self) -> Mirror<'_> {
        Mirror::new(&self.from, &self.to, &NEVER)
    }

    /// A pass at a time when all files are old enough for their stamps to count.
    fn pass(&self, original: Original) -> Result<Pass, Failure> {
        let pass =
            self.mirror().pass(original, "set-1", &self.to.with_extension("none"), seal::now() + 3_600);
        next_tick(&self.to.with_extension("tick"));
        pass
    }

    /// The last pass, and that the copy is the original then.
    fn finish(&self) -> Tally {
        let pass = self.pass(Original::AtRest).unwrap();
        let copy = self.mirror().files();
        let diff =
            Command::new("diff").args(["-r", "--no-dereference"]).args([&self.from, &copy]).output().unwrap();
        assert!(diff.status.success(), "{}", String::from_utf8_lossy(&diff.stdout));
        assert_eq!(listing(&self.from), listing(&copy));
        assert_eq!(pass.seal.tree, tree_hash(&self.from).unwrap());
        pass.tally
    }
}

/// Waits until the file system's clock has moved on, as it has between real passes.
fn next_tick(probe: &Path) {
    let touched = || fs::write(probe, "x").and_then(|()| fs::metadata(probe)?.modified()).unwrap();
    let first = touched();
    while touched() == first {}
}

fn listing(root: &Path) -> BTreeSet<String> {
    let found = Command::new("find").arg(root).args(["-printf", "%P %y %m %U %G %l\n"]).output().unwrap();
    String::from_utf8(found.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn the_last_pass_copies_only_what_changed() {
    let store = Store::with(600);
    assert_eq!(store.pass(Original::InUse).unwrap().tally.copied, 600);
    assert!(!store.to.exists());
    // As long as before, and with the old time, as a tool that restores files leaves it.
    let changed = store.from.join("3/3.bin");
    let modified = fs::metadata(&changed).unwrap().modified().unwrap();
    store.put("3/3.bin", "FILE 3");
    File::options().write(true).open(&changed).unwrap().set_modified(modified).unwrap();
    store.put("new/1.bin", "new");
    fs::set_permissions(store.from.join("4/4.bin"), fs::Permissions::from_mode(0o750)).unwrap();
    fs::remove_file(store.from.join("5/5.bin")).unwrap();
    assert_eq!(store.finish(), Tally { copied: 3, bytes: 15, kept: 597, left: 0 });
}

#[test]
fn a_file_that_is_too_young_for_its_stamp_is_copied_again() {
    let store = Store::with(5);
    store.mirror().pass(Original::InUse, "set-1", &store.to, seal::now()).unwrap();
    assert_eq!(store.finish().copied, 5);
}

#[test]
fn a_copy_that_was_changed_or_lost_is_made_again() {
    let store = Store::with(20);
    store.pass(Original::InUse).unwrap();
    let copy = store.mirror().files();
    fs::write(copy.join("1/1.bin"), "FILE 1").unwrap();
    fs::remove_file(copy.join("2/2.bin")).unwrap();
    fs::write(copy.join("stray"), "").unwrap();
    assert_eq!(store.finish().copied, 2);
}

#[test]
fn a_pass_that_broke_off_is_gone_on_with() {
    let store = Store::with(3 * BATCH);
    // The walk meets it last, and no pass at rest takes it.
    let socket = store.from.join("z.socket");
    drop(UnixListener::bind(&socket).unwrap());
    assert!(store.pass(Original::AtRest).is_err_and(|failure| failure.text.contains("z.socket")));
    fs::remove_file(socket).unwrap();
    let home = store.mirror().home;
    let seal = home.join(names(&home).unwrap().last().unwrap());
    let whole = fs::read(&seal).unwrap();
    fs::write(&seal, &whole[..whole.len() - 9]).unwrap();
    assert_eq!(store.finish().copied, 1, "only the file whose line was cut");
    assert_eq!(names(&home).unwrap().len(), 3, "the files, their owner and the last seal");
}

#[test]
fn whoever_waits_no_longer_ends_the_pass() {
    let store = Store::with(5);
    let stop = AtomicBool::new(true);
    let pass = Mirror::new(&store.from, &store.to, &stop).pass(Original::InUse, "set-1", &store.to, 0);
    assert!(pass.is_err_and(|failure| failure.text.contains("interrupted")));
    assert_eq!(store.finish().copied, 5);
}

#[test]
fn whose_copy_was_taken_over_touches_it_no_more() {
    let store = Store::with(5);
    let cut_off = store.mirror();
    let pass = || cut_off.pass(Original::InUse, "set-1", &store.to, seal::now());
    pass().unwrap();
    store.finish();
    assert!(pass().is_err_and(|failure| failure.text.contains("another agent has taken")));
    assert!(cut_off.remove().is_err(), "as when it finds no room");
    assert_eq!(store.finish().copied, 0);
}

#[test]
fn no_disk_is_filled_while_users_work() {
    let store = Store::with(1);
    // It takes no room itself.
    let (free, _) = space::room(&store.from).unwrap();
    File::create(store.from.join("large")).unwrap().set_len(2 * free).unwrap();
    assert!(store.pass(Original::InUse).is_err_and(|failure| failure.code == "LK5305"));
    assert!(!store.mirror().files().join("large").exists());
}

#[test]
fn a_link_that_takes_a_directorys_place_leads_nothing_elsewhere() {
    let store = Store::with(3);
    let elsewhere = store.to.with_extension("elsewhere");
    fs::create_dir(&elsewhere).unwrap();
    symlink(&elsewhere, store.from.join("place")).unwrap();
    store.pass(Original::InUse).unwrap();
    fs::remove_file(store.from.join("place")).unwrap();
    store.put("place/a.bin", "inside");
    store.finish();
    assert!(names(&elsewhere).unwrap().is_empty());
}

/// One act of a user's on one of few names, so that files, links and directories take each other's places.
fn scramble(root: &Path, dice: &mut StdRng) {
    let mut path = root.to_owned();
    (0..dice.random_range(1..4))
        .for_each(|_| path.push(["a", "a-b", "b", "\u{e4}"][dice.random_range(0..4)]));
    // Below a file most of these fail, and change nothing.
    let _refused = match dice.random_range(0..7) {
        0 => fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path)),
        1 | 2 => fs::create_dir_all(&path),
        3 => symlink("/nowhere/at/all", &path),
        4 => fs::rename(&path, root.join("moved")),
        _ => fs::write(&path, dice.random::<[u8; 16]>()),
    };
}

#[test]
fn whatever_users_do_meanwhile_the_copy_is_the_original_in_the_end() {
    for seed in 0..12 {
        let store = Store::with(10);
        let mut dice = StdRng::seed_from_u64(seed);
        let over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !over.load(Ordering::Relaxed) {
                    scramble(&store.from, &mut dice);
                }
            });
            // By the real clock: these files change within one tick of the file system's.
            let pass = || store.mirror().pass(Original::InUse, "set-1", &store.to, seal::now()).map(drop);
            let passes: Result<Vec<()>, _> = (0..3).map(|_| pass()).collect();
            over.store(true, Ordering::Relaxed);
            passes.unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
        });
        store.finish();
    }
}
