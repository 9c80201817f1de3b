//! A pair with `[kubernetes]`: its description, its values, and the steps for its releases.

use certs::Served;
use cluster_runtime::helm_values::DIGEST_KEY;
use proto_failover::meridian::failover::v1::{
    GatewayReport, GatewayStatus, HostFiles, LoadedFile, LoadedFiles,
};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde_json::{Value, json};

use super::{ONE_HOST, described, text};
use crate::{
    certificates::Operator,
    pair::{
        authorities::{Authorities, exist_in},
        chart_values::digest_in,
        description::Description,
        directory::{Directory, FileChange},
        files::generate,
        observed::{Cluster, Observed},
        steps::Steps,
    },
};

const HELM: [(&str, &str); 3] = [
    ONE_HOST,
    ("balancer =", "helm = true\ngateway ="),
    ("sqlite:meridian.db", "mysql://a@b/c"),
];
const SECTION: &str = "
[kubernetes]
id = 'a1'
image = 'registry:5000/meridian:1'
chart = 'chart'
[kubernetes.releases]
west = { context = 'admin@west', namespace = 'w' }
east = { context = 'the east', namespace = 'e' }
witness = { context = 'third', namespace = 'x' }
gateway = { context = 'apps', namespace = 'g' }
";

/// Parses the pair after one replacement in [`SECTION`], and with further lines.
fn parse((old, new): (&str, &str), appended: &str) -> anyhow::Result<Description> {
    assert!(SECTION.contains(old), "{old}");
    Description::parse(&(text(&HELM) + &SECTION.replacen(old, new, 1) + appended))
}

fn update(dir: &tempfile::TempDir, description: &Description) -> (Directory, Vec<FileChange>) {
    let authorities = if exist_in(dir.path()) {
        Authorities::open(dir.path(), Operator::default())
    } else {
        Authorities::create(dir.path(), Operator::default(), &Default::default())
    };
    let files = generate(description, &authorities.unwrap(), &[]).unwrap();
    let mut directory = Directory::open(dir.path()).unwrap();
    let changes = directory.update(files).unwrap();
    (directory, changes)
}

fn yaml(directory: &Directory, name: &str) -> Value {
    serde_saphyr::from_str(&directory.state.generated[name]).unwrap()
}

/// Returns west's steps if its only pod has the current secrets, and reports this digest.
fn steps_of_west(description: &Description, directory: &Directory, digest: Option<&str>) -> String {
    let secrets: Value =
        serde_json::from_str(&directory.state.generated["west/secrets.json"]).unwrap();
    let certificate = secrets["items"][0]["stringData"]["tls.crt"]
        .as_str()
        .unwrap();
    let loaded = |path: &str, digest: &str| LoadedFile {
        path: path.to_owned(),
        digest: digest.to_owned(),
        ..LoadedFile::default()
    };
    let mut files = vec![loaded(
        "/etc/tls.crt",
        &certs::digest(certificate.as_bytes()),
    )];
    files.extend(digest.map(|digest| loaded(DIGEST_KEY, digest)));
    let pod = HostFiles {
        address: "10.0.0.1:6933".to_owned(),
        loaded: Some(LoadedFiles { files }),
        ..HostFiles::default()
    };
    let mut west = Cluster {
        hosts: Some(vec![pod]),
        ..Cluster::default()
    };
    west.own.history_shard_count = 16;
    let mut observed = Observed::default();
    observed.clusters.insert("west".to_owned(), west);
    let steps = Steps::new(description, directory).unwrap();
    let steps = steps.outstanding(&observed).into_iter();
    let of_west = steps.filter(|step| step.target == "west");
    of_west.map(|step| step.text).collect()
}

#[test]
fn releases_and_backups_that_cannot_work_are_rejected() {
    for (edit, expected) in [
        (("east =", "#"), "site east has no context"),
        (("gateway =", "north ="), "no site of that name"),
        (
            (
                "'the east', namespace = 'e'",
                "'admin@west', namespace = 'w'",
            ),
            "same context",
        ),
        (("'third'", "'--all'"), "not the name of a context"),
        (("'x'", "'X'"), "lower-case"),
        (("registry:5000", "https://registry"), "REPOSITORY[:TAG]"),
        (("meridian:1", "meridian:"), "REPOSITORY[:TAG]"),
    ] {
        let error = format!("{:#}", parse(edit, "").unwrap_err());
        assert!(error.contains(expected), "{error}");
    }
    for (keys, expected) in [
        ("'file:///b'", "needs a claim"),
        ("'file:///b'\nclaim = 'B'", "not a valid name"),
        (
            "'file:///b'\nclaim = 'b'\ncredentials_secret = 'c'",
            "in a bucket",
        ),
        ("'gs://b'\nclaim = 'b'", "only backups on file://"),
        ("'gs://b'\nendpoint = 'http://e'", "only backups on S3"),
        ("'s3://b'\nregion = 'r'\nendpoint = 'e:9000'", "http://HOST"),
        ("'gs://b'\nkey_file = '/k'", "no pod would have"),
    ] {
        let error = parse(("", ""), &format!("[backups]\nstorage = {keys}")).unwrap_err();
        assert!(format!("{error:#}").contains(expected), "{error:#}");
    }
    let on_hosts = text(&[]) + "[backups]\nstorage = 'file:///b'\nclaim = 'b'";
    let error = Description::parse(&on_hosts).unwrap_err().to_string();
    assert!(error.contains("need [kubernetes]"), "{error}");
}

#[test]
fn the_image_and_the_backups_reach_the_values() {
    let backups = "[backups]\nstorage = 's3://b'\nregion = 'r'\nendpoint = 'http://e:9000'\n\
                   credentials_secret = 'c'\nkey_secret = 'k'";
    for (image, repository, tag) in [
        ("meridian:1", "registry:5000/meridian", "1"),
        ("meridian", "registry:5000/meridian", ""),
        ("meridian@sha256:0a", "registry:5000/meridian@sha256", "0a"),
    ] {
        let description = parse(("meridian:1", image), backups).unwrap();
        assert_eq!(
            Description::parse(&description.to_string()).unwrap(),
            description
        );
        let dir = tempfile::tempdir().unwrap();
        let (directory, _) = update(&dir, &description);
        for release in ["west", "east", "witness", "gateway"] {
            let values = yaml(&directory, &format!("{release}/values.yaml"));
            assert_eq!(
                values["server"]["image"],
                json!({ "repository": repository, "tag": tag })
            );
        }
        let server = &yaml(&directory, "west/values.yaml")["server"];
        assert_eq!(server["backups"]["credentialsSecretName"], "c");
        assert!(server.get("archival").is_none());
    }
}

#[test]
fn a_site_has_a_step_until_its_pods_report_the_digest_of_its_values() {
    let dir = tempfile::tempdir().unwrap();
    let first = parse(("", ""), "").unwrap();
    let (directory, _) = update(&dir, &first);
    let values = directory.state.generated["west/values.yaml"].clone();
    let digest = digest_in(&values);
    assert_eq!(steps_of_west(&first, &directory, digest), "");
    assert!(steps_of_west(&first, &directory, None).contains("older values"));
    drop(directory);

    // The operator's own values are merged with the new image and digest.
    let edited = values.replace("replicaCount: 2", "replicaCount: 3");
    std::fs::write(dir.path().join("west/values.yaml"), edited).unwrap();
    let next = parse(("meridian:1", "meridian:2"), "").unwrap();
    let (directory, changes) = update(&dir, &next);
    let step = steps_of_west(&next, &directory, digest);
    assert!(
        step.contains("helm upgrade --install west chart --kube-context admin@west -n w"),
        "{step}"
    );
    let steps = Steps::new(&next, &directory).unwrap();
    assert!(steps.unobservable(&changes).is_empty());
}

#[test]
fn the_witness_and_the_gateways_have_a_step_until_they_report_their_values() {
    let dir = tempfile::tempdir().unwrap();
    let description = parse(("", ""), "").unwrap();
    let (directory, changes) = update(&dir, &description);
    let files = &directory.state.generated;
    let steps = Steps::new(&description, &directory).unwrap();
    let once = steps.unobservable(&changes);
    assert!(
        once.iter()
            .any(|step| step.text.contains("--install gateway"))
    );
    let upgraded = |witness: &str, gateway: &str| {
        let pem = files["witness/witness.pem"].as_bytes();
        let served = Served {
            certificate: CertificateDer::from_pem_slice(pem).unwrap(),
            client_issuers: Vec::new(),
        };
        let digest = LoadedFile {
            path: DIGEST_KEY.to_owned(),
            digest: gateway.to_owned(),
            ..LoadedFile::default()
        };
        let gateway = GatewayStatus {
            is_connected: true,
            report: Some(GatewayReport {
                files: vec![digest],
                ..GatewayReport::default()
            }),
            ..GatewayStatus::default()
        };
        let west = Cluster {
            gateways: vec![gateway],
            ..Cluster::default()
        };
        let observed = Observed {
            clusters: [("west".to_owned(), west)].into(),
            witness: [(description.witness_members().remove(0), served)].into(),
            witness_values: Some(witness.to_owned()),
            ..Observed::default()
        };
        let outstanding = steps.outstanding(&observed).into_iter();
        let upgrades = outstanding.filter(|step| step.text.contains(" values"));
        Vec::from_iter(upgrades.map(|step| step.target))
    };
    let digest = |release| digest_in(&files[&format!("{release}/values.yaml")]).unwrap();
    assert_eq!(upgraded("old", "old"), ["witness", "gateway"]);
    assert!(upgraded(digest("witness"), digest("gateway")).is_empty());
}

#[test]
fn values_that_repeat_a_key_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (mut directory, _) = update(&dir, &parse(("", ""), "").unwrap());
    let files = directory.state.generated.clone();
    let values = &files["west/values.yaml"];
    for edited in [
        format!("{values}gateway:\n  replicaCount: 3\n"),
        values.replace("  replicaCount: 2", "  frontend: { replicaCount: 3 }"),
    ] {
        std::fs::write(dir.path().join("west/values.yaml"), edited).unwrap();
        let error = format!("{:#}", directory.update(files.clone()).unwrap_err());
        assert!(
            error.contains("west/values.yaml: line") && error.contains("repeats a key"),
            "{error}"
        );
    }
}

#[test]
fn a_pair_without_the_section_keeps_its_script_for_the_witness_and_has_no_digest() {
    let dir = tempfile::tempdir().unwrap();
    let description = described(&HELM);
    let (directory, _) = update(&dir, &description);
    assert!(directory.state.generated.contains_key("witness/start.sh"));
    assert_eq!(
        digest_in(&directory.state.generated["west/values.yaml"]),
        None
    );
    assert_eq!(steps_of_west(&description, &directory, None), "");
}
