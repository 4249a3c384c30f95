//! Between a step that waits and the person who works a vendor's dialog on the same host: a few files below the agent's data, which
//! only administrators can read.

use crate::{
    error::CliError,
    files::{Existing, write_text},
};
use lockkeeper_adapters::steps::BY_HAND_VARIABLE;
use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

/// How long a confirmation is valid. One from an earlier rollout must not let a step pass.
const CONFIRMED_FOR: Duration = Duration::from_secs(3600);
/// Between two looks for the answer.
const PAUSE: Duration = Duration::from_millis(200);
/// Whoever only looks holds the lock for less than so many pauses.
const LOCK_TRIES: u32 = 25;

/// Locked by the command that waits, so that the question of one that was killed counts for nothing.
const WAITING: &str = "waiting";
const QUESTION: &str = "question";
/// Empty if it is done, else why it failed.
const ANSWER: &str = "answer";
const CONFIRMED: &str = "confirmed";

/// The variables in which a profile hands the login of an upgrade on, and what people call each.
const LOGIN: [(&str, &str); 3] =
    [("LOCKKEEPER_DATABASE", "database"), ("LOCKKEEPER_LOGIN", "login"), ("LOCKKEEPER_PASSWORD", "password")];

pub struct Dialog(PathBuf);

fn unwritten(path: &Path) -> impl Fn(io::Error) -> CliError {
    move |source| CliError::Write { path: path.to_owned(), source }
}

/// What is not there is no error.
fn if_there<T>(done: io::Result<T>) -> io::Result<Option<T>> {
    match done {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// What the step has put into this command's environment.
fn told(variable: &str) -> Option<String> {
    std::env::var_os(variable)?.into_string().ok()
}

/// What the step that runs this command wants of a person.
pub fn question() -> Result<String, CliError> {
    let acts = told(BY_HAND_VARIABLE).unwrap_or_default();
    if acts.is_empty() {
        return Err(CliError::NotAsked("there is nothing to ask: this is for a step that has by_hand"));
    }
    let acts = acts.lines().zip(1..).map(|(act, number)| format!("{number:>2}. {act}\n"));
    let login = LOGIN.iter().filter_map(|(name, word)| Some(format!("{word:>12}: {}\n", told(name)?)));
    Ok(acts.chain(login).collect())
}

impl Dialog {
    /// Below an agent's data.
    pub fn at(data: &Path) -> Self {
        Self(data.join("by-hand"))
    }

    fn read(&self, name: &str) -> Result<Option<String>, CliError> {
        let path = self.0.join(name);
        if_there(fs::read_to_string(&path)).map_err(|source| CliError::Read { path, source })
    }

    fn write(&self, name: &str, text: &str) -> Result<(), CliError> {
        write_text(&self.0.join(name), text, 0o600, Existing::Replace)
    }

    /// Not the data directory itself: only the agent makes that as private as it has to be.
    fn make(&self, below: &str) -> Result<(), CliError> {
        [self.0.clone(), self.0.join(below)].iter().try_for_each(|path| match fs::create_dir(path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            made => made.map_err(unwritten(path)),
        })
    }

    fn remove(&self, name: &str) -> Result<(), CliError> {
        let path = self.0.join(name);
        if_there(fs::remove_file(&path)).map(drop).map_err(unwritten(&path))
    }

    async fn lock(&self) -> Result<File, CliError> {
        let path = self.0.join(WAITING);
        let file =
            File::options().create(true).truncate(false).write(true).open(&path).map_err(unwritten(&path))?;
        for _ in 0..LOCK_TRIES {
            match file.try_lock() {
                Ok(()) => return Ok(file),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(PAUSE).await,
                Err(TryLockError::Error(error)) => return Err(unwritten(&path)(error)),
            }
        }
        Err(CliError::NotAsked("another manual step is already waiting on this host"))
    }

    /// Shows the question until somebody answers. What was confirmed before it says nothing of what comes after it.
    pub async fn ask(&self, question: &str) -> Result<(), CliError> {
        self.make("")?;
        // An answer that is given from here on is for this question, or for none.
        let _waiting = self.lock().await?;
        [QUESTION, ANSWER].into_iter().try_for_each(|name| self.remove(name))?;
        self.clear_confirmations()?;
        self.write(QUESTION, question)?;
        let answer = loop {
            match self.read(ANSWER)? {
                Some(answer) => break answer,
                None => tokio::time::sleep(PAUSE).await,
            }
        };
        self.remove(QUESTION)?;
        if answer.is_empty() { Ok(()) } else { Err(CliError::FailedByHand(answer)) }
    }

    /// The question that waits for its answer.
    pub fn open(&self) -> Result<Option<String>, CliError> {
        let path = self.0.join(WAITING);
        let unread = |source| CliError::Read { path: path.clone(), source };
        match if_there(File::open(&path)).map_err(unread)?.map(|file| file.try_lock_shared()) {
            Some(Err(TryLockError::WouldBlock)) if self.read(ANSWER)?.is_none() => self.read(QUESTION),
            Some(Err(TryLockError::Error(error))) => Err(unread(error)),
            Some(Ok(()) | Err(TryLockError::WouldBlock)) | None => Ok(None),
        }
    }

    /// Answers it: done, or why not.
    pub fn answer(&self, failed: Option<&str>) -> Result<(), CliError> {
        if self.open()?.is_none() {
            return Err(CliError::NotAsked("no manual step is waiting on this host"));
        }
        self.write(ANSWER, failed.unwrap_or_default())
    }

    /// Notes that something is so which no command can see.
    pub fn confirm(&self, word: &str, by: &str) -> Result<(), CliError> {
        self.make(CONFIRMED)?;
        self.write(&format!("{CONFIRMED}/{word}.txt"), by)
    }

    /// Withdraws every confirmation.
    pub fn clear_confirmations(&self) -> Result<(), CliError> {
        let confirmed = self.0.join(CONFIRMED);
        if_there(fs::remove_dir_all(&confirmed)).map(drop).map_err(unwritten(&confirmed))
    }

    /// Who has confirmed it, unless that is too long ago.
    pub fn confirmed(&self, word: &str) -> Result<Option<String>, CliError> {
        let name = format!("{CONFIRMED}/{word}.txt");
        let written = fs::metadata(self.0.join(&name)).and_then(|file| file.modified());
        // A clock that was set back makes it too old, and no younger.
        let is_fresh = written.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < CONFIRMED_FOR));
        Ok(self.read(&name)?.filter(|_| is_fresh))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asks, and lets a person do something once the question is shown.
    async fn asked(dialog: &Dialog, person: impl FnOnce()) -> Result<(), CliError> {
        let person = async {
            while dialog.open().unwrap().as_deref() != Some("click") {
                tokio::time::sleep(PAUSE).await;
            }
            person();
        };
        tokio::join!(dialog.ask("click"), person).0
    }

    #[tokio::test]
    async fn each_question_waits_for_an_answer_of_its_own() {
        let data = tempfile::tempdir().unwrap();
        let dialog = Dialog::at(data.path());
        assert_eq!(dialog.answer(None).unwrap_err().code(), "LK7451");
        asked(&dialog, || dialog.answer(None).unwrap()).await.unwrap();
        assert!(!dialog.0.join(QUESTION).exists(), "it has the login");
        let failed = asked(&dialog, || dialog.answer(Some("error 1603")).unwrap()).await.unwrap_err();
        assert!(failed.code() == "LK7452" && failed.to_string().ends_with("error 1603"), "{failed}");
    }

    #[tokio::test]
    async fn the_question_of_a_command_that_was_ended_is_not_shown() {
        let data = tempfile::tempdir().unwrap();
        let dialog = Dialog::at(data.path());
        tokio::time::timeout(PAUSE, dialog.ask("click")).await.unwrap_err();
        assert!(dialog.0.join(QUESTION).exists());
        // A process that another test is just starting shares the lock until it runs its program.
        let gone = async {
            while dialog.open().unwrap().is_some() {
                tokio::time::sleep(PAUSE).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), gone).await.expect("it is still shown");
        assert_eq!(dialog.answer(None).unwrap_err().code(), "LK7451");
    }

    #[tokio::test]
    async fn a_confirmation_ends_with_its_hour_or_with_the_next_question() {
        let data = tempfile::tempdir().unwrap();
        let dialog = Dialog::at(data.path());
        for word in ["old", "new"] {
            dialog.confirm(word, "ada").unwrap();
        }
        let old = File::options().write(true).open(dialog.0.join("confirmed/old.txt")).unwrap();
        old.set_modified(old.metadata().unwrap().modified().unwrap() - CONFIRMED_FOR).unwrap();
        let by = |word| dialog.confirmed(word).unwrap();
        assert_eq!([by("old"), by("new"), by("other")], [None, Some("ada".to_owned()), None]);
        asked(&dialog, || dialog.answer(None).unwrap()).await.unwrap();
        assert_eq!(by("new"), None);
    }
}
