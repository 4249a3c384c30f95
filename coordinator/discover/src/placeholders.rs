//! The `<names>` in a product file's values, which stand for what was observed.

use super::{
    DiscoveredSite, Product,
    application::Origin,
    draft::{list, literal, table},
};
use lockkeeper_core::{document::looks_secret, path::lies_in};
use serde_json::Value;

const TEXTS: [&str; 22] = [
    "program",
    "dir",
    "root",
    "project",
    "venv",
    "python",
    "distribution",
    "config",
    "port",
    "health",
    "url",
    "engine",
    "tomcat",
    "webapps",
    "war",
    "pages",
    "unit",
    "user",
    "releases",
    "link",
    "database",
    "settings",
];
/// These stand for several elements of a list.
const LISTS: [&str; 3] = ["start", "units", "members"];
/// Followed by a key of the file that holds the login.
const SETTING: &str = "setting:";

/// The placeholders in a text. Other angle brackets, as in a shell's redirection, are text.
fn names(text: &str) -> impl Iterator<Item = &str> {
    let is_name = |name: &&str| {
        name.starts_with(|c: char| c.is_ascii_lowercase())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || ":._-".contains(c))
    };
    text.split('<').skip(1).filter_map(|rest| Some(rest.split_once('>')?.0)).filter(is_name)
}

pub(super) fn unknown_placeholder(value: &Value) -> Option<&str> {
    match value {
        Value::String(text) => names(text).find(|name| !TEXTS.contains(name) && !name.starts_with(SETTING)),
        Value::Array(items) => {
            items.iter().filter(|item| list_name(item).is_none()).find_map(unknown_placeholder)
        }
        Value::Object(entries) => entries.values().find_map(unknown_placeholder),
        _ => None,
    }
}

fn list_name(item: &Value) -> Option<&str> {
    item.as_str()?.strip_prefix('<')?.strip_suffix('>').filter(|name| LISTS.contains(name))
}

pub(super) struct Placeholders<'a> {
    site: &'a DiscoveredSite<'a>,
    product: &'a Product,
}

impl<'a> Placeholders<'a> {
    pub(super) const fn new(site: &'a DiscoveredSite<'a>, product: &'a Product) -> Self {
        Self { site, product }
    }

    fn config(&self) -> Option<&'a str> {
        self.site
            .own_logins()
            .find_map(|origin| if let Origin::File(file) = origin { Some(file) } else { None })
    }

    /// No password gets into the cluster file this way.
    fn setting(&self, key: &str) -> Option<String> {
        let lines = self.site.first().installation.file(self.config()?)?.lines().rev();
        let value =
            lines.filter_map(|line| line.split_once('=')).find(|(found, _)| found.trim() == key)?.1.trim();
        let has_password = self.site.logins.iter().any(|(login, _)| {
            !login.password.is_empty()
                && [":", "="].iter().any(|before| value.contains(&format!("{before}{}", login.password)))
        });
        (!looks_secret(key, value) && !has_password && !value.contains("${")).then(|| value.to_owned())
    }

    /// The deepest directory that holds both the working directory and the virtualenv.
    fn project(&self, venv: Option<&str>) -> Option<String> {
        let mut directory = self.site.application.unit.directory.as_str();
        while venv.is_some_and(|venv| !lies_in(venv, directory)) {
            directory = directory.rsplit_once('/')?.0;
        }
        let is_shared = directory.matches('/').count() < 2
            || ["/var/www", "/var/lib", "/usr/local", "/usr/share"].contains(&directory);
        (!is_shared).then(|| directory.to_owned())
    }

    fn text(&self, name: &str) -> Option<String> {
        let (site, application) = (self.site, &self.site.application);
        let venv = application.venv();
        let deployed = |is_war: bool| {
            application.deployed().into_iter().filter(move |one| one.is_war == is_war).map(|one| one.path)
        };
        let plain = match name {
            "program" => match &application.container {
                Some(run) => run.command.first().map(String::as_str),
                None => Some(application.program()),
            },
            "dir" => Some(application.unit.directory.as_str()),
            "root" => application.root().map(|(root, _)| root),
            "venv" => venv,
            "distribution" => application
                .distributions()
                .map(|(name, _)| name)
                .find(|name| self.product.is_distribution(name)),
            "config" => self.config(),
            "engine" => site.engine(),
            "database" => site.target.as_ref().map(|target| target.name.as_str()),
            "tomcat" => application.tomcat(),
            "war" => deployed(true).find(|path| self.product.is_war(path)),
            "pages" => deployed(false).next(),
            "unit" => Some(application.unit.id.trim_end_matches(".service")),
            "user" => Some(application.unit.user.as_str()).filter(|user| !user.is_empty()).or(Some("root")),
            "releases" => application.link().and_then(|(_, target)| Some(target.rsplit_once('/')?.0)),
            "link" => application.link().map(|(link, _)| link),
            "settings" => return application.unit.environment.get("DJANGO_SETTINGS_MODULE").cloned(),
            "project" => return self.project(venv),
            "python" => return Some(format!("{}/bin/python", venv?)),
            "webapps" => return Some(format!("{}/webapps", application.tomcat()?)),
            "port" => return Some(site.health()?.entrance.port()?.to_string()),
            "health" => return site.health()?.local_url(),
            "url" => return site.target.as_ref()?.url(),
            _ => return self.setting(name.strip_prefix(SETTING)?),
        };
        plain.filter(|text| !text.is_empty()).map(str::to_owned)
    }

    fn texts(&self, name: &str) -> Vec<String> {
        let (site, application) = (self.site, &self.site.application);
        match name {
            "start" => application.start().unwrap_or_default(),
            "units" => site.units_of(site.first()).iter().map(|unit| (*unit).to_owned()).collect(),
            _ => site.members().filter_map(|member| Some(member.address()?.to_string())).collect(),
        }
    }

    /// A parameter's value as TOML, and a placeholder for which nothing was observed.
    pub(super) fn fill(&self, key: &str, value: &Value) -> (String, Option<String>) {
        let mut lacking = None;
        let moved = |text: &str| {
            if key.starts_with("upgrade.") {
                self.site.application.in_new_release(text)
            } else {
                text.to_owned()
            }
        };
        let mut texts = |item: &Value| -> Vec<String> {
            if let Some(name) = list_name(item) {
                let words = self.texts(name);
                if words.is_empty() {
                    lacking = Some(name.to_owned());
                    return vec![format!("<{name}>")];
                }
                return words.iter().map(|word| moved(word)).collect();
            }
            let written = item.as_str().map_or(item.to_string(), str::to_owned);
            // From left to right, so that an observed text is never searched for placeholders.
            let (mut filled, mut rest) = (String::new(), written.as_str());
            for name in names(&written) {
                let marked = format!("<{name}>");
                let (before, after) = rest.split_once(&marked).unwrap_or((rest, ""));
                let found = self
                    .text(name)
                    .map(|text| moved(&text))
                    .filter(|text| written == marked || is_plain(text));
                lacking = lacking.take().or(found.is_none().then(|| name.to_owned()));
                filled.extend([before, found.as_deref().unwrap_or(&marked)]);
                rest = after;
            }
            vec![filled + rest]
        };
        let written = match value {
            Value::String(text) if text == "<port>" => {
                texts(value).concat().parse::<u16>().map_or(literal(text), literal)
            }
            Value::String(_) => literal(texts(value).concat()),
            Value::Array(items) => list(items.iter().flat_map(&mut texts)),
            Value::Object(entries) => table(entries.iter().map(|(key, value)| (key, texts(value).concat()))),
            other => literal(other),
        };
        (written, lacking)
    }
}

/// Whether an observed text stays one word inside a shell's command. The application's account chooses some of them.
fn is_plain(text: &str) -> bool {
    text.chars().all(|c| c.is_alphanumeric() || "/._-:@%+=,[]{}".contains(c))
}
