//! A test's own PostgreSQL server, with the database `meridian`.

use scenarios_launcher::{Postgres, postgres::Installation};
use serde_json::Value;

/// Starts a server. Reports a skip and returns `None` if PostgreSQL is not installed.
pub(crate) async fn start() -> Option<Postgres> {
    let Ok(installation) = Installation::find() else {
        xtask_features::skip("PostgreSQL (apt-get install postgresql)");
        return None;
    };
    let created = Postgres::create(installation, &["--no-sync", "--no-locale"]).await;
    let mut server = created.expect("create the server");
    server.start().await.expect("start the server");
    server
        .create_database("meridian")
        .await
        .expect("create the database");
    Some(server)
}

/// Returns the configuration of the database, with a pool that leaves room for other hosts.
pub(crate) fn datastore(server: &Postgres) -> Value {
    let mut store = server.datastore("meridian");
    store["maxConns"] = 8.into();
    store
}
