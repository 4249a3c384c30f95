//! Whether parts start by themselves, as the one value that a setting has.
//!
//! Where all parts agree that is one word. Otherwise it is a word for each, by its place and not by its name, since an installer
//! may change names between the reading and the giving back: services, then `;`, then sites and pools, as in `auto,demand;auto`.

use super::{iis, parts::PresentParts, services};
use crate::HostCode;
use lockkeeper_agent::host::Failure;

/// Start types that people can give a service.
const START_TYPES: [&str; 4] = ["auto", "delayed-auto", "demand", "disabled"];

/// What a site or pool may be told: whether it starts by itself, as the service manager would say it or as IIS does.
const OF_WEB: [&str; 4] = ["auto", "true", "demand", "false"];

/// Each site and pool, as `appcmd.exe` calls its kind and its attribute.
fn web(parts: &PresentParts) -> impl Iterator<Item = (&'static str, &String, &'static str)> {
    let sites = parts.sites.iter().map(|site| ("site", site, "serverAutoStart"));
    sites.chain(parts.pools.iter().map(|pool| ("apppool", pool, "autoStart")))
}

fn joined(words: &[&str], between: &str) -> String {
    match words {
        [first, rest @ ..] if rest.iter().all(|word| word == first) => (*first).to_owned(),
        _ => words.join(between),
    }
}

fn value(services: &[&str], web: &[&str]) -> String {
    let groups: Vec<String> =
        [services, web].iter().filter(|group| !group.is_empty()).map(|group| joined(group, ",")).collect();
    joined(&groups.iter().map(String::as_str).collect::<Vec<_>>(), ";")
}

/// A word for each of so many parts.
fn spread<'v>(group: &'v str, count: usize, allowed: &[&str]) -> Result<Vec<&'v str>, Failure> {
    let words: Vec<&str> = group.split(',').collect();
    let words = if let [one] = words[..] { vec![one; count] } else { words };
    let refuse = |why: String| Err(HostCode::CapturedValue.failure(why));
    match words.iter().find(|word| !allowed.contains(word)) {
        _ if count == 0 => Ok(Vec::new()),
        Some(word) => refuse(format!("{word:?} is none of {}", allowed.join(", "))),
        None if words.len() != count => {
            refuse(format!("{group:?} describes {} parts, and there are {count}", words.len()))
        }
        None => Ok(words),
    }
}

pub async fn read(parts: &PresentParts) -> Result<String, Failure> {
    let (mut of_services, mut of_web) = (Vec::new(), Vec::new());
    for key in &parts.services {
        of_services.push(services::start_type(key).await?);
    }
    for (kind, name, attribute) in web(parts) {
        of_web.push(match iis::attribute(kind, name, attribute).await?.as_str() {
            "true" => "auto",
            "false" => "demand",
            other => {
                return Err(HostCode::SettingUnread.failure(format!("{attribute} of {name} is {other:?}")));
            }
        });
    }
    if of_services.is_empty() && of_web.is_empty() {
        return Err(HostCode::PartUnknown.failure("none of the named parts exists"));
    }
    Ok(value(&of_services, &of_web))
}

/// A value of sites and pools as IIS says it. Where they differ it is neither `true` nor `false`, and holds neither.
pub fn as_iis(value: &str) -> &str {
    match value {
        "auto" => "true",
        "demand" => "false",
        mixed => mixed,
    }
}

/// Makes it what [`read`] said. A value that does not fit changes nothing.
pub async fn write(parts: &PresentParts, value: &str) -> Result<(), Failure> {
    let (of_services, of_web) = value.split_once(';').unwrap_or((value, value));
    let of_services = spread(of_services, parts.services.len(), &START_TYPES)?;
    let of_web = spread(of_web, web(parts).count(), &OF_WEB)?;
    for (key, word) in parts.services.iter().zip(of_services) {
        services::set_start_type(key, word).await?;
    }
    for ((kind, name, attribute), word) in web(parts).zip(of_web) {
        iis::set(kind, name, attribute, if OF_WEB[..2].contains(&word) { "true" } else { "false" }).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};

    #[test]
    fn parts_that_agree_have_one_word() {
        assert_eq!(value(&["demand", "demand"], &["demand"]), "demand");
        assert_eq!(value(&["delayed-auto"], &["auto", "auto"]), "delayed-auto;auto");
        assert_eq!(value(&[], &["auto", "demand"]), "auto,demand");
    }

    #[test]
    fn a_value_for_other_parts_is_refused() {
        assert!(spread("auto,demand", 3, &START_TYPES).unwrap_err().text.contains("describes 2 parts"));
        assert!(spread("automatic", 1, &START_TYPES).unwrap_err().text.contains("none of auto"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn what_was_read_gives_each_part_its_own_word_back(
            services in vec(select(&START_TYPES[..]), 0..4),
            web in vec(select(&["auto", "demand"][..]), 0..4),
        ) {
            let read = value(&services, &web);
            let (one, other) = read.split_once(';').unwrap_or((&read, &read));
            prop_assert_eq!(spread(one, services.len(), &START_TYPES).unwrap(), services);
            prop_assert_eq!(spread(other, web.len(), &["auto", "demand"]).unwrap(), web);
        }
    }
}
