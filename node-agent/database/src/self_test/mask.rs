//! Takes what identifies a site out of a report: the names that are known, and whatever has the form of an address, a host's name, an
//! account or a path, since servers and programs add their own.

use super::ScratchNames;
use lockkeeper_core::cluster::DatabaseSpec;
use regex::{Captures, Regex};
use std::{cmp::Reverse, net::Ipv6Addr, sync::LazyLock};

/// The usual name of the administrator's login is also this word, which identifies nobody.
const PRODUCT: &str = "Lockkeeper";

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// Forms, and what stands in their place. A path on Windows may contain blanks, but its last part is taken to end at one.
static FORMS: LazyLock<[(Regex, &str); 8]> = LazyLock::new(|| {
    [
        (r#"(\b[A-Za-z]:|\\\\[^\\\s]+)[\\/]([^\\/:"'\r\n]*[\\/])*[^\s:"',;)]*"#, "<path>"),
        (r#"(^|[\s"'(=:])/[^\s:"',;)]+"#, "$1<path>"),
        (r"['`][^'`]*['`]@['`][^'`]*['`]", "<account>"),
        (r"[\w.$-]+\\+[\w.$-]+|[\w.-]+@[\w.%-]+", "<account>"),
        (r#"(DnsName\(|for name |[Hh]ost |server at )["'][^"']*["']"#, "$1<host>"),
        (r"\b\d{1,3}(\.\d{1,3}){3}\b", "<address>"),
        (r"\b([A-Za-z0-9-]+\.){2,}[A-Za-z]{2,}\b", "<host>"),
        (r#"(for user |user )["'][^"'<]*["']"#, "$1<user>"),
    ]
    .map(|(form, instead)| (pattern(form), instead))
});

/// What may be an IPv6 address.
static COLONS: LazyLock<Regex> = LazyLock::new(|| pattern(r"[0-9A-Fa-f]*(:[0-9A-Fa-f]*)+:[0-9A-Fa-f]+"));

/// The words to hide, the longest first, each with what stands in its place.
pub struct Mask(Vec<(String, &'static str)>);

impl Mask {
    /// Hides the names of this host and of who runs the program.
    pub fn of_host() -> Self {
        let mut mask = Self(Vec::new());
        #[cfg(unix)]
        mask.hide(&rustix::system::uname().nodename().to_string_lossy(), "<host>");
        for (variable, instead) in
            [("COMPUTERNAME", "<host>"), ("USERDOMAIN", "<host>"), ("USERNAME", "<user>"), ("USER", "<user>")]
        {
            mask.hide(&std::env::var_os(variable).unwrap_or_default().to_string_lossy(), instead);
        }
        mask
    }

    /// The same, and the names in a database's table of the cluster file.
    pub(super) fn of_database(spec: &DatabaseSpec) -> Self {
        let mut mask = Self::of_host();
        for instance in &spec.instances {
            let host = instance.rsplit_once(':').map_or(instance.as_str(), |(host, _port)| host);
            host.trim_matches(['[', ']']).split('\\').for_each(|part| mask.hide(part, "<host>"));
        }
        if let Some(admin) = &spec.admin {
            admin.user.split('\\').for_each(|part| mask.hide(part, "<user>"));
        }
        mask.hide(&spec.name, "<database>");
        mask
    }

    /// Hides one more word, wherever it is not part of a longer one.
    pub fn hide(&mut self, word: &str, instead: &'static str) {
        if !word.is_empty() {
            self.0.push((word.to_owned(), instead));
            self.0.sort_by_key(|(word, _)| Reverse(word.len()));
        }
    }

    /// The text as it may be shown to others.
    pub fn apply(&self, text: &str) -> String {
        // A password may have one of the forms in part, and would then not be found whole.
        let (passwords, names): (Vec<_>, Vec<_>) =
            self.0.iter().partition(|(_, instead)| *instead == "<password>");
        let mut text =
            passwords.iter().fold(text.to_owned(), |text, (word, instead)| without(&text, word, instead));
        for (form, instead) in FORMS.iter() {
            let masked = form.replace_all(&text, |found: &Captures<'_>| {
                let mut masked = String::new();
                found.expand(instead, &mut masked);
                // Which of the run's own logins was refused is worth knowing.
                let mut words = found[0].split(|c: char| !is_in_word(c));
                match words.find(|word| ScratchNames::is_scratch(word)) {
                    Some(ours) => format!("{masked} ({ours})"),
                    None => masked,
                }
            });
            text = masked.into_owned();
        }
        let text = COLONS.replace_all(&text, |found: &Captures<'_>| {
            let without_port = found[0].rsplit_once(':').map_or("", |(address, _port)| address);
            let is_address = [&found[0], without_port].iter().any(|text| text.parse::<Ipv6Addr>().is_ok());
            if is_address { "<address>".to_owned() } else { found[0].to_owned() }
        });
        names.iter().fold(text.into_owned(), |text, (word, instead)| without(&text, word, instead))
    }
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// Replaces `word`, in capitals or not, where it stands by itself.
fn without(text: &str, word: &str, instead: &str) -> String {
    let Ok(finder) = Regex::new(&format!("(?i){}", regex::escape(word))) else {
        return text.replace(word, instead);
    };
    let replaced = finder.replace_all(text, |found: &Captures<'_>| {
        let found = found.get_match();
        let (before, after) = (&text[..found.start()], &text[found.end()..]);
        let is_part = before.ends_with(is_in_word) || after.starts_with(is_in_word);
        let is_mask = before.ends_with('<') && after.starts_with('>');
        let is_product = found.as_str() == PRODUCT && word != PRODUCT;
        if is_part || is_mask || is_product { found.as_str().to_owned() } else { instead.to_owned() }
    });
    replaced.into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask() -> Mask {
        let mut mask = Mask(Vec::new());
        for (word, instead) in
            [("db1", "<host>"), ("lockkeeper", "<user>"), ("s3/cr@et", "<password>"), ("host", "<host>")]
        {
            mask.hide(word, instead);
        }
        mask
    }

    #[test]
    fn what_servers_and_programs_say_of_a_site_is_hidden() {
        for (said, hidden) in [
            ("DB1:5432 refused lockkeeper: s3/cr@et", &["DB1", "lockkeeper", "s3", "cr", "@et"][..]),
            ("Access denied for user 'ada'@'web3.example' (error 1045)", &["ada", "web3"]),
            (r#"no pg_hba.conf entry for host "10.1.2.3", user "ada", database "x""#, &["10.1", "ada"]),
            ("fd00::7:5432 and [2001:db8::1]:3306 cannot be reached", &["fd00", "2001", "db8"]),
            (r#"certificate is only valid for DnsName("sql7") or sql7.corp.example"#, &["sql7", "corp"]),
            (r"Login failed for user 'FIRM\ada'.", &["FIRM", "ada"]),
            (r"Cannot open backup device 'C:\Users\Ada Lang\b.bak'", &["Ada", "Lang"]),
            (r"cannot write \\files\ada\x: denied", &["files", "ada"]),
            ("cannot be read: /home/ada/secret: No such file", &["ada"]),
        ] {
            let masked = mask().apply(said);
            assert!(!hidden.iter().any(|word| masked.contains(word)), "{masked}");
        }
    }

    #[test]
    fn what_explains_a_failure_stays() {
        for said in [
            "Lockkeeper needs PostgreSQL 13; pg_dump 15.13 failed at 22:00:01 (error 3201)",
            "no pg_hba.conf entry; grant CREATE USER on *.*; TCP/IP is off in 16.0.4135.4",
            "lk_selftest0123abcd_app cannot log in to db10",
        ] {
            assert_eq!(mask().apply(said), said);
        }
        assert_eq!(
            mask().apply("db1 denied 'lk_selftest0123abcd_app'@'10.0.0.9'"),
            "<host> denied <account> (lk_selftest0123abcd_app)"
        );
    }
}
