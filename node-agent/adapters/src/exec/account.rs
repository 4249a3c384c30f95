//! Which account runs a command. It is settled when the command starts, and where it starts: a sandbox has other files than its host.

use super::{
    Job,
    launch::{Identity, account},
};
use crate::systemd;
use futures::future::BoxFuture;
use lockkeeper_core::{
    observe::{AccountQuery, SeenAccount},
    plan::action::ServiceSpec,
};
use serde::{Deserialize, Serialize};
use std::{
    io,
    sync::{Mutex, OnceLock},
    time::{Duration, Instant},
};

/// Brings the service's account to a step-runner, which has no cluster file and may not reach systemd.
const VARIABLE: &str = "LOCKKEEPER_SERVICE_ACCOUNT";

/// How long systemd's answer is used. Health checks are frequent.
const REMEMBERED_FOR: Duration = Duration::from_secs(10);

/// A path that a command names may be on a share that hangs.
const INSPECT_WITHIN: Duration = Duration::from_secs(30);

type Source = Box<dyn Fn() -> Option<(String, ServiceSpec)> + Send + Sync>;

static SOURCE: OnceLock<Source> = OnceLock::new();

/// The last answer of systemd: the unit, when, and its account.
static REMEMBERED: Mutex<Option<(String, Instant, Option<Identity>)>> = Mutex::new(None);

/// Who runs a job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunAs {
    /// The agent's account.
    #[default]
    Agent,
    /// The same, for a part of Lockkeeper that starts the site's commands in turn.
    Task,
    /// This user; with its usual group, unless it is given as `USER:GROUP`.
    User(String),
    /// Root, unless another account can change something that the command names.
    Undeclared {
        /// See [`AccountQuery::of_application`]. Of other commands only the code counts, since they may exist to handle the
        /// application's files.
        of_application: bool,
    },
}

impl RunAs {
    /// `user` is empty if none is declared.
    pub(crate) fn of(user: &str, of_application: bool) -> Self {
        if user.is_empty() { Self::Undeclared { of_application } } else { Self::User(user.to_owned()) }
    }
}

/// Tells this process how to get `accounts.service` and this member's service from the cluster file.
pub fn follow_service(source: impl Fn() -> Option<(String, ServiceSpec)> + Send + Sync + 'static) {
    SOURCE.get_or_init(|| Box::new(source));
}

/// Boxed, because systemd is asked by a command.
fn unit_account(unit: &str) -> BoxFuture<'_, Option<Identity>> {
    Box::pin(async move {
        let known = REMEMBERED.lock().ok()?.clone();
        if let Some((.., account)) = known.filter(|(of, at, _)| of == unit && at.elapsed() < REMEMBERED_FOR) {
            return account;
        }
        let shown = systemd::account_of(unit).await?;
        let user = Some(shown.text("User")).filter(|user| !user.is_empty()).unwrap_or("0");
        let account = account::identity(user, shown.text("Group"), &shown.list("SupplementaryGroups")).ok();
        *REMEMBERED.lock().ok()? = Some((unit.to_owned(), Instant::now(), account.clone()));
        account
    })
}

/// The service's account, with its unit's groups. None if it is not known, or is root: such a service may have workers of any account.
pub(crate) async fn service_account() -> Option<Identity> {
    let Some(source) = SOURCE.get() else {
        return of_runner();
    };
    let (user, service) = source()?;
    let mut units = systemd::units_of(&service);
    if matches!(service, ServiceSpec::Systemd { .. }) {
        units.retain(|unit| unit.ends_with(".service"));
    }
    let of_unit = match units.first() {
        Some(unit) => unit_account(unit).await,
        None => None,
    };
    let declared = (!user.is_empty()).then(|| account::identity(&user, "", &[]).ok()).flatten();
    let is_meant = |unit: &Identity| declared.as_ref().is_none_or(|declared| declared.uid == unit.uid);
    of_unit.filter(is_meant).or(declared).filter(|account| account.uid != 0)
}

/// [`service_account`] in a step-runner.
pub(crate) fn of_runner() -> Option<Identity> {
    serde_json::from_slice(std::env::var_os(VARIABLE)?.as_encoded_bytes()).ok()
}

/// The variable that a step-runner needs.
pub(crate) async fn for_runner() -> Option<(String, String)> {
    Some((VARIABLE.to_owned(), serde_json::to_string(&service_account().await?).ok()?))
}

/// The job as the agent has to start it, so that its command gets the right account.
pub(crate) async fn applied(job: &Job) -> io::Result<Job> {
    let mut job = job.clone();
    match job.run_as {
        RunAs::Agent => {}
        RunAs::Task => job.env.extend(for_runner().await),
        RunAs::User(_) | RunAs::Undeclared { .. } => {
            let service = service_account().await;
            let applied = tokio::task::spawn_blocking(move || account::apply(job, service.as_ref()));
            return tokio::time::timeout(INSPECT_WITHIN, applied).await??;
        }
    }
    Ok(job)
}

/// Which account each command would get now. Leaves out those of which that cannot be told.
pub(crate) async fn answers(queries: &[AccountQuery]) -> Vec<SeenAccount> {
    let mut all = Vec::new();
    for query in queries.iter().cloned() {
        let (unit, service) = (query.command.unit.as_str(), service_account().await);
        let of_unit = if unit.is_empty() { None } else { unit_account(unit).await };
        if unit.is_empty() || of_unit.is_some() {
            let seen = tokio::task::spawn_blocking(move || account::answer(query, of_unit, service.as_ref()));
            all.extend(seen.await.ok());
        }
    }
    all
}
