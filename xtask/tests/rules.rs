//! The rules hold for the workspace as it is.

#[test]
fn arrows_point_toward_words() {
    let found = xtask::layers::check(&xtask::root()).expect("crate graph");
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn files_are_tidy() {
    let found = xtask::tidy::check(&xtask::root()).expect("files");
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn checklists_name_tests_that_exist() {
    let found = xtask::checklists::check(&xtask::root()).expect("checklists");
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn all_builds_select_the_same_features() {
    let found = xtask::features::check(&xtask::root()).expect("features");
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn the_architecture_lists_every_job() {
    let found = xtask::jobs::check(&xtask::root()).expect("jobs");
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn the_packaged_binary_optimises_every_package_fully() {
    let manifest = std::fs::read_to_string(xtask::root().join("Cargo.toml")).expect("Cargo.toml");
    let manifest: toml::Table = toml::from_str(&manifest).expect("valid TOML");
    let dist = &manifest["profile"]["dist"];
    let parent = &manifest["profile"][dist["inherits"].as_str().expect("a parent")];
    assert_eq!(parent.get("inherits"), None, "check its parent too");
    assert_eq!(dist["opt-level"].as_integer(), Some(3));
    assert_eq!(dist["debug-assertions"].as_bool(), Some(false));
    let packages = [parent, dist].map(|profile| profile["package"].as_table().expect("packages"));
    for name in packages.iter().flat_map(|levels| levels.keys()) {
        let mut own_first = packages.iter().rev();
        let level = own_first.find_map(|levels| levels.get(name)?.get("opt-level"));
        assert!(
            level.is_none_or(|level| level.as_integer() == Some(3)),
            "set {name} to level 3 in [profile.dist.package]"
        );
    }
}
