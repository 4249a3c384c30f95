//! Reads a profile; every fault at once, each with its place.

mod command;
mod condition;
mod defaults;
mod ladder;
mod parameters;
mod probe;
mod service;
mod setting;
mod stage;
mod texts;

pub(crate) use parameters::parameter as read_parameter;
pub(crate) use texts::refused;

use super::{AssemblyTemplate, ReleaseLayout, TableTemplate, release::DIRECTORIES};
use super::{
    model::{
        Alternative, CredentialTemplate, Eligible, HttpsTemplate, On, ParameterDecl, Profile, SchemaTemplate,
        ServiceTemplate, SettingTemplate, Stage, StepTemplate, VersionTemplate,
    },
    place::{RuntimeUse, TemplatePosition},
    template::{Slot, Template},
};
use crate::{
    document::{Document, Section, closest, current_name},
    fault::{Fault, FaultCode, Report},
    ids::ProfileName,
    step::ActionKind,
};
use std::{cell::RefCell, collections::BTreeMap};

/// The profile format this version reads.
pub const FORMAT: i64 = 1;

/// What the parts of the reader share: declared parameters, and where each is used.
pub(super) struct Context {
    parameters: BTreeMap<String, ParameterDecl>,
    uses: RefCell<BTreeMap<String, TemplatePosition>>,
    settings: Vec<SettingTemplate>,
}

pub fn read_profile(file: &str, text: &str) -> Result<Profile, Report> {
    let (document, root) = Document::parse(file, text);
    let profile = profile(&document.section(String::new(), &root, 0..0), text);
    match profile {
        Some(profile) if !document.failed() => Ok(profile),
        Some(_) | None => Err(document.finish()),
    }
}

fn profile(top: &Section<'_>, text: &str) -> Option<Profile> {
    let format = top.need("format", "write format = 1").and_then(|item| {
        let found = item.integer()?;
        if found != FORMAT {
            item.fault(
                Fault::new(FaultCode::ProfileFormat, "unsupported profile format")
                    .found(found.to_string())
                    .allowed(FORMAT.to_string())
                    .help("use a Lockkeeper release that supports this format"),
            );
        }
        (found == FORMAT).then_some(())
    });
    // Of another format nothing else can be said; its keys may mean anything.
    if top.get("format").is_some() && format.is_none() {
        return None;
    }
    let name = top.need("profile", "write profile = \"NAME\"").and_then(|item| item.name::<ProfileName>());
    let about = top.get("about").and_then(|item| item.text()).unwrap_or_default().to_owned();
    let mut context =
        Context { parameters: parameters::read(top), uses: RefCell::default(), settings: Vec::new() };
    let ladder = ladder::read(top, &context);
    let upgrader = upgrader(top);
    let needs_sysadmin = top.get("needs_sysadmin").and_then(|item| item.flag());
    let databases = top.get("databases").map(|item| context.list(&item, TemplatePosition::PLAIN));
    let shared = top
        .get("shared")
        .and_then(|item| context.list(&item, TemplatePosition::PLAIN.of_member().with_versions()));
    let https = top.get("https").and_then(|item| item.table()).map(|table| https(table, &context));
    let release = release(top, &context);
    let service = alternatives(top, "service", &context, service::service);
    let jobs = top.get("jobs").and_then(|item| item.table()).map(|table| service::jobs(table, &context));
    let version = alternatives(top, "version", &context, version);
    let credential = alternatives(top, "credential", &context, credential);
    let schema = top.get("schema").and_then(|item| item.table()).map(|s| schema(s, &context));
    context.settings = setting::list(top, &context);
    let stages = stage::list(top, "stage", &context);
    let undo = stage::list(top, "undo", &context);
    let restore = stage::list(top, "restore", &context);
    top.check_keys();
    defaults::check(top, &context);
    // What is missing may be what could not be read.
    if !top.document().failed() {
        whole(top, &service, &stages, (&undo, &restore));
    }
    let ladder::Paths { ladder, rungs, same_schema, oldest } = ladder?;
    Some(Profile {
        name: name?,
        about,
        digest: super::catalog::digest(text),
        parameters: context.parameters,
        ladder,
        rungs,
        same_schema,
        oldest,
        shared: shared.unwrap_or_default(),
        https,
        upgrader: upgrader?,
        needs_sysadmin: needs_sysadmin.unwrap_or_default(),
        databases: databases.unwrap_or(Some(Vec::new()))?,
        release: release?,
        service,
        jobs,
        version,
        schema,
        credential,
        settings: context.settings,
        stages,
        undo,
        restore,
        uses: context.uses.into_inner(),
    })
}

fn upgrader(top: &Section<'_>) -> Option<Eligible> {
    let Some(item) = top.get("upgrader") else { return Some(Eligible::Any) };
    let table = item.table()?;
    let any = table.get("any").map(|i| i.flag());
    let pinned = table.get("pinned").map(|i| i.filled().map(str::to_owned));
    let roles = table.get("roles").map(|i| i.texts());
    table.finish();
    match (any, pinned, roles) {
        (Some(Some(true)), None, None) => Some(Eligible::Any),
        (None, Some(role), None) => Some(Eligible::Pinned(role?)),
        (None, None, Some(Some(roles))) if !roles.is_empty() => Some(Eligible::ByRole(roles)),
        (_, _, _) => {
            item.fault(
                Fault::new(FaultCode::BadStep, "upgrader needs exactly one of any, pinned and roles")
                    .allowed(
                        "{ any = true }, or { pinned = \"ROLE\" } for members with the label role = \"ROLE\"",
                    ),
            );
            None
        }
    }
}

fn release(top: &Section<'_>, context: &Context) -> Option<ReleaseLayout> {
    let table = top.need("release", "add [release] with root = \"DIRECTORY OF THE RELEASES\"")?.table()?;
    let member = TemplatePosition::PLAIN.of_member();
    let kind = context.text_or(&table, "kind", DIRECTORIES, TemplatePosition::PLAIN);
    let root = if kind == Template::literal(DIRECTORIES) {
        context.need_text(&table, "root", member)
    } else {
        Some(context.text_or(&table, "root", "", member))
    };
    let list = |key, place| table.get(key).and_then(|item| context.list(&item, place)).unwrap_or_default();
    let [path, image, variable, project] = ["path", "image", "variable", "project"]
        .map(|key| context.text_or(&table, key, "", TemplatePosition::PLAIN));
    let [packages, files, data, env_files, services] =
        ["packages", "files", "data", "env_files", "services"].map(|key| list(key, TemplatePosition::PLAIN));
    let install = list("install", member.with_versions());
    let migration = list("migration", member.with_versions().with_runtime(RuntimeUse::Arguments));
    let each =
        context.text_or(&table, "each", "{version}", TemplatePosition::PLAIN.of_member().with_versions());
    let link = context.text_or(&table, "link", "current", TemplatePosition::PLAIN.of_member());
    let source = context.text_or(&table, "source", "", TemplatePosition::PLAIN.of_member().with_versions());
    let own = table.get("own").map_or(Some(Vec::new()), |item| context.list(&item, TemplatePosition::PLAIN));
    let assemble = table.get("assemble").and_then(|item| assemble(item.table()?, context));
    // The layout cannot be made of itself.
    for (key, template) in [("root", root.as_ref()), ("each", Some(&each)), ("link", Some(&link))] {
        let own = |slot: &&Slot| **slot == Slot::ReleaseLink || (key == "each" && **slot == Slot::Release);
        if let (Some(slot), Some(item)) = (template.and_then(|t| t.slots().find(own)), table.get(key)) {
            item.fault(Fault::new(
                FaultCode::BadPlaceholder,
                format!("{slot} is defined by this key and cannot be used in it"),
            ));
        }
    }
    table.finish();
    Some(ReleaseLayout {
        root: root?,
        each,
        link,
        source,
        own: own?,
        data,
        kind,
        path,
        install,
        packages,
        migration,
        image,
        files,
        variable,
        project,
        env_files,
        services,
        assemble,
    })
}

fn assemble(table: Section<'_>, context: &Context) -> Option<AssemblyTemplate> {
    let place = TemplatePosition::PLAIN.of_member().with_versions();
    let archive = context.need_text(&table, "archive", place);
    let [additions, settings] = ["additions", "settings"].map(|key| context.text_or(&table, key, "", place));
    let [tool, options, omit] = ["tool", "options", "omit"]
        .map(|key| table.get(key).and_then(|item| context.list(&item, place)).unwrap_or_default());
    let [places, modules, values] = ["places", "modules", "values"].map(|key| {
        let read = table.get(key).and_then(|item| context.table(&item, place));
        read.unwrap_or_else(|| TableTemplate::Entries(BTreeMap::new()))
    });
    table.finish();
    Some(AssemblyTemplate {
        archive: archive?,
        additions,
        places,
        modules,
        tool,
        options,
        omit,
        settings,
        values,
    })
}

fn schema(table: Section<'_>, context: &Context) -> SchemaTemplate {
    let query = context.need_text(&table, "query", TemplatePosition::PLAIN.of_database());
    let after = context.text_or(&table, "after", "", TemplatePosition::PLAIN.of_database().with_versions());
    let from_trial = table.get("from_trial").and_then(|item| item.flag()).unwrap_or_default();
    let same = table.get("same").and_then(|item| ladder::same_schema(&item, context)).unwrap_or_default();
    let may_stay = table.get("may_stay").and_then(|item| item.flag()).unwrap_or_default();
    table.finish();
    SchemaTemplate {
        query: query.unwrap_or_else(|| Template::literal("")),
        after,
        from_trial,
        same,
        may_stay,
    }
}

fn https(table: Section<'_>, context: &Context) -> HttpsTemplate {
    let ca = context.text_or(&table, "ca", "", TemplatePosition::PLAIN.of_member());
    let server_name = context.text_or(&table, "server_name", "", TemplatePosition::PLAIN.of_member());
    let verify = context.text_or(&table, "verify", "true", TemplatePosition::PLAIN);
    table.finish();
    HttpsTemplate { ca, server_name, verify }
}

/// A list of tables `[[key]]`, each with an optional `when`.
fn alternatives<T>(
    top: &Section<'_>,
    key: &'static str,
    context: &Context,
    read: impl Fn(&Section<'_>, &Context) -> Option<T>,
) -> Vec<Alternative<T>> {
    let Some(items) = top.get(key).and_then(|item| item.list()) else { return Vec::new() };
    items
        .iter()
        .filter_map(|item| {
            let table = item.table()?;
            let when = context.condition(&table);
            let what = read(&table, context);
            table.finish();
            Some(Alternative { when, what: what? })
        })
        .collect()
}

fn version(table: &Section<'_>, context: &Context) -> Option<VersionTemplate> {
    let place = TemplatePosition::PLAIN.of_member();
    let file = table.get("file").map(|item| context.template(&item, place));
    let link = table.get("link").map(|item| context.template(&item, place));
    let command = table.get("command").map(|item| context.command(&item, place));
    match (file, link, command) {
        (Some(file), None, None) => Some(VersionTemplate::File(file?)),
        (None, Some(link), None) => Some(VersionTemplate::Link(link?)),
        (None, None, Some(command)) => Some(VersionTemplate::Command(Box::new(command?))),
        (_, _, _) => one_of(table, "file, link, command"),
    }
}

fn credential(table: &Section<'_>, context: &Context) -> Option<CredentialTemplate> {
    let place = TemplatePosition::PLAIN.with_versions().with_runtime(RuntimeUse::Everything);
    let environment = table.get("environment").map(|item| context.table(&item, place));
    let file = table
        .get("file_template")
        .map(|item| context.template(&item, TemplatePosition::PLAIN.of_member().with_versions()));
    let application = table.get("application").map(|item| {
        let table = item.table()?;
        let files = table
            .get("files")
            .and_then(|item| context.list(&item, TemplatePosition::PLAIN.of_member().with_versions()))
            .unwrap_or_default();
        let user = context.text_or(&table, "user", "", TemplatePosition::PLAIN);
        let variables = table_or_empty(&table, "environment", context, place);
        table.finish();
        Some(CredentialTemplate::Application { user, files, variables })
    });
    match (environment, file, application) {
        (Some(environment), None, None) => Some(CredentialTemplate::Environment(environment?)),
        (None, Some(file), None) => Some(CredentialTemplate::FileTemplate(file?)),
        (None, None, Some(application)) => application,
        _ => one_of(table, "environment, file_template, application"),
    }
}

fn one_of<T>(table: &Section<'_>, keys: &str) -> Option<T> {
    table.fault(
        Fault::new(FaultCode::BadStep, format!("{} must have exactly one of these keys", table.place()))
            .allowed(keys),
    );
    None
}

/// What every offline upgrade must do and no profile may leave out.
fn whole(
    top: &Section<'_>,
    service: &[Alternative<ServiceTemplate>],
    stages: &[Stage],
    (undo, restore): (&[Stage], &[Stage]),
) {
    let kinds: Vec<ActionKind> = stages.iter().flat_map(|s| &s.steps).map(|s| s.kind).collect();
    let has = |kind: ActionKind| kinds.contains(&kind);
    let back = |kind: ActionKind| undo.iter().flat_map(|s| &s.steps).any(|s| s.kind == kind);
    let name = |kind: ActionKind| current_name(kind.as_str());
    let lacks = |text: String| {
        let fault = Fault::new(FaultCode::IncompleteProfile, text).help("see the built-in profile generic");
        top.document().push(fault);
    };
    let uses_service = has(ActionKind::StartService) || has(ActionKind::StopService);
    if uses_service && service.is_empty() {
        lacks("the profile starts or stops a service but has no [[service]]".into());
    }
    for (take, give) in [
        (ActionKind::Drain, ActionKind::Admit),
        (ActionKind::StopService, ActionKind::StartService),
        (ActionKind::LockOut, ActionKind::Unlock),
    ] {
        if has(take) && !has(give) {
            lacks(format!("a [[stage]] has the step {} but none has {}", name(take), name(give)));
        }
        if has(take) && !back(give) {
            lacks(format!("a [[stage]] has the step {} but no [[undo]] has {}", name(take), name(give)));
        }
    }
    setting::unsettled(stages, undo).into_iter().for_each(lacks);
    if has(ActionKind::UpgradeDatabase) {
        for kind in [
            ActionKind::StopService,
            ActionKind::ProveNoWriters,
            ActionKind::Backup,
            ActionKind::ProveBackup,
            ActionKind::LockOut,
        ] {
            if !has(kind) {
                lacks(format!("a database is upgraded without the step {}", name(kind)));
            }
        }
    }
    let once = |s: &&StepTemplate| s.on == On::MigratingNode || s.kind == ActionKind::CopyFiles;
    for step in undo.iter().flat_map(|s| &s.steps).filter(once) {
        lacks(format!("the step {} is not allowed in [[undo]]", step.kind));
    }
    let other =
        |s: &&StepTemplate| s.on != On::Each || !matches!(s.kind, ActionKind::Prove | ActionKind::Run);
    for step in restore.iter().flat_map(|s| &s.steps).filter(other) {
        lacks(format!(
            "a [[restore]] allows only the steps run and verify, on members: not {}",
            name(step.kind)
        ));
    }
}

impl Context {
    fn undeclared(&self, key: &str) -> Fault {
        let mut fault =
            Fault::new(FaultCode::UndeclaredParameter, format!("this profile declares no parameter {key:?}"));
        if let Some(word) = closest(key, self.parameters.keys().map(String::as_str)) {
            fault.message.push_str(&format!("; did you mean {word:?}?"));
        }
        fault.help("declare it under [parameters]")
    }
}

fn table_or_empty(
    table: &Section<'_>,
    key: &'static str,
    context: &Context,
    place: TemplatePosition,
) -> TableTemplate {
    table
        .get(key)
        .and_then(|item| context.table(&item, place))
        .unwrap_or(TableTemplate::Entries(BTreeMap::new()))
}
