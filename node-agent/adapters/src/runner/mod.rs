//! The hidden `step-runner` mode of the binary: a small process between the agent and a command.
//!
//! `--spool DIR` runs one unit, `--apart DIR` runs one in a place of its own (see [`crate::sandbox`]); `--detach` and
//! `--become` start an application (see [`crate::service::detach`]). The runner knows nothing of the agent but a pipe: the job
//! comes through it, and its end means that the agent is gone.

#[cfg(unix)]
mod one_off;
mod round_trip;
mod through;

use crate::{
    clock,
    exec::job::{Job, Output},
    release::{RoundTrip, Task},
    sandbox::{
        Apart,
        examination::{self, Examination, Examined},
        inside,
    },
    service::detach,
    spawn::{
        End, FORM, JOB_MAX, KILL_GRACE, RunResult, command,
        end::{Ended, Family},
        proc,
        spool::{Claim, Spool},
        starting,
        tail::{Tail, drain},
        transcript::{Transcript, masked},
    },
};
use lockkeeper_core::plan::action::OnAgentLoss;
use lockkeeper_platform::{fs::OpenOptionsExt as _, process::ExitStatusExt as _};
use std::{
    ffi::OsString,
    fs::OpenOptions,
    io,
    path::{Path, PathBuf},
    process::{ExitCode, ExitStatus, Stdio},
    sync::{Arc, Mutex},
    time::Duration,
};
use through::{Through, proven};
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, BufReader},
    process::{Child, Command},
};

/// How long a runner waits for its job. The agent journals the unit in between, which is one fsync.
const JOB_LIMIT: Duration = Duration::from_secs(60);

/// How long after a command's end its output pipes may stay open, held by something it left in the background.
const PIPE_LINGER: Duration = Duration::from_secs(2);

/// How often a command's own files are read for its transcript.
const FOLLOW_EVERY: Duration = Duration::from_millis(500);

enum Mode {
    Spool(PathBuf),
    Apart(PathBuf),
    Gate(PathBuf),
    Detach,
    Become,
    Release(String),
    #[cfg(unix)]
    Launch(fn() -> io::Result<ExitCode>),
}

/// What went wrong in a runner. It goes to the runner's standard error, which is a file in the spool.
#[derive(Debug, thiserror::Error)]
enum RunnerError {
    #[error(
        "usage: step-runner --spool DIR | --apart DIR | --release TASK | --launch | --as-user | --one-off | --detach | --become"
    )]
    Usage,
    #[error("reading the job: {0}")]
    Job(String),
    #[error("{0}")]
    Spool(#[from] crate::spawn::spool::SpoolError),
    #[error("{0}: {1}")]
    Io(&'static str, io::Error),
    #[error("{0}")]
    Release(io::Error),
}

/// The `step-runner` mode. `args` are those after the word `step-runner`. Ends 0 when a result or an application is
/// left behind, 64 on wrong usage, 1 otherwise.
pub fn step_runner_main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.into_iter().collect();
    // That mode has the service's umask already.
    if args != ["--as-user"] {
        starting::show_files();
    }
    if let Ok(program) = std::env::current_exe() {
        crate::exec::launch::like_service::use_program(&program);
    }
    let outcome = match mode(&args) {
        Ok(Mode::Spool(dir)) => run_unit(Spool::at(dir), None),
        Ok(Mode::Apart(dir)) => inside::enter(&dir)
            .map_err(|e| RunnerError::Io("creating the sandbox", e))
            .and_then(|apart| run_unit(Spool::at(dir), Some(apart))),
        Ok(Mode::Gate(file)) => {
            crate::balancer::gate::process::main(&file).map_err(|e| RunnerError::Io("holding requests", e))
        }
        Ok(Mode::Release(task)) => Task::carry_out(&task, RoundTrip::run).map_err(RunnerError::Release),
        #[cfg(unix)]
        Ok(Mode::Launch(mode)) => match mode() {
            Ok(ended) => return ended,
            Err(error) => Err(RunnerError::Io("starting the command", error)),
        },
        Ok(Mode::Detach) => detach::detach().map_err(|e| RunnerError::Io("detaching the application", e)),
        Ok(Mode::Become) => {
            detach::become_application().map_err(|e| RunnerError::Io("executing the application", e))
        }
        Err(error) => Err(error),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // No subscriber runs in this process; standard error is the runner's log.
            let _nobody_listens =
                io::Write::write_all(&mut io::stderr(), format!("step-runner: {error}\n").as_bytes());
            ExitCode::from(if matches!(error, RunnerError::Usage) { 64 } else { 1 })
        }
    }
}

fn mode(args: &[OsString]) -> Result<Mode, RunnerError> {
    let words: Vec<Option<&str>> = args.iter().map(|a| a.to_str()).collect();
    match (words.as_slice(), args.get(1)) {
        ([Some("--spool"), _], Some(dir)) => Ok(Mode::Spool(PathBuf::from(dir))),
        ([Some("--apart"), _], Some(dir)) => Ok(Mode::Apart(PathBuf::from(dir))),
        ([Some("--gate"), _], Some(file)) => Ok(Mode::Gate(PathBuf::from(file))),
        ([Some("--release"), Some(task)], _) => Ok(Mode::Release((*task).to_owned())),
        #[cfg(unix)]
        ([Some("--launch")], None) => Ok(Mode::Launch(crate::exec::launch::launch)),
        #[cfg(unix)]
        ([Some("--as-user")], None) => Ok(Mode::Launch(crate::exec::launch::as_user)),
        #[cfg(unix)]
        ([Some("--one-off")], None) => Ok(Mode::Launch(one_off::run)),
        ([Some("--detach")], None) => Ok(Mode::Detach),
        ([Some("--become")], None) => Ok(Mode::Become),
        _ => Err(RunnerError::Usage),
    }
}

fn run_unit(spool: Spool, apart: Option<Apart>) -> Result<(), RunnerError> {
    starting::adopt_orphans().map_err(|e| RunnerError::Io("adopting orphans", e))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| RunnerError::Io("starting the runtime", e))?;
    let done = runtime.block_on(async {
        let Some(apart) = &apart else { return unit(spool, None, None).await };
        let forwarders = inside::serve(spool.dir(), apart)
            .await
            .map_err(|e| RunnerError::Io("listening for the database", e))?;
        let services = inside::Services::start(apart)
            .await
            .map_err(|e| RunnerError::Io("starting trial.services", e))?;
        let examination = apart.examination.as_ref().map(|examination| (examination, &forwarders));
        unit(spool, apart.daemon.then_some(&services), examination).await
    });
    starting::nobody_waits(runtime);
    done
}

/// With `beside`, a command that ends well has not ended until all that it has left in the sandbox has.
async fn ended(child: &mut Child, beside: Option<&inside::Services>) -> io::Result<ExitStatus> {
    let status = child.wait().await?;
    if let Some(services) = beside.filter(|_| status.success()) {
        services.alone().await;
    }
    Ok(status)
}

async fn unit(
    spool: Spool,
    beside: Option<&inside::Services>,
    examination: Option<(&Examination, &inside::Forwarders)>,
) -> Result<(), RunnerError> {
    let io = |what| move |e| RunnerError::Io(what, e);
    let mut agent = BufReader::new(starting::from_agent().map_err(io("opening standard input"))?);
    let mut told_to_end =
        std::pin::pin!(starting::told_to_end(spool.dir()).map_err(io("listening for the stop signal"))?);
    let job = read_job(&mut agent).await?.watching_own_output(spool.dir());

    let me = proc::identity(std::process::id()).map_err(io("reading /proc"))?;
    if !spool.claim(&Claim::Runner(me.clone()))? {
        return Err(RunnerError::Job("this unit was started before".into()));
    }
    let began_ms = clock::wall_ms();
    let tails = Tails::begin(&job, &spool);
    let family = Family { leader: me.clone(), mark: Job::mark(spool.dir()), spare: Some(me.pid) };
    let through = job.until.as_ref().map(Through::begin).transpose().map_err(io("marking a log"))?;
    let probes = job.until.as_ref().map_or(&[][..], |until| &until.probes);
    let cannot_fail = examination.is_some() && examination::passes(probes).await == Some(true);
    let (mut examined, started) = (Examined { cannot_fail, ..Examined::default() }, clock::boot());
    let end = match crate::exec::account::applied(&job).await.and_then(|job| start(&job, &spool, &tails)) {
        Err(error) => End::NotStarted(error.to_string()),
        Ok((mut child, readers)) => {
            let mut missing = String::new();
            let own_end = |end| match end {
                End::Exited(0) if beside.is_some() => End::Early("ended".to_owned()),
                End::Exited(code) if job.until.is_some() => End::Early(format!("exited with status {code}")),
                End::Signalled(signal) if job.until.is_some() => {
                    End::Early(format!("was killed by signal {signal}"))
                }
                end => end,
            };
            let mut end = tokio::select! {
                biased;
                status = ended(&mut child, beside) => own_end(status.map_or_else(|e| End::NotStarted(e.to_string()), how)),
                end = proven(through, &mut missing) => end,
                () = tokio::time::sleep(job.timeout.into()) => End::TimedOut,
                () = agent_gone(&mut agent, job.on_agent_loss) => End::AgentLost,
                () = &mut told_to_end => End::Killed,
                never = tails.follow() => never,
            };
            // After a stand-still of the host the limit may be over and the agent gone, but what was done must not be called
            // cut off. The runtime may hear of the command's end last, so the system is asked.
            if matches!(end, End::TimedOut | End::AgentLost)
                && let Ok(Some(status)) = child.try_wait()
                && (beside.is_none() || !status.success())
            {
                end = own_end(how(status));
            }
            if let (Some((examination, forwarders)), End::Through(_), false) =
                (examination, &end, cannot_fail)
            {
                examined.took = Some(clock::boot().since(started));
                tokio::select! {
                    () = Box::pin(examination.run(probes, |is_cut| forwarders.cut(is_cut), &mut examined)) => {}
                    () = agent_gone(&mut agent, job.on_agent_loss) => end = End::AgentLost,
                    never = tails.follow() => end = never,
                }
            }
            if beside.is_some() && end == End::TimedOut {
                examined.busy = examination::is_busy().await;
                end = End::Refuted(
                    crate::HostCode::CommandTimedOut
                        .failure(format!("its health check did not pass within {}: {missing}", job.timeout)),
                );
            }
            let stays = job.stays() && matches!(end, End::Through(_));
            if !stays
                && matches!(
                    end,
                    End::TimedOut | End::AgentLost | End::Killed | End::Through(_) | End::Refuted(_)
                )
            {
                // An application that serves by now is stopped as it would be on any other day.
                let grace = job.until.as_ref().map_or(KILL_GRACE, |until| until.stop_wait.into());
                match (family.end(grace).await, &mut end) {
                    (Err(error), _) => {
                        tails
                            .err
                            .lock()
                            .map(|mut t| t.push(format!("\nstep-runner: {error}").as_bytes()))
                            .ok();
                    }
                    (Ok(Ended::Killed), End::Through(proof)) => {
                        proof.push_str("\nit did not exit in time after SIGTERM and was killed");
                    }
                    (Ok(_), _) => {}
                }
                let _reaped = tokio::time::timeout(KILL_GRACE, child.wait()).await;
            }
            let _lingering = tokio::time::timeout(PIPE_LINGER, readers).await;
            end
        }
    };
    #[cfg(windows)]
    if !matches!(end, End::TimedOut | End::AgentLost | End::Killed) {
        crate::spawn::job_object::release().map_err(io("releasing the job object"))?;
    }
    if examination.is_some() {
        crate::spawn::spool::write_json(&spool.dir().join(examination::FILE), &examined)?;
    }
    let (stdout, stderr) = tails.texts(&job, &spool);
    spool.finish(&RunResult { form: FORM, end, stdout, stderr, began_ms, ended_ms: clock::wall_ms() })?;
    Ok(())
}

async fn read_job(agent: &mut (impl AsyncBufRead + Unpin)) -> Result<Job, RunnerError> {
    let mut line = Vec::new();
    let mut limited = agent.take(JOB_MAX);
    let read = tokio::time::timeout(JOB_LIMIT, limited.read_until(b'\n', &mut line));
    match read.await {
        Err(_) => return Err(RunnerError::Job("timed out".into())),
        Ok(Err(e)) => return Err(RunnerError::Io("reading the job", e)),
        Ok(Ok(_)) if !line.ends_with(b"\n") => return Err(RunnerError::Job("the agent exited first".into())),
        Ok(Ok(_)) => {}
    }
    // The parser's text could quote a secret, so only the place is told.
    let job: Job =
        serde_json::from_slice(&line).map_err(|e| RunnerError::Job(format!("byte {}", e.column())))?;
    if job.form != FORM {
        return Err(RunnerError::Job(format!("format {}, expected {FORM}", job.form)));
    }
    crate::exec::launch::like_service::use_services(&job.services);
    Ok(job)
}

/// Comes back when the agent's end of the pipe closed and the command must not outlive that.
async fn agent_gone(agent: &mut (impl AsyncBufRead + Unpin), then: OnAgentLoss) {
    let mut byte = [0_u8; 1];
    while matches!(agent.read(&mut byte).await, Ok(n) if n > 0) {}
    match then {
        OnAgentLoss::Kill => {}
        OnAgentLoss::Finish => std::future::pending().await,
    }
}

fn how(status: ExitStatus) -> End {
    match (status.code(), status.signal()) {
        (Some(code), _) => End::Exited(code),
        (None, signal) => End::Signalled(signal.unwrap_or(0)),
    }
}

#[derive(Clone)]
struct Tails {
    out: Arc<Mutex<Tail>>,
    err: Arc<Mutex<Tail>>,
}

/// The files that a command writes its standard output and error to, where those are no pipes.
fn output_files(job: &Job, spool: &Spool) -> [Option<PathBuf>; 2] {
    match (&job.output, job.log()) {
        (_, Some(log)) => [Some(PathBuf::from(log)), None],
        (Output::Spool, None) => ["stdout", "stderr"].map(|name| Some(spool.dir().join(name))),
        (Output::Tail, None) => [None, None],
    }
}

impl Tails {
    fn begin(job: &Job, spool: &Spool) -> Self {
        let [out, err] = output_files(job, spool).map(|file| {
            let mut tail = Tail::default();
            tail.transcript = Some(Transcript::begin(spool.dir(), &job.secrets, file));
            Arc::new(Mutex::new(tail))
        });
        Self { out, err }
    }

    /// Keeps the transcript up with the command's files; never ends.
    async fn follow(&self) -> End {
        loop {
            tokio::time::sleep(FOLLOW_EVERY).await;
            for mut tail in [&self.out, &self.err].into_iter().flat_map(|tail| tail.lock()) {
                tail.transcript.iter_mut().for_each(Transcript::follow);
            }
        }
    }

    fn texts(&self, job: &Job, spool: &Spool) -> (String, String) {
        let text = |tail: &Mutex<Tail>, file: Option<PathBuf>| {
            let Ok(mut tail) = tail.lock() else { return String::new() };
            tail.push(&file.and_then(|file| read_end(&file).ok()).unwrap_or_default());
            let text = masked(tail.text(&job.secrets).as_bytes());
            if let Some(transcript) = tail.transcript.take() {
                transcript.end(&text);
            }
            text
        };
        let [out, err] = output_files(job, spool);
        (text(&self.out, out), text(&self.err, err))
    }
}

fn read_end(path: &Path) -> io::Result<Vec<u8>> {
    use std::io::{Read, Seek, SeekFrom};
    let mut file = crate::trusted::open(path)?;
    let keep = u64::try_from(crate::spawn::TAIL_MAX).unwrap_or(u64::MAX);
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(keep)))?;
    let mut bytes = Vec::new();
    file.take(keep).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn start(job: &Job, spool: &Spool, tails: &Tails) -> io::Result<(Child, impl Future<Output = ()> + use<>)> {
    let mut command = Command::from(command(&job.argv, job.shell, &job.env, &job.dir)?);
    let (name, value) = Job::mark(spool.dir());
    starting::lead_group(command.env(name, value));
    match (&job.output, job.log()) {
        (_, Some(log)) => {
            let log = starting::log(log)?;
            command.stdout(log.try_clone()?).stderr(log)
        }
        (Output::Tail, None) => command.stdout(Stdio::piped()).stderr(Stdio::piped()),
        (Output::Spool, None) => {
            let file =
                |name| OpenOptions::new().create(true).append(true).mode(0o600).open(spool.dir().join(name));
            command.stdout(file("stdout")?).stderr(file("stderr")?)
        }
    };
    let mut child = command.spawn()?;
    let (out, err) = (child.stdout.take(), child.stderr.take());
    let tails = tails.clone();
    let readers = tokio::spawn(async move {
        let out = async {
            if let Some(out) = out {
                drain(out, &tails.out).await
            }
        };
        let err = async {
            if let Some(err) = err {
                drain(err, &tails.err).await
            }
        };
        tokio::join!(out, err);
    });
    Ok((child, async { readers.await.unwrap_or_default() }))
}
