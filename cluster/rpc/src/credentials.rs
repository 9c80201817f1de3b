//! The token that this cluster shows to others, beside a certificate or instead of one.

use std::{path::PathBuf, sync::Arc, time::Duration};

use cluster_runtime::Sampled;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::{
    Status,
    metadata::{AsciiMetadataKey, AsciiMetadataValue, MetadataMap},
};

use crate::status;

/// A file that was read is not read again for so long.
const READ_EVERY: Duration = Duration::from_secs(1);

/// The token for calls to other clusters; the default is none. Cheap to clone.
#[derive(Clone, Default)]
pub struct ClusterToken(Option<Arc<Inner>>);

struct Inner {
    file: PathBuf,
    header: AsciiMetadataKey,
    is_required: bool,
    read: Mutex<Option<(AsciiMetadataValue, Instant)>>,
    failures: Sampled,
}

impl ClusterToken {
    /// The token that a file holds, whatever it holds at the time of a call. Where it is required, calls without one fail.
    pub fn from_file(file: PathBuf, header: AsciiMetadataKey, is_required: bool) -> Self {
        Self(Some(Arc::new(Inner {
            file,
            header,
            is_required,
            read: Mutex::default(),
            failures: Sampled::default(),
        })))
    }

    /// The headers that show it. An error when one is required and there is none.
    pub fn headers(&self) -> Result<MetadataMap, Status> {
        let mut headers = MetadataMap::new();
        let Some(inner) = &self.0 else {
            return Ok(headers);
        };
        match inner.token() {
            Some(token) => {
                headers.insert(inner.header.clone(), token);
            }
            None if inner.is_required => {
                return Err(status::unavailable(
                    "a token is required for calls to other clusters, but the token file cannot be read; see the server log",
                ));
            }
            None => {}
        }
        Ok(headers)
    }
}

impl Inner {
    /// The newest that could be read.
    fn token(&self) -> Option<AsciiMetadataValue> {
        let mut read = self.read.lock();
        if let Some((token, at)) = &*read
            && at.elapsed() < READ_EVERY
        {
            return Some(token.clone());
        }
        let text = std::fs::read_to_string(&self.file).map_err(|error| error.to_string());
        let token = text.and_then(|text| match text.trim() {
            "" => Err("the file is empty".to_owned()),
            token => {
                let value = AsciiMetadataValue::try_from(format!("Bearer {token}"));
                value.map_err(|_| "the file does not contain a valid token".to_owned())
            }
        });
        match token {
            Ok(mut token) => {
                token.set_sensitive(true);
                *read = Some((token, Instant::now()));
            }
            // A file that is being replaced may be empty for a moment.
            Err(why) => self.failures.say(|unsaid| {
                tracing::warn!(file = %self.file.display(), why, unsaid, "cannot read the token for calls to other clusters");
            }),
        }
        read.as_ref().map(|(token, _)| token.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_token_is_the_one_in_the_file_now() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("token");
        let header = AsciiMetadataKey::from_static("authorization");
        let token =
            |is_required| ClusterToken::from_file(file.clone(), header.clone(), is_required);
        let shown = |token: &ClusterToken| {
            let headers = token.headers()?;
            let value = headers.get("authorization");
            Ok::<_, Status>(value.map(|v| v.to_str().expect("text").to_owned()))
        };
        assert_eq!(shown(&token(false)).expect("none"), None);
        assert!(shown(&token(true)).is_err());
        let token = token(true);
        for (text, expected) in [
            ("one\n", "Bearer one"),
            ("two", "Bearer two"),
            ("", "Bearer two"),
        ] {
            std::fs::write(&file, text).expect("write");
            tokio::time::advance(READ_EVERY).await;
            assert_eq!(shown(&token).expect("a token").as_deref(), Some(expected));
        }
    }
}
