//! A directory, or the keys with one prefix in a bucket.

use std::{collections::BTreeSet, fs, io::Read, path::Path, sync::Arc};

use bytes::Bytes;

use crate::{
    error::{ArchiveError, Result},
    storage::{Directory, LISTING_MAX, Listing, ObjectStore, too_large},
};

#[derive(Clone)]
pub(super) enum Place {
    Directory(Directory),
    Bucket {
        store: Arc<dyn ObjectStore>,
        bucket: String,
        prefix: String,
    },
}

impl Place {
    /// Returns false if the object exists.
    pub async fn create(&self, name: &str, data: Bytes) -> Result<bool> {
        match self {
            Self::Directory(files) => {
                let file = files.append(None, data).await?;
                files.publish_new(file, name).await
            }
            Self::Bucket { store, bucket, .. } => {
                match store.create(bucket, &self.key(name), data).await {
                    // A policy against replacing objects can apply before the condition.
                    Err(ArchiveError::Forbidden(_)) if self.exists(name).await? => Ok(false),
                    result => result,
                }
            }
        }
    }

    pub async fn put(&self, name: &str, data: Bytes) -> Result<()> {
        match self {
            Self::Directory(files) => files.publish(files.append(None, data).await?, name).await,
            Self::Bucket { store, bucket, .. } => store.put(bucket, &self.key(name), data).await,
        }
    }

    pub async fn get(&self, name: &str, bytes_max: usize) -> Result<Option<Bytes>> {
        let files = match self {
            Self::Directory(files) => files,
            Self::Bucket { store, bucket, .. } => {
                return store.get_at_most(bucket, &self.key(name), bytes_max).await;
            }
        };
        let read = move |path: &Path| {
            let file = fs::File::open(path)?;
            let length = file.metadata()?.len();
            if (bytes_max as u64) < length {
                return Ok(None);
            }
            let mut data = Vec::with_capacity(length as usize);
            file.take(length).read_to_end(&mut data)?;
            Ok(Some(Bytes::from(data)))
        };
        let found = files.if_exists(name, read).await?;
        (found.map(|data| data.ok_or_else(|| too_large(name)))).transpose()
    }

    pub async fn exists(&self, name: &str) -> Result<bool> {
        let page = self.page(name, None).await?;
        Ok(page.names.iter().any(|found| found == name))
    }

    pub async fn delete(&self, name: &str) -> Result<()> {
        match self {
            Self::Directory(files) => {
                let removed = files.if_exists(name, |path| fs::remove_file(path));
                removed.await.map(drop)
            }
            Self::Bucket { store, bucket, .. } => store.delete(bucket, &self.key(name)).await,
        }
    }

    /// Lists in ascending order.
    pub async fn page(&self, prefix: &str, after: Option<&str>) -> Result<Listing> {
        let (store, bucket, root) = match self {
            Self::Directory(files) => return page_of_files(files, prefix, after).await,
            Self::Bucket {
                store,
                bucket,
                prefix,
            } => (store, bucket, prefix),
        };
        let (prefix, after) = (self.key(prefix), after.map(|name| self.key(name)));
        let listing = store.list(bucket, &prefix, after.as_deref()).await?;
        let names = (listing.names.iter()).filter_map(|key| key.strip_prefix(root));
        Ok(Listing {
            names: names.map(str::to_owned).collect(),
            is_truncated: listing.is_truncated,
        })
    }

    pub async fn folders(&self, limit: usize) -> Result<Vec<String>> {
        let mut folders = BTreeSet::new();
        if let Self::Directory(files) = self {
            let read = |path: &Path| {
                let entries = fs::read_dir(path)?.flatten();
                let folders = entries.filter(|entry| entry.path().is_dir());
                Ok(Vec::from_iter(
                    folders.map(|entry| entry.file_name().display().to_string()),
                ))
            };
            folders.extend(files.if_exists("", read).await?.unwrap_or_default());
            return Ok(folders.into_iter().take(limit).collect());
        }
        let mut after = None;
        while folders.len() < limit {
            let mut page = self.page("", after.as_deref()).await?;
            let found = page.names.iter().filter_map(|name| name.split_once('/'));
            folders.extend(found.map(|(folder, _)| folder.to_owned()));
            let Some(last) = page.names.pop().filter(|_| page.is_truncated) else {
                break;
            };
            // This skips the rest of the last folder.
            let end = (last.split_once('/')).map(|(folder, _)| format!("{folder}/{}", char::MAX));
            after = Some(end.unwrap_or(last));
        }
        let named = folders.into_iter().filter(|folder| !folder.is_empty());
        Ok(named.take(limit).collect())
    }

    pub async fn keeps_versions(&self, name: &str) -> Result<Option<bool>> {
        match self {
            Self::Directory(_) => Ok(Some(false)),
            Self::Bucket { store, bucket, .. } => {
                store.keeps_versions(bucket, &self.key(name)).await
            }
        }
    }

    fn key(&self, name: &str) -> String {
        match self {
            Self::Directory(_) => name.to_owned(),
            Self::Bucket { prefix, .. } => format!("{prefix}{name}"),
        }
    }
}

async fn page_of_files(files: &Directory, prefix: &str, after: Option<&str>) -> Result<Listing> {
    let folder = &prefix[..prefix.rfind('/').map_or(0, |at| at + 1)];
    let (parent, prefix) = (folder.to_owned(), prefix.to_owned());
    let after = after.map(str::to_owned);
    let list = move |path: &Path| {
        let (mut names, mut is_truncated) = (BTreeSet::new(), false);
        for entry in fs::read_dir(path)? {
            let name = format!("{parent}{}", entry?.file_name().display());
            if name.starts_with(&prefix) && after.as_ref() < Some(&name) {
                names.insert(name);
            }
            if LISTING_MAX < names.len() {
                names.pop_last();
                is_truncated = true;
            }
        }
        Ok(Listing {
            names: names.into_iter().collect(),
            is_truncated,
        })
    };
    Ok(files.if_exists(folder, list).await?.unwrap_or_default())
}
