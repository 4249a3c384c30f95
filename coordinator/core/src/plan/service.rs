//! The service of a member, for what happens outside of any plan.

use super::{action::ServiceAction, build::Build, expand::Problem};
use crate::{
    ids::MemberName,
    profile::{
        Profile,
        resolve::{TemplateScope, Versions},
    },
    spec::ClusterSpec,
    version::Version,
};

/// How a member's application is started, stopped and checked while `version` is installed.
pub fn service_of(
    profile: &Profile,
    cluster: &ClusterSpec,
    member: &MemberName,
    version: &Version,
) -> Result<ServiceAction, String> {
    let versions = Versions { from: version, to: version, version };
    let scope = TemplateScope::new(profile, cluster).with_versions(versions).of_member(member);
    Build::service(profile, &scope, member, version).map_err(|problem| match problem {
        Problem::Unfilled(unfilled) => unfilled.to_string(),
        Problem::Fault(fault) => fault.message,
    })
}
