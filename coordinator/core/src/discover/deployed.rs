//! An application server is not the product: what it has deployed is. Also the packages of that product.

use super::{
    application::{Application, file_name, is_interpreter},
    survey::Survey,
};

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

/// The packages of one source and version.
#[derive(Clone, Copy)]
pub(super) struct Packages<'a> {
    /// `deb` or `rpm`.
    pub kind: &'static str,
    /// The file by which they were found.
    pub file: &'a str,
    lines: &'a str,
}

impl<'a> Packages<'a> {
    /// Name and version of each.
    pub(super) fn each(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.lines.lines().filter_map(|line| line.split_once(' '))
    }
}

fn packages(host: &Survey) -> impl Iterator<Item = Packages<'_>> {
    ["deb", "rpm"]
        .into_iter()
        .flat_map(|kind| host.all(kind).map(move |(file, lines)| Packages { kind, file, lines }))
}

/// The directories with an `index.php` that a web server of the host serves.
fn pages(host: &Survey) -> impl Iterator<Item = Deployed<'_>> {
    host.all("php").map(|(path, prefix)| Deployed {
        path,
        prefix: prefix.trim_end_matches('/').to_owned(),
        is_war: false,
    })
}

fn runs_php(program: &str) -> bool {
    ["apache2", "apachectl", "httpd"].iter().any(|name| program.starts_with(name))
        || program.starts_with("php-fpm")
}

impl<'a> Application<'a> {
    /// `catalina.base` of its Java process.
    pub(super) fn tomcat(&self) -> Option<&'a str> {
        self.host.all("tomcat").next().map(|(base, _)| base)
    }

    /// Whether the unit is Apache or php-fpm.
    pub(super) fn runs_php(&self) -> bool {
        runs_php(file_name(self.program()))
    }

    /// Whether the unit runs a server for other people's applications.
    pub(super) fn is_server(&self) -> bool {
        let is_java_server =
            |word: &str| word.starts_with("-Djetty.home=") || word.starts_with("-Djboss.home.dir=");
        self.tomcat().is_some() || self.runs_php() || self.arguments().any(is_java_server)
    }

    pub(super) fn deployed(&self) -> Vec<Deployed<'a>> {
        if self.runs_php() {
            return pages(self.host).collect();
        }
        let wars = self.host.all("war").filter(|(name, _)| !STOCK.contains(name)).map(|(name, path)| {
            let prefix = if name == "ROOT" { String::new() } else { format!("/{}", name.replace('#', "/")) };
            Deployed { path, prefix, is_war: true }
        });
        let own = |page: &Deployed<'_>| self.has_packaged(self.host, page);
        wars.chain(pages(self.host).filter(own)).collect()
    }

    /// The packages that own the product, as against its interpreter or its server.
    pub(super) fn packages(&self) -> Option<Packages<'a>> {
        let is_ours = |file: &str| {
            [self.program(), self.unit.get("FragmentPath")].contains(&file)
                || self.host.all("war").any(|(name, path)| path == file && !STOCK.contains(&name))
                || (self.runs_php() && file.ends_with("/index.php"))
        };
        packages(self.host).find(|found| {
            is_ours(found.file)
                && !is_interpreter(found.file)
                && !found.each().any(|(name, _)| is_server(name))
        })
    }

    /// The services that those packages install.
    pub(super) fn packaged_units(&self) -> impl Iterator<Item = &'a str> {
        let listed = self.packages().and_then(|found| self.host.named("packaged", found.file));
        listed.unwrap_or_default().lines().map(file_name)
    }

    fn has_packaged(&self, host: &Survey, page: &Deployed<'_>) -> bool {
        let index = format!("{}/index.php", page.path);
        let mut owners = packages(host).filter(|found| found.file == index).flat_map(Packages::each);
        self.packages().is_some_and(|own| owners.any(|(name, _)| own.each().any(|(ours, _)| ours == name)))
    }

    /// The services of a host that run its PHP pages.
    pub(super) fn servers_of_its_pages<'h>(&self, host: &'h Survey) -> Vec<&'h str> {
        let is_served = pages(host).any(|page| self.has_packaged(host, &page));
        let runs = |words: Vec<String>| words.first().is_some_and(|program| runs_php(file_name(program)));
        host.units().filter(|unit| is_served && runs(unit.words())).map(|unit| unit.get("Id")).collect()
    }

    /// If the unit is a web server, and the packages of its pages have a service of their own that runs: that service.
    pub(super) fn own_service(&self) -> Option<&'a str> {
        let connects = |unit: &&str| self.host.connections().any(|socket| socket.unit == *unit);
        let running = |unit: &&str| self.host.unit(unit).is_some_and(|unit| unit.is_active());
        self.packaged_units().filter(running).find(connects).filter(|_| self.runs_php())
    }
}
