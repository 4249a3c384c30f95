//! Which slots have a meaning at which place of a profile.

use super::template::{Runtime, Slot};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TemplatePosition {
    pub member: bool,
    pub database: bool,
    /// The versions of the upgrade are known.
    pub versions: bool,
    /// What the executing host fills in.
    pub runtime: RuntimeUse,
    pub setting: bool,
}

/// Which run-time slots a place allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuntimeUse {
    /// None: the text is shown, logged or sent around.
    Nothing,
    /// All but the password: every process of a host can read argument lists.
    Arguments,
    /// All: environments and files of the command alone.
    Everything,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlotRefusal {
    /// Only the executing host knows it.
    Runtime,
    /// A password in an argument list.
    Password,
    NoMember,
    NoDatabase,
    NoVersions,
    NoSetting,
}

impl TemplatePosition {
    /// Where only parameters are known: the ladder's neighbours, queries, layouts.
    pub const PLAIN: TemplatePosition = TemplatePosition {
        member: false,
        database: false,
        versions: false,
        runtime: RuntimeUse::Nothing,
        setting: false,
    };

    #[must_use]
    pub const fn of_member(self) -> Self {
        Self { member: true, ..self }
    }

    #[must_use]
    pub const fn of_database(self) -> Self {
        Self { database: true, ..self }
    }

    #[must_use]
    pub const fn with_versions(self) -> Self {
        Self { versions: true, ..self }
    }

    #[must_use]
    pub const fn with_runtime(self, runtime: RuntimeUse) -> Self {
        Self { runtime, ..self }
    }

    #[must_use]
    pub const fn of_setting(self) -> Self {
        Self { setting: true, ..self }
    }

    /// What is allowed at both places.
    #[must_use]
    pub fn and(self, other: TemplatePosition) -> Self {
        Self {
            member: self.member && other.member,
            database: self.database && other.database,
            versions: self.versions && other.versions,
            runtime: self.runtime.min(other.runtime),
            setting: self.setting && other.setting,
        }
    }

    /// Why this slot may not stand here.
    pub fn refuses(&self, slot: &Slot) -> Option<SlotRefusal> {
        match slot {
            Slot::MemberName | Slot::MemberHost | Slot::MemberValue(_) => {
                (!self.member).then_some(SlotRefusal::NoMember)
            }
            // The layout of releases may itself name the member, so both are asked for.
            Slot::Release => {
                if !self.versions {
                    Some(SlotRefusal::NoVersions)
                } else {
                    (!self.member).then_some(SlotRefusal::NoMember)
                }
            }
            Slot::ReleaseLink => (!self.member).then_some(SlotRefusal::NoMember),
            Slot::Version | Slot::From | Slot::To => (!self.versions).then_some(SlotRefusal::NoVersions),
            Slot::Database => (!self.database).then_some(SlotRefusal::NoDatabase),
            Slot::Parameter(_) => None,
            Slot::Runtime(Runtime::SettingValue) => (!self.setting).then_some(SlotRefusal::NoSetting),
            Slot::Runtime(runtime) => match (self.runtime, runtime) {
                (RuntimeUse::Everything, _) => None,
                (RuntimeUse::Arguments, Runtime::CredentialPassword) => Some(SlotRefusal::Password),
                (
                    RuntimeUse::Arguments,
                    Runtime::CredentialUser
                    | Runtime::CredentialFile
                    | Runtime::CredentialHost
                    | Runtime::CredentialPort
                    | Runtime::CredentialServer
                    | Runtime::CredentialDatabase
                    | Runtime::DatabasePath(_)
                    | Runtime::Token
                    | Runtime::SettingValue,
                ) => None,
                (RuntimeUse::Nothing, _) => Some(SlotRefusal::Runtime),
            },
        }
    }
}

impl SlotRefusal {
    pub const fn text(self) -> &'static str {
        match self {
            SlotRefusal::Runtime => {
                "only the executing host knows it; allowed in commands, environments and files"
            }
            SlotRefusal::Password => {
                "every process of the host can read argument lists; use the environment or a file"
            }
            SlotRefusal::NoMember => "it is available only in the context of one member",
            SlotRefusal::NoDatabase => "it is available only in the context of one database",
            SlotRefusal::NoVersions => "the versions are not known here",
            SlotRefusal::NoSetting => "it is available only in the write command of a [[setting]]",
        }
    }
}
