//! The lockout drill: an upgrader that writes all the time is frozen, locked out, and thawed while another one works. What
//! it then tries is counted by the upgrader itself, and what landed by the server's own client.

use crate::steps::*;
use lockkeeper_agent::host::Work;
use lockkeeper_database::DatabaseAdapter;
use rustix::process::{Pid, Signal, kill_process_group};
use secrecy::ExposeSecret;
use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// Writes one row after the other, by one session that stays and by a new one for each. Says what it is going to write before
/// it does.
const LOOP: &str = r#"
while echo "$WHO" >> "$TRIED.open"; echo "insert into landed values ('$WHO', 0);"; do sleep 0.05; done | SESSION &
n=0
while :; do
  n=$((n + 1))
  echo "$n" >> "$TRIED"
  ONCE "insert into landed values ('$WHO again', $n)" 2>> "$TRIED.errors"
done
"#;

/// An engine's server with a table `landed (who varchar(20), n int)` that a migration may write.
pub struct Ground<'a> {
    pub engine: &'a str,
    /// The engine's client, as a shell runs it with `$HOST`, `$PORT`, `$USER` and `$DATABASE`: reads statements.
    pub session: &'a str,
    /// The same for one statement, its next argument.
    pub once: &'a str,
    pub home: &'a Path,
    pub adapter: &'a dyn Fn(&str) -> Box<dyn DatabaseAdapter>,
    /// Asks the server as its superuser.
    pub ask: &'a dyn Fn(&str) -> String,
}

struct Upgrader {
    process: Child,
    tried: PathBuf,
}

impl Upgrader {
    async fn start(ground: &Ground<'_>, who: &str, work: &Work) -> Self {
        let values = (ground.adapter)(who).migration_values(work).await.unwrap();
        let value = |key: &str| values[&format!("credential.{key}")].expose_secret().to_owned();
        let tried = ground.home.join(format!("{who}.tried"));
        let process = Command::new("setsid")
            .args(["sh", "-c", &LOOP.replace("SESSION", ground.session).replace("ONCE", ground.once)])
            .envs([("HOST", value("host")), ("PORT", value("port")), ("USER", value("user"))])
            .envs([("MYSQL_PWD", value("password")), ("PGPASSWORD", value("password"))])
            .envs([("DATABASE", value("database")), ("WHO", who.to_owned())])
            .env("TRIED", &tried)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Self { process, tried }
    }

    /// Lines of one of its files: attempts by new sessions (no suffix), those by the session that stays (`.open`), or what it
    /// was told (`.errors`).
    fn count(&self, suffix: &str) -> usize {
        fs::read_to_string(self.tried.with_extension(format!("tried{suffix}")))
            .unwrap_or_default()
            .lines()
            .count()
    }

    /// The whole group: shell, clients and pipe.
    fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(i32::try_from(self.process.id()).unwrap()).unwrap();
        kill_process_group(pid, signal).unwrap();
    }
}

impl Drop for Upgrader {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        self.process.wait().unwrap();
    }
}

async fn admitted(ground: &Ground<'_>, who: &str, at: u64) -> Rollout {
    let mut rollout = Rollout::new("c-1").granted(who, token(at));
    rollout.step(&*(ground.adapter)(who), who, Do::CreateLogin, token(at)).await;
    rollout.step(&*(ground.adapter)("n1"), "n1", Do::Admit, token(at)).await;
    rollout
}

/// Goes through the drill, and tells how many writes the thawed upgrader attempted and how many landed.
pub async fn drill(ground: &Ground<'_>) {
    let landed = |who: &str| -> usize {
        (ground.ask)(&format!("select count(*) from landed where who like '{who}%'")).parse().unwrap()
    };
    let executor = (ground.adapter)("n1");
    Rollout::new("c-1").step(&*executor, "n1", Do::LockOut, token(14)).await;
    let mut first = admitted(ground, "n2", 20).await;
    let frozen = Upgrader::start(ground, "n2", &first.work("n2", Do::CreateLogin, token(20))).await;
    wait_for("the first upgrader writes", || landed("n2") > 5);
    frozen.signal(Signal::STOP);
    first.step(&*executor, "n1", Do::Close, token(20)).await;

    let mut second = admitted(ground, "n3", 40).await;
    let works = Upgrader::start(ground, "n3", &second.work("n3", Do::CreateLogin, token(40))).await;
    wait_for("the second upgrader writes", || landed("n3") > 5);
    let (by_new, by_open, before) = (frozen.count(""), frozen.count(".open"), landed("n2"));
    frozen.signal(Signal::CONT);
    wait_for("the first one tries again", || frozen.count("") >= by_new + 3);
    wait_for("it tries by the session that was open", || frozen.count(".open") > by_open);
    wait_for("it is refused again and again", || frozen.count(".errors") >= 3);
    let seen = landed("n3");
    wait_for("the second one works on", || landed("n3") > seen);
    let (by_new, by_open) = (frozen.count("") - by_new, frozen.count(".open") - by_open);
    let late = landed("n2") - before;
    tell(&format!(
        "door drill on {}: a thawed upgrader attempted {} writes, {by_open} of them by the session it had open; landed {late}\n",
        ground.engine,
        by_new + by_open,
    ));
    assert_eq!(late, 0);
    drop((frozen, works));
    second.step(&*executor, "n1", Do::Close, token(40)).await;
}

/// Shown by `tests/run` although the test passed.
fn tell(line: &str) {
    print!("{line}");
    #[expect(clippy::disallowed_methods, reason = "tests/run names the directory by the environment")]
    if let Some(tables) = std::env::var_os("LOCKKEEPER_TABLES") {
        let file = Path::new(&tables).join("door-drill.txt");
        let mut file = fs::OpenOptions::new().create(true).append(true).open(file).unwrap();
        file.write_all(line.as_bytes()).unwrap();
    }
}
