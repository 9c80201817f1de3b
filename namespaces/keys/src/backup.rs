//! Where a namespace is backed up, and for how long.

use std::{fmt, ops::RangeInclusive, time::Duration};

use crate::Data;

/// The key of a [`BackupSetting`]. Only cluster admins may set it.
pub const BACKUP_KEY: &str = "meridian.backup";

/// The retentions that a backup can have.
pub const BACKUP_RETENTION: RangeInclusive<Duration> =
    Duration::from_secs(60)..=Duration::from_secs(3_650 * 86_400);

/// How long a backup keeps its times after its retention was shortened.
pub const SHORTER_RETENTION_AFTER: Duration = Duration::from_secs(86_400);

/// Whether a namespace is backed up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupSetting {
    /// `off`, or no value.
    Off,
    /// The active cluster writes this backup.
    On(Backup),
}

/// A continuous backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// Its directory or bucket.
    pub uri: String,
    /// How far back it can restore.
    pub retention: Duration,
}

/// The value has no URI, or no retention within the range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the backup ({BACKUP_KEY}) must be off, or a retention from 1m to 3650d and a URI, such as \
     `7d s3://backups/orders`"
)]
pub struct InvalidBackup;

impl BackupSetting {
    /// Reads it from a namespace's data.
    pub fn read(data: &Data) -> Result<Self, InvalidBackup> {
        let text = match data.get(BACKUP_KEY).map(String::as_str) {
            None | Some("off") => return Ok(Self::Off),
            Some(text) => text,
        };
        let (retention, uri) = text.split_once(' ').ok_or(InvalidBackup)?;
        let retention = proto_ids::parse_duration(retention).ok_or(InvalidBackup)?;
        if !BACKUP_RETENTION.contains(&retention) || !uri.contains("://") {
            return Err(InvalidBackup);
        }
        Ok(Self::On(Backup {
            uri: uri.to_owned(),
            retention,
        }))
    }

    /// Returns the data of an update that stores it.
    pub fn to_data(&self) -> Data {
        [(BACKUP_KEY.to_owned(), self.to_string())].into()
    }
}

/// The stored form: `off`, or seconds and the URI, as in `604800s s3://backups/orders`.
impl fmt::Display for BackupSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Off => f.write_str("off"),
            Self::On(backup) => write!(f, "{}s {}", backup.retention.as_secs(), backup.uri),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<BackupSetting, InvalidBackup> {
        BackupSetting::read(&[(BACKUP_KEY.to_owned(), text.to_owned())].into())
    }

    #[test]
    fn a_setting_needs_a_retention_in_range_and_a_uri() {
        let on = read("7d file:///my backups").unwrap();
        assert_eq!(on.to_string(), "604800s file:///my backups");
        assert_eq!(BackupSetting::read(&on.to_data()), Ok(on));
        assert_eq!(read("off"), Ok(BackupSetting::Off));
        for invalid in ["", "s3://b", "7d", "7d b", "59s s3://b", "3651d s3://b"] {
            assert_eq!(read(invalid), Err(InvalidBackup), "{invalid}");
        }
    }
}
