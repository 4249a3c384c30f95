//! The application's data directories.

use super::{
    DiscoveredSite,
    draft::{Basis, Draft, list},
};

impl DiscoveredSite<'_> {
    /// Directories in the installation that belong to the site: mounts, and those that the product has for its data.
    pub(super) fn data(&self, draft: &mut Draft) {
        if draft.get("parameters.release.data").is_some() {
            return;
        }
        let text = |key: &str| {
            serde_json::from_str::<String>(&draft.get(&format!("parameters.release.{key}"))?.value).ok()
        };
        let link = self.application.link().map(|(_, target)| target.to_owned());
        let Some(root) = text("path").or(text("current").and(link)).map(|root| format!("{root}/")) else {
            return;
        };
        let seen = &self.first().installation;
        let mounts: Vec<&str> = seen.mounts.iter().filter_map(|path| path.strip_prefix(&root)).collect();
        let listing = || seen.listing(root.trim_end_matches('/'));
        let exists = |path: &&str| listing().any(|name| Some(name) == path.split('/').next());
        let documented =
            self.products.iter().flat_map(|product| &product.data).map(String::as_str).filter(exists);
        let mut data: Vec<&str> = mounts.iter().copied().chain(documented).collect();
        data.sort_unstable();
        data.dedup();
        let written = seen.written.iter();
        let mut written: Vec<&str> =
            written.filter_map(|file| Some(file.strip_prefix(&root)?.rsplit_once('/')?.0)).collect();
        written.extend(
            listing().filter(|name| ["media", "uploads", "data", "storage", "attachments"].contains(name)),
        );
        written.retain(|path| !data.iter().any(|known| lockkeeper_core::path::lies_in(path, known)));
        written.sort_unstable();
        written.dedup();
        draft.table("parameters.release");
        if !data.is_empty() {
            let (basis, why) = if data.len() == mounts.len() {
                (Basis::Observed, "mounted in the installation")
            } else {
                (Basis::Documented, "the product keeps its data there")
            };
            draft.put(basis, "data", list(data), why);
        } else if !written.is_empty() {
            draft.suggest(
                "data",
                list(written),
                "it may keep data there; naming directories without program files saves copying them",
            );
        }
    }
}
