//! Responses as real HAProxy and nginx count them, against what the client got.

use crate::{proxy::Proxy, support::carry_out, web::Page};
use lockkeeper_adapters::balancer::Nginx;
use lockkeeper_agent::host::{FactsQuery, Host as _};
use lockkeeper_core::{
    cluster::BalancerKind,
    observe::{Responses, ResponsesQuery},
    plan::Action,
};

const HAPROXY: &str = "global\n maxconn 100\n stats socket DIR/sock level admin
defaults\n mode http\n timeout connect 2s\n timeout client 60s\n timeout server 60s
listen app\n bind FRONT\n server N1 N1\n server N2 N2\n";

const NGINX: &str = "daemon off; pid DIR/pid; error_log DIR/log notice; events {}
http {
    access_log DIR/other.log;
    upstream app {
        server N1;
        server N2;
    }
    server { listen FRONT; access_log DIR/access.log; location / { proxy_pass http://app; } }
}
";

/// What is counted for n1 after each of two rounds of 12 requests, of which n1 gets half and fails all.
async fn counted(proxy: &Proxy, kind: &BalancerKind, between: impl Fn()) -> [Responses; 2] {
    proxy.answering().await;
    let drained = carry_out(&proxy.host, &proxy.step(kind, 0, 5_000, Action::Drain)).await.unwrap();
    let before: Responses = serde_json::from_str(&drained.outputs["responses.before.front/n1"]).unwrap();
    assert!(before.total >= 6 && before.errors == 0, "{before}");
    proxy.webs[0].set(Page { status: 500, ..Page::ok("n1") });
    let admission = proxy.step(kind, 0, 5_000, Action::Admit);
    let mut outputs = carry_out(&proxy.host, &admission).await.unwrap().outputs;
    outputs.extend(drained.outputs);
    let query = ResponsesQuery {
        spec: admission.targets.balancers.values().next().unwrap().clone(),
        server: proxy.webs[0].address.to_string(),
        cursor: outputs["responses.cursor.front/n1"].clone(),
    };
    let query = FactsQuery { responses: [(String::new(), query)].into(), ..FactsQuery::default() };
    let round = async || {
        assert_eq!(proxy.answering().await, ["500", "n2"]);
        // Both count a response just after they have sent it.
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        proxy.host.facts(&query).await.responses[""]
    };
    let first = round().await;
    between();
    [first, round().await]
}

#[tokio::test]
async fn haproxy_counts_each_server_since_its_drain() {
    let proxy = Proxy::start(lockkeeper_kit::haproxy::ALONE, HAPROXY).await;
    let kind = BalancerKind::Haproxy {
        socket: format!("unix:{}", proxy.path("sock").display()),
        backend: "app".into(),
    };
    let wanted = [6, 12].map(|total| Responses { total, errors: total, ..Responses::default() });
    assert_eq!(counted(&proxy, &kind, || {}).await, wanted);
}

#[tokio::test]
async fn haproxy_also_counts_what_it_answers_itself_and_what_still_waits() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, front) =
        (server.local_addr().unwrap(), format!("127.0.0.1:{}", lockkeeper_kit::ports::free()));
    tokio::spawn(async move {
        while let Ok((mut client, _)) = server.accept().await {
            tokio::spawn(async move {
                let mut request = [0; 1024];
                let _length = client.read(&mut request).await;
                let status = std::str::from_utf8(&request[5..8]).unwrap().to_owned();
                match status.as_str() {
                    "cut" => {}
                    "owe" => tokio::time::sleep(std::time::Duration::from_secs(60)).await,
                    _ => drop(
                        client
                            .write_all(format!("HTTP/1.0 {status} X\r\ncontent-length: 0\r\n\r\n").as_bytes())
                            .await,
                    ),
                }
            });
        }
    });
    let more = format!("listen odd\n bind {front}\n timeout server 3s\n server N1 {address}\n");
    let proxy = Proxy::start(lockkeeper_kit::haproxy::ALONE, &format!("{HAPROXY}{more}")).await;
    let kind = BalancerKind::Haproxy {
        socket: format!("unix:{}", proxy.path("sock").display()),
        backend: "odd".into(),
    };
    let mut drain = proxy.step(&kind, 0, 5_000, Action::Drain);
    drain.inputs = carry_out(&proxy.host, &drain).await.unwrap().outputs;
    carry_out(&proxy.host, &proxy.step(&kind, 0, 5_000, Action::Admit)).await.unwrap();
    let query = ResponsesQuery {
        spec: drain.targets.balancers.values().next().unwrap().clone(),
        server: proxy.webs[0].address.to_string(),
        cursor: drain.inputs["responses.cursor.front/n1"].clone(),
    };
    let query = FactsQuery { responses: [(String::new(), query)].into(), ..FactsQuery::default() };
    let mut clients = Vec::new();
    for path in ["200", "302", "403", "500", "cut", "owe"] {
        let mut client = tokio::net::TcpStream::connect(&front).await.unwrap();
        client.write_all(format!("GET /{path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
        clients.push(client);
    }
    let waits = Responses { total: 5, errors: 2, refused: 1, denied: None, waiting: 1 };
    for wanted in [waits, Responses { total: 6, errors: 3, waiting: 0, ..waits }] {
        let began = std::time::Instant::now();
        loop {
            let counted = proxy.host.facts(&query).await.responses[""];
            if counted == wanted {
                break;
            }
            assert!(began.elapsed().as_secs() < 30, "{counted:?}, not {wanted:?}");
        }
    }
    assert_eq!(carry_out(&proxy.host, &drain).await.unwrap().outputs["responses.good.front/n1"], "2");
}

#[tokio::test]
async fn nginx_counts_the_site_in_its_own_log_also_after_a_rotation() {
    let proxy = Proxy::start(&["/usr/sbin/nginx", "-c"], NGINX).await;
    Nginx::new("app", &proxy.command).unwrap().enable(false).await.unwrap();
    let kind = BalancerKind::Nginx { upstream: "app".into(), command: proxy.command.clone() };
    let truncate = || std::fs::write(proxy.path("access.log"), "").unwrap();
    assert_eq!(
        counted(&proxy, &kind, truncate).await,
        [Responses { total: 12, errors: 6, denied: Some(0), ..Responses::default() }; 2]
    );
}

#[tokio::test]
async fn a_later_drain_forgets_where_counting_began_in_the_log_of_nginx() {
    let proxy = Proxy::start(&["/usr/sbin/nginx", "-c"], NGINX).await;
    Nginx::new("app", &proxy.command).unwrap().enable(false).await.unwrap();
    let kind = BalancerKind::Nginx { upstream: "app".into(), command: proxy.command.clone() };
    let (mut outputs, mut cursors) = (std::collections::BTreeMap::new(), Vec::new());
    for _ in 0..2 {
        proxy.answering().await;
        for action in [Action::Drain, Action::Admit] {
            let mut step = proxy.step(&kind, 0, 5_000, action);
            step.inputs.clone_from(&outputs);
            outputs.extend(carry_out(&proxy.host, &step).await.unwrap().outputs);
        }
        cursors.push(outputs["responses.cursor.front/n1"].clone());
    }
    assert!(cursors[0] != cursors[1] && !cursors[1].is_empty(), "{cursors:?}");
}

#[tokio::test]
async fn a_script_that_nginx_delivers_itself_is_compared_through_nginx() {
    use lockkeeper_core::rollout::evidence::SURVEY_FRONT;
    let text =
        NGINX.replace("location /", "location ~ js$ { root DIR; default_type text/javascript; } location /");
    let proxy = Proxy::start(&["/usr/sbin/nginx", "-c"], &text).await;
    Nginx::new("app", &proxy.command).unwrap().enable(false).await.unwrap();
    let kind = BalancerKind::Nginx { upstream: "app".into(), command: proxy.command.clone() };
    let release = |script: &str| {
        let page = Page::ok(&format!("<script src={script}></script>"));
        let page = Page { headers: "content-type: text/html\r\n".into(), ..page };
        proxy.webs.iter().for_each(|web| web.set(page.clone()));
    };
    std::fs::write(proxy.path("old.js"), "start()").unwrap();
    release("old.js");
    let mut drain = proxy.step(&kind, 0, 5_000, Action::Drain);
    drain.inputs.insert(SURVEY_FRONT.to_owned(), "[\"/\"]".to_owned());
    let noted = &carry_out(&proxy.host, &drain).await.unwrap().outputs["pages.front/front"];
    let mut query = FactsQuery::default();
    query.usage.pages.insert(String::new(), serde_json::from_str(noted).unwrap());
    assert_eq!(proxy.host.facts(&query).await.usage.pages[""], None);
    release("new.js");
    assert!(proxy.host.facts(&query).await.usage.pages[""].is_some());
}
