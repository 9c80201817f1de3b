//! Follows the frame boundaries in one direction of an HTTP/2 connection. It validates nothing.

const CLIENT_PREFACE_BYTES: usize = 24;
const HEADER_BYTES: usize = 9;

const HEADERS: u8 = 0x1;
const PING: u8 = 0x6;
const CONTINUATION: u8 = 0x9;

const ACK: u8 = 0x1;
const END_HEADERS: u8 = 0x4;

pub(super) struct Frames {
    /// What remains of the current payload, or of the client's preface.
    skip: usize,
    header: [u8; HEADER_BYTES],
    header_filled: usize,
    /// The next frame must be the first SETTINGS, or the rest of a header block.
    is_next_fixed: bool,
}

/// The pings that began in some bytes.
#[derive(Default)]
pub(super) struct Seen {
    pub(super) has_ping: bool,
    pub(super) has_ping_ack: bool,
}

impl Frames {
    pub(super) fn of_server() -> Self {
        Self {
            skip: 0,
            header: [0; HEADER_BYTES],
            header_filled: 0,
            is_next_fixed: true,
        }
    }

    pub(super) fn of_client() -> Self {
        Self {
            skip: CLIENT_PREFACE_BYTES,
            ..Self::of_server()
        }
    }

    /// Whether a frame can be inserted here.
    pub(super) fn allows_any_frame(&self) -> bool {
        self.skip == 0 && self.header_filled == 0 && !self.is_next_fixed
    }

    pub(super) fn advance(&mut self, mut bytes: &[u8]) -> Seen {
        let mut seen = Seen::default();
        while !bytes.is_empty() {
            let skipped = self.skip.min(bytes.len());
            self.skip -= skipped;
            bytes = &bytes[skipped..];

            let copied = (HEADER_BYTES - self.header_filled).min(bytes.len());
            self.header[self.header_filled..][..copied].copy_from_slice(&bytes[..copied]);
            self.header_filled += copied;
            bytes = &bytes[copied..];

            if self.header_filled == HEADER_BYTES {
                let [high, middle, low, kind, flags, ..] = self.header;
                self.header_filled = 0;
                self.skip = u32::from_be_bytes([0, high, middle, low]) as usize;
                self.is_next_fixed =
                    matches!(kind, HEADERS | CONTINUATION) && flags & END_HEADERS == 0;
                seen.has_ping |= kind == PING && flags & ACK == 0;
                seen.has_ping_ack |= kind == PING && flags & ACK != 0;
            }
        }
        seen
    }
}
