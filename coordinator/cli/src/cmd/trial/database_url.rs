//! Database URLs as applications and their tools write them. No error repeats the URL, which may hold a password.

use lockkeeper_core::cluster::{AdminLogin, DatabaseSpec, DatabaseTls, Engine, LockoutMethod, SecretRef};
use percent_encoding::percent_decode_str;
use secrecy::SecretString;
use url::Url;

const FORM: &str = "expected postgres://USER@HOST[:PORT]/DATABASE, or the same with mysql:// or mariadb://; \
                    percent-encode / ? # and % in a password";

/// The database, and the password if the URL has one.
pub fn parse(text: &str) -> Result<(DatabaseSpec, Option<SecretString>), String> {
    let text = text.trim();
    let url = Url::parse(text.strip_prefix("jdbc:").unwrap_or(text)).map_err(|_| FORM)?;
    // SQLAlchemy appends its driver.
    let (engine, port) = match url.scheme().split('+').next() {
        Some("postgres" | "postgresql" | "postgis") => (Engine::Postgres, 5432),
        Some("mysql" | "mysql2") => (Engine::Mysql, 3306),
        Some("mariadb") => (Engine::Mariadb, 3306),
        _ => return Err(FORM.to_owned()),
    };
    let decode = |part: &str| percent_decode_str(part).decode_utf8().map(String::from).map_err(|_| FORM);
    let (host, name) = (decode(url.host_str().unwrap_or_default())?, decode(url.path().trim_matches('/'))?);
    let (mut user, mut password) = (decode(url.username())?, url.password().map(decode).transpose()?);
    let (mut ca, mut needs_tls, mut any_name) = (None, false, false);
    for (key, value) in url.query_pairs() {
        match key.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
            "user" => user = value.into(),
            "password" => password = Some(value.into()),
            "sslrootcert" | "sslca" => {
                let path = std::path::absolute(&*value).map_err(|_| format!("{key} must name a file"))?;
                ca = Some(path.display().to_string());
            }
            "sslmode" | "ssl" | "usessl" => {
                let optional = ["disable", "disabled", "allow", "prefer", "preferred", "false"];
                let mode = value.to_ascii_lowercase().replace('_', "-");
                needs_tls |= !optional.contains(&mode.as_str());
                any_name = mode == "verify-ca";
            }
            "charset" | "applicationname" | "connecttimeout" => {}
            _ => {
                return Err(
                    "remove its parameters other than user, password, sslmode and sslrootcert".to_owned()
                );
            }
        }
    }
    if [&host, &name, &user].iter().any(|part| part.is_empty())
        || host.contains(',')
        || url.fragment().is_some()
        || url.path().contains('@')
    {
        return Err(FORM.to_owned());
    }
    if needs_tls && ca.is_none() {
        return Err("to require TLS, add sslrootcert=FILE with the server's authority; without sslmode, TLS is used if the server offers it".to_owned());
    }
    let spec = DatabaseSpec {
        engine,
        instances: vec![format!("{host}:{}", url.port().unwrap_or(port))],
        name,
        admin: Some(AdminLogin { user, password: SecretRef(String::new()) }),
        tls: ca.map(|ca| DatabaseTls { ca, any_name }),
        lockout: LockoutMethod::Login,
        owner: String::new(),
        infrastructure: Vec::new(),
        access: Default::default(),
        backups: String::new(),
        backup_method: Default::default(),
        jobs: None,
        trial_server: None,
        accept_differences: Vec::new(),
        executors: Vec::new(),
        unproven: String::new(),
    };
    Ok((spec, password.map(SecretString::from)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use secrecy::ExposeSecret as _;

    #[test]
    fn urls_are_read_as_applications_write_them() {
        for (text, engine, expected) in [
            ("postgres://ada@db/app\n", Engine::Postgres, "ada  db:5432 app"),
            (
                "postgresql+psycopg2://ada:p%2Fw@d@[::1]:6432/my%20app",
                Engine::Postgres,
                "ada p/w@d [::1]:6432 my app",
            ),
            ("jdbc:mariadb://db/App?user=ada&password=pw", Engine::Mariadb, "ada pw db:3306 App"),
            ("mysql2://ada:pw@db:3307/app?charset=utf8mb4", Engine::Mysql, "ada pw db:3307 app"),
        ] {
            let (spec, password) = parse(text).unwrap();
            let (user, password) = (spec.admin.unwrap().user, password.unwrap_or_default());
            let found = format!("{user} {} {} {}", password.expose_secret(), spec.instances[0], spec.name);
            assert_eq!((spec.engine, found.as_str()), (engine, expected));
        }
    }

    #[test]
    fn a_wrong_url_is_refused_without_its_password() {
        for rest in [
            "ada:secret@db",
            ":secret@db/app",
            "ada:1/secret@db/app",
            "ada:#secret@db/app",
            "ada:?secret@db/app",
            "ada:secret@a,b/app",
            "ada:secret@db/app?host=other",
            "ada:secret@db/app?sslmode=require",
        ] {
            assert!(!parse(&format!("postgres://{rest}")).unwrap_err().contains("secret"), "{rest}");
        }
        assert!(parse("sqlite:///app.db").is_err());
        for (mode, any_name) in
            [("require", false), ("verify-full", false), ("verify-ca", true), ("VERIFY_CA", true)]
        {
            let (spec, _) =
                parse(&format!("postgres://ada@db/app?sslmode={mode}&sslrootcert=/ca.pem")).unwrap();
            assert_eq!(spec.tls, Some(DatabaseTls { ca: "/ca.pem".to_owned(), any_name }));
        }
    }
}
