//! A `podman run` or `docker run` command, taken apart.

/// Options of `run` that take no value.
const FLAGS: [&str; 20] = [
    "--detach",
    "--rm",
    "--rmi",
    "--replace",
    "--init",
    "--interactive",
    "--tty",
    "--privileged",
    "--read-only",
    "--read-only-tmpfs",
    "--no-hosts",
    "--no-healthcheck",
    "--publish-all",
    "--quiet",
    "--env-host",
    "--http-proxy",
    "--sig-proxy",
    "--oom-kill-disable",
    "--tls-verify",
    "--passwd",
];
const SHORT: [(char, &str); 5] =
    [('e', "--env"), ('v', "--volume"), ('p', "--publish"), ('u', "--user"), ('w', "--workdir")];
/// Options that belong to the service's container alone.
const OF_SERVICE: [&str; 17] = [
    "--no-healthcheck",
    "--timeout",
    "--detach",
    "--rm",
    "--rmi",
    "--replace",
    "--name",
    "--cidfile",
    "--conmon-pidfile",
    "--pidfile",
    "--sdnotify",
    "--restart",
    "--pull",
    "--log-driver",
    "--log-opt",
    "--tty",
    "--interactive",
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerRun {
    /// `podman` or `docker`.
    pub engine: String,
    /// The command up to and including `run`.
    start: Vec<String>,
    options: Vec<(String, Option<String>)>,
    /// The image with its tag.
    pub image: String,
    /// What follows the image.
    pub command: Vec<String>,
}

impl ContainerRun {
    /// What `docker run` would be told for an image, with options by their long names.
    pub fn of(image: String, options: Vec<(&str, String)>, command: Vec<String>) -> Self {
        let options = options.into_iter().map(|(name, value)| (name.to_owned(), Some(value))).collect();
        Self {
            engine: "docker".to_owned(),
            start: ["docker", "run"].map(str::to_owned).into(),
            options,
            image,
            command,
        }
    }

    /// None if the command is something else.
    pub fn parse(argv: &[String]) -> Option<Self> {
        let engine =
            argv.first()?.rsplit('/').next().filter(|name| ["podman", "docker"].contains(name))?.to_owned();
        let (start, rest) = argv.split_at(argv.iter().position(|word| word == "run")? + 1);
        let (mut words, mut options) = (rest.iter().cloned(), Vec::new());
        loop {
            let word = words.next()?;
            let mut letters = word.chars();
            options.push(match (letters.next(), letters.next(), word.split_once('=')) {
                (Some('-'), Some('-'), Some((name, value))) => (name.to_owned(), Some(value.to_owned())),
                (Some('-'), Some('-'), None) if FLAGS.contains(&word.as_str()) => (word, None),
                (Some('-'), Some('-'), None) => (word, words.next()),
                (Some('-'), Some('d' | 'i' | 't' | 'q' | 'P'), _) => continue,
                (Some('-'), Some(letter), _) => {
                    let name = SHORT
                        .iter()
                        .find(|(short, _)| *short == letter)
                        .map_or(format!("-{letter}"), |(_, long)| (*long).to_owned());
                    let joined = letters.as_str().trim_start_matches('=');
                    (name, if joined.is_empty() { words.next() } else { Some(joined.to_owned()) })
                }
                _ => {
                    return Some(Self {
                        engine,
                        start: start.to_vec(),
                        options,
                        image: word,
                        command: words.collect(),
                    });
                }
            });
        }
    }

    /// The values of an option, by its long name.
    pub fn values(&self, name: &str) -> impl Iterator<Item = &str> {
        self.options
            .iter()
            .filter(move |(option, _)| option == name)
            .filter_map(|(_, value)| value.as_deref())
    }

    /// Each published port of the host, with the container's.
    pub fn ports(&self) -> impl Iterator<Item = (u16, u16)> {
        self.values("--publish").filter_map(|value| {
            let mut parts = value.trim_end_matches("/tcp").rsplit(':');
            let inner = parts.next()?.parse().ok()?;
            Some((parts.next()?.parse().ok()?, inner))
        })
    }

    /// The command up to the image for a container that runs once, with the same network and volumes. It serves nothing, so
    /// it has no health check, not even the image's. The variables `passed` come from `file`.
    pub fn once(&self, passed: &[&str], file: &str) -> Vec<String> {
        let kept = self.options.iter().filter_map(|(name, value)| match (name.as_str(), value.as_deref()) {
            (name, _) if OF_SERVICE.contains(&name) || name.starts_with("--health") => None,
            // It would divide the agent's control group.
            ("--cgroups", Some("split")) => None,
            ("--env", Some(value)) if passed.contains(&value.split('=').next()?) => None,
            (name, Some(value)) => Some(format!("{name}={value}")),
            (name, None) => Some(name.to_owned()),
        });
        let own =
            ["--rm", "--pull=never", "--no-healthcheck", &format!("--env-file={file}")].map(str::to_owned);
        self.start.iter().cloned().chain(kept).chain(own).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_runs_once_with_the_options_of_the_service() {
        let line = "/usr/bin/docker run -d --name app --init -p 127.0.0.1:8080:80 -e URL=secret -eA=b -m 1g --net=n shop/app:1 serve -v";
        let run = ContainerRun::parse(&shlex::split(line).unwrap()).unwrap();
        assert_eq!((run.image.as_str(), run.command.join(" ").as_str()), ("shop/app:1", "serve -v"));
        assert_eq!(run.ports().collect::<Vec<_>>(), [(8080, 80)]);
        assert_eq!(
            run.once(&["URL"], "/login").join(" "),
            "/usr/bin/docker run --init --publish=127.0.0.1:8080:80 --env=A=b -m=1g --net=n --rm --pull=never --no-healthcheck --env-file=/login"
        );
        assert_eq!(ContainerRun::parse(&shlex::split("podman start app").unwrap()), None);
    }

    #[test]
    fn nothing_kills_or_repeats_a_command_that_serves_nothing() {
        let line = "podman run --health-cmd 'curl -f localhost' --health-on-failure=kill --health-startup-cmd=true \
                    --healthcheck-interval 5s --restart always --timeout 60 --no-healthcheck --net=host app:1";
        let run = ContainerRun::parse(&shlex::split(line).unwrap()).unwrap();
        assert_eq!(
            run.once(&[], "/login").join(" "),
            "podman run --net=host --rm --pull=never --no-healthcheck --env-file=/login"
        );
    }
}
