//! `hosts.toml`, and the cluster file and profile that it names.

use crate::{cmd::Context, error::CliError, files::read_text, out, render::faults};
use lockkeeper_core::{
    cluster::{ClusterSpec, read_cluster},
    fault::Report,
    profile::ProfileCatalog,
};
use lockkeeper_setup::{Hosts, named_files, read_hosts, unconfirmed_guesses, unfilled_values};
use std::path::{Path, PathBuf};

/// All three, checked.
pub struct Files {
    /// With what the cluster file says of each host.
    pub hosts: Hosts,
    /// The directory of `hosts.toml`.
    pub directory: PathBuf,
    /// The cluster file, if one is named.
    pub spec: Option<ClusterSpec>,
    pub cluster_text: Option<String>,
    /// Has its profile.
    pub catalog: ProfileCatalog,
    /// The text of a profile that is not built in.
    pub profile_text: Option<String>,
}

impl Files {
    /// None after faults were shown. For a removal, neither unconfirmed values of `discover` nor warnings matter.
    pub fn read(context: &Context, file: &Path, is_removal: bool) -> Result<Option<Self>, CliError> {
        let (text, directory) = (read_text(file)?, file.parent().unwrap_or(Path::new("")).to_owned());
        let [cluster_file, profile] = named_files(&text).map(|name| name.map(|name| directory.join(name)));
        let profile_text = profile.as_deref().map(read_text).transpose()?;
        let cluster_text = cluster_file.as_deref().map(read_text).transpose()?;
        let named = cluster_file.as_deref().zip(cluster_text.as_deref());
        if !is_removal {
            refuse_guesses(named.into_iter().chain([(file, text.as_str())]))?;
        }
        let mut catalog = ProfileCatalog::built_in();
        let mut spec = None;
        if let Some((path, text)) = named {
            let read = cluster(&mut catalog, path, text, profile.as_deref().zip(profile_text.as_deref()));
            spec = match read {
                Ok((spec, _warnings)) if is_removal => Some(spec),
                read => shown(context, read),
            };
            if spec.is_none() {
                return Ok(None);
            }
        }
        let Some(mut hosts) = shown(context, read_hosts(&file.display().to_string(), &text, spec.as_ref()))
        else {
            return Ok(None);
        };
        if let Some((spec, profile)) =
            spec.as_ref().and_then(|spec| Some((spec, catalog.get(&spec.profile)?)))
        {
            hosts.complete(spec, profile);
        }
        Ok(Some(Self { hosts, directory, spec, cluster_text, catalog, profile_text }))
    }
}

/// What was read, after its warnings or errors were shown.
fn shown<T>(context: &Context, read: Result<(T, Report), Report>) -> Option<T> {
    let (value, report) = read.map_or_else(|report| (None, report), |(value, report)| (Some(value), report));
    if !report.faults.is_empty() {
        out::say(&faults::text(&report, context.style));
    }
    value
}

fn refuse_guesses<'f>(files: impl Iterator<Item = (&'f Path, &'f str)>) -> Result<(), CliError> {
    let places = files.flat_map(|(path, text)| {
        for (line, key) in unfilled_values(text) {
            out::say(&format!("warning[LK7311]: {}:{line}: {key} is not filled in", path.display()));
        }
        unconfirmed_guesses(text)
            .into_iter()
            .map(move |(line, key)| format!("\n  {}:{line}: {key}", path.display()))
    });
    let places: String = places.collect();
    if places.is_empty() {
        return Ok(());
    }
    let text = format!(
        "these values of `discover` are not confirmed; nothing was changed:{places}\n  \
         To accept one, correct it and remove the # before it. To reject it, delete its line and the one above."
    );
    Err(CliError::Setup { code: "LK7311", text })
}

fn cluster(
    catalog: &mut ProfileCatalog,
    path: &Path,
    text: &str,
    profile: Option<(&Path, &str)>,
) -> Result<(ClusterSpec, Report), Report> {
    if let Some((path, text)) = profile {
        catalog.add(&path.display().to_string(), text)?;
    }
    read_cluster(&path.display().to_string(), text, catalog)
}
