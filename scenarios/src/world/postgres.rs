//! The PostgreSQL server of a drill. It keeps the default settings for durability.

use std::path::Path;

use scenarios_launcher::{Postgres, postgres::Installation};
use serde_json::Value;

use super::Skipped;

/// Starts a server that logs to `log_dir`. Fails with [`Skipped`] if PostgreSQL cannot run here.
pub(super) async fn start(log_dir: &Path) -> anyhow::Result<Postgres> {
    let installation = Installation::find().map_err(|reason| Skipped(reason.to_string()))?;
    let mut server = Postgres::create(installation, &["--no-locale"]).await?;
    server.log = log_dir.join("postgres.log");
    server.start().await?;
    Ok(server)
}

/// Creates a cluster's database, and returns its configuration keys.
pub(super) async fn create_database(server: &Postgres, cluster: &str) -> anyhow::Result<Value> {
    let name = format!("meridian_{}", cluster.replace('-', "_"));
    server.create_database(&name).await?;
    Ok(server.datastore(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_server_of_our_own_starts_and_makes_databases() {
        let logs = tempfile::tempdir().expect("folder");
        let server = match start(logs.path()).await {
            Ok(server) => server,
            // Said aloud, not hidden: the machine lacks what the drill itself would name.
            Err(error) if error.is::<Skipped>() => {
                eprintln!("{error}");
                return;
            }
            Err(error) => panic!("{error:#}"),
        };
        let store = create_database(&server, "north-west")
            .await
            .expect("database");
        assert_eq!(store["databaseName"], "meridian_north_west");
        let dir = server.socket_folder().to_owned();
        drop(server);
        assert!(!dir.exists());
    }
}
