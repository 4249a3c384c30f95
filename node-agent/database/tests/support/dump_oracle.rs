//! Schemas that come back from a broken upgrade: which there are, and who says whether they did.

use std::{
    future::Future,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};
use tokio::task::JoinSet;

/// A file of the repository's tests.
fn tests(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests").join(file)
}

/// `tests/oracle/dumps.py`, which shares no code with Lockkeeper: how the application's database reads, before and after.
pub struct DumpOracle {
    engine: &'static str,
    server: String,
    before: PathBuf,
}

impl DumpOracle {
    /// Notes in a file of `home` how it reads now.
    pub fn new(engine: &'static str, server: String, home: &Path) -> Self {
        let oracle = Self { engine, server, before: home.join("before.dump") };
        oracle.asked("keep").unwrap();
        oracle
    }

    /// Whether it reads the same; the lines that differ, if not.
    pub fn same(&self) -> Result<String, String> {
        self.asked("judge")
    }

    fn asked(&self, act: &str) -> Result<String, String> {
        let mut program = Command::new("python3");
        if let Some(programs) = std::env::var_os("LOCKKEEPER_POSTGRES") {
            let usual = std::env::var_os("PATH").unwrap();
            let path = [programs.into()].into_iter().chain(std::env::split_paths(&usual));
            program.env("PATH", std::env::join_paths(path).unwrap());
        }
        program.arg(tests("oracle/dumps.py")).args([act, self.engine, &self.server, "appdb"]);
        let output = program.arg(&self.before).stdin(Stdio::null()).output().expect("python3 is missing");
        let said = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() { Ok(said(&output.stdout)) } else { Err(said(&output.stderr)) }
    }

    /// Plants each damage in the application's database, one after another: all that are not noticed.
    pub fn blind_to<'a>(&self, damages: &[&'a str], plant: impl Fn(&str)) -> Vec<&'a str> {
        damages
            .iter()
            .filter(|damage| {
                plant(damage);
                self.asked("next").is_ok()
            })
            .copied()
            .collect()
    }
}

/// The schemas of real applications that belong to every run of the tests, or those of the directory that `LOCKKEEPER_SCHEMAS`
/// names. `tests/applications/prepare.py` fetches and makes what is not there yet.
pub fn applications(engine: &str) -> Vec<PathBuf> {
    if let Some(directory) = std::env::var_os("LOCKKEEPER_SCHEMAS") {
        return schemas(Path::new(&directory));
    }
    let into = lockkeeper_kit::files::cache().unwrap().join("schemas/core");
    let mut prepare = Command::new("python3");
    prepare.arg(tests("applications/prepare.py")).args(["--core", "--engine", engine]).arg(&into);
    let output = prepare.stdin(Stdio::null()).output().expect("python3 is missing");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    schemas(&into.join(engine))
}

/// Every `.sql` of a directory.
pub fn schemas(directory: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<PathBuf> =
        files.filter(|file| file.extension().is_some_and(|kind| kind == "sql")).collect();
    files.sort();
    assert!(!files.is_empty(), "{} holds no *.sql", directory.display());
    files
}

/// Takes every schema through a rollout of its own, two at a time: most of it is waiting. Panics at the end, with the reason,
/// if one did not come back.
#[expect(clippy::print_stdout, reason = "says of each of many how it went")]
pub async fn all_come_back<F>(files: Vec<PathBuf>, rollout: impl Fn(PathBuf) -> F)
where
    F: Future<Output = Result<String, String>> + Send + 'static,
{
    let (mut scenarios, mut failed, mut files) = (JoinSet::new(), Vec::new(), files.into_iter());
    loop {
        while scenarios.len() < 2
            && let Some(file) = files.next()
        {
            let name = file.file_stem().unwrap().to_string_lossy().into_owned();
            let rollout = tokio::spawn(rollout(file));
            scenarios.spawn(async move { (name, rollout.await) });
        }
        let Some(ended) = scenarios.join_next().await else { break };
        let (name, told) = ended.unwrap();
        // A step that is refused panics, and has said why.
        let told = told.unwrap_or_else(|panic| Err(format!("{panic}: see above")));
        println!(
            "{} {name:24} {}",
            if told.is_ok() { "ok    " } else { "FAILED" },
            match &told {
                Ok(said) | Err(said) => said,
            }
        );
        failed.extend(told.err().map(|why| format!("{name}: {why}")));
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}
