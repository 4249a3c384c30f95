//! People's certificates and console links, with the real program and real agents.

use anyhow::{Context, Result, ensure};
use lockkeeper_coordinator::pki::{OperatorContext, PkiStore, PrivateKey, Validity};
use lockkeeper_core::{identity::Role, time::LogTime};
use lockkeeper_tests::{
    bed::process::{Ran, run, wait_for},
    loopback::{CLUSTER, Loopback},
    small_site::{NEW, SmallSite},
};
use serde_json::Value;
use std::{
    fs,
    time::{Duration, UNIX_EPOCH},
};

const SOON: Duration = Duration::from_secs(60);
const DAY: u64 = 24 * 3_600_000;

/// Runs a command with the files in `directory`; `root` stands for the first agent's socket.
pub fn by(group: &Loopback, directory: &str, line: &str) -> Result<Ran> {
    let way = match directory {
        "root" => format!("--socket={}", group.agents[0].socket().display()),
        "admin" => format!("--context={}", group.context().display()),
        _ => format!("--context={directory}/{CLUSTER}.toml"),
    };
    group.run(&[&[way.as_str()], &line.split(' ').collect::<Vec<_>>()[..]].concat())
}

pub fn done(group: &Loopback, who: &str, line: &str) -> Result<Value> {
    let ran = by(group, who, line)?;
    ensure!(ran.code == 0, "{who}: {line}: {ran:?}");
    Ok(serde_json::from_str(&ran.stdout).unwrap_or_default())
}

pub fn refused(group: &Loopback, who: &str, line: &str, exit: i32, code: &str) -> Result<()> {
    let ran = by(group, who, line)?;
    ensure!(ran.code == exit && ran.stderr.contains(code), "{who}: {line}: {ran:?}");
    Ok(())
}

fn one_agent() -> Result<Loopback> {
    let group = Loopback::start(&["n1"])?;
    wait_for("the first admin to be listed", SOON, || {
        Ok((done(&group, "admin", "operator list --json")?["operators"][0]["name"] == "admin").then_some(()))
    })?;
    Ok(group)
}

/// What the console answers at `path` with this link, followed by the HTTP status. Without a body, its first seconds.
pub fn browse(group: &Loopback, link: &Value, path: &str, body: Option<&str>) -> Result<String> {
    let (site, pass) =
        link["links"][0].as_str().and_then(|url| url.split_once("/?pass=")).context("a link")?;
    let roots = group.context().with_extension("ca.pem").display().to_string();
    let (header, url) = (format!("authorization: Bearer {pass}"), format!("{site}/{path}"));
    let curl =
        ["curl", "-s", "--noproxy", "*", "--cacert", &roots, "-w", " %{http_code}", "-H", &header, &url];
    let rest = body.map_or(["--max-time", "4"], |body| ["-d", body]);
    Ok(run(SOON, &[&curl[..], &rest].concat())?.stdout)
}

fn resume(group: &Loopback, link: &Value) -> Result<String> {
    let body = format!(r#"{{"id":"{}","what":"resume"}}"#, UNIX_EPOCH.elapsed()?.as_nanos());
    browse(group, link, "ask", Some(&body))
}

#[test]
fn rights_follow_the_log_and_single_credentials_end() -> Result<()> {
    let group = &one_agent()?;
    done(group, "admin", "operator create olga --role operator")?;
    let link = done(group, "olga", "console --json")?;
    // With the right it fails only for want of a rollout.
    refused(group, "olga", "resume", 4, "LK3002")?;
    ensure!(resume(group, &link)?.contains("LK3002"));
    done(group, "admin", "operator create olga --role viewer -o olga-new")?;
    refused(group, "olga", "resume", 4, "LK3027")?;
    ensure!(resume(group, &link)?.contains("LK3027"));

    let list = done(group, "admin", "operator list --json")?;
    let first = list["credentials"][link["id"].as_str().context("an id")?]["parent"]
        .as_str()
        .context("its certificate")?;
    refused(
        group,
        "admin",
        &format!("operator revoke olga --id {} --reason typo", "0".repeat(32)),
        1,
        "LK7025",
    )?;
    done(group, "olga-new", &format!("operator revoke olga --id {first} --reason lost"))?;
    refused(group, "olga", "status", 1, "LK4021")?;
    done(group, "olga-new", "status")?;
    ensure!(resume(group, &link)?.ends_with(" 401"));

    let of_root = done(group, "root", "console --json")?;
    ensure!(resume(group, &of_root)?.contains("LK3002"));
    done(group, "admin", "operator revoke uid:0 --reason posted")?;
    // The refusal may be ready before the body has arrived.
    for _ in 0..30 {
        ensure!(resume(group, &of_root)?.ends_with(" 401"));
    }
    let audit = done(group, "admin", "audit show --json")?;
    let count =
        |what: &str| audit["entries"].as_array().into_iter().flatten().filter(|e| e["what"] == what).count();
    ensure!(["operator-issue", "link-issue", "credential-revoke"].map(count) == [3, 2, 2], "{audit:#}");
    Ok(())
}

#[test]
fn an_approver_keeps_her_key_and_the_admin_cannot_stand_in_for_her() -> Result<()> {
    let site = SmallSite::start(&["n1", "n2"], &[])?;
    site.put_cluster(&site.cluster_file().replace("four_eyes  = false", "four_eyes  = true"))?;
    let group = &site.group;
    let request = group.must(&["--contexts", "rita", "operator", "request"])?.stdout;
    site.write("rita.csr", &format!("Here it is:\n{request}").replace('\n', "\r\n"))?;
    done(group, "admin", "operator create rita --role approver --request rita.csr --days 400 -o sent")?;
    for file in fs::read_dir(group.path().join("sent"))? {
        let file = file?;
        ensure!(!fs::read_to_string(file.path())?.contains("PRIVATE KEY"));
        fs::copy(file.path(), group.path().join("rita").join(file.file_name()))?;
    }
    ensure!(by(group, "sent", "status")?.code == 1);
    let list = done(group, "rita", "operator list --json")?;
    ensure!(list["operators"][1]["expires"].as_u64() > list["as_of"].as_u64().map(|now| now + 399 * DAY));

    ensure!(by(group, "admin", &format!("plan --to {NEW} -o up.plan"))?.code == 2);
    done(group, "admin", "operator create rita --role approver -o second")?;
    done(group, "second", "approve up.plan --as approver")?;
    refused(group, "admin", "apply up.plan --yes", 4, "LK3041")?;
    done(group, "rita", "approve up.plan --as approver")?;
    done(group, "admin", "apply up.plan --yes --anyway")?;
    let history = done(group, "admin", "history --json --linearizable")?;
    ensure!(history["rollouts"][0]["approvals"][0]["certificate"]["issued_by"] == "admin", "{history:#}");
    Ok(())
}

/// The certificate is one that the log does not list, like that of the first admin of an earlier release.
#[test]
fn the_command_that_the_error_names_lets_an_expired_person_in() -> Result<()> {
    let group = &one_agent()?;
    let mut context = OperatorContext::read(&group.context())?;
    let pki = PkiStore::open(group.agents[0].data().join("pki"))?;
    let issuing = pki.load_issuing(&context.credentials.cluster)?.context("the issuing key")?;
    let end = u64::try_from(UNIX_EPOCH.elapsed()?.as_millis())? - 60_000;
    let (key, validity) =
        (PrivateKey::generate()?, Validity { not_before: LogTime(end - 30 * DAY), not_after: LogTime(end) });
    context.credentials.chain =
        issuing.issue_operator(&key.request()?, &"first".parse()?, Role::Admin, validity)?.chain;
    context.credentials.key = key.to_der();
    let file = context.write(&group.path().join("first"))?;

    let ran = by(group, "first", "status")?;
    ensure!(ran.code == 1 && ran.stderr.contains("LK7024"), "{ran:?}");
    let doctor: Value = serde_json::from_str(&by(group, "first", "doctor --json")?.stdout)?;
    ensure!(doctor["findings"][0]["code"] == "LK7024", "{doctor:#}");
    let named =
        ran.stderr.split("lockkeeper ").nth(1).and_then(|rest| rest.lines().next()).context("a command")?;
    done(group, "root", named)?;
    done(group, "first", "token create n2")?;
    let renewed = OperatorContext::read(&file)?.credentials;
    ensure!(renewed.key == context.credentials.key && renewed.chain != context.credentials.chain);
    Ok(())
}
