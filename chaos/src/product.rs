//! The four products in the simulated cluster: their own profiles, with the parameters of their sample files.
//!
//! The simulated hosts know one pair of releases and one database. So a vendor's ladder gets these releases as its rungs, and
//! User Workspace Manager and Prysm have one database instead of several.

use crate::world::{LADDER, NEW, OLD, World};
use lockkeeper_core::{plan::ActionKind, profile::BUILT_IN};

/// The rungs in the vendors' profiles.
const UWM_LADDER: &str = r#"["8.3", "8.4", "8.5", "8.6", "10.0", "10.1"]"#;
const PRYSM_LADDER: &str = r#"["2.2", "2.3.1"], to = "2.7""#;

/// The text of a built-in profile under another name.
fn renamed(built_in: &str, name: &str) -> String {
    let found = BUILT_IN.iter().find(|(file, _)| file.strip_suffix(".toml") == Some(built_in));
    found.map_or("", |(_, text)| text).replace(&format!("{built_in:?}"), &format!("{name:?}"))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Product {
    /// Alfresco Content Services: the first start upgrades the database, shared files are copied.
    Alfresco,
    /// User Workspace Manager: replication is off meanwhile, what is installed is a setting.
    Uwm,
    /// Profisee: one member alone may upgrade, the others are removed before.
    Profisee,
    /// Prysm Customer Hosted Cloud: settings make room for the installer, and some stay changed.
    PrysmChc,
}

impl Product {
    pub const ALL: [Product; 4] = [Product::Alfresco, Product::Uwm, Product::Profisee, Product::PrysmChc];

    /// The profile's name in the cluster file. One that is changed needs another than the built-in one.
    const fn name(self) -> &'static str {
        match self {
            Product::Alfresco => "alfresco-v2",
            Product::Uwm => "uwm-here",
            Product::Profisee => "profisee-v2",
            Product::PrysmChc => "prysm-here",
        }
    }

    /// The profile's text, if it is not the built-in one.
    pub fn profile(self) -> String {
        match self {
            Product::Alfresco | Product::Profisee => String::new(),
            // Its pages may take a minute, which would be most of a simulated run.
            Product::Uwm => renamed("uwm-v2", self.name())
                .replace(UWM_LADDER, &format!("{LADDER:?}"))
                .replace("timeout = \"1min\"", "timeout = \"1s\""),
            Product::PrysmChc => {
                let ladder = format!("[\"2.2\", {:?}], to = {:?}", OLD.0, NEW.0);
                renamed("prysm-chc-v2", self.name()).replace(PRYSM_LADDER, &ladder)
            }
        }
    }

    /// Its sample file; a piece of it; and what stands there instead, before the schema's version after the upgrade.
    const fn sample(self) -> (&'static str, &'static str, &'static str) {
        const ONE_DATABASE: &str = "\n[parameters]\ndatabases = [\"main\"]\nschema.query = \"select schema from product\"\nschema.after = ";
        match self {
            Product::Alfresco => (
                include_str!("../../deploy/sample/by-scripts/alfresco.toml"),
                "after = \"10200\"",
                "after = ",
            ),
            Product::Uwm => {
                (include_str!("../../deploy/sample/by-scripts/uwm.toml"), "\n[parameters]", ONE_DATABASE)
            }
            Product::Profisee => (
                include_str!("../../deploy/sample/by-scripts/profisee.toml"),
                "# schema.query is optional",
                "schema.query = \"select schema from product\"\nschema.after = ",
            ),
            Product::PrysmChc => (
                include_str!("../../deploy/sample/by-scripts/prysm-chc.toml"),
                "\n[parameters]",
                ONE_DATABASE,
            ),
        }
    }

    /// The simulated cluster's file with this product on it: members, policy, balancer and database stay.
    pub fn cluster(self, text: &str) -> String {
        let (sample, was, is) = self.sample();
        let sample = sample.replace(was, &format!("{is}\"{}\"", NEW.1));
        let place = text.split_once("\n[parameters]").map_or(text, |(place, _)| place);
        let parameters = sample.split_once("\n[parameters]\n").map_or("", |(_, parameters)| parameters);
        let place = place.replace("\"generic\"", &format!("\"{}\"", self.name())).replacen(
            "{ site = \"a\" }",
            "{ site = \"a\", role = \"primary\" }",
            1,
        );
        format!("{place}\n[parameters]\nsettle = \"400ms\"\n{parameters}")
    }

    /// What its hosts and its database are like.
    pub fn furnish(self, world: &mut World) {
        world.installs = matches!(self, Product::Uwm | Product::PrysmChc);
        if self != Product::Uwm {
            // Nobody switches it, so it must not be on.
            "off".clone_into(&mut world.database.replication);
        }
    }

    /// Steps that the generic profile has not, or not there.
    pub const fn own_steps(self) -> &'static [ActionKind] {
        match self {
            Product::Alfresco => &[ActionKind::CopyFiles, ActionKind::Prove, ActionKind::UpgradeDatabase],
            Product::Uwm => &[ActionKind::ChangeSetting, ActionKind::RestoreSetting, ActionKind::KeepSetting],
            Product::Profisee => &[ActionKind::Run, ActionKind::CopyFiles, ActionKind::Prove],
            Product::PrysmChc => &[ActionKind::ChangeSetting, ActionKind::KeepSetting, ActionKind::Prove],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        cluster::{Cluster, Shape},
        story::Story,
        world::Tool,
    };
    use lockkeeper_core::{cluster::read_cluster, profile::ProfileCatalog};

    fn cluster(product: Product, witness: bool) -> Cluster {
        let story = Story::Product(product);
        let tool = Tool::Transactional;
        Shape { witness, lost_after: 3, max_failures: 0, tool, regrants: false, story }.cluster()
    }

    #[test]
    fn every_product_has_a_right_cluster_file() {
        for product in Product::ALL {
            for cluster in [cluster(product, true), cluster(product, false)] {
                let mut catalog = ProfileCatalog::built_in();
                if !cluster.profile.is_empty() {
                    catalog.add("profile", &cluster.profile).unwrap_or_else(|report| panic!("{report}"));
                }
                let read = read_cluster("cluster.toml", &cluster.text, &catalog);
                let (spec, _) = read.unwrap_or_else(|report| panic!("{report}"));
                assert_eq!(spec.profile.as_str(), product.name());
                assert!(cluster.text.contains("after = \"26\""), "{product:?}: the schema's end");
                let ladder = catalog.get(&spec.profile).unwrap().ladder.describe();
                assert!(cluster.profile.is_empty() || ladder.contains(NEW.0), "{ladder}");
            }
        }
    }
}
