//! The bytes of every object: a magic number, the format version, a checksum and a gzip stream.

use std::io::{Read, Write};

use bytes::Bytes;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use ring::digest::{Context, Digest, SHA256, SHA256_OUTPUT_LEN};
use tokio::task::yield_now;

use crate::error::{Error, Result};

const MAGIC: &[u8; 8] = b"MRDNBKUP";
const VERSION: u32 = 1;
/// A segment ends with the run that fills it, and no run exceeds the limit of an internal message.
const CONTENT_BYTES_MAX: usize = 256 << 20;
/// Other tasks get the thread after this many bytes, which take about a millisecond.
const CHUNK_BYTES: usize = 64 << 10;

pub(super) async fn seal(name: &str, content: &[u8]) -> Result<Bytes> {
    let failed = |error| Error::Unavailable(format!("cannot compress {name}: {error}"));
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    for chunk in content.chunks(CHUNK_BYTES) {
        encoder.write_all(chunk).map_err(failed)?;
        yield_now().await;
    }
    let body = encoder.finish().map_err(failed)?;
    let version = VERSION.to_be_bytes();
    let checksum = checksum(&version, name, &body);
    Ok([MAGIC, &version[..], checksum.as_ref(), &body]
        .concat()
        .into())
}

/// Returns the content, if the object is the one that was written under this name.
pub(super) async fn open(name: &str, object: &[u8]) -> Result<Bytes> {
    let damaged = |cause: &str| Error::Damaged(format!("the object {name} {cause}"));
    let parts = object.strip_prefix(MAGIC).and_then(|rest| {
        let (version, rest) = rest.split_first_chunk::<4>()?;
        let (stored, body) = rest.split_at_checked(SHA256_OUTPUT_LEN)?;
        Some((version, stored, body))
    });
    let (version, stored, body) =
        parts.ok_or_else(|| damaged("is truncated or altered: it has no valid header"))?;
    // Every version has this checksum, so that damage is not taken for a newer format.
    if checksum(version, name, body).as_ref() != stored {
        return Err(damaged(
            "is truncated or altered: its checksum does not match",
        ));
    }
    let version = u32::from_be_bytes(*version);
    if version != VERSION {
        return Err(Error::Refused(format!(
            "the object {name} has format version {version}, but this release reads only version \
             {VERSION}. Use a newer release of Meridian"
        )));
    }
    let mut decoder = GzDecoder::new(body);
    let mut content = Vec::new();
    while content.len() <= CONTENT_BYTES_MAX {
        let mut chunk = (&mut decoder).take(CHUNK_BYTES as u64);
        match chunk.read_to_end(&mut content) {
            Ok(0) => return Ok(content.into()),
            Ok(_) => yield_now().await,
            Err(error) => return Err(damaged(&format!("cannot be decompressed: {error}"))),
        }
    }
    Err(damaged("is larger than any object that Meridian writes"))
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

    #[tokio::test]
    async fn any_truncation_change_or_renaming_is_detected() {
        let object = seal("a/1.runs", b"content").await.unwrap();
        assert_eq!(open("a/1.runs", &object).await.unwrap(), &b"content"[..]);
        assert!(matches!(
            open("a/2.runs", &object).await,
            Err(Error::Damaged(_))
        ));
        for at in 0..object.len() {
            let mut altered = object.to_vec();
            altered[at] ^= 1;
            for bytes in [&altered[..], &object[..at]] {
                assert!(
                    matches!(open("a/1.runs", bytes).await, Err(Error::Damaged(_))),
                    "{at}"
                );
            }
        }
    }

    #[tokio::test]
    async fn a_newer_version_is_refused_and_not_reported_as_damage() {
        let version = 2_u32.to_be_bytes();
        let object = [
            MAGIC,
            &version[..],
            checksum(&version, "m", b"new").as_ref(),
            b"new",
        ]
        .concat();
        let error = open("m", &object).await.unwrap_err();
        assert!(matches!(&error, Error::Refused(text) if text.contains("format version 2")));
    }
}
