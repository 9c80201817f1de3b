//! The encoding of headers in a frame.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, header::CONTENT_TYPE};
use tonic::{Code, Status};

/// As much as a listener accepts for an ordinary call.
const BYTES_MAX: usize = 64 << 10;

/// Omits the headers that describe the transport of one hop.
pub(super) fn encode(headers: &HeaderMap) -> Bytes {
    let mut encoded = Vec::new();
    for (name, value) in headers {
        if name != CONTENT_TYPE && !name.as_str().ends_with("-encoding") {
            for part in [name.as_str().as_bytes(), b":", value.as_bytes(), b"\n"] {
                encoded.extend_from_slice(part);
            }
        }
    }
    encoded.into()
}

pub(super) fn decode(encoded: &[u8]) -> Result<HeaderMap, Status> {
    let malformed = || Status::invalid_argument("a multiplexed call has invalid headers");
    if BYTES_MAX < encoded.len() {
        return Err(malformed());
    }
    let mut headers = HeaderMap::default();
    let lines = encoded.split(|byte| *byte == b'\n');
    for line in lines.filter(|line| !line.is_empty()) {
        let colon = line.iter().position(|byte| *byte == b':');
        let (name, value) = line.split_at(colon.ok_or_else(malformed)?);
        let name = HeaderName::from_bytes(name).map_err(|_| malformed())?;
        let value = HeaderValue::from_bytes(&value[1..]).map_err(|_| malformed())?;
        headers.try_append(name, value).map_err(|_| malformed())?;
    }
    Ok(headers)
}

/// Decodes the headers of a call's last frame, and returns their status if the call failed.
pub(super) fn decode_result(encoded: &[u8]) -> Result<HeaderMap, Status> {
    let headers = decode(encoded)?;
    match Status::from_header_map(&headers) {
        Some(status) if status.code() != Code::Ok => Err(status),
        _ => Ok(headers),
    }
}

pub(super) fn of_status(status: &Status) -> HeaderMap {
    let mut headers = HeaderMap::default();
    if status.add_header(&mut headers).is_err() {
        headers.insert(Status::GRPC_STATUS, HeaderValue::from(status.code() as i32));
    }
    headers
}
