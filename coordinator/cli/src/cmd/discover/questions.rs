//! Asks a person about each value that is guessed or missing.

use crate::{error::CliError, out, render::visible};
use lockkeeper_discover::{Basis, Proposal, Value};

fn question(value: &Value) -> String {
    let (key, source) = (&value.key, visible::line(&value.source));
    let offer = match (&value.gap, value.basis) {
        (Some(gap), _) => {
            format!("example: {}\n  Type it, or press Enter to fill it in later.", visible::line(gap))
        }
        (None, Basis::Guessed) => {
            format!(
                "guess: {}\n  Press Enter to accept it, type another value, or - for none.",
                visible::line(&value.value)
            )
        }
        (None, _) => format!(
            "example: {}\n  Type the value, or press Enter to fill it in later.",
            visible::line(&value.value)
        ),
    };
    format!("\n{key}: {source}\n  {offer}")
}

/// `read` gives the next line, or none at the end of the input. What is not answered stays open in the file.
pub(super) fn ask(
    proposal: &mut Proposal,
    is_due: impl Fn(&str) -> bool,
    mut read: impl FnMut() -> Result<Option<String>, CliError>,
) -> Result<(), CliError> {
    let mut asked = Vec::new();
    loop {
        let Some(value) = proposal
            .values()
            .find(|value| value.missing && is_due(&value.key) && !asked.contains(&value.key))
            .cloned()
        else {
            return Ok(());
        };
        out::say(&question(&value));
        loop {
            let Some(typed) = read()? else { return Ok(()) };
            if typed.trim().is_empty() && value.basis == Basis::Missing {
                break;
            }
            match proposal.answer(&value.key, &typed) {
                Ok(()) => break,
                Err(fault) => out::say(&format!("  {}", visible::line(&fault))),
            }
        }
        asked.push(value.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_discover::{DiscoveredSite, Given, HeldSocket, SocketRole, Survey, Unit};

    #[test]
    fn enter_confirms_a_guess_and_leaves_a_gap_open() {
        let (id, words) = ("shop.service".to_owned(), vec!["/opt/shop".to_owned()]);
        let role = SocketRole::Listens(("0.0.0.0".into(), 80));
        let hosts = [Survey {
            ssh: "web".into(),
            addresses: vec![[10, 0, 0, 1].into()],
            sockets: vec![HeldSocket { role, unit: id.clone(), program: "shop".into() }],
            units: vec![Unit { id, is_loaded: true, is_active: true, words, ..Unit::default() }],
            ..Survey::default()
        }];
        let given = Given { unit: "shop.service".into(), ..Given::default() };
        let mut proposal = DiscoveredSite::new(&hosts, &given).unwrap().proposal();
        let open =
            |proposal: &Proposal, basis| proposal.values().filter(|value| value.basis == basis).count();
        let missing = open(&proposal, Basis::Missing);
        assert_eq!(open(&proposal, Basis::Guessed), 1);
        // The engine, then the instances at the second try.
        let mut typed = ["postgres\n", "[db\n", "db:5432\n"].into_iter().chain(std::iter::repeat("\n"));
        ask(&mut proposal, |_| true, || Ok(typed.next().map(str::to_owned))).unwrap();
        assert_eq!((open(&proposal, Basis::Guessed), open(&proposal, Basis::Missing)), (0, missing - 2));
        assert!(proposal.cluster_file().contains("\ninstances = [\"db:5432\"] "));
        ask(&mut proposal, |_| true, || Ok(None)).unwrap();
    }
}
