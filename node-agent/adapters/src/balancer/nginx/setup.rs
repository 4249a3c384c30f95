//! Moving an upstream's servers into Lockkeeper's file and back, and checking the result. The configuration keeps its meaning, so
//! nginx is not reloaded.

use super::{Nginx, files, hold::Limits, instance::Instance};
use crate::HostCode;
use lockkeeper_agent::host::Failure;
use lockkeeper_setup::nginx::{
    Configuration, File, Replacement, Upstream, edit, passes_to, servers, with_port,
};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

impl Nginx {
    fn find(&self, configuration: &Configuration) -> Result<Upstream, Failure> {
        let (mut ours, others): (Vec<_>, Vec<_>) =
            configuration.upstreams().into_iter().partition(|u| u.name == self.upstream);
        let why = match ours.pop() {
            Some(upstream) if ours.is_empty() => return Ok(upstream),
            Some(_) => "exists in both http and stream; rename one".to_owned(),
            None => {
                format!("does not exist; nginx has {:?}", others.iter().map(|u| &u.name).collect::<Vec<_>>())
            }
        };
        Err(HostCode::NginxSetup.failure(format!("upstream {} {why}", self.upstream)))
    }

    /// Fails unless nginx has this upstream.
    pub async fn verify_exists(&self) -> Result<(), Failure> {
        self.find(&self.instance().await?.tested().await?).map(drop)
    }

    /// That Lockkeeper's file alone decides about these servers.
    pub(super) fn verify(
        &self,
        instance: &Instance,
        configuration: &Configuration,
        servers: &[&str],
    ) -> Result<(), Failure> {
        let (upstream, ours) = (self.find(configuration)?, self.file(instance));
        let (inside, outside): (Vec<_>, Vec<_>) =
            upstream.servers.iter().partition(|line| Path::new(&line.file) == ours);
        if inside.is_empty() {
            return Err(self.not_enabled(&format!("{} does not include {}", upstream.file, ours.display())));
        }
        match outside.iter().find(|line| servers.iter().any(|server| line.is(server))) {
            Some(line) => {
                Err(self.not_enabled(&format!("server {} is listed in {}", line.address, line.file)))
            }
            None => Ok(()),
        }
    }

    /// Verifies that these servers could be set. Returns other routes to them, except through the `managed` upstreams.
    pub async fn check(&self, servers: &[&str], managed: &[&str]) -> Result<Vec<String>, Failure> {
        let instance = self.instance().await?;
        let configuration = instance.tested().await?;
        self.verify(instance, &configuration, servers)?;
        let file = self.file(instance);
        fs::File::options().append(true).open(&file).map_err(files::failed(&file))?;
        let is_ours = |address: &str| servers.iter().any(|server| with_port(server) == with_port(address));
        let mut routes = Vec::new();
        for other in configuration.upstreams().iter().filter(|other| !managed.contains(&other.name.as_str()))
        {
            if other
                .servers
                .iter()
                .any(|line| !line.down && is_ours(&line.address) && Path::new(&line.file) != file)
            {
                routes.push(format!("upstream {} in {}", other.name, other.file));
            }
        }
        for (file, directive) in configuration.directives() {
            if let Some(target) =
                passes_to(directive).filter(|target| is_ours(target) && !managed.contains(target))
            {
                routes.push(format!("{} to {target} in {}", directive.word(0), file.path));
            }
        }
        Ok(routes)
    }

    /// Moves the server lines into Lockkeeper's file. Returns the files that change; with `dry`, that would.
    pub async fn enable(&self, dry: bool) -> Result<Vec<PathBuf>, Failure> {
        self.rewrite(dry, |instance, configuration| {
            let (upstream, ours) = (self.find(configuration)?, self.file(instance));
            let included = configuration.files.iter().find(|file| Path::new(&file.path) == ours);
            let mut text = included.map_or(edit::HEADER, |file| &file.text).trim_end().to_owned() + "\n";
            let enabled = upstream.servers.iter().any(|line| Path::new(&line.file) == ours);
            let mut include = (!enabled).then(|| edit::include(&self.upstream));
            let mut edits = Vec::new();
            for file in configuration.files.iter().filter(|file| Path::new(&file.path) != ours) {
                let spans: Vec<_> =
                    upstream.servers.iter().filter(|s| s.file == file.path).map(|s| s.span.clone()).collect();
                if spans.is_empty() {
                    continue;
                }
                if Path::new(&file.path).starts_with(&instance.directory) {
                    let text = format!(
                        "upstream {} shares {} with an upstream that is enabled already",
                        self.upstream, file.path
                    );
                    return Err(HostCode::NginxSetup.failure(text));
                }
                let (rest, lines) = edit::cut(&file.text, &spans, &include.take().unwrap_or_default());
                text += &lines;
                edits.push((unchanged(file)?, Some(rest)));
            }
            if !edits.is_empty() {
                edits.insert(0, (ours, Some(text.clone())));
                edits.insert(0, (self.loaded_file(instance), Some(text)));
            }
            Ok(edits)
        })
        .await
    }

    /// Like [`Self::enable`]. If the upstream does not exist, it is made of each `proxy_pass` to `server`.
    pub async fn create(&self, server: &str, dry: bool) -> Result<Vec<PathBuf>, Failure> {
        let upstreams = self.instance().await?.tested().await?.upstreams();
        if upstreams.iter().any(|upstream| upstream.name == self.upstream) {
            return self.enable(dry).await;
        }
        self.rewrite(dry, |instance, configuration| {
            let failure = |why: String| {
                HostCode::NginxSetup.failure(format!("cannot create upstream {}: {why}", self.upstream))
            };
            let conversion = configuration.conversion(&self.upstream, server).map_err(failure)?;
            let record = serde_json::to_string(&conversion.replacements)
                .map_err(|error| failure(error.to_string()))?;
            let text = format!("{}server {server};\n", edit::HEADER);
            let mut edits = vec![
                (self.created_file(instance), Some(record)),
                (self.loaded_file(instance), Some(text.clone())),
                (self.file(instance), Some(text)),
            ];
            edits.extend(edits_of(configuration, conversion.texts)?);
            Ok(edits)
        })
        .await
    }

    /// What [`Self::create`] replaced.
    fn created_file(&self, instance: &Instance) -> PathBuf {
        instance.directory.join(format!(".{}.created", self.upstream))
    }

    /// The files as they were before [`Self::create`], unless the upstream has been changed since.
    fn restored(
        &self,
        instance: &Instance,
        configuration: &Configuration,
        included: &File,
    ) -> Option<BTreeMap<String, String>> {
        let record: Vec<Replacement> =
            serde_json::from_slice(&fs::read(self.created_file(instance)).ok()?).ok()?;
        let [server] = &servers(&included.text)[..] else { return None };
        let passes =
            record.iter().flat_map(|replacement| lockkeeper_setup::nginx::parse(&replacement.before));
        let mut targets = passes.map(|pass| passes_to(&pass).is_some_and(|target| server.is(target)));
        configuration.restored(&self.upstream, &record).filter(|_| !server.down && targets.all(|same| same))
    }

    /// The reverse of [`Self::enable`] and [`Self::create`]. A created upstream that was changed since stays, as an ordinary one.
    pub async fn disable(&self, dry: bool) -> Result<Vec<PathBuf>, Failure> {
        self.rewrite(dry, |instance, configuration| {
            self.find(configuration)?;
            let ours = self.file(instance);
            let Some(included) = configuration.files.iter().find(|file| Path::new(&file.path) == ours) else {
                return Ok(Vec::new());
            };
            let own_files =
                [ours, self.loaded_file(instance), self.created_file(instance)].map(|file| (file, None));
            if let Some(texts) = self.restored(instance, configuration, included) {
                return Ok(edits_of(configuration, texts)?.into_iter().chain(own_files).collect());
            }
            let mut includes = configuration.directives();
            includes.retain(|(_, directive)| configuration.includes(directive, &included.path));
            let mut edits = Vec::new();
            for file in &configuration.files {
                let here = includes.iter().rev().filter(|(of, _)| of.path == file.path);
                let text = here.fold(file.text.clone(), |text, (_, d)| {
                    edit::paste(&text, d.span.clone(), &included.text)
                });
                if text != file.text {
                    edits.push((unchanged(file)?, Some(text)));
                }
            }
            edits.extend(own_files);
            Ok(edits)
        })
        .await
    }

    /// [`Self::disable`], and removes what else Lockkeeper has left of the upstream.
    pub async fn remove(&self) -> Result<(), Failure> {
        self.disable(false).await?;
        let directory = &self.instance().await?.directory;
        for end in ["gate", "report", "log"] {
            files::remove(&directory.join(format!(".{}.{end}", self.upstream)))?;
        }
        let mut left = fs::read_dir(directory).into_iter().flatten().flatten();
        if left.all(|entry| entry.file_name() == ".lock") {
            files::remove(&directory.join(".lock"))?;
            let _used_again = fs::remove_dir(directory);
        }
        Ok(())
    }

    /// The configuration of the nginx with this command, and the upstreams that include Lockkeeper's files.
    pub async fn inspect(command: &[String]) -> Result<(Configuration, Vec<String>), Failure> {
        let instance = Instance::locate(command).await?;
        let configuration = instance.tested().await?;
        let name = |file: &File| {
            let name = Path::new(&file.path).strip_prefix(&instance.directory).ok()?.to_str()?;
            name.strip_suffix(".servers").map(str::to_owned)
        };
        let enabled = configuration.files.iter().filter_map(name).collect();
        Ok((configuration, enabled))
    }

    /// Raises the read time-outs and limits that would end `hold = "auto"` early. They take effect with the reload of the first drain.
    pub async fn enable_hold(&self, dry: bool) -> Result<Vec<PathBuf>, Failure> {
        self.rewrite(dry, |instance, configuration| {
            self.find(configuration)?;
            if let Some(why) = configuration.hold_obstacle(&self.upstream) {
                return Err(
                    HostCode::HoldSetup.failure(format!("cannot prepare upstream {}: {why}", self.upstream))
                );
            }
            let Limits { found, wanted, .. } = Limits::of(instance, configuration);
            edits_of(configuration, configuration.with_hold(&self.upstream, found, wanted))
        })
        .await
    }

    pub async fn disable_hold(&self, dry: bool) -> Result<Vec<PathBuf>, Failure> {
        self.rewrite(dry, |_, configuration| {
            edits_of(configuration, configuration.without_hold(&self.upstream))
        })
        .await
    }

    /// Applies edits in their order and tests the result. On failure all are undone.
    async fn rewrite(
        &self,
        dry: bool,
        plan: impl Fn(&Instance, &Configuration) -> Result<Vec<Edit>, Failure>,
    ) -> Result<Vec<PathBuf>, Failure> {
        let instance = self.instance().await?;
        let mut edits = plan(instance, &instance.tested().await?)?;
        if !dry && !edits.is_empty() {
            let _held = files::lock(&instance.directory).await?;
            edits = plan(instance, &instance.tested().await?)?;
            let mut undo = Vec::new();
            let outcome = async {
                for edit in &edits {
                    let before = (edit.0.clone(), fs::read_to_string(&edit.0).ok());
                    write(edit)?;
                    undo.push(before);
                }
                instance.tested().await
            };
            if let Err(failure) = outcome.await {
                undo.iter().rev().try_for_each(write)?;
                return Err(Failure {
                    text: format!("{}; all files were put back", failure.text),
                    ..failure
                });
            }
        }
        Ok(edits
            .into_iter()
            .map(|(path, _)| path)
            .filter(|path| *path != self.loaded_file(instance) && *path != self.created_file(instance))
            .collect())
    }
}

/// A file and its new content; none deletes it.
type Edit = (PathBuf, Option<String>);

fn write((path, text): &Edit) -> Result<(), Failure> {
    text.as_ref().map_or_else(|| files::remove(path), |text| files::replace(path, text))
}

/// Edits that give files of the configuration these texts.
fn edits_of(
    configuration: &Configuration,
    mut texts: BTreeMap<String, String>,
) -> Result<Vec<Edit>, Failure> {
    let changed = configuration.files.iter().filter_map(|file| Some((file, texts.remove(&file.path)?)));
    changed.map(|(file, text)| Ok((unchanged(file)?, Some(text)))).collect()
}

/// The path of a file that holds exactly what nginx printed of it.
fn unchanged(file: &File) -> Result<PathBuf, Failure> {
    let path = PathBuf::from(&file.path);
    if fs::read(&path).map_err(files::failed(&path))? == file.text.as_bytes() {
        return Ok(path);
    }
    Err(HostCode::NginxSetup.failure(format!("{} is not UTF-8, or is being edited", file.path)))
}
