//! Which names the relay's certificate is for, and which files get its authority in the sandbox.

use super::run::Run;
use crate::{exec::Job, migration::image, sandbox::Apart};
use lockkeeper_database::Refusal;
use std::path::PathBuf;

/// An application may reach its server, or a pooler or proxy before it, by these.
const LOCAL: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// How files of certificates are usually called.
const ENDINGS: [&str; 3] = [".pem", ".crt", ".cer"];

impl Run<'_> {
    /// Lets the relay offer TLS to `job`, if the live server does. A command that has the host's network gets no new authority.
    pub(super) fn offer_tls(&self, sandbox: &mut Apart, job: &Job) -> Result<(), Refusal> {
        let Some(spec) = self.order.targets.databases.get(self.database).filter(|_| !sandbox.online) else {
            return Ok(());
        };
        let settings = &self.order.setup.settings;
        let mut hosts: Vec<String> = self.copy.servers().into_iter().map(|(host, _)| host).collect();
        hosts.extend(spec.access.poolers.iter().map(|pooler| pooler.as_str().to_owned()));
        hosts.extend(settings.hosts.iter().cloned().chain(LOCAL.map(str::to_owned)));
        let Some(authority) = self.copy.offer_tls(&hosts)? else { return Ok(()) };

        let mut files: Vec<&str> = settings.ca_files.iter().map(String::as_str).collect();
        files.extend(spec.tls.as_ref().map(|tls| tls.ca.as_str()));
        files.extend(job.argv.iter().chain(job.env.values()).flat_map(|word| paths_in(word)));
        let in_image =
            files.iter().filter(|_| self.image.get().is_some()).map(|file| format!("{}{file}", image::ROOT));
        sandbox.ca_files = in_image.map(PathBuf::from).chain(files.iter().map(PathBuf::from)).collect();
        sandbox.authority = Some(authority);
        Ok(())
    }
}

/// Absolute paths of certificates in an argument or a variable, also inside a URL or a connection string.
fn paths_in(word: &str) -> impl Iterator<Item = &str> {
    let parts = word.split(|letter: char| letter.is_whitespace() || "=&;,'\"".contains(letter));
    parts.filter(|part| part.starts_with('/') && ENDINGS.iter().any(|ending| part.ends_with(ending)))
}

#[cfg(test)]
mod tests {
    use super::paths_in;

    #[test]
    fn certificates_are_found_in_urls_and_options() {
        for (word, paths) in [
            ("postgres://a@db/app?sslrootcert=/etc/ca.pem&sslmode=verify-full", &["/etc/ca.pem"][..]),
            ("host=db sslrootcert='/srv/root.crt'", &["/srv/root.crt"]),
            ("--ssl-ca=/ca.pem", &["/ca.pem"]),
            ("/srv/app/migrate", &[]),
        ] {
            assert_eq!(paths_in(word).collect::<Vec<_>>(), paths);
        }
    }
}
