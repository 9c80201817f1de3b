//! Reads a gateway's addresses as people type them, and follows its file of clusters.

use std::{
    net::{SocketAddr, ToSocketAddrs},
    path::PathBuf,
    time::Duration,
};

use anyhow::{Context, bail, ensure};
use cluster_runtime::{TaskKind, Tasks};
use http::uri::Authority;
use tokio::sync::watch;

const FRONTEND_PORT: u16 = 7233;
const READ_EVERY: Duration = Duration::from_secs(1);

/// Where the addresses of the clusters come from.
pub(super) struct ClusterList {
    pub flags: Vec<String>,
    pub file: Option<PathBuf>,
    pub has_tls: bool,
}

impl ClusterList {
    /// A file that becomes unreadable or invalid leaves the list as it is.
    pub(super) async fn follow(
        self,
        tasks: &Tasks,
    ) -> anyhow::Result<watch::Receiver<Vec<String>>> {
        let (sender, receiver) = watch::channel(self.read().await?);
        if self.file.is_some() {
            tasks.spawn(TaskKind::Background, "cluster-file", self.reload(sender));
        }
        Ok(receiver)
    }

    async fn reload(self, list: watch::Sender<Vec<String>>) {
        let mut previous = Ok(list.borrow().clone());
        let mut reported = previous.clone();
        loop {
            tokio::time::sleep(READ_EVERY).await;
            let read = self.read().await.map_err(|error| format!("{error:#}"));
            // Two equal readings, because an editor may have written only half of the file.
            if read == previous && read != reported {
                match &read {
                    Ok(clusters) => {
                        tracing::info!(?clusters, "the list of clusters has changed");
                        list.send_replace(clusters.clone());
                    }
                    Err(error) => tracing::warn!(error, "keeping the earlier list of clusters"),
                }
                reported = read.clone();
            }
            previous = read;
        }
    }

    async fn read(&self) -> anyhow::Result<Vec<String>> {
        let mut addresses = Vec::new();
        for text in &self.flags {
            addresses.push(cluster(text, self.has_tls)?);
        }
        if let Some(path) = &self.file {
            let text = tokio::fs::read_to_string(path).await;
            let text =
                text.with_context(|| format!("cannot read {} as UTF-8 text", path.display()))?;
            let listed = in_file(&text, self.has_tls);
            let listed = listed.with_context(|| path.display().to_string())?;
            ensure!(!listed.is_empty(), "{} has no address", path.display());
            addresses.extend(listed);
        }
        let mut seen = std::collections::BTreeSet::new();
        addresses.retain(|address| seen.insert(address.clone()));
        Ok(addresses)
    }
}

fn in_file(text: &str, has_tls: bool) -> anyhow::Result<Vec<String>> {
    let lines = text.trim_start_matches('\u{feff}').split(['\n', '\r']);
    let entries = lines.flat_map(|line| line.split('#').next().unwrap_or_default().split(','));
    let entries = entries.filter(|entry| !entry.trim().is_empty());
    entries.map(|entry| cluster(entry, has_tls)).collect()
}

/// Returns `host:port`. It also takes a URL, a host alone, and `NAME=` as in `pair init --site`.
fn cluster(text: &str, has_tls: bool) -> anyhow::Result<String> {
    let invalid = || format!("invalid address {}; it must be host:port", text.trim());
    let address = text
        .split_once('=')
        .filter(|(name, _)| !name.contains(':'))
        .map_or(text, |(_, address)| address)
        .trim();
    let (scheme, address) = address.split_once("://").unwrap_or(("grpc", address));
    match scheme.to_ascii_lowercase().as_str() {
        "https" | "grpcs" if !has_tls => bail!("{} asks for TLS; add --cluster-ca", text.trim()),
        "http" | "https" | "grpc" | "grpcs" | "dns" => {}
        _ => bail!(invalid()),
    }
    let authority: Authority = address.trim_matches('/').parse().with_context(invalid)?;
    let host = authority.host();
    let port = match authority.port_u16() {
        None if authority.as_str() == host => FRONTEND_PORT,
        port => port.with_context(invalid)?,
    };
    // A port that a comma has cut off is no host.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-[:]".contains(c);
    let is_host = host.chars().all(is_plain) && !host.chars().all(|c| c.is_ascii_digit());
    ensure!(
        is_host && port != 0 && authority.as_str().starts_with(host),
        invalid()
    );
    Ok(format!("{host}:{port}"))
}

/// Also takes a host's name, `:PORT` for all interfaces, and `PORT` for loopback.
pub(super) fn listener(text: &str) -> Result<SocketAddr, String> {
    let address = match text.trim().rsplit_once(':') {
        None => format!("127.0.0.1:{}", text.trim()),
        Some(("", port)) => format!("0.0.0.0:{port}"),
        Some(_) => text.trim().to_owned(),
    };
    let found = address.to_socket_addrs().ok();
    found
        .and_then(|addresses| addresses.min_by_key(SocketAddr::is_ipv6))
        .ok_or_else(|| {
            "expected an address such as 127.0.0.1:7240, localhost:7240 or :7240".to_owned()
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_forms_of_an_address_are_understood() {
        for text in [
            " west:7233",
            "http://west:7233/",
            "dns:///west:7233",
            "a=west:7233",
            "west",
        ] {
            assert_eq!(cluster(text, false).unwrap(), "west:7233");
        }
        assert_eq!(cluster("https://[::1]:9", true).unwrap(), "[::1]:9");
        for text in [
            "",
            ":7233",
            "west:",
            "west:99999",
            "me@west:1",
            "https://west",
            "a b",
            "ftp://a",
            "7233",
            "west:0",
            "west;east",
            "west:1=a",
        ] {
            assert!(cluster(text, false).is_err(), "{text}");
        }
        let listed = in_file("\u{feff}# sites\r\nwest:1, east:2 # new\r\n\r\n", false);
        assert_eq!(listed.unwrap(), ["west:1", "east:2"]);
        let bound = ["localhost:1", ":2", "3"].map(|text| listener(text).unwrap().to_string());
        assert_eq!(bound, ["127.0.0.1:1", "0.0.0.0:2", "127.0.0.1:3"]);
    }
}
