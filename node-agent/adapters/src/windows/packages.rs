//! What goes with a package of Windows Installer: its patches, and the properties for `msiexec.exe`.
//! <https://learn.microsoft.com/windows/win32/msi/patch>

use super::{files, same, told};
use crate::HostCode;
use lockkeeper_agent::host::Failure;
use std::{
    fs, io,
    path::{Path, PathBuf},
    str::FromStr,
};

/// `NAME=VALUE` for every package, or `FILE:NAME=VALUE` for one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Property {
    package: Option<String>,
    name: String,
    value: String,
}

impl FromStr for Property {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (key, value) = text.split_once('=').ok_or("expected NAME=VALUE or FILE:NAME=VALUE")?;
        let (package, name) = key.rsplit_once(':').map_or((None, key), |(file, name)| (Some(file), name));
        if !crate::spawn::arguments::is_property_name(name) {
            return Err("a property's name has only letters, digits, _ and .");
        }
        if same(name, "PATCH") {
            return Err("patches differ by release, so put them into the release's directory");
        }
        Ok(Self { package: package.map(str::to_owned), name: name.to_uppercase(), value: value.to_owned() })
    }
}

impl Property {
    /// Whether it is meant for the package at this path.
    pub(super) fn applies_to(&self, package: &str) -> bool {
        let file = package.rsplit(['/', '\\']).next().unwrap_or(package);
        self.package.as_ref().is_none_or(|named| same(named, file))
    }

    pub(super) fn package(&self) -> &str {
        self.package.as_deref().unwrap_or_default()
    }
}

/// A relative path with either kind of separator, below `base`. The installer would take a slash for an option.
pub(super) fn below(base: &Path, relative: &str) -> PathBuf {
    let path = base.join(relative.replace('\\', "/"));
    std::path::absolute(&path).unwrap_or(path)
}

/// The `.msp` files whose names begin with the package's, in these directories relative to it.
pub(super) fn patches(package: &Path, directories: &[String]) -> Result<Vec<String>, Failure> {
    let stem = package.file_stem().unwrap_or_default().to_string_lossy().to_lowercase();
    let mut all = Vec::new();
    for directory in directories {
        let directory = below(package.parent().unwrap_or(package), directory);
        let entries = match fs::read_dir(&directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            entries => entries.map_err(files(&directory))?,
        };
        let mut found = Vec::new();
        for entry in entries {
            let entry = entry.map_err(files(&directory))?;
            let name = entry.file_name().to_string_lossy().to_lowercase();
            if name.strip_suffix(".msp").is_some_and(|name| name.starts_with(&stem)) {
                found.push(entry.path().display().to_string());
            }
        }
        found.sort();
        all.extend(found);
    }
    Ok(all)
}

/// The properties in a command line of the installer.
fn properties_in(line: &str) -> Vec<Property> {
    let mut quoted = false;
    let words = line.split(|c: char| {
        quoted ^= c == '"';
        c.is_whitespace() && !quoted
    });
    let all = words.filter_map(|word| word.replace('"', "").parse::<Property>().ok());
    all.filter(|property| property.package.is_none()).collect()
}

/// Asks a vendor's tool for the transform that installs a named instance:
/// <https://learn.microsoft.com/windows/win32/msi/installing-multiple-instances-with-instance-transforms>.
pub(super) async fn instance_properties(argv: &[&str]) -> Result<Vec<Property>, Failure> {
    let output = told(argv).await?;
    let properties = properties_in(&output);
    if properties.iter().any(|property| property.name == "TRANSFORMS") {
        return Ok(properties);
    }
    // Without it the package would install or replace the default instance.
    Err(HostCode::CommandFailed.failure(format!(
        "{} named no transform: {:?}",
        argv.join(" "),
        output.trim()
    )))
}

/// As arguments. The installer takes only the last value of a name, so transforms are joined.
pub(super) fn arguments(properties: &[Property], patches: &[String]) -> Vec<String> {
    let (transforms, others): (Vec<_>, Vec<_>) = properties.iter().partition(|one| one.name == "TRANSFORMS");
    let transforms: Vec<&str> = transforms.iter().map(|one| one.value.as_str()).collect();
    let lists = [("TRANSFORMS", transforms.join(";")), ("PATCH", patches.join(";"))];
    let lists =
        lists.iter().filter(|(_, list)| !list.is_empty()).map(|(name, list)| format!("{name}={list}"));
    lists.chain(others.iter().map(|one| format!("{}={}", one.name, one.value))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_transform_is_combined_with_the_sites_own() {
        let mut all = properties_in(r#"msiexec /i "D:\a b\s.msi" TRANSFORMS=":I2" NAME="Site B""#);
        all.push(r"s.msi:transforms=D:\own.mst".parse().unwrap());
        let patches = ["a.msp".to_owned(), "b.msp".to_owned()];
        assert_eq!(
            arguments(&all, &patches),
            [r"TRANSFORMS=:I2;D:\own.mst", "PATCH=a.msp;b.msp", "NAME=Site B"]
        );
        assert!(all[2].applies_to(r"Products\S.msi") && !all[2].applies_to("other.msi"));
    }

    #[test]
    fn options_and_patches_are_not_properties() {
        for wrong in ["/forcerestart", "=1", "A B=1", "patch=a.msp"] {
            assert!(wrong.parse::<Property>().is_err(), "{wrong}");
        }
    }
}
