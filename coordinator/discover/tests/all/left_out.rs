//! What `check` finds on a host that the cluster file leaves out.

use super::{host, observed::service};
use lockkeeper_core::observe::{Overlooked, SiteQuery};
use lockkeeper_discover::{overlooked, unexplained};

#[test]
fn check_names_what_the_cluster_file_leaves_out() {
    let units = [
        service("shop", "/usr/bin/shop", ""),
        service("mail", "/usr/bin/shop mail", ""),
        service("stats", "/opt/stats", ""),
        service("tied", "/opt/tied", "Requires=shop.service"),
    ];
    let connected = ["shop", "stats", "tied", "lockkeeper"]
        .map(|unit| format!("connect 10.0.0.1:1 10.0.0.3:5432 {unit}.service x"));
    let haproxy = "backend app\n server a 10.0.0.2:80\nbackend api\n server a web2:81\nbackend blog\n server a 10.0.0.9:80";
    let items = [
        ["units", "", &units.join("\n\n")],
        ["sockets", "", &connected.join("\n")],
        ["haproxy", "", haproxy],
        ["resolved", "db", "10.0.0.3"],
        ["resolved", "web2", "10.0.0.2"],
    ];
    let words = |text: &str| text.split(' ').map(str::to_owned).collect();
    let mut file = SiteQuery {
        units: words("shop"),
        databases: words("db:5432"),
        members: words("10.0.0.1 10.0.0.2"),
        pools: words("app"),
        ..SiteQuery::default()
    };
    let web = host("web", 1, &items);
    let said = unexplained(&web, &file);
    assert!(said.len() == 1 && said[0].contains("web2:81"), "{said:?}");
    let units = [("mail.service", None), ("stats.service", Some(("10.0.0.1".to_owned(), 1)))];
    let units = units
        .map(|(unit, socket)| Overlooked::Unit { unit: unit.into(), sockets: socket.into_iter().collect() });
    assert_eq!(overlooked(&web, &file), units);
    (file.units, file.pools) = (words("shop.service mail.service stats"), words("app api"));
    assert_eq!((unexplained(&web, &file), overlooked(&web, &file)), (vec![], vec![]));
}

#[test]
fn check_sees_whether_the_link_is_used() {
    let (directory, link) = ("/opt/shop/1.0".to_owned(), "/opt/shop/current".to_owned());
    let release = Some((directory.clone(), link.clone()));
    let file = SiteQuery { units: vec!["shop".into()], release, ..SiteQuery::default() };
    let seen = |command, more, root| {
        let nginx = format!(
            "# configuration file /etc/nginx/nginx.conf:\nhttp {{ server {{ listen 80; root {root}; }} }}"
        );
        overlooked(
            &host("web", 1, &[["units", "", &service("shop", command, more)], ["nginx", "", &nginx]]),
            &file,
        )
    };
    assert_eq!(seen("/opt/shop/current/shop --config=/opt/shop/1.0/ini", "", "/www"), []);
    assert_eq!(seen("/usr/bin/node app.js", "WorkingDirectory=/opt/shop/current", "/www"), []);
    assert_eq!(seen("/usr/sbin/php-fpm", "", "/opt/shop/current/public"), []);
    let fixed = [Overlooked::FixedRelease { directory, link: link.clone() }];
    assert_eq!(seen("/opt/shop/1.0/shop", "", "/www"), fixed);
    assert_eq!(seen("/usr/sbin/php-fpm", "", "/opt/shop/1.0/public"), fixed);
    assert_eq!(seen("/opt/shop/1.0.1/shop", "", "/www"), [Overlooked::UnusedLink { link }]);
}
