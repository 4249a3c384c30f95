//! Which release is installed, by the list that Windows shows as "Programs and Features":
//! <https://learn.microsoft.com/windows/win32/msi/uninstall-registry-key>.

#[cfg_attr(windows, path = "programs/windows.rs")]
#[cfg_attr(unix, path = "programs/unix.rs")]
mod registry;

use super::aliases;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::version::Version;
pub use registry::all;

/// The lists of 64-bit and of 32-bit programs, below `HKEY_LOCAL_MACHINE`.
const LISTS: [&str; 2] = [
    r"SOFTWARE\Microsoft\Windows\CurrentVersion\Uninstall",
    r"SOFTWARE\WOW6432Node\Microsoft\Windows\CurrentVersion\Uninstall",
];

/// What Windows Installer knows of the products that are installed for all users.
const PRODUCTS: &str = r"SOFTWARE\Microsoft\Windows\CurrentVersion\Installer\UserData\S-1-5-18\Products";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    /// The name of its key; of a package of Windows Installer the product code.
    pub code: String,
    /// The name that is shown.
    pub name: String,
    /// The version that is shown, with its build.
    pub version: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstalledProduct {
    /// Its newest entry.
    pub program: Program,
    /// Its release, as plans call it.
    pub release: Version,
    /// The file of its package in a release's directory; empty if that was not said.
    pub package: String,
    /// The names of all entries that fit the product.
    pub entries: Vec<String>,
}

/// One of several installations of a product, told apart by the instance's name in its entry.
#[derive(Debug, Clone, Copy)]
pub struct ProductInstance<'a> {
    /// None for the default instance.
    pub name: Option<&'a str>,
    /// Named instances that are to be left alone.
    pub others: &'a [String],
}

/// An entry's name without the instance and its brackets, if it names that instance.
fn without_instance(shown: &str, instance: &str) -> Option<String> {
    let instance = regex::escape(instance);
    let word =
        regex::Regex::new(&format!(r"(?i)^(.*[^ :-])[ :-]* [(\[]?{instance}(?:[)\]]|$| )(.*)$")).ok()?;
    let (_, [before, after]) = word.captures(shown)?.extract();
    Some(format!("{before} {}", after.trim()).trim().to_owned())
}

impl ProductInstance<'_> {
    /// The entries that may belong to it, under the product's own name.
    pub fn select(self, mut all: Vec<Program>) -> Vec<Program> {
        all.retain(|one| !self.others.iter().any(|other| without_instance(&one.name, other).is_some()));
        let Some(instance) = self.name else { return all };
        let renamed = |one: Program| Some(Program { name: without_instance(&one.name, instance)?, ..one });
        all.into_iter().filter_map(renamed).collect()
    }
}

/// A product code as Windows Installer writes it into the names of keys.
fn packed(code: &str) -> Option<String> {
    let bytes = uuid::Uuid::parse_str(code).ok()?.to_bytes_le().map(|byte| byte.rotate_left(4));
    Some(uuid::Uuid::from_bytes(bytes).simple().to_string().to_uppercase())
}

/// How many patches are applied to it, without those that a later one supersedes.
pub(super) async fn patch_count(program: &Program) -> Result<usize, Failure> {
    let Some(code) = packed(&program.code) else { return Ok(0) };
    registry::applied_patches(&format!(r"{PRODUCTS}\{code}\Patches")).await
}

/// Whether an entry is this product: its name alone, or with a version behind it. A console or an agent of that name is another.
fn is(shown: &str, name: &str) -> bool {
    let rest = shown.to_lowercase().strip_prefix(&name.to_lowercase()).map(str::to_owned);
    rest.is_some_and(|rest| {
        let behind = rest.strip_prefix(' ').map(|rest| rest.trim_start_matches('v'));
        rest.is_empty()
            || behind.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit() || c == '('))
    })
}

/// The longest of the `known` releases that a version begins with, part by part; else one that is a word of the entry's name, since
/// a package's version cannot begin with a year; else the version itself.
fn release<'v>(Program { name, version, .. }: &'v Program, known: &'v [String]) -> &'v str {
    let begins = |known: &&String| {
        version.strip_prefix(known.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let named = || known.iter().find(|known| name.split(' ').any(|word| word == known.as_str()));
    known.iter().filter(begins).max_by_key(|known| known.len()).or_else(named).unwrap_or(version)
}

/// Those of the `products` that are among `all`. Each is `NAME`, `OLD NAME|NEW NAME`, or either with `=PACKAGE` behind it.
pub fn among(all: &[Program], products: &[String], known: &[String]) -> Vec<InstalledProduct> {
    let installed = products.iter().filter_map(|product| {
        let (names, package) = product.split_once('=').unwrap_or((product, ""));
        let entries = all.iter().filter(|program| aliases(names).any(|name| is(&program.name, name)));
        // An installer that can go back keeps the entry of the release before it.
        let versions = entries
            .clone()
            .filter_map(|program| Some((Version::new(program.version.as_str()).ok()?, program)));
        let (_, program) = versions.max_by(|one, other| one.0.cmp(&other.0))?;
        let release = Version::new(release(program, known)).ok()?;
        let entries = entries.map(|entry| entry.name.clone()).collect();
        Some(InstalledProduct {
            program: program.clone(),
            release,
            package: package.trim().to_owned(),
            entries,
        })
    });
    installed.collect()
}

/// Their release. Where they differ it is all of them, such as `10.1+8.6`, which is no release that anybody waits for.
pub fn told(installed: &[InstalledProduct]) -> String {
    let mut releases: Vec<&str> = installed.iter().map(|one| one.release.as_str()).collect();
    releases.dedup();
    releases.join("+")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(entries: &[(&str, &str)], products: &[&str]) -> String {
        let program = |(name, version): &(&str, &str)| Program {
            code: String::new(),
            name: (*name).into(),
            version: (*version).into(),
        };
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        let all: Vec<_> = entries.iter().map(program).collect();
        told(&among(&all, &owned(products), &owned(&["2.3", "2.3.1", "8.6", "10.1", "2020.2"])))
    }

    #[test]
    fn a_product_is_known_by_its_name_and_its_release_by_the_ladder() {
        let others = [
            ("Shop Server Console 10.1", "10.1.4"),
            ("Shop Servers", "10.1.4"),
            ("Shop Server 8.6 SP1", "8.6.620.0"),
        ];
        assert_eq!(read(&others, &["Shop Server=shop.msi"]), "8.6");
        assert_eq!(
            read(&[("New Server", "10.1.4"), ("Old Server", "8.6.1")], &["Old Server|new server"]),
            "10.1"
        );
        for (version, release) in [("2.3.1.7", "2.3.1"), ("2.3.10", "2.3"), ("8.60.1", "8.60.1")] {
            assert_eq!(read(&[("Shop", version)], &["Shop"]), release);
        }
    }

    #[test]
    fn a_release_that_is_a_year_is_read_from_the_name() {
        assert_eq!(read(&[("Shop 2020.2 SP1", "10.3.120.0")], &["Shop"]), "2020.2");
    }

    #[test]
    fn an_instance_is_a_whole_word_of_the_name() {
        for shown in ["Shop 8.6 (Blue)", "Shop [blue] 8.6", "Shop 8.6 - Blue", "Shop Blue 8.6"] {
            assert_eq!(without_instance(shown, "Blue").as_deref(), Some("Shop 8.6"), "{shown}");
        }
        for shown in ["Shop 8.6", "Shop 8.6 (Blue2)", "Shop (Dark-Blue)", "Shop (Blue-2)"] {
            assert_eq!(without_instance(shown, "Blue"), None, "{shown}");
        }
    }

    #[test]
    fn a_product_code_is_packed_as_in_the_registry() {
        assert_eq!(
            packed("{90120000-0030-0000-0000-0000000FF1CE}").unwrap(),
            "00002109030000000000000000F01FEC"
        );
    }

    #[test]
    fn a_server_that_is_half_upgraded_has_neither_release() {
        let half = [("Front", "10.1.4"), ("Back", "8.6.1")];
        assert_eq!(read(&half, &["Front", "Back", "Not Here"]), "10.1+8.6");
    }
}
