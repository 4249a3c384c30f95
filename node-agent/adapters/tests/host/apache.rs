//! A real Apache httpd, verified by who answers its clients.

use crate::{
    balancer::Load,
    front::free_address,
    proxy::{Proxy, certificate, still_waits},
    support::{carry_out, send, targets, wait_for},
    web::{Page, Web, get},
};
use lockkeeper_adapters::balancer::{Admin, open};
use lockkeeper_agent::host::{CAPACITY_FLOOR, Host as _, Precheck, Work};
use lockkeeper_core::{
    cluster::{AdminLogin, BalancerKind, SecretRef},
    plan::{Action, action::BalancerServer},
};
use rustix::process::Signal;
use std::{fs, net::SocketAddr, pin::pin, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

const MODULES: &str = "mpm_event env authn_core authn_file authz_core authz_user auth_basic ssl proxy proxy_http proxy_ajp proxy_balancer \
                       slotmem_shm lbmethod_byrequests";

/// As in the manual.
const SITE: &str = "
BalancerPersist On
<Proxy balancer://app>
    BalancerMember http://N1 route=n1 retry=1
    BalancerMember http://N2 route=n2 retry=1
    ProxySet stickysession=JSESSIONID
</Proxy>
<Location /balancer-manager>
    SetHandler balancer-manager
</Location>
ProxyPass /balancer-manager !
ProxyPass / balancer://app/
";
const STICKY: &str = "cookie: JSESSIONID=abc.n1\r\n";

struct Site {
    proxy: Proxy,
    kind: BalancerKind,
    servers: [String; 2],
}

fn kind(manager: String, balancer: &str) -> BalancerKind {
    BalancerKind::Apache { manager, balancer: balancer.into(), login: None, ca: None }
}

impl Site {
    /// `site` is the content of a virtual host.
    async fn start(site: &str) -> Self {
        Self::beside("", site).await
    }

    async fn beside(main: &str, site: &str) -> Self {
        let load = |name| format!("LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n");
        let text = format!(
            "ServerRoot DIR\nDefaultRuntimeDir DIR\nPidFile pid\nErrorLog log\nServerName www.example\nUser nobody\nGroup nogroup\n{}\
             Listen FRONT\n{main}\n<VirtualHost *:*>\n{site}\n</VirtualHost>\n",
            MODULES.split_whitespace().map(load).collect::<String>()
        );
        // In a session of its own, because Apache may signal its whole process group.
        let proxy = Proxy::start(&["/usr/sbin/apache2", "-DNO_DETACH", "-f"], &text).await;
        let servers = [0, 1].map(|nth| format!("http://{}", proxy.webs[nth].address));
        Self { kind: kind(format!("http://{}/balancer-manager", proxy.front), "app"), servers, proxy }
    }

    fn step(&self, nth: usize, wait: u64, action: fn(BalancerServer) -> Action) -> Work {
        let mut work = self.proxy.step(&self.kind, nth, wait, action);
        let mut balancers = work.targets.balancers.clone();
        for (server, url) in
            balancers.values_mut().flat_map(|spec| spec.servers.values_mut()).zip(&self.servers)
        {
            server.clone_from(url);
        }
        if let Action::Drain(at) | Action::Admit(at) = &mut work.action {
            at.server.clone_from(&self.servers[nth]);
        }
        Work { targets: Arc::new(targets(balancers)), ..work }
    }

    async fn does(&self, nth: usize, action: fn(BalancerServer) -> Action) {
        carry_out(&self.proxy.host, &self.step(nth, 60_000, action)).await.unwrap();
    }

    async fn check(&self) -> Result<usize, String> {
        self.proxy.check(&self.step(0, 0, Action::Drain)).await
    }

    /// `USR1` reloads, `HUP` restarts.
    async fn signal(&self, signal: Signal) {
        let starts = || self.proxy.text("log").matches("resuming normal operations").count();
        let before = starts();
        send(self.proxy.text("pid").trim().parse().unwrap(), signal);
        wait_for("Apache to start again", || starts() > before).await;
        // The old processes accept connections for another moment.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// A servlet container that answers `n1` by AJP, and keeps its connections.
async fn ajp(address: SocketAddr) -> tokio::task::JoinHandle<()> {
    async fn talk(mut stream: TcpStream) -> std::io::Result<()> {
        // Headers (200 OK, Content-Length: 2), a chunk of the body, and the end with "reuse".
        let answer =
            b"AB\0\x10\x04\0\xc8\0\x02OK\0\0\x01\xa0\x03\0\x012\0AB\0\x06\x03\0\x02n1\0AB\0\x02\x05\x01";
        loop {
            let length = stream.read_u32().await? & 0xffff;
            stream.read_exact(&mut vec![0; length as usize]).await?;
            tokio::time::sleep(Duration::from_millis(15)).await;
            stream.write_all(answer).await?;
        }
    }
    let listener = TcpListener::bind(address).await.unwrap();
    tokio::spawn(async move {
        let mut connections = tokio::task::JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            connections.spawn(talk(stream));
        }
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ajp_and_http_workers_are_stopped_under_load_and_no_request_fails() {
    let (one, two) = (free_address(), free_address());
    let page = || Page { delay: Duration::from_millis(15), ..Page::ok("n2") };
    let (container, web) = (ajp(one).await, Web::at(two, page()).await);
    let servers = [format!("ajp://{one}"), format!("http://{two}")];
    let text = SITE.replace("http://N1", &servers[0]).replace("http://N2", &servers[1]);
    // Otherwise Apache answers in chunks, which these clients do not read.
    let site = Site { servers, ..Site::start(&format!("SetEnv ap_trust_cgilike_cl 1{text}")).await };
    let front = site.proxy.front;
    assert_eq!(site.check().await, Ok(0));
    assert_eq!(site.proxy.answering().await, ["n1", "n2"]);
    let loads = [Load::start(front, 4, ""), Load::start(front, 2, STICKY)];
    let serve = async || tokio::join!(loads[0].serve(40), loads[1].serve(20));
    let drain = async |nth| carry_out(&site.proxy.host, &site.step(nth, 1500, Action::Drain)).await.unwrap();
    serve().await;

    drain(0).await;
    assert_eq!(get(front, STICKY).await.unwrap(), (200, "n2".into()));
    container.abort();
    container.await.unwrap_err();
    serve().await;
    let _container = ajp(one).await;
    site.does(0, Action::Admit).await;
    assert_eq!(get(front, STICKY).await.unwrap(), (200, "n1".into()));

    drain(1).await;
    let served = web.count();
    serve().await;
    assert_eq!(web.count(), served);
    web.stop().await;
    let web = Web::at(two, page()).await;
    site.does(1, Action::Admit).await;
    wait_for("requests at n2", || web.count() > 10).await;
    for load in loads {
        assert_eq!(load.failures().await, Vec::<String>::new());
    }
}

#[tokio::test]
async fn sticky_clients_stay_while_requests_are_open_and_what_outlasts_the_drain_is_named() {
    let site = Site::start(SITE).await;
    let proxy = &site.proxy;
    let (request, step) = (proxy.slow_request().await, site.step(0, 60_000, Action::Drain));
    let mut drain = pin!(carry_out(&proxy.host, &step));
    still_waits(&mut drain, 2000).await;
    assert_eq!(proxy.answering().await, ["n2"]);
    let (before, sticky) = (proxy.webs[0].count(), tokio::spawn(get(proxy.front, STICKY)));
    wait_for("the sticky request at n1", || proxy.webs[0].count() > before).await;
    proxy.webs[0].set(Page::ok("n1"));
    drain.await.unwrap();
    for request in [request, sticky] {
        assert_eq!(request.await.unwrap().unwrap(), (200, "n1".into()));
    }
    assert_eq!(get(proxy.front, STICKY).await.unwrap(), (200, "n2".into()));
    let mut last = site.step(1, 0, Action::Drain);
    last.inputs.insert(CAPACITY_FLOOR.into(), "1".into());
    assert!(matches!(proxy.host.precheck(&last).await, Precheck::Blocked(b) if b.code == "capacity-floor"));

    site.does(0, Action::Admit).await;
    let request = proxy.slow_request().await;
    let done = carry_out(&proxy.host, &site.step(0, 300, Action::Drain)).await.unwrap();
    assert!(done.evidence.contains("1 sessions were still open") && !request.is_finished(), "{done:?}");
}

#[tokio::test]
async fn a_drained_worker_survives_a_reload_or_restart_only_with_balancer_persist() {
    for (persist, warnings, answering) in [("On", 0, &["n2"][..]), ("Off", 1, &["n1", "n2"])] {
        let site = Site::start(&SITE.replace("Persist On", &format!("Persist {persist}"))).await;
        assert_eq!(site.check().await, Ok(warnings));
        for signal in [Signal::USR1, Signal::HUP] {
            site.does(0, Action::Drain).await;
            site.signal(signal).await;
            assert_eq!(site.proxy.answering().await, answering, "{persist} {signal:?}");
            // What tells the leader to drain it again.
            let state = open(&site.kind).unwrap().states(&[&site.servers[0]]).await.unwrap();
            assert_eq!(state, [Some(if persist == "On" { Admin::Maint } else { Admin::Ready })]);
        }
    }
}

#[tokio::test]
async fn a_reload_during_a_drain_is_made_up_for() {
    let site = Site::start(&SITE.replace("Persist On", "Persist Off")).await;
    let (request, step) = (site.proxy.slow_request().await, site.step(0, 60_000, Action::Drain));
    let mut drain = pin!(carry_out(&site.proxy.host, &step));
    still_waits(&mut drain, 2000).await;
    site.signal(Signal::USR1).await;
    drain.await.unwrap();
    assert_eq!(site.proxy.answering().await, ["n2"]);
    // The old process still works on it, uncounted.
    site.proxy.webs[0].set(Page::ok("n1"));
    assert_eq!(request.await.unwrap().unwrap().0, 200);
}

#[tokio::test]
async fn a_worker_that_failed_earlier_comes_back_without_traffic_and_states_are_restored() {
    let address = free_address();
    let mut site = Site::start(&SITE.replace("N1", &address.to_string())).await;
    site.servers[0] = format!("HTTP://{address}/");
    assert_eq!(get(site.proxy.front, STICKY).await.unwrap(), (200, "n2".into()));
    let (apache, server) = (open(&site.kind).unwrap(), &site.servers[0]);
    assert!(apache.read(server).await.unwrap().status.contains("Err"));
    site.does(0, Action::Drain).await;
    let _web = Web::at(address, Page::ok("n1")).await;
    site.does(0, Action::Admit).await;
    assert_eq!(get(site.proxy.front, STICKY).await.unwrap(), (200, "n1".into()));

    // What a person types, and what a rollout then gives back.
    for admin in [Admin::Drain, Admin::Maint] {
        let lines = [
            apache.set_by_hand("front", &format!("http://{address}"), admin),
            apache.read_by_hand(&format!("http://{address}")),
        ];
        let shown = std::process::Command::new("sh").args(["-ec", &lines.join("\n")]).output().unwrap();
        let flag = if admin == Admin::Drain { "Drn" } else { "Dis" };
        assert!(String::from_utf8_lossy(&shown.stdout).contains(flag), "{lines:?}: {shown:?}");
        let drain = site.step(0, 0, Action::Drain);
        assert_eq!(site.proxy.host.precheck(&drain).await, Precheck::Ready { captured: admin.to_string() });
        carry_out(&site.proxy.host, &drain).await.unwrap();
        let admit = Work { captured: Some(admin.to_string()), ..site.step(0, 0, Action::Admit) };
        carry_out(&site.proxy.host, &admit).await.unwrap();
        assert_eq!(site.proxy.answering().await, ["n2"]);
        assert_eq!(
            get(site.proxy.front, STICKY).await.unwrap().1,
            if admin == Admin::Drain { "n1" } else { "n2" }
        );
    }
}

#[tokio::test]
async fn check_finds_wrong_names_and_managers_that_would_not_obey() {
    let more = "
<Proxy balancer://app2>
    BalancerMember ws://N1
    BalancerMember ajp://localhost:8009
    ProxySet nonce=None
</Proxy>
<Location /read-only>
    SetHandler balancer-manager
    Require method GET
</Location>
ProxyPass /read-only !
ProxyPass /missing !
UseCanonicalName On
ServerName www.example";
    let mut site =
        Site::start(&format!("{more}{}", SITE.replace("JSESSIONID", "JSESSIONID nofailover=On"))).await;
    let (front, right) = (site.proxy.front, site.kind.clone());
    // nofailover, and n1 in another balancer.
    assert_eq!(site.check().await, Ok(2));
    for (manager, balancer, code) in [
        (format!("http://{}/balancer-manager", free_address()), "app", "LK5501"),
        (format!("http://{front}/read-only"), "app", "LK5502"),
        (format!("http://{front}/missing"), "app", "LK5503"),
        (format!("http://{front}/application"), "app", "LK5503"),
        (format!("http://{front}/balancer-manager"), "ap", "LK5504"),
    ] {
        site.kind = kind(manager, balancer);
        assert_eq!(site.check().await, Err(code.into()), "{:?}", site.kind);
    }
    site.kind = right;
    site.does(0, Action::Drain).await;
    assert_eq!(site.proxy.answering().await, ["n2"]);
    site.servers[1].pop();
    assert_eq!(site.check().await, Err("LK5504".into()));

    site.kind = kind(format!("http://{front}/balancer-manager"), "App2");
    site.servers = [format!("ws://{}", site.proxy.webs[0].address), "ajp://localhost:8009".into()];
    assert_eq!(site.check().await, Err("LK5502".into()));
}

#[tokio::test]
async fn a_manager_behind_tls_and_a_password() {
    let secure = free_address();
    let files = certificate(&secure.ip().to_string());
    let file = |name: &str| files.path().join(name).display().to_string();
    lockkeeper_platform::fs::set_mode(files.path(), 0o755).unwrap();
    for (name, text, mode) in [
        ("users", "lk:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n", 0o644),
        ("right", "secret", 0o600),
        ("wrong", "x", 0o600),
    ] {
        fs::write(file(name), text).unwrap();
        lockkeeper_platform::fs::set_mode(&files.path().join(name), mode).unwrap();
    }
    let login = format!(
        "AuthType Basic\nAuthName lb\nAuthUserFile {}\nRequire valid-user\n</Location>",
        file("users")
    );
    let host = format!(
        "Listen {secure}\n<VirtualHost {secure}>\nSSLEngine On\nSSLCertificateFile {}\nSSLCertificateKeyFile {}\n{}</VirtualHost>",
        file("cert.pem"),
        file("key.pem"),
        SITE.replace("</Location>", &login)
    );
    let mut site = Site::beside(&host, SITE).await;
    // The one warning: this virtual host has a balancer of its own, and the clients went to the other.
    for (password, ca, found) in
        [("wrong", true, Err("LK5502")), ("right", false, Err("LK5501")), ("right", true, Ok(1))]
    {
        site.kind = BalancerKind::Apache {
            manager: format!("https://{secure}/balancer-manager"),
            balancer: "app".into(),
            login: Some(AdminLogin {
                user: "lk".into(),
                password: SecretRef(format!("file:{}", file(password))),
            }),
            ca: ca.then(|| file("ca.pem")),
        };
        assert_eq!(site.check().await, found.map_err(str::to_owned), "{password} {ca}");
    }
    site.does(0, Action::Drain).await;
}
