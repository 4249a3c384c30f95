//! How the three originals form their cluster.

use super::CloneBed;
use anyhow::Result;
use lockkeeper_kit::cluster::{HostFile, Members};

impl Members for CloneBed {
    fn name(&self, at: usize) -> String {
        format!("n{}", at + 1)
    }

    fn file(&self, at: usize, name: &str) -> HostFile {
        HostFile::on(self.host(&self.name(at)), name)
    }

    fn lockkeeper(&self, at: usize, words: &[&str]) -> Result<String> {
        Ok(self.must(&self.name(at), words)?.stdout)
    }

    fn start(&mut self, at: usize) -> Result<()> {
        self.start_agent(&self.name(at))?;
        self.answers(&self.name(at))
    }
}
