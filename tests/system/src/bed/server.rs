//! A host as a server of Windows, and what a vendor's tools do to it. IIS is always `windows.py`; services and installed programs are
//! too, unless the host has Wine. Knows no product.

use super::{
    host::Host,
    site::binary,
    tools,
    wine::{self, Wine},
};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use std::{fs, os::unix::fs::symlink, time::Duration};

const WITHIN: Duration = Duration::from_secs(180);
/// What `windows.py` keeps.
pub const STATE: &str = "/etc/windows.json";
const SERVICES: &str = r"HKLM\System\CurrentControlSet\Services";
const PROGRAMS: &str = r"HKLM\Software\Microsoft\Windows\CurrentVersion\Uninstall";

#[derive(Debug)]
pub struct Server<'a> {
    pub host: &'a Host,
    /// If its agent is the one for Windows.
    pub wine: Option<Wine<'a>>,
}

impl<'a> Server<'a> {
    /// `process` is a script that starts and stops the product's stand-in when IIS does.
    pub fn new(host: &'a Host, wine: Option<Wine<'a>>, process: &str) -> Result<Self> {
        let (tools, standin) = (host.directory().join("opt/tools"), tools::standin("common", "windows.py"));
        fs::create_dir_all(&tools)?;
        let tool =
            |name| format!("#!/bin/sh\nexec python3 -ISB {} {STATE} {name} \"$@\"\n", standin.display());
        for name in ["appcmd", "sc", "reg", "msiexec", "merge"] {
            tools::script(&tools.join(format!("{name}.exe")), &tool(name))?;
        }
        tools::script(&tools.join("process"), &format!("#!/bin/sh\nset -e\n{process}\n"))?;
        symlink(binary()?, tools.join("lockkeeper"))?;
        host.run(WITHIN, &["mount", "--bind", "/opt/tools", "/usr/local/sbin"])?.ok()?;
        let state = json!({
            "process": "/opt/tools/process", "msi": { "busy": 0, "ends": 0 },
            "service": {}, "site": {}, "apppool": {}, "app": {}, "vdir": {}, "program": {}, "file": {},
        });
        fs::write(host.directory().join(&STATE[1..]), state.to_string())?;
        wine.as_ref().map(|wine| wine.offer_appcmd(&tool("appcmd"))).transpose()?;
        Ok(Self { host, wine })
    }

    /// A program of Linux that must succeed.
    pub fn run(&self, argv: &[&str]) -> Result<String> {
        self.host.run(WITHIN, argv)?.ok()
    }

    /// What an administrator types here.
    pub fn lockkeeper(&self, words: &[&str]) -> Result<String> {
        match &self.wine {
            Some(wine) => wine.run(&[&[wine::AGENT], words].concat()),
            None => self.run(&[&["lockkeeper"], words].concat()),
        }
    }

    /// Changes what `windows.py` keeps; the stand-in's process is not told.
    pub fn merge(&self, patch: &Value) -> Result<()> {
        self.run(&["merge.exe", &patch.to_string()]).map(drop)
    }

    /// A text of what it keeps.
    pub fn kept(&self, pointer: &str) -> Result<String> {
        let state: Value =
            serde_json::from_str(&fs::read_to_string(self.host.directory().join(&STATE[1..]))?)?;
        Ok(state.pointer(pointer).and_then(Value::as_str).with_context(|| pointer.to_owned())?.to_owned())
    }

    /// A site that runs, with a pool of its name.
    pub fn add_site(&self, name: &str, bindings: &str, root: &str) -> Result<()> {
        let application = format!("{name}/");
        self.merge(&json!({
            "site": { name: { "runs": true, "serverAutoStart": "true", "bindings": bindings } },
            "apppool": { name: { "runs": true, "autoStart": "true" } },
            "app": { &application: { "pool": name } },
            "vdir": { &application: { "physicalPath": root } },
        }))
    }

    /// A service that starts by itself, and runs.
    pub fn add_service(&self, key: &str, shown: &str) -> Result<()> {
        let Some(wine) = &self.wine else {
            return self
                .merge(&json!({ "service": { key: { "runs": true, "start": "auto", "display": shown } } }));
        };
        wine.run(&["sc", "create", key, "binpath=", wine::IDLE, "start=", "auto", "displayname=", shown])?;
        wine.run(&["sc", "start", key]).map(drop)
    }

    pub fn remove_service(&self, key: &str) -> Result<()> {
        let Some(wine) = &self.wine else { return self.merge(&json!({ "service": { key: null } })) };
        ["stop", "delete"].into_iter().try_for_each(|verb| wine.try_run(&["sc", verb, key]).map(drop))
    }

    /// `auto`, `demand` or `disabled`.
    pub fn start_type(&self, key: &str) -> Result<String> {
        let Some(wine) = &self.wine else { return self.kept(&format!("/service/{key}/start")) };
        let said = wine.run(&["reg", "query", &format!(r"{SERVICES}\{key}"), "/v", "Start"])?;
        let words = [("0x2", "auto"), ("0x3", "demand"), ("0x4", "disabled")];
        let found = words.iter().find(|(number, _)| said.trim_end().ends_with(number));
        Ok(found.with_context(|| said.clone())?.1.to_owned())
    }

    /// What an installer without a package writes into the list of programs.
    pub fn list_program(&self, name: &str, version: &str) -> Result<()> {
        let Some(wine) = &self.wine else {
            return self
                .merge(&json!({ "program": { name: { "DisplayName": name, "DisplayVersion": version } } }));
        };
        let entry = format!(r"{PROGRAMS}\{name}");
        let add = |(value, text)| wine.run(&["reg", "add", &entry, "/f", "/v", value, "/d", text]).map(drop);
        [("DisplayName", name), ("DisplayVersion", version)].into_iter().try_for_each(add)
    }

    /// From here on `NAME.exe` is this Linux script.
    pub fn offer(&self, name: &str, script: &str) -> Result<()> {
        self.wine.as_ref().map(|wine| wine.offer(name, script)).transpose()?;
        tools::script(&self.host.directory().join(format!("opt/tools/{name}.exe")), script)
    }

    /// Somebody installs a package, with properties as `NAME=VALUE`.
    pub fn install(&self, package: &str, properties: &[&str]) -> Result<()> {
        let ran = match &self.wine {
            Some(wine) => {
                // Only a batch file gets the quotes to where the installer wants them.
                let quoted: Vec<_> =
                    properties.iter().map(|one| one.replacen('=', "=\"", 1) + "\"").collect();
                let words = format!("C:{package} {}", quoted.join(" ")).replace('/', "\\");
                let batch = format!("msiexec /i {words} /qn /norestart\r\nexit %errorlevel%\r\n");
                fs::write(self.host.directory().join("opt/tools/install.bat"), batch)?;
                wine.try_run(&["cmd", "/c", r"C:\opt\tools\install.bat"])?
            }
            None => self
                .host
                .run(WITHIN, &[&["msiexec.exe", "/i", package, "/l*v", "log"], properties].concat())?,
        };
        ensure!([0, 3010 % 256].contains(&ran.code), "{package}: {ran:?}");
        Ok(())
    }
}
