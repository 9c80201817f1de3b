//! Sends a list of any length as the messages of a stream.

use prost::Message;
use tokio::sync::mpsc::Sender;
use tonic::Status;

use crate::error::Result;

/// A page ends with the item that reaches this size.
const PAGE_BYTES: usize = 256 << 10;

/// Sends the items in pages, and then the last message. Returns early if the caller is gone.
pub(super) async fn send<M, Item: Message>(
    sender: &Sender<std::result::Result<M, Status>>,
    result: Result<(M, Vec<Item>)>,
    page: impl Fn(Vec<Item>) -> M,
) {
    let last = match result {
        Ok((last, items)) => {
            let mut items = items.into_iter().peekable();
            while items.peek().is_some() {
                let (mut next, mut bytes) = (Vec::new(), 0);
                while let Some(item) = items.next_if(|_| bytes < PAGE_BYTES) {
                    bytes += item.encoded_len();
                    next.push(item);
                }
                if sender.send(Ok(page(next))).await.is_err() {
                    return;
                }
            }
            Ok(last)
        }
        Err(error) => Err(error.into()),
    };
    // This fails only if the caller is gone.
    let _ = sender.send(last).await;
}
