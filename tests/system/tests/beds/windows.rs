//! What `lockkeeper windows` refuses, and what no sample's rollout needs of it. The tools of Windows are stand-ins.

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
fn started_means_every_service_that_is_not_disabled() -> Result<()> {
    with_server(|server| {
        let started = |services: &str, code| {
            ends(server, &format!("status --is started --services {services}"), code, "")
        };
        server.merge(&json!({ "service": { "Mail": { "runs": false, "start": "demand" } } }))?;
        started("ShopJobs", 0)?;
        started("ShopJobs Mail", 3)?;
        started("Gone --if-there", 3)?;
        ends(server, "start-type --services Mail -- disabled", 0, "")?;
        started("ShopJobs Mail", 0)?;
        started("Mail", 0)
    })
}

#[test]
fn a_rollback_that_was_broken_off_after_the_removal_is_finished() -> Result<()> {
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
        server.install("/opt/media/2.0/shop.msi", &[])?;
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

const CODE: &str = "{A0000000-0000-4000-8000-000000000012}";

/// Packages of 1.0 and 2.0, of which 1.0 is installed with a patch. Returns the options of `install`.
fn patched_shop(server: &Server<'_>) -> Result<&'static str> {
    for (release, code) in [("1.0", CODE), ("2.0", "2.0")] {
        let file = server.host.directory().join(format!("opt/media/{release}/shop.msi"));
        let package = json!({
            "code": code, "family": "shop", "DisplayName": "Shop", "DisplayVersion": format!("{release}.7"),
            "puts": format!("/opt/shop/{release}"),
        });
        fs::write(file.with_added_extension("json"), package.to_string()).and(fs::write(file, ""))?;
    }
    write_patch(server, "opt/shop.msp", "1.0.9")?;
    server.install("/opt/media/1.0/shop.msi", &["PATCH=/opt/shop.msp"])?;
    Ok("--strict --media /opt/media --patches . --products Shop=shop.msi --known 1.0 2.0 --services ShopJobs")
}

fn write_patch(server: &Server<'_>, file: &str, version: &str) -> Result<()> {
    let patch = json!({ "code": CODE, "DisplayVersion": version });
    Ok(fs::write(server.host.directory().join(file), patch.to_string())?)
}

#[test]
fn a_rollback_ends_with_the_build_that_the_server_had() -> Result<()> {
    with_server(|server| {
        let (options, patch) = (patched_shop(server)?, "opt/media/1.0/Shop-sp1.msp");
        let is_back = "installed --is 1.0 --products Shop=shop.msi --known 1.0 2.0";
        ends(server, &format!("install 1.0 --check {options}"), 1, "LK5106")?;
        write_patch(server, patch, "1.0.8")?;
        ends(server, &format!("install 1.0 --check {options}"), 0, "")?;
        ends(server, &format!("install 2.0 {options}"), 0, "")?;
        ends(server, "configure --check", 0, "")?;
        ends(server, &format!("install 1.0 {options}"), 1, "LK5106")?;
        ends(server, is_back, 3, "1.0+other-build")?;
        write_patch(server, patch, "1.0.9")?;
        ends(server, &format!("install 1.0 {options}"), 0, "")?;
        ends(server, is_back, 0, "")?;
        ensure!(server.kept(&format!("/program/{CODE}/DisplayVersion"))? == "1.0.9");
        Ok(())
    })
}

#[test]
fn a_clean_installation_stays_unconfigured_until_its_command_succeeds() -> Result<()> {
    with_server(|server| {
        let options = patched_shop(server)?;
        ends(server, &format!("install 2.0 {options} --properties /forcerestart"), 64, "NAME=VALUE")?;
        ends(server, &format!("install 2.0 {options} --properties shpo.msi:A=1"), 1, "LK5104")?;
        ends(server, &format!("install 2.0 --clean=true {options} --properties shop.msi:A=1"), 0, "")?;
        ensure!(server.kept("/program/2.0/properties/A")? == "1");
        ends(server, "configure --services ShopJobs -- false", 1, "status 1")?;
        ends(server, "configure --check", 3, "shop.msi")?;
        ends(server, "configure --services ShopJobs -- sc.exe start ShopJobs", 0, "RUNNING")?;
        ends(server, "status --services ShopJobs", 3, "stopped")?;
        ends(server, "configure --services ShopJobs -- false", 0, "")
    })
}

#[test]
fn another_instance_is_never_taken_for_ours() -> Result<()> {
    with_server(|server| {
        let install = format!("install 2.0 {}", patched_shop(server)?);
        server.list_program("Shop (Blue)", "3.0.1")?;
        ends(server, &install, 1, "LK5104")?;
        ends(server, &format!("{install} --instance Green"), 1, "LK5104")?;
        ends(server, &format!("{install} --other-instances Blue"), 0, "")?;
        ends(server, "installed --products Shop --instance Blue", 0, "3.0.1")?;
        ends(server, "installed --products Shop --other-instances Blue", 0, "2.0.7")
    })
}

#[test]
fn services_are_found_on_a_french_or_russian_windows() -> Result<()> {
    with_server(|server| {
        ["fr", "ru"].into_iter().try_for_each(|language| {
            server.merge(&json!({ "language": language }))?;
            ends(server, "start-type --services OldJobs|ShopJobs", 0, "auto")?;
            ends(server, "status --services OldJobs", 1, "LK5104")
        })
    })
}
