//! What all steps on this host share, and the steps that need nothing more: commands, settings and copies of files.
//!
//! Each layer above adds its own steps to [`Steps`], and calls none of a higher layer.

pub(crate) mod attempt;
pub(crate) mod copy;
pub(crate) mod engines;
mod peers;
pub(crate) mod run;
pub(crate) mod setting;
mod twin;
pub(crate) mod unverified;

pub use attempt::{AttemptDir, EffectNote};
pub use peers::Question;
pub use run::BY_HAND_VARIABLE;

use crate::{
    exec::unit::{UnitFacts, Units},
    probe::settle::SettleProgress,
    template::Values,
};
use engines::Engines;
use lockkeeper_agent::{
    host::{Done, Failure, Postcheck, Precheck, Proof, Work},
    isolation::Rules,
};
use lockkeeper_core::{ids::MemberName, plan::StepValue};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Mutex, PoisonError},
};

#[derive(Debug, Clone)]
pub struct HostSettings {
    /// The agent's data directory; `spool/`, `services/` and `grants/` below it are this crate's.
    pub data_dir: PathBuf,
    pub member: MemberName,
    /// The binary that knows `step-runner`: this very program.
    pub program: PathBuf,
    /// Directory of the database engines' programs; empty: the search path.
    pub database_programs: PathBuf,
    /// How a copy of this machine is to be isolated.
    pub isolation: Rules,
}

impl HostSettings {
    /// A file about the member's service that outlives every attempt.
    pub(crate) fn of_service(&self, name: &str) -> PathBuf {
        self.data_dir.join("services").join(self.member.as_str()).join(name)
    }
}

/// Checks and carries out steps on this host.
pub(crate) struct Steps {
    pub settings: HostSettings,
    pub units: Units,
    pub engines: Engines,
    pub peers: peers::Peers,
    /// How far the proofs of running attempts are. Lost with the agent, and then begun anew: that is only slower.
    proofs: Mutex<BTreeMap<String, SettleProgress>>,
    /// Held by the step that marks the fencing tables first; see [`Steps::mark_effect`].
    marking: tokio::sync::Mutex<()>,
}

impl Steps {
    pub(crate) fn new(settings: HostSettings) -> Self {
        crate::exec::launch::like_service::use_program(&settings.program);
        let units = Units::new(&settings.program, settings.data_dir.join("spool"));
        Self {
            units,
            engines: Engines::new(&settings),
            settings,
            peers: peers::Peers::default(),
            proofs: Mutex::default(),
            marking: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn attempt(&self, work: &Work) -> AttemptDir {
        AttemptDir::new(&self.settings.data_dir.join("spool"), work)
    }

    pub(crate) fn take_progress(&self, name: &str) -> SettleProgress {
        self.proofs.lock().unwrap_or_else(PoisonError::into_inner).remove(name).unwrap_or_default()
    }

    pub(crate) fn put_progress(&self, name: &str, progress: SettleProgress) {
        self.proofs.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), progress);
    }

    /// What the work itself fills: the token, and where databases are. The application opens a SQLite database by its link,
    /// which the lockout manages; the path that earlier steps reported belongs to one migration attempt.
    pub(crate) fn values(&self, work: &Work) -> Values {
        let mut values = Values::default();
        values.plain("token", attempt::token_word(work.token));
        for (name, value) in &work.inputs {
            if matches!(StepValue::read(name), Some((StepValue::Path, _))) {
                values.plain(name.clone(), value.clone());
            }
        }
        for (name, spec) in &work.targets.databases {
            if let Some(link) = engines::serving_path(spec) {
                values.plain(StepValue::Path.of(name), link.display().to_string());
            }
        }
        values
    }

    /// What an earlier life of this attempt began.
    pub(crate) fn unit_of(&self, work: &Work) -> Result<Option<Precheck>, Failure> {
        Ok(match self.units.known(&self.attempt(work).name)? {
            UnitFacts::Begun(unit) => Some(Precheck::Running(unit)),
            UnitFacts::Nothing => None,
        })
    }
}

/// A pre-check from a fallible look: what cannot be looked at is unknown.
pub(crate) fn looked(look: Result<Precheck, Failure>) -> Precheck {
    look.unwrap_or_else(|failure| Precheck::Unknown(failure.to_string()))
}

/// A post-check from a fallible look.
pub(crate) fn proven(look: Result<Postcheck, Failure>) -> Postcheck {
    look.unwrap_or_else(unverified::unverified)
}

/// Adds what was read back, if the step gives something back.
pub(crate) fn reading_back(work: &Work, done: Done, value: &str) -> Done {
    Done { read_back: work.captured.as_ref().map(|_| value.to_owned()), ..done }
}

pub(crate) fn proof(subject: &str, act: &str, seen: Result<String, Failure>) -> Proof {
    Proof {
        subject: subject.to_owned(),
        act: act.to_owned(),
        seen: seen.map_err(|f| f.to_string()),
        by: String::new(),
        warns: false,
    }
}
