//! Which account runs a command. It is settled when the command starts, and where it starts: a sandbox has other files than its host.

use super::{
    Job,
    launch::{Identity, account},
};
use crate::systemd;
use futures::future::BoxFuture;
use lockkeeper_core::{
    command_line::changes_account,
    observe::{AccountQuery, SeenAccount},
    plan::action::ServiceSpec,
    spec::Accounts,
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

type Source = Box<dyn Fn() -> Option<(Accounts, ServiceSpec)> + Send + Sync>;

static SOURCE: OnceLock<Source> = OnceLock::new();

/// The last answer of systemd: the unit, when, and its account.
static REMEMBERED: Mutex<Option<(String, Instant, Option<Identity>)>> = Mutex::new(None);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunAs {
    #[default]
    Agent,
    /// The same, for a part of Lockkeeper that starts the site's commands in turn.
    Task,
    /// This user; with its usual group, unless it is given as `USER:GROUP`.
    User(String),
    /// The service's account for a command of the application, and otherwise root. Nothing that another account can change gets root.
    Undeclared {
        /// See [`AccountQuery::of_application`].
        of_application: bool,
    },
}

impl RunAs {
    /// `user` is empty if none is declared.
    pub(crate) fn of(user: &str, of_application: bool) -> Self {
        if user.is_empty() { Self::Undeclared { of_application } } else { Self::User(user.to_owned()) }
    }

    /// With the service's account for a command of the application, unless `argv` changes its account itself.
    pub(crate) fn in_service(self, argv: &[String], service: Option<&ServiceAccount>) -> Self {
        match (&self, service) {
            (Self::Undeclared { of_application: true }, Some(service))
                if service.is_default && !argv.first().is_some_and(|program| changes_account(program)) =>
            {
                Self::User(service.identity.uid.to_string())
            }
            _ => self,
        }
    }
}

/// The account that the application runs as, with its unit's groups.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ServiceAccount {
    #[serde(flatten)]
    pub identity: Identity,
    /// See [`Accounts::service_by_default`].
    #[serde(default)]
    is_default: bool,
}

/// Tells this process how to get `[accounts]` and this member's service from the cluster file.
pub fn follow_service(source: impl Fn() -> Option<(Accounts, ServiceSpec)> + Send + Sync + 'static) {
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

/// None if it is not known, or is root: such a service may have workers of any account.
pub(crate) async fn of_service() -> Option<ServiceAccount> {
    let Some(source) = SOURCE.get() else {
        return told_to_runner();
    };
    let (Accounts { service: user, service_by_default, .. }, service) = source()?;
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
    let identity = of_unit.filter(is_meant).or(declared).filter(|account| account.uid != 0)?;
    Some(ServiceAccount { identity, is_default: service_by_default })
}

/// The numbers of [`of_service`].
pub(crate) async fn service_account() -> Option<Identity> {
    Some(of_service().await?.identity)
}

fn told_to_runner() -> Option<ServiceAccount> {
    serde_json::from_slice(std::env::var_os(VARIABLE)?.as_encoded_bytes()).ok()
}

/// [`service_account`] in a step-runner.
#[cfg(unix)]
pub(crate) fn of_runner() -> Option<Identity> {
    Some(told_to_runner()?.identity)
}

/// The variable that a step-runner needs.
pub(crate) async fn for_runner() -> Option<(String, String)> {
    Some((VARIABLE.to_owned(), serde_json::to_string(&of_service().await?).ok()?))
}

/// The job as the agent has to start it, so that its command gets the right account.
pub(crate) async fn applied(job: &Job) -> io::Result<Job> {
    let mut job = job.clone();
    match job.run_as {
        RunAs::Agent => {}
        RunAs::Task => job.env.extend(for_runner().await),
        RunAs::User(_) | RunAs::Undeclared { .. } => {
            let service = of_service().await;
            job.run_as = job.run_as.in_service(&job.argv, service.as_ref());
            let service = service.map(|service| service.identity);
            let applied = tokio::task::spawn_blocking(move || account::apply(job, service.as_ref()));
            return tokio::time::timeout(INSPECT_WITHIN, applied).await??;
        }
    }
    Ok(job)
}

/// The commands that would be refused now.
pub(crate) async fn refusals(queries: &[AccountQuery]) -> Vec<SeenAccount> {
    if queries.is_empty() {
        return Vec::new();
    }
    let (queries, service) = (queries.to_vec(), service_account().await);
    let refused = move |query: AccountQuery| {
        let writable = Some(account::refusal(&query, service.as_ref())?);
        Some(SeenAccount { query, user: "root".to_owned(), is_root: true, writable })
    };
    let all = tokio::task::spawn_blocking(move || queries.into_iter().filter_map(refused).collect());
    all.await.unwrap_or_default()
}
