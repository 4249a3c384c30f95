//! A host on which every step is done at once, so that what is left is coordination.

use lockkeeper_agent::host::{
    DatabaseFacts, Done, FactsQuery, Failure, Host, HostFacts, Postcheck, Precheck, Proof, Unit, Work,
};
use lockkeeper_core::{
    cluster::BalancerSpec,
    ids::Digest,
    observe::{Health, HealthState},
    plan::{Action, StepValue},
};

/// Looks, acts and proves in no time.
#[derive(Debug, Clone, Copy, Default)]
pub struct IdleHost;

#[tonic::async_trait]
impl Host for IdleHost {
    async fn precheck(&self, _: &Work) -> Precheck {
        Precheck::Ready { captured: "as it was".to_owned() }
    }

    async fn perform(&self, _: &Work, _: &(dyn Fn(Unit) + Send + Sync)) -> Result<(), Failure> {
        Ok(())
    }

    async fn adopt(&self, _: &Work, _: &Unit) -> Result<(), Failure> {
        Ok(())
    }

    async fn kill(&self, _: &Work, _: &Unit) -> Result<(), Failure> {
        Ok(())
    }

    async fn postcheck(&self, work: &Work) -> Postcheck {
        let mut done = Done {
            evidence: format!("{} seen", work.action.kind()),
            read_back: work.captured.clone(),
            ..Done::default()
        };
        if let Action::CloseGrant(step) = &work.action {
            done.outputs
                .insert(StepValue::SchemaFound.of(&step.database), super::planning::SCHEMA_AFTER.to_owned());
        }
        Postcheck::Proven(done)
    }

    async fn facts(&self, query: &FactsQuery) -> HostFacts {
        let database = || Ok(DatabaseFacts { identity: "7438/main".to_owned(), schema: "23".to_owned() });
        let ready = |spec: &BalancerSpec| {
            Ok(spec.servers.keys().map(|member| (member.clone(), "ready".to_owned())).collect())
        };
        let entered = query.enter.keys().map(|name| Proof {
            subject: name.to_string(),
            act: "log in as an upgrade would".to_owned(),
            seen: Ok("a new login gets in".to_owned()),
            by: String::new(),
            warns: false,
        });
        HostFacts {
            health: query
                .health
                .as_ref()
                .map(|_| Health { state: HealthState::Healthy, ..Health::default() }),
            version: query.version.as_ref().map(|_| Ok("1.0".to_owned())),
            release: (!query.release.is_empty()).then(|| Ok(Digest::of(b"release").0)),
            databases: query.databases.keys().map(|name| (name.clone(), database())).collect(),
            balancers: query.balancers.iter().map(|(name, spec)| (name.clone(), ready(spec))).collect(),
            proofs: entered.collect(),
            ..HostFacts::default()
        }
    }
}
