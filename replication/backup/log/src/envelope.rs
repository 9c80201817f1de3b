//! The bytes of every object: a magic number, the format version, a checksum, and a gzip stream
//! that may be encrypted.

use std::{
    borrow::Cow,
    io::{Cursor, Read, Write},
};

use bytes::Bytes;
use cluster_archive::ArchiveError;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use ring::digest::{Context, Digest, SHA256, SHA256_OUTPUT_LEN};
use tokio::task::yield_now;

use crate::{
    Result,
    keys::{Key, KeyFile},
};

const MAGIC: &[u8; 8] = b"MRDNBKUP";
const PLAIN: u32 = 1;
/// Release 0.6.0 refuses it as a newer format.
const ENCRYPTED: u32 = 2;
/// Other tasks get the thread after this many bytes, which take about a millisecond.
const CHUNK_BYTES: usize = 64 << 10;

/// The content of an object whose checksum is right.
pub(crate) struct ContentReader<'a> {
    name: &'a str,
    decoder: GzDecoder<Cursor<Cow<'a, [u8]>>>,
    bytes_left: usize,
}

pub(crate) async fn seal(name: &str, content: &[u8], key: Option<&Key>) -> Result<Bytes> {
    let failed = |error| ArchiveError::Unavailable(format!("cannot compress {name}: {error}"));
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    for chunk in content.chunks(CHUNK_BYTES) {
        encoder.write_all(chunk).map_err(failed)?;
        yield_now().await;
    }
    let body = encoder.finish().map_err(failed)?;
    Ok(match key {
        Some(key) => wrap(name, ENCRYPTED, &key.encrypt(name, body)?),
        None => wrap(name, PLAIN, &body),
    })
}

/// Returns an object without content, which makes release 0.6.0 ask for a newer release.
pub(crate) fn barrier(name: &str) -> Bytes {
    wrap(name, ENCRYPTED, &[])
}

/// Returns the content and the key that has encrypted it, if the object is the one that was written under this name.
pub(crate) async fn open(
    name: &str,
    object: &[u8],
    keys: &KeyFile,
    content_bytes_max: usize,
) -> Result<(Bytes, Option<Key>)> {
    let (mut reader, key) = read(name, object, keys, content_bytes_max).await?;
    let mut content = Vec::new();
    while reader.append_chunk(&mut content).await? {}
    Ok((content.into(), key))
}

/// Like [`open`], but leaves the content compressed until it is read.
pub(crate) async fn read<'a>(
    name: &'a str,
    object: &'a [u8],
    keys: &KeyFile,
    content_bytes_max: usize,
) -> Result<(ContentReader<'a>, Option<Key>)> {
    let damaged = |cause: &str| damaged(name, cause);
    let parts = object.strip_prefix(MAGIC).and_then(|rest| {
        let (version, rest) = rest.split_first_chunk::<4>()?;
        let (stored, body) = rest.split_at_checked(SHA256_OUTPUT_LEN)?;
        Some((version, stored, body))
    });
    let (version, stored, body) =
        parts.ok_or_else(|| damaged("is truncated or altered: it has no valid header"))?;
    // Every version has this checksum, so that damage is not taken for a newer format or a wrong key.
    if checksum(version, name, body).as_ref() != stored {
        return Err(damaged(
            "is truncated or altered: its checksum does not match",
        ));
    }
    let (compressed, key) = match u32::from_be_bytes(*version) {
        PLAIN => (Cow::Borrowed(body), None),
        ENCRYPTED => {
            let (decrypted, key) = keys.decrypt(name, body).await?;
            (Cow::Owned(decrypted), Some(key))
        }
        version => {
            return Err(ArchiveError::Invalid(format!(
                "the object {name} has format version {version}, but this release reads only \
                 versions up to {ENCRYPTED}. Use a newer release of Meridian"
            )));
        }
    };
    let reader = ContentReader {
        name,
        decoder: GzDecoder::new(Cursor::new(compressed)),
        bytes_left: content_bytes_max,
    };
    Ok((reader, key))
}

impl ContentReader<'_> {
    /// Appends the next bytes to `content`. Returns false at the end.
    pub async fn append_chunk(&mut self, content: &mut Vec<u8>) -> Result<bool> {
        let read = (&mut self.decoder)
            .take(CHUNK_BYTES as u64)
            .read_to_end(content)
            .map_err(|error| damaged(self.name, &format!("cannot be decompressed: {error}")))?;
        self.bytes_left = (self.bytes_left.checked_sub(read))
            .ok_or_else(|| damaged(self.name, "is larger than any that Meridian writes"))?;
        yield_now().await;
        Ok(0 < read)
    }
}

fn damaged(name: &str, cause: &str) -> ArchiveError {
    ArchiveError::Damaged(format!("the object {name} {cause}"))
}

fn wrap(name: &str, version: u32, body: &[u8]) -> Bytes {
    let version = version.to_be_bytes();
    let checksum = checksum(&version, name, body);
    [MAGIC, &version[..], checksum.as_ref(), body]
        .concat()
        .into()
}

/// It covers the name, so that an object cannot take the place of another one.
fn checksum(version: &[u8], name: &str, body: &[u8]) -> Digest {
    let mut context = Context::new(&SHA256);
    for part in [version, name.as_bytes(), &[0], body] {
        context.update(part);
    }
    context.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn opened(name: &str, object: &[u8]) -> Result<Bytes> {
        Ok(open(name, object, &KeyFile::new("", || None), 100).await?.0)
    }

    #[tokio::test]
    async fn any_truncation_change_or_renaming_is_detected() {
        let object = seal("a/1.runs", b"content", None).await.unwrap();
        assert_eq!(opened("a/1.runs", &object).await.unwrap(), &b"content"[..]);
        let renamed = opened("a/2.runs", &object).await;
        assert!(matches!(renamed, Err(ArchiveError::Damaged(_))));
        for at in 0..object.len() {
            let mut altered = object.to_vec();
            altered[at] ^= 1;
            for bytes in [&altered[..], &object[..at]] {
                let result = opened("a/1.runs", bytes).await;
                assert!(matches!(result, Err(ArchiveError::Damaged(_))), "{at}");
            }
        }
    }

    #[tokio::test]
    async fn a_newer_version_is_refused_and_not_reported_as_damage() {
        let error = opened("m", &wrap("m", 3, b"new")).await.unwrap_err();
        assert!(matches!(&error, ArchiveError::Invalid(text) if text.contains("format version 3")));
    }

    #[tokio::test]
    async fn an_encrypted_object_needs_its_key_and_survives_a_rotation() {
        let (old, new) = ("A".repeat(43) + "=", "B".repeat(42) + "A=");
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_owned();
        let keys = KeyFile::new("--key-file", move || Some(path.clone()));
        std::fs::write(&file, &old).unwrap();
        let key = keys.current().await.unwrap().unwrap();
        let object = seal("m", b"secret", Some(&key)).await.unwrap();

        std::fs::write(&file, format!("{new}\n{old}\n")).unwrap();
        assert_eq!(open("m", &object, &keys, 100).await.unwrap().0, "secret");
        let renamed = wrap("n", ENCRYPTED, &object[44..]);
        let forged = open("n", &renamed, &keys, 100).await;
        assert!(matches!(forged, Err(ArchiveError::Damaged(_))));

        std::fs::write(&file, &new).unwrap();
        let wrong = open("m", &object, &keys, 100).await.map(|opened| opened.0);
        for error in [wrong, opened("m", &object).await] {
            assert!(matches!(error, Err(ArchiveError::Invalid(text)) if text.contains(&key.id())));
        }
    }
}
