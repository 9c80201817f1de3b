//! The identity provider of a drill: a key set that frontends read, and a token for each cluster, as files that are replaced
//! while processes use them.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::anyhow;
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

use super::certificates::{CLIENTS, place};

/// Servers look at these files once a second.
const READ_WITHIN: Duration = Duration::from_millis(2_500);

/// The key in use, and the files.
pub(crate) struct Tokens {
    dir: PathBuf,
    clusters: Vec<String>,
    key: Key,
}

struct Key(Ed25519KeyPair);

impl Tokens {
    /// Makes a key and writes all files.
    pub(super) fn new(dir: &Path, clusters: &[String]) -> anyhow::Result<Self> {
        let made = Self {
            dir: dir.to_owned(),
            clusters: clusters.to_vec(),
            key: Key::new()?,
        };
        made.publish(&[&made.key])?;
        made.hand_out()?;
        Ok(made)
    }

    /// `global.authorization` of a cluster. The drill's own clients are administrators by their certificate.
    pub(super) fn configuration(&self, cluster: &str) -> Value {
        json!({
            "authorizer": "default",
            "claimMapper": "default",
            "jwtKeyProvider": {
                "keySourceURIs": [format!("file://{}", self.dir.join("keys.json").display())],
                "refreshInterval": "1s",
            },
            "certificates": [{ "name": CLIENTS, "permissions": ["temporal-system:admin"] }],
            "remoteClusterAuth": { "tokenFile": self.dir.join(cluster), "require": true },
        })
    }

    /// A token with one permission, signed by the key in use.
    pub(crate) fn sign(&self, subject: &str, permission: &str) -> String {
        let header = json!({ "alg": "EdDSA", "kid": self.key.public() });
        let claims = json!({ "sub": subject, "permissions": [permission] });
        let signed = [header, claims]
            .map(|part| BASE64.encode(part.to_string()))
            .join(".");
        format!(
            "{signed}.{}",
            BASE64.encode(self.key.0.sign(signed.as_bytes()))
        )
    }

    /// In the order that operators use: a new key beside the old one, new tokens, then the old key goes.
    pub(crate) async fn rotate(&mut self) -> anyhow::Result<()> {
        let old = std::mem::replace(&mut self.key, Key::new()?);
        self.publish(&[&old, &self.key])?;
        tokio::time::sleep(READ_WITHIN).await;
        self.hand_out()?;
        tokio::time::sleep(READ_WITHIN).await;
        self.publish(&[&self.key])?;
        tokio::time::sleep(READ_WITHIN).await;
        Ok(())
    }

    fn publish(&self, keys: &[&Key]) -> anyhow::Result<()> {
        let keys = keys.iter().map(|key| key.public());
        let keys: Value = keys
            .map(|x| json!({ "kty": "OKP", "crv": "Ed25519", "kid": x, "x": x }))
            .collect();
        place(
            &self.dir.join("keys.json"),
            &json!({ "keys": keys }).to_string(),
        )
    }

    fn hand_out(&self) -> anyhow::Result<()> {
        let mut clusters = self.clusters.iter();
        clusters.try_for_each(|name| {
            place(
                &self.dir.join(name),
                &self.sign(name, &format!("{name}:replicate")),
            )
        })
    }
}

impl Key {
    fn new() -> anyhow::Result<Self> {
        let pair = Ed25519KeyPair::from_seed_unchecked(&rand::random::<[u8; 32]>());
        pair.map(Self)
            .map_err(|refused| anyhow!("cannot generate a key: {refused}"))
    }

    /// The public half, which is its id, too.
    fn public(&self) -> String {
        BASE64.encode(self.0.public_key())
    }
}
