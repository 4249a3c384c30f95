//! `lockkeeper doctor`.

use super::{Context, breakglass::Data, parse_visible};
use crate::{
    error::CliError,
    exit::Exit,
    offline, out,
    render::{doctor, moment::Moment},
};
use lockkeeper_adapters::facts::machine;
use lockkeeper_core::{ids::LogIndex, time::LogTime, view::Stamp};
use lockkeeper_core::{
    preflight::Looks,
    preflight::doctor::{DoctorFacts, DoctorView, diagnose, machine as of_machine},
    preflight::{Finding, FindingVerdict},
};
use lockkeeper_proto::client::operator::ViewKind;
use std::{collections::BTreeMap, path::Path};

/// Diagnose problems and suggest fixes, even if agents are down.
///
/// Checks the agents (quorum, unreachable voters, certificates), machines (identity, clock, disk space),
/// databases (connectivity, other tools' locks, unknown clients), load balancers (members left out) and any
/// halted rollout. It lists what it could not check.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// Print the diagnosis as JSON, with documented and stable keys (`docs/reference/scripting.md`).
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    data: Data,
}

const HELP: &str = "\
If no agent answers, it reads this machine's data directory (--data). Suggested commands and SQL are
printed, never run.

Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 nothing is wrong; 1 error; 2 warnings only; 3 a blocking problem, or no agent
  answered.
Example:
  lockkeeper doctor
  lockkeeper doctor --json | jq '.findings[] | select(.verdict == \"blocked\")'";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let asked = async { context.session()?.view(ViewKind::Doctor, false).await };
    let json = match asked.await {
        Ok(json) => json,
        // Which cluster is meant must be said; anything else is part of what is wrong.
        Err(error @ (CliError::Ambiguous { .. } | CliError::NoContext { .. } | CliError::NoHome)) => {
            return Err(error);
        }
        Err(error) => match args.data.directory(context)? {
            Ok(data) => {
                let view = alone(&data, &error).await;
                serde_json::to_string(&view)
                    .map_err(|e| CliError::BadAnswer { what: "doctor", reason: e.to_string() })?
            }
            Err(exit) => return Ok(exit),
        },
    };
    let view: DoctorView = parse_visible("doctor", &json)?;
    out::data(&if args.json {
        crate::render::json::pretty(&json)
    } else {
        doctor::text(&view, &Moment::system())
    })?;
    let has = |verdict| view.findings.iter().any(|finding| finding.verdict == verdict);
    Ok(match (has(FindingVerdict::Blocked), has(FindingVerdict::Warning)) {
        (true, _) => Exit::Blocked,
        (false, true) => Exit::Changes,
        (false, false) => Exit::Done,
    })
}

/// What can be said without any agent: why none answers, what this machine's data directory holds, and its room.
async fn alone(data: &Path, error: &CliError) -> DoctorView {
    let before = LogTime(Moment::system().now);
    let machine = machine::look(data.to_owned(), Vec::new()).await;
    let now = LogTime(Moment::system().now);
    let mut view = match offline::read(data) {
        Ok(left) => {
            // All it holds: of the newest entries it cannot say alone whether they were committed, and a doctor rather
            // tells too much.
            let stamp =
                Stamp { source: left.source.node, as_of: left.source.written, ..nobody(left.last.applied) };
            let looks = Looks::new();
            let sightings = BTreeMap::new();
            diagnose(DoctorFacts {
                state: &left.last,
                stamp,
                voters: &[],
                looks: &looks,
                sightings: &sightings,
                asked: (now, now),
            })
        }
        Err(why) => {
            let unseen = vec![
                format!("the group's state: {}: {why}", why.code()),
                "members, databases and balancers: no cluster file is available".to_owned(),
            ];
            DoctorView { stamp: Stamp { as_of: now.0, ..nobody(LogIndex(0)) }, findings: Vec::new(), unseen }
        }
    };
    let here = "this machine";
    if data.exists() {
        of_machine(here, &machine, (here, (before, now)), &mut view.findings, &mut view.unseen);
    }
    view.findings.extend(crate::node::outdated_guards().into_iter().map(|old| Finding {
        subject: here.to_owned(),
        verdict: FindingVerdict::Warning,
        text: old.text,
        code: old.code,
        remedy: old.remedy,
    }));
    let (subject, text, remedy) = match error {
        CliError::Expired { name, .. } => {
            ("certificate", error.to_string(), format!("lockkeeper operator renew {name}"))
        }
        _ => ("agent", format!("no agent answers: {error}"), "systemctl status lockkeeper".to_owned()),
    };
    let agent = Finding {
        subject: subject.to_owned(),
        verdict: FindingVerdict::Blocked,
        text,
        code: error.code().into_owned(),
        remedy: format!("{remedy}; lockkeeper explain {}", error.advice()),
    };
    view.findings.insert(0, agent);
    view
}

fn nobody(applied: LogIndex) -> Stamp {
    Stamp { source: String::new(), as_of: 0, applied, leader: None, term: 0, stale: true }
}
