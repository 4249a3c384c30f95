//! The outage of a real Keycloak cluster's upgrade, beside the same steps by a script without any coordination.

use super::{Figure, Samples};
use crate::{
    bed::{haproxy::Admin, site::Site},
    keycloak::{CONTROL, DATABASE, Keycloak, NEW, bring_up},
};
use anyhow::{Context as _, Result};
use std::time::{Duration, Instant};

const PAIRS: usize = 3;
const WITHIN: Duration = Duration::from_secs(1800);

/// Both by turns, each on a new cluster.
pub fn figures() -> Result<Vec<Figure>> {
    let (mut by_script, mut by_us) = (Samples::default(), Samples::default());
    for _ in 0..PAIRS {
        by_script.push(script()?);
        by_us.push(rollout()?);
    }
    let figure = |name: &str, samples: &Samples| {
        let note = format!("median of {PAIRS}; worst {:.1?}", samples.worst());
        Figure::of(name, samples.median().as_secs_f64(), "s").note(note)
    };
    let ratio = by_us.median().as_secs_f64() / by_script.median().as_secs_f64();
    Ok(vec![
        figure("Keycloak's outage by a script", &by_script),
        figure("Keycloak's outage", &by_us),
        Figure::of("Keycloak's outage over the script's", ratio, "x").within(1.05),
    ])
}

/// All out, all stopped, a dump, the first start of the new release until it is ready, in.
fn script() -> Result<Duration> {
    let bed = Keycloak::start()?;
    let first = bed.members.first().context("it has members")?;
    let begun = Instant::now();
    bed.members.iter().try_for_each(|host| bed.haproxy.set(host.name(), Admin::Maint))?;
    let stops = bed.members.iter().map(|host| host.daemon("stop", &[CONTROL, "stop", "keycloak"]));
    stops.collect::<Result<Vec<_>>>()?.into_iter().try_for_each(|stop| stop.wait(WITHIN).map(drop))?;
    let dump =
        ["pg_dump", "-U", "postgres", "-Fc", "-Z1", "-f", "/var/lib/postgresql/by-hand.dump", DATABASE];
    bed.postgres.host.run(WITHIN, &dump)?.ok()?;
    first.run(WITHIN, &["ln", "-sfn", NEW, "/opt/keycloak/current"])?.ok()?;
    bring_up(std::slice::from_ref(first))?;
    bed.haproxy.set(first.name(), Admin::Ready)?;
    let took = begun.elapsed();
    bed.passed();
    Ok(took)
}

/// From the begin of the first drain to the end of the first admission, as the log has it.
fn rollout() -> Result<Duration> {
    let bed = Keycloak::start()?;
    let mut site = Site::beside(&bed)?;
    site.operator(&bed, &["apply", &site.planned(&bed)?, "--yes", "--follow"])?;
    let history = site.json(&bed, 0, &["history", "--json"])?;
    let steps = history["rollouts"][0]["steps"].as_array().context("steps")?;
    let first = |action: &str, key: &str| {
        let times =
            steps.iter().filter(|step| step["action"] == action).filter_map(|step| step[key].as_u64());
        times.min().with_context(|| format!("{action} in {history:#}"))
    };
    let took = Duration::from_millis(first("admit", "ended")? - first("drain", "began")?);
    site.stop_agents()?;
    bed.passed();
    Ok(took)
}
