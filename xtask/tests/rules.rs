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
