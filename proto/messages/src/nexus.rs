//! The request ids of Nexus operations. The UUID version records whether the operation's callback
//! token must be signed: 8 if so, and 4 for operations of Temporal and of releases before 0.3.0.
//!
//! The request id carries this because it names the operation in its token, and because it
//! survives replication and resets.

/// The position of the version digit in a UUID.
const VERSION_AT: usize = 14;

/// Turns a UUID into the request id of an operation whose callback token must be signed.
pub fn require_signature(uuid: &str) -> String {
    let marked = |(at, digit)| if at == VERSION_AT { '8' } else { digit };
    uuid.char_indices().map(marked).collect()
}

/// Whether the operation with this request id requires a signed callback token.
pub fn requires_signature(request_id: &str) -> bool {
    request_id.as_bytes().get(VERSION_AT) == Some(&b'8')
}
