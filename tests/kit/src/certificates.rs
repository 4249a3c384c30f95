//! Certificates for a test server.

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};

/// A new authority's certificate, and the certificate and key of a server with these names, all as PEM.
pub fn for_server(names: &[&str]) -> (String, String, String) {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params.distinguished_name.push(DnType::CommonName, "test authority");
    let authority = params.self_signed(&key).unwrap().pem();
    let issuer = Issuer::new(params, key);
    let server_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params =
        CertificateParams::new(Vec::from_iter(names.iter().map(|name| (*name).to_owned()))).unwrap();
    // The clients of PostgreSQL 13 and 14 find an address only there.
    params.distinguished_name.push(DnType::CommonName, *names.first().unwrap_or(&"test server"));
    let server = params.signed_by(&server_key, &issuer).unwrap();
    (authority, server.pem(), server_key.serialize_pem())
}
