//! Finds the primary among the listed addresses, in whichever order they are and however many of them lead to it.

use super::{
    ConnectedServers, Postgres,
    fencing_table::ServerSession,
    login_triggers,
    session::{Instance, Login, Purpose},
};
use crate::{Answer, DatabaseCode, Refusal};
use futures::{StreamExt, stream::FuturesUnordered};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{Instant, timeout_at};

/// How much longer than the primary another instance may take, where only the primary is needed.
const GRACE: Duration = Duration::from_secs(1);

/// Equal on two connections only if they lead to one running server.
const PROCESS: &str = "select pg_postmaster_start_time()::text || ' ' || current_setting('port')";

#[derive(Default)]
struct Answers {
    primaries: Vec<ServerSession>,
    standbys: Vec<ServerSession>,
    silent: Vec<(String, Refusal)>,
}

impl Postgres {
    /// Exactly one server must take writes. Also answers why instances are silent.
    pub(super) async fn discover(&self, purpose: Purpose) -> Answer<(ConnectedServers, Vec<Refusal>)> {
        let (login, instances) = (self.login().await?, self.instances()?);
        let is_excluded = |name: &str| self.history.as_ref().is_some_and(|history| history.excludes(name));
        let (excluded, expected): (Vec<_>, Vec<_>) = self
            .spec
            .instances
            .iter()
            .cloned()
            .zip(instances.clone())
            .partition(|(name, _)| is_excluded(name));
        let mut answers = Answers::default();
        self.ask_all(expected, &login, purpose, &mut answers).await?;
        if answers.primaries.is_empty() {
            // One may have been promoted all the same.
            self.ask_all(excluded, &login, purpose, &mut answers).await?;
        }
        let Answers { mut primaries, standbys, silent } = answers;
        let (silent, refusals): (Vec<String>, Vec<Refusal>) = silent.into_iter().unzip();
        primaries.sort_by_key(|server| instances.iter().position(|listed| *listed == server.instance));
        let mut distinct = BTreeSet::new();
        if primaries.len() > 1 {
            for server in &primaries {
                distinct.insert(server.session.value(PROCESS, &[]).await?);
            }
        }
        if primaries.is_empty() || distinct.len() > 1 {
            let named: Vec<String> = primaries.iter().map(|server| server.instance.to_string()).collect();
            return Err(refusals.into_iter().find(|_| named.is_empty()).unwrap_or_else(|| {
                DatabaseCode::Primary.refuse(format!(
                    "exactly one instance must take writes, found {} [{}] and {} in recovery",
                    named.len(),
                    named.join(", "),
                    standbys.len()
                ))
            }));
        }
        let primary = primaries.swap_remove(0);
        let place = primary.place(&self.spec.name, &instances).await?;
        let login = login_triggers::avoided_by(login, &primary.session).await?;
        Ok((ConnectedServers { primary, standbys, silent, place, login, trial_server: None }, refusals))
    }

    async fn ask_all(
        &self,
        listed: Vec<(String, Instance)>,
        login: &Login,
        purpose: Purpose,
        answers: &mut Answers,
    ) -> Answer<()> {
        let patient = self.history.is_none() && purpose != Purpose::Inspect;
        let mut waiting: BTreeSet<String> = listed.iter().map(|(name, _)| name.clone()).collect();
        let mut asked = FuturesUnordered::new();
        for (name, instance) in listed {
            asked.push(async move { (name, self.log_in(&instance, login, purpose).await) });
        }
        let (began, mut deadline) = (Instant::now(), None);
        while let Some((name, answer)) = match deadline {
            Some(deadline) => timeout_at(deadline, asked.next()).await.unwrap_or_default(),
            None => asked.next().await,
        } {
            waiting.remove(&name);
            match answer {
                Ok(server) if server.standby => answers.standbys.push(server),
                Ok(server) => {
                    answers.primaries.push(server);
                    deadline = (!patient).then(|| Instant::now() + began.elapsed() + GRACE);
                }
                Err(refusal) if refusal.code == DatabaseCode::Unreachable => {
                    answers.silent.push((name, refusal))
                }
                Err(refusal) => return Err(refusal),
            }
        }
        for name in waiting {
            let refusal = DatabaseCode::Unreachable.refuse(format!("{name} did not answer in time"));
            answers.silent.push((name, refusal));
        }
        Ok(())
    }

    async fn log_in(&self, instance: &Instance, login: &Login, purpose: Purpose) -> Answer<ServerSession> {
        // What may take hours has a session of its own; every look by these has a short limit.
        let purpose = if purpose == Purpose::Restore { Purpose::FencingTable } else { purpose };
        match &self.means.recent {
            Some(recent) if matches!(purpose, Purpose::FencingTable | Purpose::Inspect) => {
                recent.server(instance, login).await
            }
            Some(_) | None => ServerSession::open(instance, login, purpose).await,
        }
    }
}

/// Refuses a primary that is not on the `known` timeline.
pub(super) fn on_timeline(found: &ConnectedServers, known: Option<u64>) -> Answer<()> {
    let (now, instance) = (found.place.timeline, &found.primary.instance);
    let Some(known) = known.filter(|known| *known != now && found.place.has_positions()) else {
        return Ok(());
    };
    let meaning =
        if now > known { "the failover is being verified" } else { "it is a former primary; shut it down" };
    Err(DatabaseCode::Primary
        .refuse(format!("{instance} is on timeline {now}, the rollout on {known}: {meaning}")))
}
