//! Decides what a rollback does with each configuration file and each edited file.

use super::snapshot::Snapshot;
use std::collections::BTreeSet;

#[derive(Default)]
pub(super) struct Restoration {
    /// What the files are to be. Others are left to the package manager.
    pub target: Snapshot,
    /// Files whose present content is the site's, and has to make way.
    pub displaced: BTreeSet<String>,
}

/// Undoes what the upgrade changed, and keeps what the site has changed since. Where both did, the file that worked with the old
/// release returns. `after` lacks the paths of which it is unknown how the upgrade left them.
pub(super) fn plan(
    before: &Snapshot,
    after: &Snapshot,
    now: &Snapshot,
    edited: &BTreeSet<String>,
) -> Restoration {
    let mut plan = Restoration::default();
    for (path, now) in now {
        let (before, after) = (before.get(path), after.get(path));
        let target = if before.is_some() && before == after { Some(now) } else { before };
        let is_the_sites = after.map_or(edited.contains(path), |after| after != now);
        if is_the_sites && now.is_some() && target != Some(now) {
            plan.displaced.insert(path.clone());
        }
        plan.target.extend(target.map(|target| (path.clone(), target.clone())));
    }
    plan
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_edit_is_discarded() {
        // Before, after, now and target. `-` is no file, `?` is unknown, and capitals differ from the package.
        for (states, is_displaced) in [
            ("AbbA", false),
            ("AACC", false),
            ("AA--", false),
            ("AbCA", true),
            ("-bb-", false),
            ("-bC-", true),
            ("AbAA", false),
            ("Ab-A", false),
            ("A?bA", false),
            ("A?CA", true),
            ("??C?", true),
        ] {
            let [before, after, now, target] = [0, 1, 2, 3].map(|at| match &states[at..=at] {
                "?" => Snapshot::new(),
                state => [("/file".to_owned(), (state != "-").then(|| state.to_owned()))].into(),
            });
            let edited = now.keys().filter(|_| states.as_bytes()[2].is_ascii_uppercase()).cloned().collect();
            let found = plan(&before, &after, &now, &edited);
            assert_eq!((found.target, !found.displaced.is_empty()), (target, is_displaced), "{states}");
        }
    }
}
