use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

use super::*;

const TIMES: PingTimes = PingTimes {
    every: Duration::from_secs(1),
    timeout: Duration::from_secs(2),
};

fn frame(kind: u8, flags: u8, length: u8) -> Vec<u8> {
    let mut frame = vec![0, 0, length, kind, flags, 0, 0, 0, 0];
    frame.resize(9 + usize::from(length), 6);
    frame
}

#[test]
fn a_frame_fits_only_between_whole_frames_outside_a_header_block() {
    let frames = [
        (vec![b'P'; 24], false),
        (frame(0x4, 0, 6), true),
        (frame(0x1, 0, 20), false),
        (frame(0x9, 0x4, 3), true),
        (frame(0x6, 0, 8), true),
        (frame(0x0, 0x1, 0), true),
    ];
    for chunk in 1..30 {
        let (mut followed, mut pings) = (Frames::of_client(), 0);
        for (frame, fits_after) in &frames {
            let mut rest = frame.len();
            for bytes in frame.chunks(chunk) {
                pings += usize::from(followed.advance(bytes).has_ping);
                rest -= bytes.len();
                assert_eq!(followed.allows_any_frame(), rest == 0 && *fits_after);
            }
        }
        assert_eq!(pings, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_takes_no_bytes_is_silent_although_no_ping_was_written() {
    let (near, _far) = duplex(16);
    let began = Instant::now();
    let mut socket = KeepAlive::server(near, TIMES);
    let error = socket.write_all(&frame(0x0, 0, 100)).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    assert_eq!(began.elapsed(), TIMES.every + TIMES.timeout);
}

#[tokio::test(start_paused = true)]
async fn silence_without_a_pending_ping_closes_nothing() {
    let (near, mut far) = duplex(64);
    let mut socket = KeepAlive::server(near, TIMES);
    socket.write_all(&frame(0x6, 0, 8)).await.unwrap();
    far.write_all(&[b'P'; 24]).await.unwrap();
    far.write_all(&frame(0x6, 0x1, 8)).await.unwrap();
    socket.read_exact(&mut [0; 41]).await.unwrap();
    let read = tokio::time::timeout(Duration::from_secs(60), socket.read_u8());
    assert!(read.await.is_err());
}
