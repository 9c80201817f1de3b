//! What the edits of a move change in two pairs' descriptions and files.

use std::{fs, path::Path};

use super::{described, text};
use crate::{
    certificates::Operator,
    pair::{
        authorities::Authorities,
        description::{Description, edit},
        directory::Directory,
        files::{Files, generate},
        neighbours,
        observed::{Cluster, Observed},
        plan,
    },
};

const OLD_TABLES: &str = r#"
[[namespace]]
name = "billing"
protection = "asynchronous"

[[client]]
name = "auditor"
namespaces = ["*"]
role = "read"

[[client]]
name = "accountant"
namespaces = ["billing"]

[[issuer]]
name = "staff"
issuer = "https://id.example.com"
audience = "meridian"
keys = "https://id.example.com/keys"
rule = [{ claims = { team = "shop" }, namespaces = ["orders", "billing"] }]
"#;
const NEW_PAIR: [(&str, &str); 3] = [
    ("name = \"orders\"", "name = \"reports\" # ours"),
    ("name = \"west\"", "name = \"north\""),
    ("name = \"east\"", "name = \"south\""),
];

fn old_text() -> String {
    text(&[("balancer", "gateway")]) + OLD_TABLES
}

fn new_text() -> String {
    let text = edit::with_namespace_of(&text(&NEW_PAIR), &old_text(), "orders").unwrap();
    edit::with_shared_namespace(&text, Path::new("../old"), "orders").unwrap()
}

/// Returns the files of the new pair, with this description.
fn new_files(text: &str) -> Files {
    let root = tempfile::tempdir().unwrap();
    let [_, files] = [("old", old_text()), ("new", text.to_owned())].map(|(name, text)| {
        let path = root.path().join(name);
        fs::create_dir(&path).unwrap();
        let authorities = Authorities::create(&path, Operator::default(), &Default::default());
        let mut directory = Directory::open(&path).unwrap();
        let description = Description::parse(&text).unwrap();
        directory.replace_description(text).unwrap();
        let others = neighbours::read(&description, &mut directory).unwrap();
        generate(&description, &authorities.unwrap(), &others).unwrap()
    });
    files
}

#[test]
fn an_older_copy_of_a_neighbour_is_refused_and_no_key_is_needed() {
    let root = tempfile::tempdir().unwrap();
    let [mut old, mut new] = [("old", old_text()), ("new", new_text())].map(|(name, text)| {
        let path = root.path().join(name);
        fs::create_dir(&path).unwrap();
        let authorities = Authorities::create(&path, Operator::default(), &Default::default());
        let (authorities, mut directory) = (authorities.unwrap(), Directory::open(&path).unwrap());
        for ca in ["clusters", "clients"] {
            authorities.trust(ca).unwrap();
            fs::remove_file(path.join("ca").join(ca).join("ca.key")).unwrap();
        }
        directory.replace_description(text).unwrap();
        directory
    });
    let (description, state) = (new.applied().unwrap(), old.root.join("state.json"));
    let older = fs::read(&state).unwrap();
    old.state.generations.advance("revoked".into());
    old.save().unwrap();
    assert!(neighbours::read(&description, &mut new).is_ok());

    fs::write(state, older).unwrap();

    let refusal = neighbours::read(&description, &mut new).err().unwrap();
    assert!(refusal.to_string().contains("older copy"), "{refusal}");
}

#[test]
fn the_edits_keep_comments_and_can_be_repeated() {
    let text = new_text();
    assert!(text.contains("# ours"), "{text}");
    let description = Description::parse(&text).unwrap();
    assert_eq!(description.namespaces[1], described(&[]).namespaces[0]);
    assert!(description.neighbours[0].connected && description.shares("orders"));
    let again = edit::with_namespace_of(&text, &old_text(), "orders").unwrap();
    let again = edit::with_shared_namespace(&again, Path::new("../old/"), "orders");
    assert_eq!(again.unwrap(), text);
}

#[test]
fn the_neighbours_clients_get_their_roles_only_in_the_shared_namespace() {
    let files = new_files(&new_text());
    let config = &files["north/meridian.yaml"];
    let rule = |name: &str| {
        config
            .lines()
            .find(|line| line.contains(&format!("CN={name}\"")))
    };
    assert!(rule("auditor").unwrap().ends_with(r#"["orders:read"] }"#));
    assert!(rule("gateway").is_some() && rule("west").unwrap().contains("peer: true"));
    assert!(config.contains(r#"permissions: ["orders:write"]"#) && config.contains("west.staff"));
    assert!(!config.contains("billing"), "{config}");
    assert_eq!(config.matches("CN=operator").count(), 1);
}

#[test]
fn a_disconnected_neighbour_is_no_peer_but_keeps_its_clients() {
    let count = |files: &Files, name: &str| files[name].matches("BEGIN").count();
    let connected = new_files(&new_text());
    let disconnected = new_files(&edit::disconnected(&new_text(), Path::new("../old")).unwrap());
    for (name, expected) in [
        ("north/ca.pem", [2, 1]),
        ("north/ca.crl", [2, 1]),
        ("north/client-cas.pem", [4, 4]),
        ("north/clients.crl", [2, 3]),
        ("witness/ca.pem", [1, 1]),
    ] {
        assert_eq!(
            [&connected, &disconnected].map(|it| count(it, name)),
            expected,
            "{name}"
        );
    }
    let config = &disconnected["north/meridian.yaml"];
    assert!(config.contains("CN=auditor") && !config.contains("CN=west"));
}

#[test]
fn a_namespace_that_is_in_the_neighbour_is_never_registered() {
    let description = Description::parse(&new_text()).unwrap();
    let observed = Observed {
        clusters: ["north", "south"]
            .map(|name| (name.to_owned(), Cluster::default()))
            .into(),
        ..Observed::default()
    };
    let actions = plan::actions(&description, &observed).unwrap();
    let actions = Vec::from_iter(actions.iter().map(ToString::to_string)).join("\n");
    assert!(actions.contains("register namespace reports") && !actions.contains("orders"));

    let alone = Description {
        neighbours: Vec::new(),
        ..description.clone()
    };
    let refusal = neighbours::check_edit(&description, &alone, &observed).unwrap_err();
    assert!(
        refusal
            .to_string()
            .contains("would register an empty namespace")
    );
}
