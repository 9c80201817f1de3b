//! Which of several trusted CAs has issued a client's certificate.

use std::fs;

use certs::{Leaf, Peer, Source, Store, issue::issue};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls_pki_types::{CertificateDer, pem::PemObject};

fn params(name: &str, is_ca: bool) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    if is_ca {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    params
}

#[tokio::test]
async fn an_intermediate_with_the_name_of_another_ca_does_not_pass_for_it() {
    let dir = tempfile::tempdir().unwrap();
    let east = issue(dir.path(), &Leaf::new("east")).unwrap();
    let read = |file| CertificateDer::from_pem_file(file).unwrap();
    let clusters_ca = Peer::of(&read(&east.ca)).unwrap();

    let (company, company_key) = (params("company", true), KeyPair::generate().unwrap());
    let company_file = dir.path().join("company.pem");
    fs::write(
        &company_file,
        company.self_signed(&company_key).unwrap().pem(),
    )
    .unwrap();
    let company = Issuer::new(company, company_key);
    let lookalike = params(&clusters_ca.common_name.unwrap(), true);
    let lookalike_key = KeyPair::generate().unwrap();
    let intermediate = lookalike.signed_by(&lookalike_key, &company).unwrap();
    let lookalike = Issuer::new(lookalike, lookalike_key);
    let leaf = params("east", false).signed_by(&KeyPair::generate().unwrap(), &lookalike);

    let source = Source {
        trust: vec![east.ca.clone().into(), company_file.into()],
        ..east.mutual()
    };
    let server = Store::open(source).await.unwrap().server();
    let (_, issuers) = server.config_for(None).unwrap();
    assert_eq!(
        issuers.of(&[read(&east.certificate)]),
        [clusters_ca.subject]
    );
    let chain = [leaf.unwrap().der().clone(), intermediate.der().clone()];
    assert_eq!(issuers.of(&chain), ["CN=company"]);
}

#[test]
fn a_client_certificate_has_no_host_name_and_is_kept_while_it_is_good() {
    let dir = tempfile::tempdir().unwrap();
    let shop = issue(dir.path(), &Leaf::client("shop")).unwrap();
    let holder = Peer::of(&CertificateDer::from_pem_file(shop.certificate).unwrap()).unwrap();
    assert_eq!(
        (holder.subject.as_str(), holder.dns_names.len()),
        ("CN=shop", 0)
    );
    assert!(!issue(dir.path(), &Leaf::client("shop")).unwrap().is_new);
    certs::issue::renew_authority(dir.path()).unwrap();
    assert!(issue(dir.path(), &Leaf::client("shop")).unwrap().is_new);
}
