//! Recognises a configuration whose relative paths are meant for its own folder, while the command
//! runs in another one. Those of a generated pair are.

use std::path::Path;

use crate::config::{DatastoreConfig, NodeConfig};

/// Returns the advice if the file of live settings exists only beside the configuration.
pub(crate) fn advice(config: &NodeConfig, file: &Path) -> Option<String> {
    let (settings, folder) = (&config.dynamic.as_ref()?.path, file.parent()?);
    (!settings.exists() && folder.join(settings).exists()).then(|| {
        format!(
            "the paths in {} are relative to the working directory; run this in {}",
            file.display(),
            folder.display()
        )
    })
}

/// Fails if a command would create an SQLite database in the wrong folder.
pub(crate) fn check_database(config: &NodeConfig, file: &Path) -> anyhow::Result<()> {
    if let DatastoreConfig::Sqlite { path } = &config.datastore
        && path.is_relative()
        && !path.exists()
        && let Some(advice) = advice(config, file)
    {
        anyhow::bail!(advice);
    }
    Ok(())
}
