//! Embeds the files of `drills/`, so that an installed binary can run them by name.

use std::{env, error::Error, fs, path::Path};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=drills");
    let mut drills = Vec::new();
    for entry in fs::read_dir("drills")? {
        let entry = entry?;
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".toml") {
            drills.push((name.to_owned(), fs::read_to_string(entry.path())?));
        }
    }
    drills.sort();
    let table = Path::new(&env::var("OUT_DIR")?).join("drills.rs");
    Ok(fs::write(table, format!("&{drills:?}"))?)
}
