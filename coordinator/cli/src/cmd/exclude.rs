//! `lockkeeper exclude` and `lockkeeper include`: going on without a member that cannot come back, and taking it back.

use super::{Context, reply};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_core::{
    ids::{BalancerName, MemberName},
    rollout::ClientAddress,
};
use lockkeeper_proto::client::operator::OperatorClient;

/// Continue without a lost member, load balancer or database server.
///
/// An excluded member's steps are skipped. It is still removed from its load balancers, and its unreverted
/// changes are recorded under your name. Its application must not run: the boot guard blocks it until
/// `lockkeeper include`. A migrated database stays locked until the member's agent has stopped the
/// application, or you power the host off and pass --powered-off.
///
/// With --address, an unknown client's database sessions are terminated instead of blocking this rollout
/// (PostgreSQL, MariaDB, SQL Server). With --balancer, the rollout continues without a load balancer that is
/// permanently gone; this is refused if it still answers.
///
/// With --instance, this rollout no longer waits for a database server. Make sure first that it cannot become
/// the primary.
#[derive(Debug, clap::Args)]
#[command(after_long_help = EXCLUDE_HELP)]
pub struct ExcludeArgs {
    /// The member, as in the cluster file.
    #[arg(value_name = "MEMBER", required_unless_present_any = ["address", "balancer", "instance"])]
    member: Option<MemberName>,
    /// Where an unknown client's database sessions come from, as `status --why` names it: an IP address, or
    /// `local`.
    #[arg(long, value_name = "ADDRESS", conflicts_with = "member")]
    address: Option<ClientAddress>,
    /// A balancer that is permanently gone, as in the cluster file.
    #[arg(long, value_name = "BALANCER", conflicts_with_all = ["member", "address"])]
    balancer: Option<BalancerName>,
    /// A database server that is dead or never promoted, as `status --why` or the cluster file names it.
    #[arg(long, value_name = "INSTANCE", conflicts_with_all = ["member", "address", "balancer"], value_parser = clap::builder::NonEmptyStringValueParser::new())]
    instance: Option<String>,
    /// Confirm that its host is off or its application is stopped. Also works for a member that is already
    /// excluded.
    #[arg(long, conflicts_with_all = ["address", "balancer", "instance"])]
    powered_off: bool,
    /// The reason; recorded in the history and the audit.
    #[arg(long)]
    reason: String,
}

/// Take an excluded member back.
///
/// Only when no rollout is active. The member itself is not changed: `lockkeeper plan --adopt` then upgrades
/// it and returns it to the load balancer.
#[derive(Debug, clap::Args)]
#[command(after_long_help = INCLUDE_HELP)]
pub struct IncludeArgs {
    /// The member.
    #[arg(value_name = "MEMBER")]
    member: MemberName,
    /// The reason; recorded in the audit.
    #[arg(long)]
    reason: String,
}

const EXCLUDE_HELP: &str = "\
Changes: the group's state. A rollout that waits or has halted for this member continues; it and
  later plans leave it out.
Ctrl-C: it may or may not have been committed; check with `lockkeeper members`. Running it twice
  does no harm.
Exit codes: 0 excluded, or permitted; 1 error; 4 rejected (LK3035: it is migrating, is running a
  step, is the last one, or too few would be left; LK3037: this database does not report client
  addresses).
Example:
  lockkeeper exclude n3 --powered-off --reason 'its disk died, INC-7' && lockkeeper status --watch
  lockkeeper exclude --address 10.0.0.9 --reason 'forgotten report job'
  lockkeeper exclude --balancer front2 --reason 'its host burnt out, INC-8'
  lockkeeper exclude --instance db2:5432 --reason 'powered off, INC-9'";

const INCLUDE_HELP: &str = "\
Changes: the group's state. Nothing on any host.
Ctrl-C: it may or may not have been committed; check with `lockkeeper members`.
Exit codes: 0 included; 1 error; 4 rejected (LK3028: a rollout is active; LK3036: it was not
  excluded).
Example:
  lockkeeper include n3 --reason 'new disk' && lockkeeper plan --to 26.5.0 --adopt -o n3.plan";

pub async fn exclude(context: &Context, args: ExcludeArgs) -> Result<Exit, CliError> {
    let id = reply::request_id();
    if let Some(instance) = &args.instance {
        return without_instance(context, id, instance, &args.reason).await;
    }
    if let Some(balancer) = &args.balancer {
        return without_balancer(context, id, balancer, &args.reason).await;
    }
    let member = args.member.as_ref().map(ToString::to_string).unwrap_or_default();
    let address = args.address.as_ref().map(ToString::to_string).unwrap_or_default();
    let call = async |client: OperatorClient| {
        let (member, address, reason) = (member.clone(), address.clone(), args.reason.clone());
        client.exclude(id.clone(), member, args.powered_off, address, reason).await
    };
    let answer = context.session()?.change("exclude it", call).await?;
    Ok(match reply::applied(context, answer, Exit::Error) {
        Ok(_) if member.is_empty() => {
            out::say(&format!("sessions from {address} will be terminated during the database lockout"));
            Exit::Done
        }
        Ok(_) => {
            let runs = if args.powered_off {
                format!("{member} is excluded, and its host is off: keep it off.")
            } else {
                format!(
                    "{member} is excluded; its application must not run, and a migrated database stays locked until that \
             is verified.\nIf its agent is running, it stops the application; `lockkeeper members` says \
             when.\nOtherwise power its host off, then: lockkeeper exclude {member} --powered-off --reason R"
                )
            };
            out::say(&format!("{runs}\nTo bring it back afterwards: lockkeeper include {member} --reason R"));
            Exit::Done
        }
        Err(exit) => exit,
    })
}

async fn without_instance(
    context: &Context,
    id: String,
    instance: &str,
    reason: &str,
) -> Result<Exit, CliError> {
    let call = async |client: OperatorClient| {
        client.exclude_instance(id.clone(), instance.to_owned(), reason.to_owned()).await
    };
    let answer = context.session()?.change("exclude it", call).await?;
    if let Err(exit) = reply::applied(context, answer, Exit::Error) {
        return Ok(exit);
    }
    out::say(&format!(
        "this rollout no longer waits for {instance}. Do not let it become the primary before it has caught up."
    ));
    Ok(Exit::Done)
}

async fn without_balancer(
    context: &Context,
    id: String,
    balancer: &BalancerName,
    reason: &str,
) -> Result<Exit, CliError> {
    let call = async |client: OperatorClient| {
        client.exclude_balancer(id.clone(), balancer.to_string(), reason.to_owned()).await
    };
    let answer = context.session()?.change("exclude it", call).await?;
    Ok(match reply::applied(context, answer, Exit::Error) {
        Ok(_) => {
            out::say(&format!(
                "the rollout continues without {balancer}. Remove it from the cluster file before the next plan; if \
             it returns, check which members it sends traffic to: lockkeeper doctor"
            ));
            Exit::Done
        }
        Err(exit) => exit,
    })
}

pub async fn include(context: &Context, args: IncludeArgs) -> Result<Exit, CliError> {
    let id = reply::request_id();
    let call = async |client: OperatorClient| {
        client.include(id.clone(), args.member.to_string(), args.reason.clone()).await
    };
    let answer = context.session()?.change("include the member", call).await?;
    Ok(match reply::applied(context, answer, Exit::Error) {
        Ok(_) => {
            out::say(&format!(
                "{} is included; bring it to the version of the others with: lockkeeper plan --to VERSION --adopt\n\
                 After that, an upgrade that ran without it cannot be rolled back. To keep that choice, exclude it again.",
                args.member
            ));
            Exit::Done
        }
        Err(exit) => exit,
    })
}
