//! Real agents send notices to independent servers: aiosmtpd, Python's HTTPS server and tinyproxy.

use crate::unattended::PATIENCE;
use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::{
        process::wait_for,
        tools::{path, scripts},
    },
    kills::{
        rollout::{begin, finish, status},
        site::{KillSite, NAMES},
    },
};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead as _, BufReader},
    os::unix::fs::PermissionsExt as _,
    process::{Child, Command, Stdio},
};

const LOGIN: &str = "login = { user = 'lk', password = 'file:$dir/password' }";
const CA: &str = "ca = '$dir/ca.pem'";
/// Is part of every password and secret URL here.
const SECRET: &str = "s3cret";

struct Bench {
    site: KillSite,
    servers: Child,
    /// What `$NAME` stands for: the servers' addresses, and `dir`.
    values: BTreeMap<String, String>,
}

impl Drop for Bench {
    fn drop(&mut self) {
        // Closes their input, which ends them.
        drop(self.servers.wait());
    }
}

impl Bench {
    fn start() -> Result<Self> {
        let site = KillSite::start()?;
        let proxy = site.group.addresses(1)?.remove(0);
        let mut servers = Command::new("/usr/bin/python3")
            .arg(scripts().join("receivers.py"))
            .args([path(site.path())?, proxy.rsplit_once(':').context("a port")?.1])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let mut line = String::new();
        BufReader::new(servers.stdout.take().context("a pipe")?).read_line(&mut line)?;
        let mut values: BTreeMap<String, String> = serde_json::from_str(&line)?;
        values.insert("dir".into(), path(site.path())?.into());
        let bench = Self { site, servers, values };
        bench.secret("password", SECRET)?;
        Ok(bench)
    }

    fn fill(&self, text: &str) -> String {
        self.values
            .iter()
            .fold(text.to_owned(), |text, (name, value)| text.replace(&format!("${name}"), value))
    }

    fn secret(&self, name: &str, text: &str) -> Result<()> {
        let file = self.site.path().join(name);
        fs::write(&file, self.fill(text))?;
        Ok(fs::set_permissions(file, fs::Permissions::from_mode(0o600))?)
    }

    fn configure(&mut self, entries: &[String]) -> Result<()> {
        self.site.more =
            entries.iter().map(|entry| self.fill(&format!("[[notify]]\non = ['done']\n{entry}\n"))).collect();
        self.site.prepare_next().map(drop)
    }

    /// Runs `notify test`. `errors` has a part of each result's error, or "" for a success.
    fn test(&self, flags: &[&str], errors: &[&str]) -> Result<Vec<Value>> {
        let ran = self.site.group.run(&[&["notify", "test", "--json"], flags].concat())?;
        eprintln!("{}{}", ran.stdout, ran.stderr);
        ensure!(!ran.stdout.contains(SECRET));
        let report: Value = serde_json::from_str(&ran.stdout)?;
        let results = report["results"].as_array().context("results")?;
        assert_eq!(results.len(), errors.len());
        for (result, wanted) in results.iter().zip(errors) {
            let error = result["error"].as_str();
            ensure!(error.is_none() == wanted.is_empty() && error.unwrap_or("").contains(wanted), "{result}");
        }
        assert_eq!(ran.code, i32::from(errors.iter().any(|error| !error.is_empty())));
        Ok(results.clone())
    }

    /// These keys of everything of one kind that the servers have received, sorted.
    fn received(&self, kind: &str, pointers: &[&str]) -> Result<Value> {
        let mut rows = Vec::new();
        for line in fs::read_to_string(self.site.path().join("received"))?.lines() {
            let entry: Value = serde_json::from_str(line)?;
            if entry["kind"] == kind {
                rows.push(json!(pointers.iter().map(|pointer| entry.pointer(pointer)).collect::<Vec<_>>()));
            }
        }
        rows.sort_by_key(Value::to_string);
        Ok(rows.into())
    }
}

fn mail(server: &str, keys: &[&str]) -> String {
    format!("mail = ['ada@example.com']\nfrom = 'lk@example.com'\nserver = '${server}'\n{}", keys.join("\n"))
}

#[test]
fn mail_reaches_usual_servers_and_passwords_only_verified_ones() -> Result<()> {
    let mut bench = Bench::start()?;
    for keys in [&[LOGIN, "tls = 'none'"][..], &[CA, "tls = 'opportunistic'"], &["proxy = 'http://$proxy'"]] {
        ensure!(bench.configure(&[mail("clear", keys)]).is_err(), "{keys:?}");
    }
    bench.configure(&[
        mail("clear", &[LOGIN]),
        mail("self_signed", &[LOGIN]),
        mail("self_signed", &[LOGIN, CA]),
        mail("other_name", &[LOGIN, CA]),
        mail("login_only", &["tls = 'starttls'"]),
        mail("implicit", &["tls = 'implicit'"]),
        mail("login_only", &[LOGIN, "ca = '$dir/missing.pem'"]),
        mail("login_only", &[CA]),
    ])?;
    bench.test(&[], &["TLS", "TLS", "TLS", "mail.example", "TLS", "TLS", "missing.pem", "530"])?;
    assert_eq!((bench.received("login", &[])?, bench.received("mail", &[])?), (json!([]), json!([])));

    bench.configure(&[
        mail("clear", &[]),
        mail("self_signed", &[]),
        mail("self_signed", &["tls = 'none'"]),
        mail("self_signed", &[LOGIN, "ca = '$dir/self.pem'"]),
        mail("login_only", &[LOGIN, CA]),
        mail("implicit", &[LOGIN, CA, "tls = 'implicit'"]),
    ])?;
    bench.test(&[], &[""; 6])?;
    assert_eq!(
        bench.received("login", &["/server", "/mechanism"])?,
        json!([["implicit", "PLAIN"], ["login_only", "LOGIN"], ["self_signed", "PLAIN"]])
    );
    let encrypted = [
        ("clear", false),
        ("implicit", true),
        ("login_only", true),
        ("self_signed", false),
        ("self_signed", true),
        ("self_signed", true),
    ];
    assert_eq!(bench.received("mail", &["/server", "/tls"])?, json!(encrypted));
    ensure!(bench.received("mail", &["/headers/Date"])?[0][0].is_string());

    bench.secret("password", "old-s3cret")?;
    bench.test(&[], &["", "", "", "535", "535", "535"]).map(drop)
}

#[test]
fn a_refused_recipient_is_reported_and_retried_alone() -> Result<()> {
    let mut bench = Bench::start()?;
    bench
        .configure(&[mail("clear", &[]).replace("['ada@", "['bea@example.com', 'cy@example.com', 'ada@")])?;
    assert_eq!(bench.test(&[], &["550", "", ""])?[0]["target"], "bea@example.com");
    fs::write(bench.site.path().join("received"), "")?;

    let to = begin(&bench.site)?;
    finish(&mut bench.site, &to)?;
    wait_for("doctor to name the recipient", PATIENCE, || {
        let found = bench.site.group.run(&["doctor", "--json"])?.stdout;
        Ok((found.contains("notice-failed") && found.contains("bea@example.com")).then_some(()))
    })?;
    fs::write(bench.site.path().join("bea"), "")?;
    let mails = wait_for("the retry", PATIENCE, || {
        Ok(Some(bench.received("mail", &["/to"])?).filter(|mails| mails[1].is_array()))
    })?;
    assert_eq!(mails, json!([[["ada@example.com", "cy@example.com"]], [["bea@example.com"]]]));
    assert_eq!(bench.received("mail", &["/headers/Subject"])?[0][0], "loopback: completed, 1.0 → 2.0");
    Ok(())
}

#[test]
fn webhooks_use_proxy_and_private_ca_from_every_voter() -> Result<()> {
    let mut bench = Bench::start()?;
    ensure!(bench.site.group.run(&["notify", "test"])?.stderr.contains("LK3111"));
    bench.secret("url", "https://$hook/s3cret")?;
    bench.secret("moved", "https://$hook/moved/s3cret")?;
    bench.secret("good", "http://lk:s3cret@$proxy")?;
    bench.secret("bad", "http://lk:olds3cret@$proxy")?;
    let hook = |keys: &[&str]| format!("webhook = 'file:$dir/url'\n{}", keys.join("\n"));
    for proxy in ["proxy = 'http://lk:s3cret@$proxy'", "proxy = '$proxy'"] {
        let refused = bench.configure(&[hook(&[proxy])]).err().context(proxy)?;
        ensure!(!format!("{refused:#}").contains(SECRET));
    }
    bench.configure(&[
        hook(&[CA, "proxy = 'file:$dir/good'"]),
        hook(&[CA, "proxy = 'file:$dir/bad'"]),
        hook(&[]),
        hook(&[CA]).replace("/url", "/moved"),
    ])?;
    bench.test(&[], &["", "CONNECT", "TLS", "307"])?;
    assert_eq!(
        bench.received("hook", &["/path", "/body/kind"])?,
        json!([["/moved/s3cret", "test"], ["/s3cret", "test"]])
    );
    ensure!(fs::read_to_string(bench.site.path().join("proxy.log"))?.contains(&bench.fill("CONNECT $hook")));

    bench.configure(&[hook(&[CA])])?;
    fs::write(bench.site.path().join("received"), "")?;
    bench.site.group.until_members(NAMES.len())?;
    bench.test(&["--all-voters"], &[""; 3])?;
    assert_eq!(bench.received("hook", &["/body/subject"])?, json!(NAMES.map(|name| [name])));
    assert_eq!(bench.test(&["--from", "n2"], &[""])?[0]["node"], "n2");
    ensure!(bench.site.group.run(&["notify", "test", "--from", "n9"])?.stderr.contains("LK3111"));

    let follower = if status(&bench.site)?["leader"] == "n3" { 1 } else { 2 };
    bench.site.group.agents[follower].end(Signal::KILL)?;
    let mut errors = [""; 3];
    errors[follower] = NAMES[follower];
    bench.test(&["--all-voters"], &errors).map(drop)
}
