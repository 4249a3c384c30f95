//! A container in a trial. Its engine cannot work in the sandbox, and a daemon would run it outside, so the image's files are
//! unpacked and the command runs with them as its root.

use crate::{
    exec::{
        Job, direct,
        launch::{Command, Identity},
    },
    service::container::Container,
    spawn::SEARCH_PATH,
};
use lockkeeper_core::{
    step::{
        action::{Probe, Until},
        release::Image,
    },
    time::Millis,
    version::Version,
};
use serde::Deserialize;
use std::path::{Path, PathBuf};

/// Where the sandbox has the files.
pub(crate) const ROOT: &str = "/.lockkeeper-image";
const ASK_WITHIN: Millis = Millis::from_secs(20);
const UNPACK_WITHIN: Millis = Millis::from_secs(3600);

/// With engine, image and directory. The container is never started, and one that a cancelled trial has left goes first.
const UNPACK: &str = r#"set -eo pipefail
discard() { "$0" rm --volumes lockkeeper-trial >/dev/null 2>&1 || :; }
discard; trap discard EXIT
install -d -m 755 "$2"
"$0" create --name lockkeeper-trial --network none "$1" none >/dev/null
"$0" export lockkeeper-trial | tar --extract --numeric-owner --directory "$2""#;

/// Defines `show FROM TO`.
const SHOW: &str = r#"show() { if [ -d "$1" ]; then mkdir -p "$2"; else mkdir -p "${2%/*}"; touch "$2"; fi; mount --rbind "$1" "$2"; }"#;

/// What an image says of how it is run.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Config {
    env: Option<Vec<String>>,
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    user: String,
    working_dir: String,
}

#[derive(Clone)]
pub(crate) struct UnpackedImage {
    pub(crate) directory: PathBuf,
    config: Config,
    /// How a Compose project runs it.
    pub(crate) composed: Option<Container>,
}

async fn printed(argv: &[&str]) -> Result<String, String> {
    let result =
        direct::run(&Job::look(argv.iter().map(|word| (*word).to_owned()).collect(), ASK_WITHIN)).await;
    result
        .and_then(|result| result.check_exit(&argv.join(" "), &[]).map(|()| result.stdout))
        .map_err(|failure| failure.message())
}

impl UnpackedImage {
    pub(crate) async fn unpack(image: &Image, version: &Version, directory: PathBuf) -> Result<Self, String> {
        let reference = format!("{}:{version}", image.name);
        let config =
            printed(&[&image.engine, "image", "inspect", "--format={{json .Config}}", &reference]).await?;
        let argv = ["bash", "-c", UNPACK, &image.engine, &reference, &directory.to_string_lossy()]
            .map(str::to_owned);
        let unpacked = direct::run(&Job::look(argv.into(), UNPACK_WITHIN)).await;
        unpacked
            .and_then(|result| result.check_exit(&format!("unpacking {reference}"), &[]))
            .map_err(|failure| failure.message())?;
        Ok(Self {
            directory,
            config: serde_json::from_str(&config).map_err(|error| error.to_string())?,
            composed: None,
        })
    }

    /// `USER[:GROUP]` as numbers, by the image's own accounts, and the home directory.
    fn account(&self, user: &str) -> [String; 3] {
        let (user, group) = user.split_once(':').map_or((user, None), |(user, group)| (user, Some(group)));
        let field = |file: &str, name: &str, nth| {
            let text = std::fs::read_to_string(self.directory.join(file)).ok()?;
            Some(
                text.lines()
                    .find(|line| line.split(':').step_by(2).take(2).any(|part| part == name))?
                    .split(':')
                    .nth(nth)?
                    .to_owned(),
            )
        };
        let of_user =
            |nth, otherwise: &str| field("etc/passwd", user, nth).unwrap_or_else(|| otherwise.to_owned());
        let group = group.map(|group| field("etc/group", group, 2).unwrap_or_else(|| group.to_owned()));
        [of_user(2, user), group.unwrap_or_else(|| of_user(3, "0")), of_user(5, "/")]
    }

    /// What runs `command` as the container would; without arguments, the container's own. Turns `until` to the container's ports.
    pub(crate) async fn command(
        &self,
        container: &Container,
        user: &str,
        command: Command,
        program: &Path,
        until: &mut Option<Until>,
    ) -> Result<Command, String> {
        let (run, config) = (&container.run, &self.config);
        let first = |choices: [&str; 4]| {
            choices.into_iter().find(|choice| !choice.is_empty()).unwrap_or_default().to_owned()
        };
        let option = |name| run.values(name).last().unwrap_or_default();
        let [uid, gid, home] = self.account(&first([user, option("--user"), &config.user, "0"]));
        let dir = first([&command.dir, option("--workdir"), &config.working_dir, "/"]);

        let mut mounts = ["/dev", "/proc", "/sys", "/etc/hosts"].map(|path| (path, path)).to_vec();
        mounts.extend(
            run.values("--volume")
                .filter_map(|volume| Some((volume.split(':').next()?, volume.split(':').nth(1)?))),
        );
        mounts.extend(run.values("--mount").filter_map(|mount| {
            let part = |keys: &[&str]| {
                mount.split(',').filter_map(|part| part.split_once('=')).find(|(key, _)| keys.contains(key))
            };
            Some((part(&["source", "src"])?.1, part(&["target", "destination", "dst"])?.1))
        }));
        let mut script = format!("set -e\n{SHOW}\n");
        for (from, to) in mounts {
            let from = if from.starts_with(['/', '.']) {
                container.dir.join(from).display().to_string()
            } else {
                printed(&[&run.engine, "volume", "inspect", "--format={{.Mountpoint}}", from])
                    .await?
                    .trim()
                    .to_owned()
            };
            let paths = shlex::try_join([from.as_str(), &format!("{ROOT}{to}")])
                .map_err(|error| error.to_string())?;
            script += &format!("show {paths}\n");
        }
        script += "exec \"$@\"";

        let (entrypoint, usual) = match option("--entrypoint") {
            "" => (config.entrypoint.clone().unwrap_or_default(), config.cmd.clone().unwrap_or_default()),
            own => (serde_json::from_str(own).unwrap_or_else(|_| vec![own.to_owned()]), Vec::new()),
        };
        let words =
            [command.argv, run.command.clone()].into_iter().find(|words| !words.is_empty()).unwrap_or(usual);
        let of_image = config.env.iter().flatten().filter_map(|line| line.split_once('='));
        let of_image = [("HOME", home.as_str()), ("PATH", SEARCH_PATH), ("LANG", "C.UTF-8")]
            .into_iter()
            .chain(of_image)
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        // Nothing publishes its ports here.
        for probe in until.iter_mut().flat_map(|until| &mut until.probes) {
            if let Probe::Http { url: address, .. } | Probe::Tcp { address, .. } = probe
                && !lockkeeper_core::compose::is_service_address(address)
                && let Some((outer, inner)) =
                    run.ports().find(|(outer, _)| *outer == lockkeeper_core::step::endpoint(address).1)
            {
                *address = address.replacen(&format!(":{outer}"), &format!(":{inner}"), 1);
            }
        }
        let number = |id: String| id.parse().map_err(|_| format!("the image has no user or group {id}"));
        let inner = Command {
            argv: [entrypoint, words].concat(),
            dir,
            base: Some(of_image.chain(container.variables.clone()).collect()),
            identity: Some(Identity { uid: number(uid)?, gid: number(gid)?, groups: Vec::new() }),
            root: ROOT.to_owned(),
            ..command
        };
        let (argv, env) = inner.call(program)?;
        let mounts = ["/bin/sh", "-c", &script, "sh"].map(str::to_owned);
        Ok(Command { argv: [mounts.into(), argv].concat(), env, ..Command::default() })
    }
}
