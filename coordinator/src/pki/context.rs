//! The operator's context file, `~/.config/lockkeeper/<cluster>.toml`: which cluster, where, and with which
//! certificate. It names files and holds no secret itself.

use lockkeeper_core::decode;
use lockkeeper_core::ids::{ClusterId, ClusterName};
use lockkeeper_proto::transport::Credentials;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};

use super::error::PkiError;
use super::pem;
use super::request::PrivateKey;
use super::store::{Pair, missing, read_key, read_pair, read_roots, write};

/// The format this build writes and reads.
const FORMAT: u32 = 1;

/// Beside the contexts: the key of a person who keeps it to themselves.
const OWN_KEY: &str = "operator.key";

/// The largest context file that is read.
const CONTEXT_BYTES_MAX: u64 = 64 * 1024;

/// What an operator's machine needs to talk to a cluster.
#[derive(Debug)]
pub struct OperatorContext {
    /// The cluster's name for people; the file is named after it.
    pub name: ClusterName,
    /// Where agents listen, `host:port`, in the order to try them.
    pub addresses: Vec<String>,
    pub credentials: Credentials,
}

/// The file as it stands on disk. Paths are relative to it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ContextFile {
    format: u32,
    cluster: ClusterId,
    name: ClusterName,
    addresses: Vec<String>,
    /// Roots, PEM.
    ca: PathBuf,
    /// Certificate and its issuers, PEM.
    certificate: PathBuf,
    /// Private key, PEM, mode 0600. May be the same file as `certificate`.
    key: PathBuf,
}

impl OperatorContext {
    pub fn path(directory: &Path, name: &ClusterName) -> PathBuf {
        directory.join(format!("{name}.toml"))
    }

    /// The context, its roots and its certificate, as [`Self::write`] names them.
    pub fn files(directory: &Path, name: &ClusterName) -> [PathBuf; 3] {
        let [roots, certificate] = Self::pem_files(name);
        [Self::path(directory, name), directory.join(roots), directory.join(certificate)]
    }

    /// The names of the files with the roots and with the certificate.
    fn pem_files(name: &ClusterName) -> [PathBuf; 2] {
        [format!("{name}.ca.pem").into(), format!("{name}.pem").into()]
    }

    /// Writes context, roots, certificate and key into `directory`; the context last, so that it never names a file
    /// that is not there. Certificate and key share a file, so that they are replaced in one step. With an empty key
    /// the context names the file of [`Self::own_key`] instead.
    pub fn write(&self, directory: &Path) -> Result<PathBuf, PkiError> {
        make_directory(directory)?;
        let [ca, certificate] = Self::pem_files(&self.name);
        let file = ContextFile {
            format: FORMAT,
            cluster: self.credentials.cluster.clone(),
            name: self.name.clone(),
            addresses: self.addresses.clone(),
            key: if self.credentials.key.is_empty() { OWN_KEY.into() } else { certificate.clone() },
            ca,
            certificate,
        };
        let path = Self::path(directory, &self.name);
        let bad =
            |error: toml::ser::Error| PkiError::BadFile { path: path.clone(), reason: error.to_string() };
        let text = toml::to_string(&file).map_err(bad)?;
        let roots: String = self.credentials.roots.iter().map(|der| pem::certificate(der)).collect();
        write(&directory.join(&file.ca), roots.as_bytes())?;
        file.write_certificate(directory, &self.credentials)?;
        write(&path, text.as_bytes())?;
        Ok(path)
    }

    /// The key in `directory` that is never handed over. It is made on first use.
    pub fn own_key(directory: &Path) -> Result<(PrivateKey, PathBuf), PkiError> {
        let path = directory.join(OWN_KEY);
        if !path.exists() {
            make_directory(directory)?;
            write(&path, pem::key(&PrivateKey::generate()?.to_der()).as_bytes())?;
        }
        Ok((PrivateKey::from_der(&read_key(&path)?)?, path))
    }

    /// Replaces only the certificate of the context at `path`, by one for the same key.
    pub fn replace_certificate(path: &Path, renewed: &Credentials) -> Result<(), PkiError> {
        ContextFile::read(path)?.write_certificate(path.parent().unwrap_or(Path::new(".")), renewed)
    }

    /// The certificate of the context at `path` with its issuers, also where its key is elsewhere.
    pub fn chain(path: &Path) -> Result<Vec<Vec<u8>>, PkiError> {
        let file = ContextFile::read(path)?;
        if file.key == file.certificate {
            return Ok(Self::read(path)?.credentials.chain);
        }
        read_roots(&path.parent().unwrap_or(Path::new(".")).join(file.certificate))
    }

    /// Reads a context and the files it names.
    pub fn read(path: &Path) -> Result<Self, PkiError> {
        let file = ContextFile::read(path)?;
        let beside = |name: &Path| path.parent().unwrap_or(Path::new(".")).join(name);
        let roots = read_roots(&beside(&file.ca))?;
        let key_path = beside(&file.key);
        let Pair { chain, key } = if file.key == file.certificate {
            read_pair(&key_path)?.ok_or_else(|| missing(&key_path))?
        } else {
            Pair { chain: read_roots(&beside(&file.certificate))?, key: read_key(&key_path)? }
        };
        let credentials = Credentials { cluster: file.cluster, chain, key, roots };
        Ok(Self { name: file.name, addresses: file.addresses, credentials })
    }
}

impl ContextFile {
    fn read(path: &Path) -> Result<Self, PkiError> {
        let bad = |reason: String| PkiError::BadFile { path: path.to_owned(), reason };
        let fail = |source: io::Error| PkiError::File { action: "read", path: path.to_owned(), source };
        if std::fs::metadata(path).map_err(fail)?.len() > CONTEXT_BYTES_MAX {
            return Err(bad(format!("it is larger than {CONTEXT_BYTES_MAX} bytes")));
        }
        let bytes = std::fs::read(path).map_err(fail)?;
        let text = decode::text(bytes).map_err(|why| bad(why.to_string()))?;
        let file: ContextFile = toml::from_str(&text).map_err(|error| bad(error.to_string()))?;
        if file.format != FORMAT {
            return Err(bad(format!("it has format {}, this build reads {FORMAT}", file.format)));
        }
        if file.addresses.is_empty() {
            return Err(bad("it names no address".to_owned()));
        }
        Ok(file)
    }

    fn write_certificate(&self, directory: &Path, credentials: &Credentials) -> Result<(), PkiError> {
        let mut text = if self.key == self.certificate { pem::key(&credentials.key) } else { String::new() };
        credentials.chain.iter().for_each(|der| text.push_str(&pem::certificate(der)));
        write(&directory.join(&self.certificate), text.as_bytes())
    }
}

fn make_directory(path: &Path) -> Result<(), PkiError> {
    std::fs::create_dir_all(path).map_err(|source| PkiError::File {
        action: "make",
        path: path.to_owned(),
        source,
    })
}
