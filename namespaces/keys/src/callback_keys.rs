//! Which of a namespace's secret callback keys signs, and which are no longer accepted.
//!
//! The value has only the keys' public ids. The keys themselves are stored outside the data.

use std::collections::BTreeSet;

use crate::Data;

/// The key of a [`KeyRequest`], which the server completes to [`KeyRoles`]. Only cluster admins may
/// set it.
pub const CALLBACK_KEYS_KEY: &str = "meridian.callbackKeys";

/// What an operator asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyRequest {
    /// `rotate`: sign with a new key, and still accept the others.
    Rotate,
    /// `retire`: accept only the key that signs.
    Retire,
}

/// The stored value: `sign=ID`, followed by `,retired=ID` for each retired key.
///
/// It lists the retired keys, not the valid ones. If both clusters rotate during a partition, one
/// value wins the merge, and the other cluster's new key stays valid for the tokens that it signed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRoles {
    /// `None` before the first request.
    pub signing: Option<String>,
    /// The keys whose signatures are rejected.
    pub retired: BTreeSet<String>,
}

impl KeyRequest {
    /// Reads it from a namespace's data after an update.
    pub fn read(data: &Data) -> Option<Self> {
        let text = data.get(CALLBACK_KEYS_KEY)?;
        let all = [Self::Rotate, Self::Retire];
        all.into_iter().find(|request| request.name() == text)
    }

    /// Returns the data of an update that requests it.
    pub fn to_data(self) -> Data {
        [(CALLBACK_KEYS_KEY.to_owned(), self.name().to_owned())].into()
    }

    fn name(self) -> &'static str {
        match self {
            Self::Rotate => "rotate",
            Self::Retire => "retire",
        }
    }
}

impl KeyRoles {
    /// Reads them from a namespace's data. Parts that this release does not know are ignored.
    pub fn read(data: &Data) -> Self {
        let mut roles = Self::default();
        let parts = data.get(CALLBACK_KEYS_KEY).into_iter();
        for part in parts.flat_map(|text| text.split(',')) {
            match part.split_once('=') {
                Some(("sign", id)) => roles.signing = Some(id.to_owned()),
                Some(("retired", id)) => drop(roles.retired.insert(id.to_owned())),
                _ => {}
            }
        }
        roles
    }

    /// Returns the data that stores them.
    pub fn to_data(&self) -> Data {
        let signing = self.signing.iter().map(|id| format!("sign={id}"));
        let retired = self.retired.iter().map(|id| format!("retired={id}"));
        let value = Vec::from_iter(signing.chain(retired)).join(",");
        [(CALLBACK_KEYS_KEY.to_owned(), value)].into()
    }
}
