//! What `lockkeeper windows` refuses, and what no sample's night needs of it. The tools of Windows are stand-ins.

use anyhow::{Result, ensure};
use lockkeeper_tests::bed::{host::Host, server::Server};
use serde_json::json;
use std::{fs, time::Duration};

/// A server with the site `Shop` and its service.
fn with_server(test: impl FnOnce(&Server<'_>) -> Result<()>) -> Result<()> {
    let bed = tempfile::tempdir()?;
    let host = Host::bare("web", bed.path())?;
    let server = Server::new(&host, None, "true")?;
    server.run(&["mkdir", "-p", "/opt/shop", "/opt/media/1.0", "/opt/media/2.0"])?;
    server.add_site("Shop", "http/*:80:,https/*:4433:shop.example.org", "/opt/shop")?;
    server.add_service("ShopJobs", "Shop Jobs")?;
    test(&server)
}

/// Its words are split at blanks.
fn ends(server: &Server<'_>, words: &str, code: i32, says: &str) -> Result<()> {
    let argv: Vec<&str> = ["lockkeeper", "windows"].into_iter().chain(words.split(' ')).collect();
    let ran = server.host.run(Duration::from_secs(180), &argv)?;
    ensure!(ran.code == code && format!("{}{}", ran.stdout, ran.stderr).contains(says), "{words}: {ran:?}");
    Ok(())
}

#[test]
fn what_belongs_to_others_on_a_server_is_named_and_left_alone() -> Result<()> {
    with_server(|server| {
        ends(server, "offline-page Shop -- on", 0, "")?;
        ends(server, "offline-page Shop", 0, "on")?;
        ends(server, "offline-page Shop -- off", 0, "")?;
        ends(server, "root --sites Shop --within /opt/product", 0, "holds no application")?;
        let page = server.host.directory().join("opt/shop/app_offline.htm");
        fs::write(&page, "ours")?;
        ends(server, "offline-page Shop -- off", 1, "not put there by Lockkeeper")?;
        ends(server, "root --sites Shop --within /opt/product", 1, "holds app_offline.htm")?;
        ensure!(fs::read_to_string(page)? == "ours");

        server.add_site("Intranet", "https/*:4435:", "/opt/other")?;
        server.merge(&json!({ "site": { "Intranet": { "runs": false } }, "app": { "Intranet/news": { "pool": "Shop" } } }))?;
        ends(server, "port-free --but Shop -- 4435", 1, "the site Intranet claims port 4435")?;
        ends(server, "stop --sites Shop", 1, "serves \"Intranet/news\" too")?;
        ends(server, "stop --services ShopJobs ShopJob", 1, "there is no service \"ShopJob\"")?;
        ends(server, "status --services ShopJobs", 0, "running")?;
        ends(server, "start --if-there --sites Store --services ShopJobs", 1, "nothing to start")?;
        ends(server, "port --site Shop -- 8443", 1, "[80, 4433]")?;
        ends(server, "port --site Shop --among 4433 -- 8443", 0, "")?;
        ensure!(server.kept("/site/Shop/bindings")? == "http/*:80:,https/*:8443:shop.example.org");
        Ok(())
    })
}

#[test]
fn a_way_back_that_was_broken_off_after_the_removal_is_finished() -> Result<()> {
    with_server(|server| {
        let package = |release: &str| {
            let file = server.host.directory().join(format!("opt/media/{release}/shop.msi"));
            let said = json!({
                "code": release, "family": "shop", "DisplayName": "Shop", "DisplayVersion": format!("{release}.7"),
                "puts": format!("/opt/shop/{release}"),
            });
            fs::write(file.with_added_extension("json"), said.to_string()).and(fs::write(file, ""))
        };
        let products = "--products Shop=shop.msi --known 1.0 2.0";
        let install =
            |release| format!("install {release} --media /opt/media {products} --services ShopJobs");
        server.run(&["mkdir", "-p", "/var/lib/lockkeeper"])?;
        package("2.0")?;
        server.install("/opt/media/2.0/shop.msi")?;
        ends(server, &install("1.0"), 1, "there is no package /opt/media/1.0/shop.msi")?;
        package("1.0")?;
        server.merge(&json!({ "msi": { "busy": 1 } }))?;
        ends(server, &install("1.0"), 1618 % 256, "nothing was done")?;
        ends(server, &format!("installed {products}"), 0, "2.0")?;
        server.merge(&json!({ "msi": { "ends": 1603 } }))?;
        ends(server, &install("1.0"), 1, "whose log is /var/lib/lockkeeper/installer/")?;
        ends(server, &format!("installed {products}"), 0, "none")?;
        server.merge(&json!({ "msi": { "ends": 3010 } }))?;
        ends(server, &install("1.0"), 3010 % 256, "restarted")?;
        ends(server, &format!("installed {products}"), 0, "1.0")?;
        ends(server, "status --services ShopJobs", 3, "stopped")
    })
}
