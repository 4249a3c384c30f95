//! Names of systemd services, as people write them.

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoService {
    /// Only services start an application.
    #[error("not a service: name the unit that starts the application")]
    OtherUnit,
    #[error("not the name of a unit; allowed: letters, digits and : - _ . \\ @")]
    BadName,
}

/// `app` is `app.service`.
pub fn service_name(name: &str) -> Result<String, NoService> {
    let known = |c: char| c.is_ascii_alphanumeric() || ":-_.\\@".contains(c);
    let full = if name.ends_with(".service") { name.to_owned() } else { format!("{name}.service") };
    let other = [".socket", ".timer", ".target", ".mount", ".path", ".slice", ".scope"];
    if other.iter().any(|end| name.ends_with(end)) {
        Err(NoService::OtherUnit)
    } else if full.len() <= ".service".len() || !full.chars().all(known) || name.starts_with(['-', '.']) {
        Err(NoService::BadName)
    } else {
        Ok(full)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_services_start_an_application() {
        assert_eq!(service_name("app").unwrap(), "app.service");
        assert_eq!(service_name("app@1.service").unwrap(), "app@1.service");
        assert_eq!(service_name("dev-sda\\x2d1").unwrap(), "dev-sda\\x2d1.service");
        for wrong in ["", ".service", "app.timer", "../app", "a b", "-x", "app;rm"] {
            assert!(service_name(wrong).is_err(), "{wrong:?} was accepted");
        }
    }
}
