//! The section `[backups]`: the storage below which both sites may back up namespaces.

use anyhow::{bail, ensure};
use serde::Deserialize;

use super::{is_plain_path, is_word};

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::pair) struct Backups {
    /// A URI. Each namespace's backup gets its own below it.
    pub storage: String,
    /// The region of an S3 bucket.
    pub region: Option<String>,
    /// Where each host has the keys that encrypt backups.
    pub key_file: Option<String>,
}

impl Backups {
    pub(in crate::pair) fn contains(&self, uri: &str) -> bool {
        let rest = uri.strip_prefix(self.storage.trim_end_matches('/'));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Returns the entry of `archival.history.provider` as YAML, or why the section is invalid.
    pub(in crate::pair) fn provider(&self) -> anyhow::Result<String> {
        let (scheme, path) = match self.storage.strip_prefix("file:///") {
            Some(path) => ("file", path),
            None => (self.storage.split_once("://"))
                .filter(|(scheme, _)| *scheme != "file")
                .unwrap_or_default(),
        };
        let is_plain = |part: &str| is_word(part) && part != "." && part != "..";
        ensure!(
            ["file", "s3", "gs"].contains(&scheme)
                && path.trim_end_matches('/').split('/').all(is_plain),
            "the backup storage must be file:///PATH, s3://BUCKET[/PATH] or gs://BUCKET[/PATH], with \
             only letters, digits, dots, dashes and underscores between the slashes"
        );
        ensure!(
            self.key_file.as_deref().is_none_or(is_plain_path),
            "the backups' key file needs an absolute path, with only letters, digits, dots, dashes \
             and underscores between the slashes"
        );
        Ok(match (scheme, &self.region) {
            ("s3", Some(region)) if is_word(region) => {
                format!("s3store: {{ region: \"{region}\" }}")
            }
            ("s3", _) => bail!("backups on S3 need the bucket's region, such as eu-west-1"),
            (_, Some(_)) => bail!("only backups on S3 have a region"),
            ("gs", None) => "gstorage: {}".to_owned(),
            (_, None) => "filestore: {}".to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn provider(storage: &str, region: Option<&str>) -> anyhow::Result<String> {
        let (storage, region) = (storage.to_owned(), region.map(str::to_owned));
        let key_file = None;
        Backups {
            storage,
            region,
            key_file,
        }
        .provider()
    }

    #[test]
    fn the_scheme_selects_the_provider() {
        let s3 = provider("s3://backups/", Some("eu-west-1")).unwrap();
        assert_eq!(s3, r#"s3store: { region: "eu-west-1" }"#);
        assert_eq!(provider("gs://a/b", None).unwrap(), "gstorage: {}");
        assert_eq!(provider("file:///mnt/b", None).unwrap(), "filestore: {}");
    }

    #[test]
    fn a_storage_that_a_server_or_yaml_would_misread_is_rejected() {
        for storage in [
            "",
            "/mnt",
            "file://mnt",
            "file:///",
            "file:///a/../b",
            "gs://",
            "gs://a//b",
            "gs://${HOME}",
            "gs://a\"",
            "ftp://a",
            "s3://without-region",
        ] {
            assert!(provider(storage, None).is_err(), "{storage}");
        }
        assert!(provider("gs://a", Some("eu")).is_err());
        assert!(provider("s3://a", Some("e\"u")).is_err());
    }
}
