//! Runs `meridian witness` on the database of a sample's witness.

use std::path::{Path, PathBuf};

use serde_json::Value;
use sqlx::{Connection, SqliteConnection, sqlite::SqliteConnectOptions};

use super::{Sample, clusters::load_sqlite};
use crate::process::{Process, port};

/// The witness of a sample, which has one armed namespace.
pub(super) struct Witness {
    pub(super) address: String,
    database: PathBuf,
    /// The namespace's register, as the release wrote it.
    frozen: Value,
}

impl Witness {
    /// Creates the database in `folder`. Returns `None` if the sample has no witness.
    pub(super) async fn load(sample: &Sample, folder: &Path) -> Option<Self> {
        if sample.format() < 5 {
            return None;
        }
        load_sqlite(folder, sample.files("witness")).await;
        let database = folder.join("witness.db");
        let frozen = read_register(&database).await;
        assert_eq!(frozen["state"], "in-sync", "the sample is not armed");
        Some(Self {
            address: format!("127.0.0.1:{}", port()),
            database,
            frozen,
        })
    }

    pub(super) fn start(&self) -> Process {
        let data = self.database.to_string_lossy();
        let address = self.address.as_str();
        Process::start(&["witness", "--no-tls", "--listen", address, "--data", &data])
    }

    /// Checks that east took over through the release's register. The witness must be stopped.
    pub(super) async fn assert_taken_over(&self) {
        let register = read_register(&self.database).await;
        assert_eq!(register["state"], "taken-over", "{register}");
        assert_eq!(register["active"], "east", "{register}");
        assert_eq!(register["policy"], self.frozen["policy"]);
        // The clusters also arm a register that they cannot decode, but its serial restarts at 1.
        assert!(
            register["serial"].as_u64() > self.frozen["serial"].as_u64(),
            "{register} does not continue {}",
            self.frozen
        );
    }
}

async fn read_register(database: &Path) -> Value {
    const REGISTERS: &str =
        "SELECT data FROM keyed_record WHERE CAST(name AS TEXT) LIKE 'meridian/namespaces/%'";
    let options = SqliteConnectOptions::new().filename(database);
    let connection = SqliteConnection::connect_with(&options).await;
    let mut connection = connection.expect("open the witness's database");
    let registers: Vec<Vec<u8>> = sqlx::query_scalar(REGISTERS)
        .fetch_all(&mut connection)
        .await
        .expect("read the registers");
    connection.close().await.expect("close the database");
    assert_eq!(registers.len(), 1, "expected one register");
    serde_json::from_slice(&registers[0]).expect("parse the register")
}
