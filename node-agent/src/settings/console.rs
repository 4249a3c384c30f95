//! The `[console]` section.

use super::fragment::absolute;
use lockkeeper_core::{
    document::{Item, Section},
    fault::{Fault, FaultCode},
};
use std::path::PathBuf;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Console {
    /// The address in links, with a final slash; none: the agent's own.
    pub public_url: Option<String>,
    /// The PEM files of the site's certificate chain and of its key; none: a certificate of the cluster's authority.
    pub certificate: Option<(PathBuf, PathBuf)>,
}

pub(super) fn read(section: Section<'_>) -> Console {
    let public_url = section.get("public_url").and_then(|item| public_url(&item));
    let certificate = match (section.get("certificate"), section.get("key")) {
        (Some(certificate), Some(key)) => absolute(&certificate).zip(absolute(&key)),
        (Some(alone), None) | (None, Some(alone)) => {
            alone.fault(
                Fault::new(FaultCode::MissingKey, "[console] needs both \"certificate\" and \"key\"")
                    .help("if one file holds both, name it twice"),
            );
            None
        }
        (None, None) => None,
    };
    section.finish();
    Console { public_url, certificate }
}

fn public_url(item: &Item<'_>) -> Option<String> {
    let text = item.filled()?.trim_end_matches('/');
    let made_of = |part: &str, signs: &str| {
        part.contains(|c: char| c.is_ascii_alphanumeric())
            && part.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
    };
    let mut parts = text.strip_prefix("https://").unwrap_or_default().split('/');
    if parts.next().is_some_and(|host| made_of(host, ".-_:[]")) && parts.all(|part| made_of(part, ".-_~")) {
        return Some(format!("{text}/"));
    }
    // It may hold a password.
    item.hide();
    item.fault(
        Fault::new(FaultCode::BadAddress, format!("{:?} is not an https address", item.path()))
            .allowed("https://HOST[:PORT][/PATH], without user, query or special characters")
            .help("write for example \"https://ops.example.com/lockkeeper/\""),
    );
    None
}
