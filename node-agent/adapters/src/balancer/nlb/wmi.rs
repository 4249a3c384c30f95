//! This host's NLB node in WMI, through PowerShell. States and results are numbers there, whatever the language of Windows.
//! <https://learn.microsoft.com/previous-versions/windows/desktop/wlbsprov/microsoftnlb-node>

use crate::{
    HostCode,
    balancer::first_line,
    exec::{Job, direct},
    spawn::End,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// For one start of PowerShell.
const LIMIT: Millis = Millis::from_secs(20);

/// The scripts have no double quotes, which the command line of Windows would change.
const INSTANCES: &str = "Get-CimInstance -Namespace root/MicrosoftNLB -ClassName";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Status {
    Converged,
    Converging,
    Draining,
    Stopped,
    Suspended,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Node {
    /// `CLUSTER ADDRESS:HOST PRIORITY`.
    pub name: String,
    pub status: Status,
    pub joins_at_boot: bool,
}

/// Methods of `MicrosoftNLB_Node`, by their names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Start,
    /// Takes no new connections, and stops after the last open one.
    DrainStop,
    /// Ends open connections.
    Stop,
}

/// Why WMI gave no usable answer.
#[derive(Debug, Clone, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Problem {
    #[error("{0}")]
    Failed(String),
    #[error("WMI answered {0:?}")]
    Unreadable(String),
    #[error("{0}")]
    NotInCluster(String),
}

impl Problem {
    pub fn failure(&self, server: &str) -> Failure {
        let code = match self {
            Self::Failed(_) => HostCode::BalancerRefused,
            Self::Unreadable(_) => HostCode::BalancerAnswer,
            Self::NotInCluster(_) => HostCode::BalancerNoServer,
        };
        code.failure(format!("NLB on {server}: {self}"))
    }
}

#[derive(Deserialize)]
struct Instances {
    /// Other hosts of the cluster are listed too.
    nodes: Vec<Instance>,
    /// One for each cluster of this host, with the name of its node there.
    settings: Vec<Instance>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Instance {
    name: String,
    status_code: Option<u32>,
    #[serde(default)]
    cluster_mode_on_start: serde_json::Value,
}

/// This host's node in the cluster with this address.
pub(super) async fn node(powershell: &[String], cluster: &str) -> Result<Node, Problem> {
    let script = format!(
        "ConvertTo-Json -Compress -Depth 3 @{{ \
         nodes = @({INSTANCES} MicrosoftNLB_Node | Select-Object Name, StatusCode); \
         settings = @({INSTANCES} MicrosoftNLB_NodeSetting | Select-Object Name, ClusterModeOnStart) }}"
    );
    let said = run(powershell, &script).await?;
    let unreadable = || Problem::Unreadable(first_line(&said));
    let Instances { nodes, settings } = serde_json::from_slice(said.as_bytes()).map_err(|_| unreadable())?;
    // Only such a name goes into a script.
    let address = |name: &str| {
        let (address, priority) = name.rsplit_once(':')?;
        priority.parse::<u8>().ok().and(address.parse::<IpAddr>().ok())
    };
    let wanted = cluster.parse::<IpAddr>().ok();
    let Some(own) = settings.iter().find(|setting| wanted.is_some() && address(&setting.name) == wanted)
    else {
        let names: Vec<&str> = settings.iter().map(|setting| setting.name.as_str()).collect();
        return Err(Problem::NotInCluster(format!(
            "it is in no cluster with the address {cluster}; its nodes are {names:?}"
        )));
    };
    let status = match nodes.iter().find(|node| node.name == own.name).and_then(|node| node.status_code) {
        Some(1005) => Status::Stopped,
        Some(1006) => Status::Converging,
        Some(1007 | 1008) => Status::Converged,
        Some(1009) => Status::Draining,
        Some(1013) => Status::Suspended,
        Some(_) | None => return Err(unreadable()),
    };
    let joins_at_boot = own.cluster_mode_on_start != false && own.cluster_mode_on_start != 0;
    Ok(Node { name: own.name.clone(), status, joins_at_boot })
}

/// Calls a method of a node that [`node`] has found.
pub(super) async fn call(powershell: &[String], node: &Node, method: Method) -> Result<(), Problem> {
    let script = format!(
        "({INSTANCES} MicrosoftNLB_Node | Where-Object Name -eq '{}' | Invoke-CimMethod -MethodName {method:?}).ReturnValue",
        node.name
    );
    let said = run(powershell, &script).await?;
    match said.trim().parse::<u32>() {
        // Done; it was so already; done, and a drain was cut short; it is stopped.
        Ok(1000 | 1001 | 1002 | 1005) => Ok(()),
        Ok(1003) => {
            Err(Problem::Failed(format!("{method:?} returned 1003: NLB's settings on this host are invalid")))
        }
        Ok(code) => Err(Problem::Failed(format!("{method:?} returned {code}"))),
        Err(_) => Err(Problem::Unreadable(first_line(&said))),
    }
}

async fn run(powershell: &[String], script: &str) -> Result<String, Problem> {
    let script =
        format!("$ErrorActionPreference = 'Stop'; $ProgressPreference = 'SilentlyContinue'; {script}");
    let arguments = ["-NoProfile", "-NonInteractive", "-Command", &script].map(str::to_owned);
    let ran = direct::run(&Job::look([powershell, &arguments].concat(), LIMIT)).await;
    let ran = ran.map_err(|failure| Problem::Failed(failure.message()))?;
    match ran.end {
        End::Exited(0) => Ok(ran.stdout),
        End::TimedOut => Err(Problem::Failed(format!("PowerShell gave no answer within {LIMIT}"))),
        _ => Err(Problem::Failed(format!("PowerShell failed: {}", first_line(&ran.stderr)))),
    }
}
