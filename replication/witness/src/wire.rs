//! The messages of etcd's v3 API, reduced to the fields that Meridian uses.

use bytes::Bytes;
use prost::{Message, Oneof};

pub(crate) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(crate) const TXN: &str = "/etcdserverpb.KV/Txn";
pub(crate) const STATUS: &str = "/etcdserverpb.Maintenance/Status";
pub(crate) const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";

const TARGET_CREATE_REVISION: i32 = 1;
const TARGET_VALUE: i32 = 3;

#[derive(Clone, Message)]
pub(crate) struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// Exclusive. Empty selects only `key`.
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    /// The member responds from its own copy, without a quorum.
    #[prost(bool, tag = "7")]
    pub serializable: bool,
}

#[derive(Clone, Message)]
pub(crate) struct Header {
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    /// 0 from `meridian witness`.
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}

#[derive(Clone, Message)]
pub(crate) struct StatusResponse {
    #[prost(uint64, tag = "5")]
    pub raft_index: u64,
}

#[derive(Clone, Message)]
pub(crate) struct RangeResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
}

#[derive(Clone, Message)]
pub(crate) struct KeyValue {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(bytes = "bytes", tag = "5")]
    pub value: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    pub compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub success: Vec<Operation>,
}

#[derive(Clone, Message)]
pub(crate) struct TxnResponse {
    #[prost(bool, tag = "2")]
    pub succeeded: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Compare {
    /// 0 means equal.
    #[prost(int32, tag = "1")]
    pub result: i32,
    #[prost(int32, tag = "2")]
    pub target: i32,
    #[prost(string, tag = "3")]
    pub key: String,
    #[prost(oneof = "Expected", tags = "5, 7")]
    pub expected: Option<Expected>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Expected {
    /// 0 means that the key does not exist.
    #[prost(int64, tag = "5")]
    CreateRevision(i64),
    #[prost(bytes = "bytes", tag = "7")]
    Value(Bytes),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Operation {
    #[prost(message, optional, tag = "2")]
    pub put: Option<Put>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Put {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

#[derive(Clone, Message)]
pub(crate) struct AuthenticateRequest {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub password: String,
}

#[derive(Clone, Message)]
pub(crate) struct AuthenticateResponse {
    #[prost(string, tag = "2")]
    pub token: String,
}

impl RangeRequest {
    /// Selects the keys that start with `prefix`, as `etcdctl get --prefix` does.
    pub fn prefix(prefix: &[u8]) -> Self {
        let mut range_end = prefix.to_vec();
        if let Some(last) = range_end.last_mut() {
            *last = last.saturating_add(1);
        }
        let key = prefix.to_vec();
        Self {
            key,
            range_end,
            serializable: false,
        }
    }
}

impl TxnRequest {
    pub fn compare_and_set(expected: Option<Bytes>, put: Put) -> Self {
        let (target, expected) = match expected {
            Some(value) => (TARGET_VALUE, Expected::Value(value)),
            None => (TARGET_CREATE_REVISION, Expected::CreateRevision(0)),
        };
        Self {
            compare: vec![Compare {
                result: 0,
                target,
                key: put.key.clone(),
                expected: Some(expected),
            }],
            success: vec![Operation { put: Some(put) }],
        }
    }

    /// The inverse of [`Self::compare_and_set`]. Returns `None` for any other transaction.
    pub fn as_compare_and_set(&self) -> Option<(Option<Bytes>, Put)> {
        let put = self.success.first()?.put.clone()?;
        let expected = match self.compare.first()?.expected.clone()? {
            Expected::Value(value) => Some(value),
            Expected::CreateRevision(_) => None,
        };
        (*self == Self::compare_and_set(expected.clone(), put.clone())).then_some((expected, put))
    }
}
