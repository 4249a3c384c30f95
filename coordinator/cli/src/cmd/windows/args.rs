//! The words of `lockkeeper windows`. Profiles put lists behind the options, and a list may be empty.

use clap::{Subcommand, ValueEnum};
use lockkeeper_adapters::windows::packages::Property;
use lockkeeper_core::version::Version;
use std::path::PathBuf;

/// Control IIS sites, services and installers on this Windows server.
///
/// Profiles use these commands as steps; `report` is for administrators. A name may list alternatives, for
/// parts that a vendor renames: 'Old Name|New Name'.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// This node's agent.toml.
    #[arg(long, global = true, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
    pub(super) config: PathBuf,
    #[command(subcommand)]
    pub(super) command: Command,
}

/// What an application consists of.
#[derive(Debug, clap::Args)]
pub(super) struct Named {
    /// Sites of IIS, with the pools of their applications.
    #[arg(long, num_args = 0.., value_name = "SITE")]
    pub sites: Vec<String>,
    /// Applications in a site that serves others too: their pools, and those of applications below them.
    #[arg(long, num_args = 0.., value_name = "SITE/PATH")]
    pub applications: Vec<String>,
    /// Services, by service name or display name.
    #[arg(long, num_args = 0.., value_name = "SERVICE")]
    pub services: Vec<String>,
    /// Leave out what this server does not have.
    #[arg(long)]
    pub if_there: bool,
}

/// The programs that a product consists of.
#[derive(Debug, clap::Args)]
pub(super) struct Programs {
    /// As "Programs and Features" names them, each with the file of its package if it is to be installed.
    #[arg(long, num_args = 1.., required = true, value_name = "NAME[=PACKAGE]")]
    pub products: Vec<String>,
    /// The known releases: with 8.6 among them, version 8.6.620 counts as 8.6.
    #[arg(long, num_args = 0.., value_name = "RELEASE")]
    pub known: Vec<String>,
    /// Only this named instance; the name must be part of its entries. Empty: the default instance.
    #[arg(long, value_name = "NAME")]
    pub instance: Option<String>,
    /// Ignore the entries of these named instances.
    #[arg(long, num_args = 0.., value_name = "NAME")]
    pub other_instances: Vec<String>,
}

/// What `status` can be asked.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum Wanted {
    Stopped,
    Present,
    Absent,
    Started,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Run harmless compatibility checks on this server and print a report.
    #[command(after_long_help = help(REPORTS, "0 all of it works; 2 something does not", "report -o report.txt"))]
    Report {
        /// Write it to this file, too.
        #[arg(short, long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
    /// Check whether any of the sites, applications or services is running.
    #[command(after_long_help = help(LOOKS, "0 one runs, or it is as --is says; 3 not so", "status --sites Shop --services ShopJobs"))]
    Status {
        #[command(flatten)]
        named: Named,
        /// Check instead that all of them are in this state. A disabled service need not be started.
        #[arg(long, value_enum)]
        is: Option<Wanted>,
    },
    /// Start services, then pools, then sites. A disabled service stays off.
    #[command(after_long_help = help("they run; if one does not start, all are stopped again.", DONE, "start --sites Shop"))]
    Start {
        #[command(flatten)]
        named: Named,
        /// The release that is started.
        #[arg(long, requires = "renamed_in", value_parser = release)]
        release: Option<Version>,
        /// From this release on, --new-sites are started instead of --sites.
        #[arg(long, requires = "release", value_name = "RELEASE", value_parser = release)]
        renamed_in: Option<Version>,
        /// The sites of that release.
        #[arg(long, num_args = 1.., requires = "renamed_in", value_name = "SITE")]
        new_sites: Vec<String>,
    },
    /// Stop sites, then pools, then services.
    #[command(after_long_help = help("they are stopped.", DONE, "stop --applications 'Default Web Site/Shop'"))]
    Stop {
        #[command(flatten)]
        named: Named,
        /// First wait as `lockkeeper manual wait` does: a vendor's dialog starts what it has made.
        #[arg(long)]
        by_hand: bool,
    },
    /// Print or change whether the parts start automatically: auto, delayed-auto, demand, disabled.
    ///
    /// Where they differ it prints a word for each, and accepts that text as a value.
    #[command(after_long_help = help(SETS, DONE, "start-type --services ShopJobs -- disabled"))]
    StartType {
        #[command(flatten)]
        named: Named,
        /// Stop what is disabled, and print `running` while it is not stopped.
        #[arg(long)]
        stops: bool,
        /// The new value.
        #[arg(last = true)]
        value: Option<String>,
    },
    /// Print or change whether IIS sites and pools start automatically: true, false.
    #[command(after_long_help = help(SETS, DONE, "auto-start --sites Shop -- false"))]
    AutoStart {
        #[command(flatten)]
        named: Named,
        /// The new value.
        #[arg(last = true)]
        value: Option<String>,
    },
    /// Print or change the port of a site. A certificate stays with the old port.
    #[command(after_long_help = help(SETS, DONE, "port --site Shop --among 4433 4435 -- 4435"))]
    Port {
        /// Its name.
        #[arg(long)]
        site: String,
        /// Only its bindings on these ports.
        #[arg(long, num_args = 0.., value_name = "PORT")]
        among: Vec<u16>,
        /// The new value.
        #[arg(last = true, value_parser = clap::value_parser!(u16).range(1..))]
        port: Option<u16>,
    },
    /// Check that no site, started or stopped, is bound to a port, and no program listens on it.
    #[command(after_long_help = help(LOOKS, "0 it is free", "port-free --but Shop -- 4435"))]
    PortFree {
        /// Ignore these sites.
        #[arg(long, num_args = 0.., value_name = "SITE")]
        but: Vec<String>,
        /// The port.
        #[arg(last = true, required = true)]
        port: u16,
    },
    /// Check that the root of each site is the product's own, or holds no application.
    #[command(after_long_help = help(LOOKS, "0 the check passed", r"root --sites Shop --within 'C:\Program Files\Shop'"))]
    Root {
        /// Their names.
        #[arg(long, num_args = 1.., required = true, value_name = "SITE")]
        sites: Vec<String>,
        /// The directories of the product.
        #[arg(long, num_args = 1.., required = true, value_name = "DIRECTORY")]
        within: Vec<String>,
    },
    /// Print or change whether an ASP.NET application shows its offline page: on, off.
    #[command(after_long_help = help("with a value, app_offline.htm; a file that Lockkeeper did not write is kept.", DONE, "offline-page Shop -- on"))]
    OfflinePage {
        /// A site, or an application in one.
        #[arg(value_name = "SITE[/PATH]")]
        application: String,
        /// A page of your own.
        #[arg(long, value_name = "FILE")]
        page: Option<PathBuf>,
        /// The new value.
        #[arg(last = true, value_parser = ["on", "off"])]
        value: Option<String>,
    },
    /// Print the release that is installed.
    #[command(after_long_help = help(LOOKS, "0 printed", "installed --products 'Shop Server' --known 8.6 10.1"))]
    Installed {
        #[command(flatten)]
        programs: Programs,
        /// Exit with 3 unless all of them have this release.
        #[arg(long, value_name = "RELEASE")]
        is: Option<String>,
    },
    /// Install a release from its packages, as an upgrade or downgrade, and leave the parts stopped.
    ///
    /// Only products that the server has are installed. Start types stay what they were. It may be repeated.
    #[command(after_long_help = help(INSTALLS, INSTALLED, r"install 10.1 --media 'D:\Media' --products 'Shop Server=shop.msi' --sites Shop"))]
    Install(Box<Install>),
    /// Configure what `install --strict` has installed from scratch, and leave the parts stopped.
    #[command(after_long_help = help("what the command changes.", "0 done, or nothing to do; 3 with --check: not configured", "configure --sites Shop -- configure-shop.cmd"))]
    Configure(Configure),
    /// Uninstall products.
    #[command(after_long_help = help(INSTALLS, INSTALLED, "uninstall --products 'Shop Server=shop.msi'"))]
    Uninstall {
        #[command(flatten)]
        programs: Programs,
        /// Only check that they are uninstalled; exit with 3 if not.
        #[arg(long)]
        check: bool,
    },
    /// Run one of these commands on another server, through winrs.exe.
    ///
    /// That server needs lockkeeper.exe in its PATH, but no agent.
    #[command(after_long_help = help("what that command changes.", "0 or 3 as that command", "on old1 -- status --sites Shop"))]
    On {
        /// The other server.
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        host: String,
        /// This server replaces the other: between `configure` and `uninstall`, run the command here instead.
        #[arg(long)]
        until_configured: bool,
        /// The command, without `lockkeeper windows`.
        #[arg(last = true, required = true, value_name = "COMMAND")]
        words: Vec<String>,
    },
    /// What `on` runs on the other server.
    #[command(hide = true)]
    Encoded {
        /// The command in Base64.
        word: String,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct Configure {
    #[command(flatten)]
    pub named: Named,
    /// Only check that nothing is left to configure.
    #[arg(long, conflicts_with_all = ["done", "command"])]
    pub check: bool,
    /// Record that you have configured it manually.
    #[arg(long, conflicts_with = "command")]
    pub done: bool,
    /// Runs once for each package, which is named in `LOCKKEEPER_PACKAGE`.
    #[arg(last = true, required_unless_present_any = ["check", "done"])]
    pub command: Vec<String>,
}

#[derive(Debug, clap::Args)]
pub(super) struct Install {
    /// The release to install.
    #[arg(value_parser = release)]
    pub release: Version,
    /// A directory with one subdirectory of packages per release.
    #[arg(long, value_name = "DIRECTORY")]
    pub media: PathBuf,
    #[command(flatten)]
    pub programs: Programs,
    #[command(flatten)]
    pub named: Named,
    /// Apply the .msp files whose names begin with the package's, from these directories relative to it.
    #[arg(long, num_args = 0.., value_name = "DIRECTORY")]
    pub patches: Vec<String>,
    /// Installer properties, for every package or for one file.
    #[arg(long, num_args = 0.., value_name = "[FILE:]NAME=VALUE")]
    pub properties: Vec<Property>,
    /// A program in the release's directory. Given package and --instance, it prints that instance's properties.
    #[arg(long, num_args = 0.., value_name = "ARGUMENT")]
    pub instance_tool: Vec<String>,
    /// Uninstall an older release first. Always so for a named instance.
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false, value_name = "BOOL")]
    pub clean: bool,
    /// Also install products that this server does not have.
    #[arg(long)]
    pub all: bool,
    /// Refuse ambiguous instances and a downgrade to another build than before (LK5106). An installation from
    /// scratch keeps the package's start types, and needs `configure`.
    #[arg(long)]
    pub strict: bool,
    /// Only check that the packages and parts exist.
    #[arg(long)]
    pub check: bool,
    /// Then wait as `lockkeeper manual wait` does.
    #[arg(long, conflicts_with = "check")]
    pub by_hand: bool,
    /// Then run this command, such as the database upgrade.
    #[arg(last = true, conflicts_with_all = ["check", "by_hand"], value_name = "COMMAND")]
    pub then: Vec<String>,
}

fn release(text: &str) -> Result<Version, String> {
    Version::new(text).map_err(|error| error.to_string())
}

const LOOKS: &str = "nothing.";
const SETS: &str = "with a value, that setting; nothing is started.";
const REPORTS: &str =
    "nothing but the file; a link that it makes among the temporary files is removed again.";
const INSTALLS: &str = "the installed programs; msiexec's logs are in `installer` below the agent's data.";
const DONE: &str = "0 done";
const INSTALLED: &str =
    "0 done; 3010 done, restart the server; 1618 another installation runs, nothing was done";

fn help(changes: &str, codes: &str, example: &str) -> String {
    format!(
        "Changes: {changes}\nCtrl-C: what was begun may be half done; run it again.\n\
         Exit codes: {codes};\n  1 error (LK5104: no such part; LK5105: the place is taken); 64 wrong usage.\n\
         Example:\n  lockkeeper windows {example}"
    )
}
