//! An application server is not the product: what it has deployed is. Also the packages of that product.

use super::{
    application::{Application, file_name, is_interpreter},
    pools::lines,
    survey::{Packages, ProxyKind, Survey},
};
use lockkeeper_setup::nginx::Configuration;

/// How the names of application servers' packages and programs begin.
const SERVERS: [&str; 11] = [
    "tomcat",
    "libtomcat",
    "apache2",
    "apachectl",
    "httpd",
    "nginx",
    "php",
    "jetty",
    "wildfly",
    "uwsgi",
    "gunicorn",
];
/// What comes with Tomcat.
const STOCK: [&str; 4] = ["manager", "host-manager", "docs", "examples"];

fn is_server(name: &str) -> bool {
    SERVERS.iter().any(|server| {
        name.strip_prefix(server)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(|c: char| c.is_ascii_digit() || c == '-'))
    })
}

/// A war under Tomcat, or a directory of PHP pages.
#[derive(Clone)]
pub(super) struct Deployed<'a> {
    /// The war, or the directory.
    pub path: &'a str,
    /// What the paths of its URLs begin with, without a slash at the end.
    pub prefix: String,
    pub is_war: bool,
}

/// The directories with an `index.php` that a web server of the host serves.
fn pages(host: &Survey) -> impl Iterator<Item = Deployed<'_>> {
    host.pages.iter().map(|(path, prefix)| Deployed {
        path,
        prefix: prefix.trim_end_matches('/').to_owned(),
        is_war: false,
    })
}

impl Survey {
    /// The directories that its Apache or nginx serves, each with its URL prefix.
    pub fn document_roots(&self) -> Vec<(String, String)> {
        let mut all: Vec<(String, String)> = Vec::new();
        let mut add = |directory: &str, prefix: &str| {
            let directory = directory.trim_end_matches('/');
            if directory.starts_with('/')
                && prefix.starts_with('/')
                && all.iter().all(|(known, _)| known != directory)
            {
                all.push((directory.to_owned(), prefix.to_owned()));
            }
        };
        for words in self.proxies(ProxyKind::Apache).flat_map(lines) {
            match words.as_slice() {
                [name, directory, ..] if name.eq_ignore_ascii_case("documentroot") => add(directory, "/"),
                [name, prefix, directory, ..] if name.eq_ignore_ascii_case("alias") => add(directory, prefix),
                _ => {}
            }
        }
        for configuration in self.proxies(ProxyKind::Nginx).map(|proxy| Configuration::read(&proxy.text)) {
            let mut location = "";
            for (_, directive) in configuration.directives() {
                match directive.word(0) {
                    "location" => location = directive.word(directive.words.len() - 1),
                    "root" => add(directive.word(1), "/"),
                    "alias" => add(directive.word(1), location),
                    _ => {}
                }
            }
        }
        all
    }
}

impl super::Unit {
    /// Whether it is Apache or php-fpm.
    pub fn runs_php(&self) -> bool {
        self.words.first().is_some_and(|program| runs_php(file_name(program)))
    }
}

fn runs_php(program: &str) -> bool {
    ["apache2", "apachectl", "httpd"].iter().any(|name| program.starts_with(name))
        || program.starts_with("php-fpm")
}

impl<'a> Application<'a> {
    /// `catalina.base` of its Java process.
    pub(super) fn tomcat(&self) -> Option<&'a str> {
        self.host.installation.tomcat.as_deref()
    }

    /// Whether the unit is Apache or php-fpm.
    pub(super) fn runs_php(&self) -> bool {
        self.unit.runs_php()
    }

    /// Whether the unit runs a server for other people's applications.
    pub(super) fn is_server(&self) -> bool {
        let is_java_server =
            |word: &str| word.starts_with("-Djetty.home=") || word.starts_with("-Djboss.home.dir=");
        self.tomcat().is_some() || self.runs_php() || self.arguments().any(is_java_server)
    }

    /// Name and path of each war that does not come with Tomcat.
    fn wars(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let all = self.host.installation.wars.iter().map(|(name, path)| (name.as_str(), path.as_str()));
        all.filter(|(name, _)| !STOCK.contains(name))
    }

    pub(super) fn deployed(&self) -> Vec<Deployed<'a>> {
        if self.runs_php() {
            return pages(self.host).collect();
        }
        let wars = self.wars().map(|(name, path)| {
            let prefix = if name == "ROOT" { String::new() } else { format!("/{}", name.replace('#', "/")) };
            Deployed { path, prefix, is_war: true }
        });
        let own = |page: &Deployed<'_>| self.has_packaged(self.host, page);
        wars.chain(pages(self.host).filter(own)).collect()
    }

    /// The packages that own the product, as against its interpreter or its server.
    pub(super) fn packages(&self) -> Option<&'a Packages> {
        let is_ours = |file: &str| {
            [self.program(), &self.unit.file].contains(&file)
                || self.wars().any(|(_, path)| path == file)
                || (self.runs_php() && file.ends_with("/index.php"))
        };
        self.host.packages.iter().find(|found| {
            is_ours(&found.file)
                && !is_interpreter(&found.file)
                && !found.each.iter().any(|(name, _)| is_server(name))
        })
    }

    /// The services that those packages install.
    pub(super) fn packaged_units(&self) -> impl Iterator<Item = &'a str> {
        self.packages().into_iter().flat_map(|found| &found.units).map(String::as_str)
    }

    fn has_packaged(&self, host: &Survey, page: &Deployed<'_>) -> bool {
        let index = format!("{}/index.php", page.path);
        let mut owners =
            host.packages.iter().filter(|found| found.file == index).flat_map(|found| &found.each);
        self.packages()
            .is_some_and(|own| owners.any(|(name, _)| own.each.iter().any(|(ours, _)| ours == name)))
    }

    /// The services of a host that run its PHP pages.
    pub(super) fn servers_of_its_pages<'h>(&self, host: &'h Survey) -> Vec<&'h str> {
        let is_served = pages(host).any(|page| self.has_packaged(host, &page));
        host.units.iter().filter(|unit| is_served && unit.runs_php()).map(|unit| unit.id.as_str()).collect()
    }

    /// If the unit is a web server, and the packages of its pages have a service of their own that runs: that service.
    pub(super) fn own_service(&self) -> Option<&'a str> {
        let connects = |unit: &&str| self.host.connections().any(|socket| socket.unit == *unit);
        let running = |unit: &&str| self.host.unit(unit).is_some_and(|unit| unit.is_active);
        self.packaged_units().filter(running).find(connects).filter(|_| self.runs_php())
    }
}
