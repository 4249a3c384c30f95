//! `lockkeeper windows install`, `configure` and `uninstall`.

use super::args::{Configure, Install, Programs};
use crate::{
    dialog::{self, Dialog},
    error::CliError,
    exit::Exit,
    out,
};
use lockkeeper_adapters::{
    exec::{Job, direct},
    windows::{
        installer::{BUSY, InstallerOutcome, LIMIT, Order, Products, RESTART},
        notes::Notes,
        parts::PartNames,
        programs::ProductInstance,
        start_types,
    },
};
use std::path::Path;

pub(super) fn products<'a>(programs: &'a Programs, notes: Notes<'a>) -> Products<'a> {
    let name = programs.instance.as_deref().filter(|name| !name.is_empty());
    let instance = ProductInstance { name, others: &programs.other_instances };
    Products { names: &programs.products, known: &programs.known, instance, notes }
}

/// Runs a vendor's tool with this step's `LOCKKEEPER_` variables, which hold the temporary login.
async fn run_tool(argv: &[String], package: Option<&str>) -> Result<(), CliError> {
    let mut job = Job::look(argv.to_vec(), LIMIT);
    let all =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    job.env.extend(all.filter(|(name, _)| name.starts_with("LOCKKEEPER_")));
    job.env.extend(package.map(|package| ("LOCKKEEPER_PACKAGE".to_owned(), package.to_owned())));
    job.secrets.extend(job.env.get("LOCKKEEPER_PASSWORD").cloned());
    let ran = direct::run(&job).await?;
    out::exactly(&ran.stdout)?;
    out::exactly(&ran.stderr)?;
    Ok(ran.check_exit(argv.first().map_or("", String::as_str), &[])?)
}

/// The installer's own exit codes do not fit into [`Exit`].
fn exit_as_installer(outcome: InstallerOutcome) {
    let (text, code) = match outcome {
        InstallerOutcome::Done => return,
        InstallerOutcome::Busy => ("another installation is running; nothing was done", BUSY),
        InstallerOutcome::Restart => ("done; the server has to be restarted", RESTART),
    };
    out::say(text);
    std::process::exit(code);
}

async fn stop_existing(names: &PartNames) -> Result<(), CliError> {
    Ok(PartNames { if_there: true, ..names.clone() }.find().await?.stop().await?)
}

pub(super) async fn install(args: Install, data: &Path, notes: Notes<'_>) -> Result<(), CliError> {
    let names = PartNames::from(args.named);
    let order = Order {
        release: &args.release,
        media: &args.media,
        products: products(&args.programs, notes),
        patches: &args.patches,
        properties: &args.properties,
        instance_tool: &args.instance_tool,
        clean: args.clean,
        all: args.all,
        strict: args.strict,
    };
    if args.check {
        order.check().await?;
        return out::data(&names.find().await?.told());
    }
    let question = args.by_hand.then(dialog::question).transpose()?;
    // After a removal that was broken off they are not there, and the package decides.
    let before = async { start_types::read(&names.find().await?).await }.await.ok();
    // Packages and dialogs start what they have made, and make it start at every boot.
    let hold = async || -> Result<(), CliError> {
        if args.strict && !notes.to_configure()?.is_empty() {
            // Parts may be missing until the configuration, which has to be able to start the others.
            return stop_existing(&names).await;
        }
        let parts = names.find().await?;
        parts.stop().await?;
        if let Some(before) = &before {
            start_types::write(&parts, before).await?;
        }
        Ok(())
    };
    let installed = order.install().await;
    if matches!(installed, Ok(InstallerOutcome::Busy)) {
        exit_as_installer(InstallerOutcome::Busy);
    }
    // Also what the first package has started if the second failed.
    let held = hold().await;
    let outcome = installed?;
    held?;
    if let Some(question) = question {
        Dialog::at(data).ask(&question).await.and(hold().await)?;
    }
    if !args.then.is_empty() {
        run_tool(&args.then, None).await.and(hold().await)?;
    }
    exit_as_installer(outcome);
    Ok(())
}

pub(super) async fn configure(args: Configure, notes: Notes<'_>) -> Result<Exit, CliError> {
    let (names, packages) = (PartNames::from(args.named), notes.to_configure()?);
    if packages.is_empty() {
        out::data("nothing has to be configured")?;
        return Ok(Exit::Done);
    }
    if args.check {
        out::data(&format!("not configured yet: {}", packages.join(", ")))?;
        return Ok(Exit::Blocked);
    }
    if !args.done {
        for package in &packages {
            run_tool(&args.command, Some(package)).await.and(stop_existing(&names).await)?;
        }
        // Every part has to exist now.
        names.find().await?;
    }
    notes.configured().write("")?;
    packages.iter().try_for_each(|package| notes.unconfigured(package).remove())?;
    out::data(&format!("configured: {}", packages.join(", ")))?;
    Ok(Exit::Done)
}

pub(super) async fn uninstall(products: Products<'_>, check: bool) -> Result<Exit, CliError> {
    if !check {
        exit_as_installer(products.uninstall().await?);
    }
    let left: Vec<String> = products.listed().await?.into_iter().flat_map(|one| one.entries).collect();
    if left.is_empty() && !products.notes.configured().exists() {
        out::data("none of them is installed")?;
        return Ok(Exit::Done);
    }
    out::data(&format!(
        "not uninstalled yet: {}",
        if left.is_empty() { products.names } else { &left }.join(", ")
    ))?;
    Ok(Exit::Blocked)
}
