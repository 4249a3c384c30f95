//! Runs a database's client program in an image, for a host that has none of its own.

use lockkeeper_database::ProgramRun;
use std::{collections::BTreeSet, path::Path};

/// Removes the container when it is dropped. Its program would go on after the command that waits for it is killed.
pub(crate) struct Client(Option<String>);

impl Client {
    /// The container has ended by itself.
    pub(crate) fn ended(mut self) {
        self.0 = None;
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        if let Some(name) = self.0.take() {
            std::thread::spawn(move || {
                super::wait(super::docker(["rm", "--force", "--volumes", &name]).printed())
            });
        }
    }
}

/// The directories of the files that a program is told of.
fn directories(run: &ProgramRun) -> BTreeSet<&Path> {
    let values = run.argv.iter().skip(1).map(|word| {
        word.strip_prefix('-').and_then(|word| word.split_once('=')).map_or(word.as_str(), |(_, value)| value)
    });
    let paths =
        values.chain(run.env.values().map(String::as_str)).map(Path::new).filter(|path| path.is_absolute());
    paths
        .filter_map(Path::parent)
        .filter(|directory| directory.parent().is_some() && directory.is_dir())
        .collect()
}

/// The same run in a container of `image`, which has the host's network and those directories.
pub(crate) fn in_image(image: &str, run: &ProgramRun) -> (ProgramRun, Client) {
    let name = format!("lockkeeper-client-{}", uuid::Uuid::now_v7());
    let program = run.argv.first().and_then(|path| Path::new(path).file_name()).unwrap_or_default();
    let usual = "docker run --rm --interactive --network=host --user=0 --log-driver=none --no-healthcheck --security-opt=label=disable";
    let mut argv = Vec::from_iter(usual.split(' ').map(str::to_owned));
    argv.extend([format!("--name={name}"), format!("--entrypoint={}", program.display())]);
    argv.extend(directories(run).iter().map(|directory| format!("--volume={0}:{0}", directory.display())));
    argv.extend(run.env.iter().map(|(name, value)| format!("--env={name}={value}")));
    argv.extend(["--".to_owned(), image.to_owned()].into_iter().chain(run.argv.iter().skip(1).cloned()));
    (ProgramRun { argv, env: super::environment(), ..run.clone() }, Client(Some(name)))
}
