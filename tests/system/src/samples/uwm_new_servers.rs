//! UWM's clean installation: three empty hosts are the members, and replace the bed's servers, which have no agents.

use super::{
    Asked, Sampled,
    uwm::{all_serve, fail_and_roll_back, installed, offer_powershell, prepare, process, served},
};
use crate::{
    bed::{host::Host, server::Server, tools},
    workspace::{BETWEEN, OLD, Workspace},
};
use anyhow::{Context as _, Result, ensure};
use std::{fs, net::Ipv4Addr};

const PROFILE: &str = "../../deploy/sample/uwm-new-servers-profile.toml";

/// A failed upgrade and its rollback, then an upgrade and the rollback after it.
pub fn uwm_on_new_servers() -> Result<()> {
    let bed = Workspace::start()?;
    let removed = [("upgrade = { tool = \"cmdlets\" }", ""), ("background = { last = true }", "")];
    let old = installed(&bed, None, "", &removed)?;
    let places = [("m1", 41), ("m2", 42), ("m3", 43)].map(|(name, at)| (name, Ipv4Addr::new(10, 77, 0, at)));
    let hosts = places.iter().map(|place| bed.nodes.plug(*place, &places)).collect::<Result<Vec<Host>>>()?;
    let (mut file, mut servers) = (old.file.replace("\"uwm-v2\"", "\"uwm-new-servers\""), Vec::new());
    file = file.replace(r#"["n2", "n3"]"#, r#"["m2", "m3"]"#);
    let winrs = tools::standin("common", "winrs.py");
    for ((old, host), (name, address)) in old.servers.iter().zip(&hosts).zip(places) {
        let (replaced, at) = (old.host.name(), old.host.address().context("a server has an address")?);
        let member = format!("[members.{name}]\nvalues = {{ replaces = \"{at}\" }}\naddress = \"{address}:");
        file = file.replace(&format!("[members.{replaced}]\naddress = \"{at}:"), &member);
        file = file.replace(&format!("{replaced} = \"{replaced}\""), &format!("{name} = \"{replaced}\""));
        old.host.daemon("winrs", &["python3", "-ISB", tools::path(&winrs)?, "serve"])?;

        let server = Server::new(host, None, &process())?;
        server.offer("winrs", &format!("#!/bin/sh\nexec python3 -ISB {} \"$@\"\n", winrs.display()))?;
        // The stand-in's program and its logins, but no installation.
        let copy = "mkdir /etc/uwm /var/log/uwm && cp -a $0/opt/uwm /opt && cd $0/etc/uwm && cp answers installed server.json /etc/uwm";
        server.run(&["sh", "-c", copy, tools::path(old.host.directory())?])?;
        prepare(&bed.nodes, &server, "")?;
        offer_powershell(&server)?;
        servers.push(server);
    }
    let profile = Some(fs::read_to_string(format!("{}/{PROFILE}", env!("CARGO_MANIFEST_DIR")))?);
    let new = Sampled { nodes: &bed.nodes, servers, file, profile, skipped: Some("LK5202") };
    let person = |asked: &Asked<'_>| -> Result<bool> {
        if asked.word.is_some_and(|word| word.ends_with("-address")) {
            let address = asked.acts.rsplit(" to ").next().context("no address is named")?;
            let entry = asked.server.host.name().replace('m', "n");
            bed.nodes.haproxy.ask(&format!("set server app/{entry} addr {address}"))?;
        }
        Ok(true)
    };
    let users_get = |release: &str| -> Result<()> {
        let answer = new.servers[0].run(&["curl", "-sSf", "-m", "60", &bed.nodes.haproxy.url()?])?;
        ensure!(answer == release, "users get {answer}");
        Ok(())
    };
    let rolled_back = || -> Result<()> {
        for server in &new.servers {
            ensure!(server.run(&["ls", "/etc/uwm/files"])?.is_empty() && served(server.host).is_err());
        }
        all_serve(&old, OLD).and_then(|()| users_get(OLD))
    };
    let site = new.start_agents()?;

    fail_and_roll_back(&bed, &new, &site, &person)?;
    rolled_back()?;

    new.good_rollout(&site, &person)?;
    users_get(BETWEEN)?;
    for (old, new) in old.servers.iter().zip(&new.servers) {
        ensure!(served(new.host)? == BETWEEN && served(old.host).is_err());
        ensure!(old.start_type("AppSense Scheduler Service")? == "disabled");
        ensure!(old.kept("/site/Management/serverAutoStart")? == "false");
    }

    new.rollback_after_completion(&site, &person)?;
    rolled_back()?;
    drop((site, new, old));
    drop(hosts);
    bed.nodes.passed();
    Ok(())
}
