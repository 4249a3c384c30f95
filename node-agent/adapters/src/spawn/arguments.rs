//! Arguments for `msiexec.exe`, which parses its command line itself: it accepts `NAME="a b"`, but not the usual `"NAME=a b"`.
//! <https://learn.microsoft.com/windows/win32/msi/command-line-options>

use std::process::Command;

/// Whether Windows Installer accepts this as the name of a property.
pub(crate) fn is_property_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.".contains(c))
}

/// The argument as it has to stand in the command line, if it is a property for the installer.
#[cfg(any(windows, test))]
fn quoted_property(program: &str, argument: &str) -> Option<String> {
    let file = program.rsplit(['/', '\\']).next()?.to_lowercase();
    let (name, value) = argument.split_once('=')?;
    (["msiexec", "msiexec.exe"].contains(&file.as_str()) && is_property_name(name))
        .then(|| format!("{name}=\"{}\"", value.replace('"', "\"\"")))
}

/// Adds arguments so that the command's program reads them as they are.
pub(super) fn add(command: &mut Command, arguments: &[String]) {
    for argument in arguments {
        #[cfg(windows)]
        {
            let property = quoted_property(&command.get_program().to_string_lossy(), argument);
            if let Some(property) = property {
                std::os::windows::process::CommandExt::raw_arg(command, property);
                continue;
            }
        }
        command.arg(argument);
    }
}

#[cfg(test)]
mod tests {
    use super::quoted_property;

    #[test]
    fn only_the_value_of_an_installer_property_is_quoted() {
        let quoted = quoted_property(r"C:\Windows\System32\MsiExec.exe", r#"DIR=D:\My "App"\"#);
        assert_eq!(quoted.unwrap(), r#"DIR="D:\My ""App""\""#);
        assert_eq!(quoted_property("msiexec", r"D:\a=b\shop.msi"), None);
        assert_eq!(quoted_property("sc.exe", "start=auto"), None);
    }
}
