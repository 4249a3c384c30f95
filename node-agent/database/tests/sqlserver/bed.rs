//! A scripted server, and adapters for it.

use super::{
    server::{self, Script},
    world::World,
};
use crate::{certificates::certificates, steps::*};
use lockkeeper_core::cluster::{AdminLogin, DatabaseSpec, DatabaseTls, Engine, LockoutMethod, SecretRef};
use lockkeeper_database::{DatabaseAdapter as _, Means, engines::sqlserver::SqlServer};
use rustls::ServerConfig;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use std::{
    fs,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard},
};
use tempfile::TempDir;

/// The server, what the cluster file says of its database, and the directories of agents.
pub struct Bed {
    pub spec: DatabaseSpec,
    world: Arc<Mutex<World>>,
    home: TempDir,
}

impl Bed {
    pub fn new() -> Self {
        Self::behind(|world| world).0
    }

    /// With a script that stands between the connections and the world.
    pub fn behind<S: Script>(script: impl FnOnce(Arc<Mutex<World>>) -> S) -> (Self, Arc<S>) {
        let home = tempfile::tempdir().unwrap();
        let (authority, certificate, key) = certificates();
        let ca = home.path().join("ca.pem");
        fs::write(&ca, authority).unwrap();
        let provider = Arc::new(lockkeeper_agent::crypto_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()],
                PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap(),
            )
            .unwrap();
        let world = Arc::new(Mutex::new(World::new()));
        let script = Arc::new(script(world.clone()));
        let port = server::start(config, script.clone());
        let spec = DatabaseSpec {
            engine: Engine::Sqlserver,
            instances: vec![format!("127.0.0.1:{port}")],
            name: "appdb".into(),
            admin: Some(AdminLogin {
                user: "lockkeeper".into(),
                password: SecretRef("lockkeeper-secret".into()),
            }),
            tls: Some(DatabaseTls { ca: ca.display().to_string(), any_name: false }),
            lockout: LockoutMethod::Login,
            owner: String::new(),
            infrastructure: Vec::new(),
            access: Default::default(),
            backups: home.path().join("backups").display().to_string(),
            executors: Vec::new(),
            backup_method: lockkeeper_core::cluster::BackupMethod::Dump,
            jobs: None,
            trial_server: None,
            accept_differences: Vec::new(),
            unproven: "a test".into(),
        };
        (Self { spec, world, home }, script)
    }

    pub fn adapter(&self, member: &str) -> SqlServer {
        self.adapter_for(member, self.spec.clone())
    }

    pub fn adapter_for(&self, member: &str, spec: DatabaseSpec) -> SqlServer {
        let means = Means {
            data: self.home.path().join(member),
            secrets: Arc::new(Suffixed),
            programs: Arc::new(Direct),
            bin: PathBuf::new(),
            recent: None,
        };
        SqlServer::new(main_database(), spec, means)
    }

    /// What the server knows. Not to be held while an adapter works.
    pub fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap()
    }

    /// What one preflight check says, or the code of its failure.
    pub async fn check(&self, name: &str) -> Result<String, String> {
        let all = self.adapter("n1").capabilities().await;
        all.into_iter().find(|(what, _)| *what == name).unwrap().1.map_err(|failure| failure.code)
    }

    /// Logins that can log in.
    pub fn logins(&self) -> String {
        let world = self.world();
        let on = world.logins.iter().filter(|(_, off)| !**off).map(|(name, _)| name.as_str());
        on.collect::<Vec<_>>().join(",")
    }
}
