//! A single agent is killed, or its host loses power, at every place of a rollout. It ends without an operator.

use lockkeeper_chaos::{
    fault::Victim,
    plot::{Moment, Plot, Side},
    pool::play_each,
    report::Report,
    run::{Ask, run},
    tier::Tier,
};

fn play(plot: Plot) -> Report {
    let ask = Ask { seed: 1, plot, tier: Tier::Light, single_host: true, ..Ask::default() };
    std::thread::spawn(move || run(ask).0).join().expect("the simulation ends")
}

#[test]
fn it_upgrades_or_rolls_back_by_itself() {
    let quiet = play(Plot::Quiet);
    assert!(quiet.is_good() && quiet.is_completed(), "{quiet:?}");
    let at_entry = (quiet.first_entry..quiet.last_entry).flat_map(|index| {
        [Plot::KillAtIndex(index, Victim::Leader), Plot::PowerAtIndex(index, Victim::Leader)]
    });
    let at_effect = (1..=quiet.effects)
        .flat_map(|number| [(number, Side::Before), (number, Side::After)])
        .flat_map(|(number, side)| [Plot::KillAtEffect(number, side), Plot::PowerAtEffect(number, side)]);
    let migrating = Moment::ALL.into_iter().flat_map(|at| [Plot::KillUpgrader(at), Plot::PowerUpgrader(at)]);
    let wrong = |plot| {
        let Report { outcome, differences, broken, stuck, faults, .. } = play(plot);
        let ended = matches!(outcome.as_deref(), Some("Completed" | "Aborted" | "Restored"));
        (!ended || faults.is_empty() || !differences.is_empty() || !broken.is_empty() || stuck.is_some())
            .then(|| format!("{plot:?}: {faults:?} {outcome:?} {differences:?} {broken:?} {stuck:?}"))
    };
    let found = play_each(at_entry.chain(at_effect).chain(migrating), wrong, |_| false);
    let found: Vec<String> = found.into_iter().flatten().collect();
    // The simulation's panic hook prints nothing.
    println!("{found:#?}");
    assert!(found.is_empty());
}
