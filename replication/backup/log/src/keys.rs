//! Encrypts objects with the keys in a file.
//!
//! Each object gets a key of its own, derived with HKDF-SHA256 from a random salt, so the nonce of
//! AES-256-GCM can be constant. The file is read for each object, so a rotation needs no restart.

use std::{path::PathBuf, sync::Arc};

use base64::{Engine, prelude::BASE64_STANDARD};
use cluster_archive::ArchiveError;
use ring::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hkdf::{HKDF_SHA256, Salt},
    hmac,
    rand::{SecureRandom, SystemRandom},
};

use crate::Result;

const KEY_BYTES: usize = 32;
const ID_BYTES: usize = 8;
const SALT_BYTES: usize = 32;

/// A file with one key on each line. The first key encrypts, and all decrypt. Cheap to clone.
#[derive(Clone)]
pub struct KeyFile {
    path: Arc<dyn Fn() -> Option<PathBuf> + Send + Sync>,
    /// The setting or flag that names the file.
    option: &'static str,
}

pub(crate) struct Key([u8; KEY_BYTES]);

impl KeyFile {
    /// `path` is called for each use, and returns `None` if objects are not encrypted. Errors refer
    /// the operator to `option`.
    pub fn new(
        option: &'static str,
        path: impl Fn() -> Option<PathBuf> + Send + Sync + 'static,
    ) -> Self {
        Self {
            path: Arc::new(path),
            option,
        }
    }

    /// Returns the id of the key that encrypts now.
    pub async fn current_id(&self) -> Result<Option<String>> {
        Ok(self.current().await?.as_ref().map(Key::id))
    }

    pub(crate) async fn current(&self) -> Result<Option<Key>> {
        Ok(self.read().await?.into_iter().next())
    }

    /// Returns the key with this id. `subject` says what needs it.
    pub(crate) async fn find(&self, id: &str, subject: &str) -> Result<Key> {
        let key = self.read().await?.into_iter().find(|key| key.id() == id);
        key.ok_or_else(|| {
            let option = self.option;
            let cause = match (self.path)() {
                None => format!("{option} is not set"),
                Some(path) => format!("{} ({option}) does not have that key", path.display()),
            };
            ArchiveError::Invalid(format!(
                "{subject} is encrypted with the key {id}, but {cause}"
            ))
        })
    }

    /// Reverses [`Key::encrypt`], and returns the key too.
    pub(crate) async fn decrypt(&self, name: &str, body: &[u8]) -> Result<(Vec<u8>, Key)> {
        let forged = || ArchiveError::Damaged(format!("the object {name} fails authentication"));
        let (id, rest) = body.split_at_checked(ID_BYTES).ok_or_else(forged)?;
        let (salt, ciphertext) = rest.split_at_checked(SALT_BYTES).ok_or_else(forged)?;
        let key = self.find(&hex(id), &format!("the object {name}")).await?;
        let mut data = ciphertext.to_vec();
        let opened = (key.derive(salt)?).open_in_place(nonce(), Aad::from(name), &mut data);
        let length = opened.map_err(|_| forged())?.len();
        data.truncate(length);
        Ok((data, key))
    }

    async fn read(&self) -> Result<Vec<Key>> {
        let Some(path) = (self.path)() else {
            return Ok(Vec::new());
        };
        let unusable = |cause: String| {
            ArchiveError::Invalid(format!(
                "cannot use the key file {} ({}): {cause}",
                path.display(),
                self.option
            ))
        };
        let text = tokio::fs::read_to_string(&path).await;
        parse(&text.map_err(|error| unusable(error.to_string()))?).map_err(unusable)
    }
}

impl Key {
    /// Returns the key's id, the salt and the ciphertext. The object's name is authenticated too.
    pub(crate) fn encrypt(&self, name: &str, mut data: Vec<u8>) -> Result<Vec<u8>> {
        let mut salt = [0; SALT_BYTES];
        SystemRandom::new().fill(&mut salt).map_err(failed)?;
        let key = self.derive(&salt)?;
        (key.seal_in_place_append_tag(nonce(), Aad::from(name), &mut data)).map_err(failed)?;
        Ok([&self.tag().as_ref()[..ID_BYTES], &salt, &data].concat())
    }

    pub(crate) fn id(&self) -> String {
        hex(&self.tag().as_ref()[..ID_BYTES])
    }

    fn tag(&self) -> hmac::Tag {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.0);
        hmac::sign(&key, b"meridian backup key id")
    }

    fn derive(&self, salt: &[u8]) -> Result<LessSafeKey> {
        let secret = Salt::new(HKDF_SHA256, salt).extract(&self.0);
        let key = secret.expand(&[b"meridian backup object"], &AES_256_GCM);
        Ok(LessSafeKey::new(UnboundKey::from(key.map_err(failed)?)))
    }
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

fn failed(_: ring::error::Unspecified) -> ArchiveError {
    ArchiveError::Unavailable("cannot encrypt an object".to_owned())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// An error never quotes a line, because it may be most of a key.
fn parse(text: &str) -> std::result::Result<Vec<Key>, String> {
    const REMEDY: &str = "`openssl rand -base64 32` prints a key";
    let mut keys = Vec::new();
    for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let line = line.split('#').next().unwrap_or_default().trim();
        if line.is_empty() {
            continue;
        }
        let bytes = BASE64_STANDARD.decode(line).ok();
        let key = bytes.and_then(|bytes| bytes.try_into().ok()).map(Key);
        keys.push(key.ok_or(format!("line {number} is not 32 bytes in base64; {REMEDY}"))?);
    }
    if keys.is_empty() {
        return Err(format!("it has no key; {REMEDY}"));
    }
    Ok(keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_may_have_comments_but_no_malformed_key() {
        let key = BASE64_STANDARD.encode([7; KEY_BYTES]);
        let edited = format!("\u{feff}# 2027\r\n {key} # new\r\n\r\n{key}");
        assert_eq!(parse(&edited).map(|keys| keys.len()), Ok(2));
        for text in ["", "# none", &key[4..], &format!("{key}\npassword")] {
            let error = parse(text).err().unwrap();
            assert!(!error.contains(&key[4..]) && !error.contains("password"));
        }
    }
}
