//! Adding the lines of a hold to the files of this host's HAProxy, and removing them.

use super::{Haproxy, master::Master};
use crate::{
    HostCode,
    balancer::{Admin, files},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::spec::Hold;
use lockkeeper_setup::haproxy::{Backend, Obstacle, RETRY_ON_LINE, edit};
use std::path::PathBuf;

impl Haproxy {
    /// Gives the backend what `hold = "auto"` needs. Returns the files that change or are loaded; with `dry`, that would.
    pub async fn enable_hold(&self, dry: bool) -> Result<Vec<PathBuf>, Failure> {
        let by_hand = |why: String| {
            let (name, lines) = (&self.backend, edit::all_lines(&self.backend).join("\n  "));
            HostCode::HoldSetup.failure(format!(
                "cannot prepare backend {name}: {why}. Remove `hold` from the cluster file, or add these lines yourself:\n  {lines}\n  {RETRY_ON_LINE}   (the default; no other value is safe)"
            ))
        };
        let is_loaded = self.has_hold_server().await?;
        let (paths, old): (Vec<_>, Vec<_>) = match self.files().await {
            Some(files) => files.into_iter().unzip(),
            // Nothing more can be seen from here, as `check` says too.
            None if is_loaded => return Ok(Vec::new()),
            None => return Err(by_hand(UNREADABLE.to_owned())),
        };
        if let Some(Obstacle { why, remedy }) =
            Backend::of(&old, &self.backend).and_then(|found| found.obstacle())
        {
            return Err(HostCode::HoldSetup.failure(format!(
                "cannot prepare backend {}: {why}. Remove `hold` from the cluster file, or {remedy} and try again",
                self.backend
            )));
        }
        let new = edit::add(&old, &self.backend, &self.info("Version").await?).map_err(by_hand)?;
        if new == old && is_loaded {
            return Ok(Vec::new());
        }
        let changed = self.rewrite(&paths, &old, &new, dry).await?;
        if !dry && !self.has_hold_server().await? {
            return Err(by_hand("it has no backup server `hold` after the reload".to_owned()));
        }
        // A run that broke off had written them already.
        Ok(if changed.is_empty() { paths } else { changed })
    }

    pub async fn disable_hold(&self, dry: bool) -> Result<Vec<PathBuf>, Failure> {
        self.info("Pid").await?;
        // Where they cannot be read, nothing was added.
        let (paths, old): (Vec<_>, Vec<_>) = self.files().await.unwrap_or_default().into_iter().unzip();
        let new = edit::remove(&old, &self.backend);
        if new == old { Ok(Vec::new()) } else { self.rewrite(&paths, &old, &new, dry).await }
    }

    async fn has_hold_server(&self) -> Result<bool, Failure> {
        Ok(self.stat().await?.text(Hold::SERVER, "bck") == "1")
    }

    /// Tests the new texts, writes those that differ, and reloads. If that fails, the old ones are put back.
    async fn rewrite(
        &self,
        paths: &[PathBuf],
        old: &[String],
        new: &[String],
        dry: bool,
    ) -> Result<Vec<PathBuf>, Failure> {
        let all = || paths.iter().zip(old.iter().zip(new));
        let changed = || all().filter(|(_, (old, new))| old != new);
        if !dry {
            if self.read(Hold::SERVER).await.is_ok_and(|hold| hold.admin == Admin::Ready) {
                return Err(HostCode::HoldSetup
                    .failure("a rollout holds requests, and a reload would fail them; try again after it"));
            }
            let master = Master::of(self).await?;
            let mut drafts = Vec::new();
            let tested = async {
                let mut candidates = Vec::new();
                for (path, (old, new)) in all() {
                    let draft = (old != new).then(|| files::draft(path, new)).transpose()?;
                    candidates.push(draft.clone().unwrap_or_else(|| path.clone()));
                    drafts.extend(draft);
                }
                master.test(&candidates).await
            };
            let tested = tested.await;
            drafts.iter().try_for_each(|draft| files::remove(draft))?;
            tested.map_err(|failure| Failure {
                text: format!("{}; no file was changed", failure.text),
                ..failure
            })?;
            let loaded = async {
                changed().try_for_each(|(path, (_, new))| files::replace(path, new))?;
                master.reload().await
            };
            if let Err(failure) = loaded.await {
                changed().try_for_each(|(path, (old, _))| files::replace(path, old))?;
                return Err(Failure {
                    text: format!("{}; all files were put back", failure.text),
                    ..failure
                });
            }
        }
        Ok(changed().map(|(path, _)| path.clone()).collect())
    }
}

const UNREADABLE: &str =
    "HAProxy runs on another host or in a container, or its files have relative paths or are not UTF-8";
