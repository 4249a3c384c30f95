//! Asks one of the system's tools, in the C locale.

use super::{End, RunResult, SEARCH_PATH, direct};
use lockkeeper_core::time::Millis;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// A command with a clean environment. Not `Debug`: it may hold a secret.
pub struct Tool {
    argv: Vec<String>,
    env: BTreeMap<String, String>,
    input: String,
    limit: Millis,
}

impl Tool {
    /// It gets 30 s.
    pub fn new(argv: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let (argv, env) = (argv.into_iter().map(Into::into).collect(), BTreeMap::new());
        Self { argv, env, input: String::new(), limit: Millis::from_secs(30) }.env("LC_ALL", "C")
    }

    /// Where a program of this name is installed.
    pub fn find(name: &str) -> Option<PathBuf> {
        SEARCH_PATH.split(':').map(|place| Path::new(place).join(name)).find(|file| file.is_file())
    }

    pub fn env(mut self, name: &str, value: impl Into<String>) -> Self {
        self.env.insert(name.to_owned(), value.into());
        self
    }

    pub fn input(self, input: impl Into<String>) -> Self {
        Self { input: input.into(), ..self }
    }

    pub fn within(self, limit: Millis) -> Self {
        Self { limit, ..self }
    }

    /// The error is only that it could not be run.
    pub async fn result(&self) -> Result<RunResult, String> {
        direct::tool(&self.argv, &self.env, &self.input, self.limit)
            .await
            .map_err(|failure| failure.message())
    }

    /// How it failed, with its last error lines. Standard output is data, and stays out of this.
    pub fn failure(&self, result: &RunResult) -> String {
        let name = self.argv.first().map(String::as_str).unwrap_or_default();
        result.failure(name).with_output(&result.stderr).message()
    }

    /// Its standard output, if it succeeds.
    pub async fn printed(&self) -> Result<String, String> {
        let result = self.result().await?;
        if result.end == End::Exited(0) { Ok(result.stdout) } else { Err(self.failure(&result)) }
    }

    /// The same for a search, which exits with `nothing` if it finds nothing.
    pub async fn found(&self, nothing: i32) -> Result<Option<String>, String> {
        let result = self.result().await?;
        match result.end {
            End::Exited(0) => Ok(Some(result.stdout)),
            End::Exited(code) if code == nothing => Ok(None),
            _ => Err(self.failure(&result)),
        }
    }

    /// Whether it succeeds, for one whose exit status is its answer.
    pub async fn succeeds(&self) -> Result<bool, String> {
        let result = self.result().await?;
        match result.end {
            End::Exited(code) => Ok(code == 0),
            _ => Err(self.failure(&result)),
        }
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_search_that_breaks_is_not_an_empty_one() {
        let grep = |pattern| Tool::new(["grep", pattern]).input("secret\n");
        assert_eq!(grep("s").found(1).await, Ok(Some("secret\n".to_owned())));
        assert_eq!(grep("x").found(1).await, Ok(None));
        assert!(grep("[").found(1).await.is_err());
        let failure = Tool::new(["cat", "-", "/nowhere"]).input("secret").printed().await.unwrap_err();
        assert!(failure.contains("/nowhere") && !failure.contains("secret"), "{failure}");
    }
}
