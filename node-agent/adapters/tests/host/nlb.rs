//! Windows NLB on a stand-in for its WMI provider. The tests give the orders, as the log would.

use crate::{
    front::free_address,
    proxy::still_waits,
    support::{self, at_balancer, carry_out, targets, wait_for},
};
use lockkeeper_adapters::{
    SystemHost,
    balancer::nlb::host::{self, NlbSettings, Order},
};
use lockkeeper_agent::host::{CAPACITY_FLOOR, FactsQuery, Host as _, Precheck, Work};
use lockkeeper_core::{
    cluster::BalancerKind,
    ids::{Generation, LogIndex, MemberName, Token},
    plan::{Action, action::BalancerServer},
    rollout::health_url::MEMBER_EXCLUDED,
    time::Millis,
};
use serde_json::{Value, json};
use std::{cell::Cell, fs, pin::pin, sync::Arc, time::Duration};
use tokio::{sync::watch, task::JoinHandle};

const CLUSTER: &str = "192.0.2.10";

/// Two members; the steps and orders are for n1.
struct Farm {
    root: tempfile::TempDir,
    host: SystemHost,
    settings: [NlbSettings; 2],
    orders: [watch::Sender<Order>; 2],
    agents: [Option<JoinHandle<()>>; 2],
    count: Cell<u32>,
}

impl Farm {
    async fn start(drain_wait: u64, states: [Value; 2]) -> Self {
        let (root, port) = (tempfile::tempdir().unwrap(), free_address().port());
        let stand_in = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/standins/common/nlb_wmi.py");
        let settings = [0, 1].map(|nth| {
            let state = root.path().join(format!("{nth}.json"));
            fs::write(&state, states[nth].to_string()).unwrap();
            NlbSettings {
                cluster: CLUSTER.into(),
                server: free_address().ip().to_string(),
                port,
                drain_wait: Millis(drain_wait),
                powershell: vec!["python3".into(), stand_in.into(), state.display().to_string()],
                file: root.path().join(format!("data{nth}/front.json")),
            }
        });
        let (host, orders) =
            (support::host(&root.path().join("data")), [0, 1].map(|_| watch::channel(None).0));
        let mut farm = Self { root, host, settings, orders, agents: [None, None], count: Cell::new(0) };
        for nth in 0..2 {
            farm.start_agent(nth).await;
        }
        farm
    }

    async fn start_agent(&mut self, nth: usize) {
        let settings = &self.settings[nth];
        self.agents[nth] = Some(tokio::spawn(host::run(settings.clone(), self.orders[nth].subscribe())));
        wait_for("the agent", || {
            std::net::TcpStream::connect((settings.server.as_str(), settings.port)).is_ok()
        })
        .await;
    }

    async fn stop_agent(&mut self, nth: usize) {
        let agent = self.agents[nth].take().unwrap();
        agent.abort();
        agent.await.unwrap_err();
        // Another test's child process holds the socket until it has started, and would pass for the next agent.
        let address = (self.settings[nth].server.as_str(), self.settings[nth].port);
        wait_for("the port to close", || std::net::TcpStream::connect(address).is_err()).await;
    }

    fn step(&self, action: fn(BalancerServer) -> Action) -> Work {
        self.count.set(self.count.get() + 1);
        let kind = BalancerKind::Nlb { address: CLUSTER.into(), port: self.settings[0].port };
        let mut work = at_balancer(kind, self.count.get(), self.settings[0].drain_wait.0, action);
        let server = |nth: usize| {
            (MemberName::new(format!("n{}", nth + 1)).unwrap(), self.settings[nth].server.clone())
        };
        let mut balancers = work.targets.balancers.clone();
        balancers.values_mut().for_each(|spec| spec.servers = [0, 1].map(server).into());
        if let Action::Drain(at) | Action::Admit(at) = &mut work.action {
            at.server = server(0).1;
        }
        Work { targets: Arc::new(targets(balancers)), ..work }
    }

    fn order(&self, drained: bool) {
        self.count.set(self.count.get() + 1);
        let token = Token { generation: Generation(1), index: LogIndex(self.count.get().into()) };
        self.orders[0].send_replace(Some((token, drained)));
    }

    /// The number of warnings, or a code.
    async fn check(&self) -> Result<usize, String> {
        let prove = Some(self.step(Action::Drain).targets.balancers.clone());
        let proofs = self.host.facts(&FactsQuery { prove, ..FactsQuery::default() }).await.proofs;
        proofs[0].seen.as_ref().map(|_| proofs.len() - 1).map_err(|why| why[..6].to_owned())
    }

    /// The methods that were called on n1.
    fn called(&self) -> Vec<String> {
        let text = fs::read_to_string(self.root.path().join("0.json.called")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Changes n1 from outside, and restarts its agent, which forgets the last reading.
    async fn becomes(&mut self, state: Value) {
        self.stop_agent(0).await;
        let new = self.root.path().join("new");
        fs::write(&new, state.to_string()).unwrap();
        fs::rename(new, self.root.path().join("0.json")).unwrap();
        self.start_agent(0).await;
    }
}

#[tokio::test]
async fn a_host_is_out_once_it_has_stopped_and_back_once_it_has_converged() {
    let farm =
        Farm::start(60_000, [json!({ "open": 3, "converges": 2 }), json!({ "joins_at_boot": true })]).await;
    assert_eq!(farm.check().await, Ok(1));
    let mut step = farm.step(Action::Drain);
    step.inputs.insert(CAPACITY_FLOOR.into(), "2".into());
    assert!(matches!(farm.host.precheck(&step).await, Precheck::Blocked(b) if b.code == "capacity-floor"));
    step.inputs.insert(CAPACITY_FLOOR.into(), "1".into());
    assert_eq!(farm.host.precheck(&step).await, Precheck::Ready { captured: "ready".into() });
    assert!(farm.called().is_empty());

    farm.order(true);
    let mut drain = pin!(carry_out(&farm.host, &step));
    still_waits(&mut drain, 2900).await;
    assert!(!drain.await.unwrap().evidence.contains("forced"));
    assert_eq!(farm.called(), ["DrainStop"], "Stop would have cut its connections");

    farm.order(false);
    let step = Work { captured: Some("ready".into()), ..farm.step(Action::Admit) };
    let mut admit = pin!(carry_out(&farm.host, &step));
    still_waits(&mut admit, 1900).await;
    assert_eq!(admit.await.unwrap().read_back.as_deref(), Some("ready"));
    assert_eq!(farm.called(), ["DrainStop", "Start"]);
}

#[tokio::test]
async fn connections_are_ended_at_the_deadline_and_an_order_is_carried_out_once() {
    let mut farm = Farm::start(500, [json!({ "open": 3600 }), json!({})]).await;
    farm.order(true);
    let drained = carry_out(&farm.host, &farm.step(Action::Drain)).await.unwrap();
    assert!(drained.evidence.contains("forced"), "{drained:?}");
    wait_for("the order to be finished", || farm.settings[0].file.exists()).await;
    assert_eq!(farm.called(), ["DrainStop", "Stop"]);

    // A person starts it, and its agent restarts.
    farm.becomes(json!({})).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(
        farm.host.precheck(&farm.step(Action::Drain)).await,
        Precheck::Ready { captured: "ready".into() }
    );
    assert_eq!(farm.called().len(), 2);
}

#[tokio::test]
async fn a_suspended_host_is_left_alone_and_a_refused_start_is_told() {
    let mut farm = Farm::start(500, [json!({ "code": 1013 }), json!({})]).await;
    let drain = farm.step(Action::Drain);
    assert_eq!(farm.host.precheck(&drain).await, Precheck::Ready { captured: "maint".into() });
    farm.order(true);
    carry_out(&farm.host, &drain).await.unwrap();
    carry_out(&farm.host, &Work { captured: Some("maint".into()), ..farm.step(Action::Admit) })
        .await
        .unwrap();
    wait_for("the order to be finished", || farm.settings[0].file.exists()).await;
    assert!(farm.called().is_empty());

    farm.becomes(json!({ "code": 1005, "bad_parameters": true })).await;
    farm.order(false);
    wait_for("a second Start", || farm.called().len() > 1).await;
    let waiting = format!("{:?}", farm.host.postcheck(&farm.step(Action::Admit)).await);
    assert!(waiting.starts_with("NotYet") && waiting.contains("1003"), "{waiting}");
}

#[tokio::test]
async fn an_unknown_state_is_never_out_unless_the_member_is_excluded() {
    let mut farm = Farm::start(500, [json!({}), json!({})]).await;
    for (state, code) in [
        (json!({ "installed": false }), "LK5502"),
        (json!({ "code": 0 }), "LK5503"),
        (json!({ "cluster": "192.0.2.100" }), "LK5504"),
    ] {
        farm.becomes(state).await;
        assert_eq!(farm.check().await, Err(code.into()));
        assert!(!matches!(farm.host.precheck(&farm.step(Action::Drain)).await, Precheck::Ready { .. }));
    }
    farm.stop_agent(0).await;
    let mut drain = farm.step(Action::Drain);
    assert!(matches!(farm.host.precheck(&drain).await, Precheck::Blocked(b) if b.code == "LK5513"));
    drain.inputs.insert(MEMBER_EXCLUDED.into(), String::new());
    carry_out(&farm.host, &drain).await.unwrap();
}
