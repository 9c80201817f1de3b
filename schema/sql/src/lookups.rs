//! Lookups by key that share a statement. The first caller that gets a connection asks for all that wait, so that a busy
//! server pays for one call instead of many, and an idle one does not wait for company.

use parking_lot::Mutex;
use schema_store::StoreError;
use tokio::sync::oneshot;

/// The lookups of one kind that wait for a connection.
pub(crate) struct Lookups<K, V>(Mutex<Vec<(K, oneshot::Sender<V>)>>);

impl<K, V> Default for Lookups<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Clone, V> Lookups<K, V> {
    /// What is stored under a key at some moment of this call. `ask` answers keys in their order. When it fails for
    /// several, the caller asks for its own alone: one key's trouble is not another one's error.
    pub(crate) async fn get<C, Connects, Asks>(
        &self,
        key: K,
        connect: impl Fn() -> Connects,
        ask: impl Fn(C, Vec<K>) -> Asks,
    ) -> Result<V, StoreError>
    where
        Connects: Future<Output = Result<C, StoreError>>,
        Asks: Future<Output = Result<Vec<V>, StoreError>>,
    {
        loop {
            let (answer, mut answered) = oneshot::channel();
            self.0.lock().push((key.clone(), answer));
            let connection = tokio::select! {
                biased;
                found = &mut answered => match found {
                    Ok(found) => return Ok(found),
                    // The caller that asked for this one failed, or went away.
                    Err(_) => continue,
                },
                connection = connect() => connection?,
            };
            let mut waiting = std::mem::take(&mut *self.0.lock());
            waiting.retain(|(_, answer)| !answer.is_closed());
            let (keys, answers): (Vec<_>, Vec<_>) = waiting.into_iter().unzip();
            let Ok(found) = ask(connection, keys).await else {
                drop(answers);
                let found = ask(connect().await?, vec![key]).await?.pop();
                return found
                    .ok_or_else(|| StoreError::Invalid("a lookup returned no result".into()));
            };
            for (answer, found) in answers.into_iter().zip(found) {
                // A caller that went away does not get it.
                let _ = answer.send(found);
            }
            if let Ok(found) = answered.await {
                return Ok(found);
            }
        }
    }
}

/// Sorts rows to the keys that they answer, by the position that each names.
pub(crate) fn by_position<R>(keys: usize, rows: impl Iterator<Item = (i64, R)>) -> Vec<Vec<R>> {
    let mut found: Vec<_> = std::iter::repeat_with(Vec::new).take(keys).collect();
    for (position, row) in rows {
        let at = usize::try_from(position).ok();
        if let Some(rows) = at.and_then(|at| found.get_mut(at)) {
            rows.push(row);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, future::join_all};

    use super::*;

    /// One connection to a table of squares, in which 13 is damaged.
    #[derive(Default)]
    struct Squares {
        lookups: Lookups<u32, u32>,
        connection: tokio::sync::Mutex<()>,
        asked: Mutex<Vec<Vec<u32>>>,
    }

    impl Squares {
        async fn get(&self, key: u32) -> Option<u32> {
            let connect = || async { Ok(self.connection.lock().await) };
            let ask = |_connection, keys: Vec<u32>| async move {
                let _held = _connection;
                self.asked.lock().push(keys.clone());
                tokio::task::yield_now().await;
                match keys.contains(&13) {
                    true => Err(StoreError::Corrupt("13".into())),
                    false => Ok(keys.iter().map(|key| key * key).collect()),
                }
            };
            self.lookups.get(key, connect, ask).await.ok()
        }
    }

    #[tokio::test]
    async fn those_that_wait_share_a_call() {
        let table = Squares::default();
        let found = join_all([1, 2, 3, 4].map(|key| table.get(key))).await;
        assert_eq!(found, [1, 4, 9, 16].map(Some));
        let mut asked = table.asked.into_inner();
        asked.retain(|keys| !keys.is_empty());
        assert_eq!(asked, [vec![1], vec![2, 3, 4]]);
    }

    #[tokio::test]
    async fn a_damaged_key_fails_alone() {
        let table = Squares::default();
        let found = join_all([1, 2, 13, 4].map(|key| table.get(key))).await;
        assert_eq!(found, [Some(1), Some(4), None, Some(16)]);
    }

    #[tokio::test]
    async fn a_caller_that_goes_away_takes_no_answer_with_it() {
        let table = Squares::default();
        let held = table.connection.lock().await;
        let (mut leaves, mut stays) = (Box::pin(table.get(2)), Box::pin(table.get(3)));
        assert!((&mut leaves).now_or_never().is_none() && (&mut stays).now_or_never().is_none());
        drop(held);
        assert!((&mut leaves).now_or_never().is_none());
        assert_eq!(*table.asked.lock(), [[2, 3]]);
        drop(leaves);
        assert_eq!(stays.await, Some(9));
    }
}
