//! The section `[backups]`: the storage below which both sites may back up namespaces.

use anyhow::{bail, ensure};
use serde::Deserialize;

use super::{is_plain_path, is_word, kubernetes::is_object_name};

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::pair) struct Backups {
    /// A URI. Each namespace's backup gets its own below it.
    pub storage: String,
    /// The region of an S3 bucket.
    pub region: Option<String>,
    /// Where each host has the keys that encrypt backups.
    pub key_file: Option<String>,
    /// The URL of another S3 service than AWS's. This key and the next three need `[kubernetes]`.
    pub endpoint: Option<String>,
    /// The persistent volume claim of a `file://` storage.
    pub claim: Option<String>,
    /// The secret with the bucket's credentials.
    pub credentials_secret: Option<String>,
    /// The secret with the keys that encrypt backups.
    pub key_secret: Option<String>,
}

impl Backups {
    pub(in crate::pair) fn contains(&self, uri: &str) -> bool {
        let rest = uri.strip_prefix(self.storage.trim_end_matches('/'));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Checks the keys that give pods access to the storage. The chart would refuse the same values,
    /// but only after the operator has begun to install them.
    pub(super) fn check_pod_access(&self, has_kubernetes: bool) -> anyhow::Result<()> {
        let names = [&self.claim, &self.credentials_secret, &self.key_secret];
        let mut names = names.into_iter().flatten();
        if !has_kubernetes {
            ensure!(
                names.next().is_none() && self.endpoint.is_none(),
                "the backups' claim, endpoint and secrets need [kubernetes]"
            );
            return Ok(());
        }
        if let Some(name) = names.find(|name| !is_object_name(name)) {
            bail!("{name:?} is not a valid name of a Kubernetes secret or claim");
        }
        if self.storage.starts_with("file:") {
            ensure!(
                self.claim.is_some(),
                "{} needs a claim of a volume that all pods of both sites share; pass \
                 --backup-claim to `pair init`, or set claim in [backups]",
                self.storage
            );
            ensure!(
                self.credentials_secret.is_none(),
                "only backups in a bucket have credentials"
            );
        } else {
            ensure!(self.claim.is_none(), "only backups on file:// have a claim");
        }
        if let Some(endpoint) = &self.endpoint {
            ensure!(
                self.storage.starts_with("s3:"),
                "only backups on S3 have an endpoint"
            );
            let parts = endpoint.split_once("://");
            ensure!(
                parts.is_some_and(|(scheme, rest)| ["http", "https"].contains(&scheme)
                    && rest.trim_end_matches('/').split([':', '/']).all(is_word)),
                "the backups' endpoint must be http://HOST[:PORT] or https://HOST[:PORT]"
            );
        }
        ensure!(
            self.key_file.is_none(),
            "no pod would have the backups' key file; pass --backup-key-secret to `pair init`, or \
             set key_secret in [backups] instead"
        );
        Ok(())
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
        Backups {
            storage,
            region,
            ..Backups::default()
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
