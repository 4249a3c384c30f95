//! How sessions are classified.

use super::*;

fn seen(login: &str, address: &str, program: &str) -> DatabaseSession {
    DatabaseSession {
        pid: "1".into(),
        login: login.into(),
        address: address.into(),
        port: None,
        program: program.into(),
        kind: "client backend".into(),
        since: String::new(),
        state: "idle".into(),
    }
}

/// Answers one list of sessions after the other.
struct Lists(std::sync::Mutex<Vec<Vec<DatabaseSession>>>);

#[async_trait]
impl Sessions for Lists {
    async fn inside(&self, _database: &str) -> Answer<Vec<DatabaseSession>> {
        Ok(self.0.lock().unwrap().remove(0))
    }

    async fn of_login(&self, _login: &str) -> Answer<Vec<DatabaseSession>> {
        Ok(Vec::new())
    }

    async fn end(&self, _seen: &DatabaseSession) -> Answer<()> {
        Ok(())
    }

    async fn prepared(&self, _database: &str) -> Answer<Vec<String>> {
        Ok(Vec::new())
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_of_ours_or_a_declared_one_is_asked_twice_for_its_name() {
    let infrastructure =
        [Infrastructure { login: "root".into(), host: "local".into(), program: "mysql".into() }];
    let writers: BTreeSet<String> = ["root", "app", "lockkeeper"].map(String::from).into();
    let classifier = SessionClassifier {
        admin: "lockkeeper",
        migration_login: None,
        service: None,
        infrastructure: &infrastructure,
        writers: &writers,
        confined_to: None,
    };
    let unknown_clients = async |lists: Vec<Vec<DatabaseSession>>| {
        let reading = read(&Lists(lists.into()), "appdb", &classifier).await.unwrap();
        reading.unknown_clients.into_iter().map(|seen| seen.login).collect::<Vec<_>>()
    };
    let untold = || seen("root", "local", "");
    assert!(unknown_clients(vec![vec![untold()], vec![]]).await.is_empty(), "it was leaving");
    assert!(unknown_clients(vec![vec![untold()], vec![seen("root", "local", "mysql")]]).await.is_empty());
    assert_eq!(unknown_clients(vec![vec![untold()], vec![untold()]]).await, ["root"]);
    let ours = |program| vec![seen("lockkeeper", "10.0.0.1", program)];
    assert!(unknown_clients(vec![ours(""), ours(PROGRAM)]).await.is_empty(), "another agent was coming");
    assert_eq!(unknown_clients(vec![vec![seen("root", "10.0.0.9", "")]]).await, ["root"], "asked once");
    assert_eq!(unknown_clients(vec![vec![seen("app", "local", "")]]).await, ["app"], "asked once");
}

#[test]
fn nobody_is_tolerated_by_name_alone_if_it_can_write() {
    let infrastructure = [
        Infrastructure { login: "monitor".into(), host: "10.0.0.9".into(), program: "exporter".into() },
        Infrastructure { login: "report".into(), host: String::new(), program: String::new() },
    ];
    let writers: BTreeSet<String> = ["monitor", "app", "lockkeeper", "lk_main_1_4"].map(String::from).into();
    let classifier = SessionClassifier {
        admin: "lockkeeper",
        migration_login: Some("lk_main_1_4"),
        service: None,
        infrastructure: &infrastructure,
        writers: &writers,
        confined_to: None,
    };
    let of = |login, address, program| classifier.standing(&seen(login, address, program));
    assert_eq!(of("lockkeeper", "10.0.0.1", PROGRAM), SessionClass::Ours);
    assert_eq!(of("lockkeeper", "10.0.0.1", "psql"), SessionClass::UnknownClient);
    assert_eq!(of("lk_main_1_4", "10.0.0.1", "migrate"), SessionClass::Migration);
    assert!(matches!(of("monitor", "10.0.0.9", "exporter"), SessionClass::Infrastructure(_)));
    assert_eq!(of("monitor", "10.0.0.8", "exporter"), SessionClass::UnknownClient);
    assert_eq!(of("monitor", "10.0.0.9", "psql"), SessionClass::UnknownClient);
    assert!(matches!(of("report", "local", "anything"), SessionClass::Infrastructure("verified read-only")));
    assert_eq!(of("app", "10.0.0.2", ""), SessionClass::UnknownClient);
    assert_eq!(of("reader", "10.0.0.2", "psql"), SessionClass::Reader);
    assert_eq!(of("", "local", ""), SessionClass::UnknownClient);
}
