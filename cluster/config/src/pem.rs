//! Certificates and keys of TLS groups: each is a file, or the text itself in base64.

use std::path::{Path, PathBuf};

use base64::{Engine, prelude::BASE64_STANDARD};
use certs::Pem;

use crate::{
    ConfigError,
    file::{DatabaseTls, TlsClient, TlsServer},
};

impl TlsServer {
    /// Its certificate and key.
    pub fn identity(&self) -> Option<(Pem, Pem)> {
        let certificate = pem(&self.cert_file, "certData", &self.cert_data)?;
        Some((
            certificate,
            pem(&self.key_file, "keyData", self.key_data.expose())?,
        ))
    }

    /// The authorities of its clients.
    pub fn authorities(&self) -> Vec<Pem> {
        all(&self.client_ca_files, "clientCaData", &self.client_ca_data)
    }
}

impl TlsClient {
    /// Its certificate and key.
    pub fn identity(&self) -> Option<(Pem, Pem)> {
        let certificate = pem(&self.cert_file, "certData", &self.cert_data)?;
        Some((
            certificate,
            pem(&self.key_file, "keyData", self.key_data.expose())?,
        ))
    }

    /// The authorities of the servers that it calls.
    pub fn authorities(&self) -> Vec<Pem> {
        all(&self.root_ca_files, "rootCaData", &self.root_ca_data)
    }
}

impl DatabaseTls {
    /// Its certificate and key.
    pub(crate) fn identity(&self) -> Option<(schema_sql::Pem, schema_sql::Pem)> {
        let certificate = pem(&self.cert_file, "certData", &self.cert_data)?;
        let key = pem(&self.key_file, "keyData", self.key_data.expose())?;
        Some((of_database(certificate), of_database(key)))
    }

    /// The authorities of the database.
    pub(crate) fn authorities(&self) -> Option<schema_sql::Pem> {
        pem(&self.ca_file, "caData", &self.ca_data).map(of_database)
    }
}

fn of_database(pem: Pem) -> schema_sql::Pem {
    match pem {
        Pem::File(file) => schema_sql::Pem::File(file),
        Pem::Given { text, .. } => schema_sql::Pem::Text(text),
    }
}

fn pem(file: &Path, key: &'static str, data: &str) -> Option<Pem> {
    match (file.as_os_str().is_empty(), data.is_empty()) {
        (false, _) => Some(Pem::File(file.to_owned())),
        (true, true) => None,
        (true, false) => Some(Pem::Given {
            place: key.into(),
            text: decoded(data)?.into(),
        }),
    }
}

fn all(files: &[PathBuf], key: &'static str, data: &[String]) -> Vec<Pem> {
    let files = files.iter().cloned().map(Pem::File);
    let given = data.iter().filter_map(|data| pem(Path::new(""), key, data));
    files.chain(given).collect()
}

/// Base64, in lines or not.
fn decoded(data: &str) -> Option<Vec<u8>> {
    let data: String = data.split_whitespace().collect();
    BASE64_STANDARD.decode(data).ok()
}

/// Checks what is given as text: that it can be read, and that no file stands beside it.
pub(crate) fn check(key: &str, name: &str, data: &str, has_file: bool) -> Result<(), ConfigError> {
    let wrong = |problem: &str| Err(ConfigError::value(format!("{key}.{name}"), problem));
    match data {
        "" => Ok(()),
        _ if has_file => wrong("cannot be combined with the corresponding file key; remove one"),
        data if decoded(data).is_none() => wrong("is not valid base64"),
        _ => Ok(()),
    }
}
