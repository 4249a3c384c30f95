//! `ansible-playbook` beside the balancer, with ssh to the members.

use crate::bed::{
    host::{Daemon, Host},
    process::wait_for,
    tools::path,
};
use anyhow::{Context as _, Result};
use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

const WITHIN: Duration = Duration::from_secs(300);

/// How Ansible is set up. Its connections last with both.
#[derive(Debug, Clone, Copy)]
pub enum Settings {
    /// As it is installed.
    Default,
    /// For speed: no facts, and pipelining.
    Tuned,
}

/// The host that plays, and the members' ssh servers.
pub struct Ansible<'h> {
    host: &'h Host,
    directory: PathBuf,
    _servers: Vec<Daemon>,
}

impl<'h> Ansible<'h> {
    /// Lets `host` reach the `members`, with keys and settings below `files`.
    pub fn start(host: &'h Host, members: &[Host], files: &Path) -> Result<Self> {
        let directory = files.join("ansible");
        fs::create_dir(&directory)?;
        let at = path(&directory)?;
        let key = format!("{at}/key");
        let made = host.run(WITHIN, &["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", &key])?.ok();
        made.context("the packages openssh-server and ansible are needed")?;
        let public = fs::read_to_string(format!("{key}.pub"))?;
        fs::write(directory.join("known_hosts"), format!("* {public}"))?;
        let settings = format!("HostKey {key}\nAuthorizedKeysFile {key}.pub\nStrictModes no\nPidFile none\n");
        fs::write(directory.join("sshd_config"), settings)?;
        let (mut servers, mut inventory) = (Vec::new(), "[web]\n".to_owned());
        for member in members {
            let serve = format!("mkdir -p /run/sshd && exec /usr/sbin/sshd -D -e -f {at}/sshd_config");
            servers.push(member.daemon("sshd", &["sh", "-c", &serve])?);
            let address = member.address().context("a member's address")?.to_string();
            wait_for("a member's ssh server", WITHIN, || {
                Ok((host.run(WITHIN, &["ssh-keyscan", &address])?.code == 0).then_some(()))
            })?;
            writeln!(inventory, "{} ansible_host={address}", member.name())?;
        }
        fs::write(directory.join("inventory"), inventory)?;
        let settings = format!(
            "[defaults]\nhome = {at}/home\nremote_tmp = /run/ansible\ninventory = {at}/inventory\nprivate_key_file = {key}\n\
             interpreter_python = /usr/bin/python3\n\
             [ssh_connection]\ncontrol_path_dir = /run/ansible-ssh\n\
             ssh_common_args = -o UserKnownHostsFile={at}/known_hosts\n"
        );
        fs::write(directory.join("ansible.cfg"), settings)?;
        Ok(Self { host, directory, _servers: servers })
    }

    /// Plays a playbook to its end.
    pub fn play(&self, playbook: &Path, settings: Settings) -> Result<()> {
        let file = format!("ANSIBLE_CONFIG={}/ansible.cfg", path(&self.directory)?);
        let more: &[&str] = match settings {
            Settings::Default => &[],
            Settings::Tuned => &["ANSIBLE_GATHERING=explicit", "ANSIBLE_PIPELINING=true"],
        };
        let argv = [&["env", &file, "LC_ALL=C.UTF-8"], more, &["ansible-playbook", path(playbook)?]].concat();
        self.host.run(WITHIN, &argv)?.ok().map(drop)
    }
}
