//! Whole upgrades behind balancers that forget a drain while the migration runs: a real Apache that is reloaded, and a host of
//! Windows NLB that boots. NLB is a stand-in for WMI below a real PowerShell.

use crate::observed::{WITHIN, append, stands};
use anyhow::{Result, ensure};
use lockkeeper_kit::ports;
use lockkeeper_tests::{
    bed::{
        process::{run, wait_for},
        tools::{powershell, script, standin},
    },
    kills::{
        rollout,
        site::{KillSite, NAMES},
    },
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use std::{
    fs,
    process::{Child, Command},
};

/// Starts an upgrade, and runs `meanwhile` during its migration.
fn upgrade(site: &KillSite, meanwhile: impl FnOnce() -> Result<()>) -> Result<()> {
    append(
        site,
        "migrate.sh",
        r#"touch "$root/migrated"; until [ -e "$root/continue" ]; do sleep 0.2; done"#,
    )?;
    rollout::begin(site)?;
    wait_for("the migration", WITHIN * 2, || Ok(site.path().join("migrated").exists().then_some(())))?;
    let found = meanwhile();
    fs::write(site.path().join("continue"), "")?;
    found.and_then(|()| stands(site, "completed").map(drop))
}

fn servers(server: impl Fn(usize) -> String) -> String {
    NAMES
        .iter()
        .enumerate()
        .map(|(at, name)| format!("{name} = '{}'", server(at)))
        .collect::<Vec<_>>()
        .join(", ")
}

#[test]
fn each_agent_works_its_own_nlb_host_also_after_it_rejoined() -> Result<()> {
    let mut site = KillSite::start()?;
    let (root, started) = (site.path().to_owned(), json!({ "pwsh": powershell()? }).to_string());
    let state = |at: usize| root.join(format!("nlb{at}/state"));
    for at in 0..NAMES.len() {
        let tools = root.join(format!("nlb{at}"));
        fs::create_dir(&tools)?;
        fs::write(state(at), &started)?;
        let program = standin("common", "nlb_wmi.py");
        script(
            &tools.join("powershell.exe"),
            &format!("#!/bin/sh\nexec python3 {program:?} {:?} \"$@\"\n", state(at)),
        )?;
        site.group.agents[at].end(Signal::TERM)?;
        let own_tools = r#"mount --bind "$0" /usr/local/sbin && exec "$@""#;
        site.group.spawn_under(
            at,
            &["/usr/bin/unshare", "--mount", "/bin/sh", "-c", own_tools, &tools.display().to_string()],
        )?;
    }
    site.group.until_members(NAMES.len())?;
    let (port, servers) = (ports::free(), servers(|_| ports::own_address().ip().to_string()));
    site.more = format!(
        "[balancers.farm]\nkind = 'nlb'\naddress = '192.0.2.10'\nport = {port}\nservers = {{ {servers} }}\n"
    );
    let called = || {
        let of = |at| fs::read_to_string(state(at).with_extension("called")).unwrap_or_default();
        [0, 1, 2].map(|at| of(at).trim().replace('\n', " "))
    };
    upgrade(&site, || {
        ensure!(called() == ["DrainStop"; 3], "{:?}", called());
        fs::write(root.join("booted"), &started)?;
        fs::rename(root.join("booted"), state(1))?;
        wait_for("n2 to be drained again", WITHIN, || Ok((called()[1] != "DrainStop").then_some(())))
    })?;
    ensure!(
        called() == ["DrainStop Start", "DrainStop DrainStop Start", "DrainStop Start"],
        "{:?}",
        called()
    );
    Ok(())
}

struct Apache(Child);

impl Drop for Apache {
    fn drop(&mut self) {
        let _gone = kill_process(Pid::from_child(&self.0), Signal::TERM);
        drop(self.0.wait());
    }
}

#[test]
fn workers_that_a_reload_of_apache_puts_back_are_drained_again() -> Result<()> {
    let mut site = KillSite::start()?;
    let (file, front) = (site.path().join("httpd.conf"), ports::free_address());
    let workers = NAMES.map(|_| format!("ajp://{}", ports::free_address()));
    let modules =
        ["mpm_event", "authz_core", "proxy", "proxy_balancer", "slotmem_shm", "lbmethod_byrequests"]
            .map(|name| format!("LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n"));
    let text = format!(
        "ServerRoot {root:?}\nDefaultRuntimeDir .\nPidFile httpd.pid\nErrorLog httpd.log\nServerName lb\nUser nobody\nGroup nogroup\n{}\
         Listen {front}\n<Proxy balancer://app>\n{}</Proxy>\n<Location /manager>\nSetHandler balancer-manager\n</Location>\n",
        modules.concat(),
        workers.each_ref().map(|worker| format!("BalancerMember {worker}\n")).concat(),
        root = site.path()
    );
    fs::write(&file, text)?;
    let apache = Apache(Command::new("/usr/sbin/apache2").args(["-DNO_DETACH", "-f"]).arg(file).spawn()?);
    let (url, servers) = (format!("http://{front}/manager"), servers(|at| workers[at].clone()));
    site.more = format!(
        "[balancers.httpd]\nkind = 'apache'\nmanager = '{url}'\nbalancer = 'app'\nexecutors = ['n1']\nservers = {{ {servers} }}\n"
    );
    let page = || Ok::<_, anyhow::Error>(run(WITHIN, &["curl", "-s", &url])?.stdout);
    wait_for("Apache", WITHIN, || Ok(page()?.contains("Init Ok").then_some(())))?;
    upgrade(&site, || {
        let before = page()?;
        ensure!(before.matches(" Dis ").count() == 3, "{before}");
        kill_process(Pid::from_child(&apache.0), Signal::USR1)?;
        // The nonce is new after a reload.
        let nonce = |page: &str| page.split("nonce=").nth(1).map(str::to_owned);
        wait_for("all workers to be disabled again", WITHIN, || {
            let now = page()?;
            Ok((nonce(&now) != nonce(&before) && now.matches(" Dis ").count() == 3).then_some(()))
        })
    })?;
    ensure!(page()?.matches(">Init Ok <").count() == 3, "{}", page()?);
    Ok(())
}
