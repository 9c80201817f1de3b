//! A method under `#[async_impl]` behaves like an `async fn`.

use std::{fmt::Display, num::ParseIntError, str::Chars, sync::Arc};

use futures::FutureExt;
use proto_async_impl::async_impl;
use tonic::async_trait;

#[async_trait]
trait Counter {
    async fn add(&mut self, texts: &[&str], extra: Chars<'_>) -> Result<usize, ParseIntError>;
    async fn show(&self, range: (usize, usize)) -> Box<dyn Display>;
    async fn hold(&self, guard: Arc<()>);
}

struct Sum(usize);

#[async_impl]
impl Counter for Sum {
    async fn add(&mut self, texts: &[&str], extra: Chars<'_>) -> Result<usize, ParseIntError> {
        for text in texts {
            self.0 += text.parse::<usize>()?;
        }
        Ok(self.0 + extra.count())
    }

    async fn show(&self, (low, high): (usize, usize)) -> Box<dyn Display> {
        if self.0 < low {
            return Box::new("low");
        }
        Box::new(self.0.min(high))
    }

    async fn hold(&self, _: Arc<()>) {
        std::future::pending::<()>().await;
    }
}

#[test]
fn borrows_patterns_and_coercions_work_through_a_trait_object() {
    let counter: &mut dyn Counter = &mut Sum(0);
    let sum = counter.add(&["3", "4"], "ab".chars()).now_or_never();
    assert_eq!(sum, Some(Ok(9)));
    let show = |range| counter.show(range).now_or_never().unwrap().to_string();
    assert_eq!(show((8, 9)), "low");
    assert_eq!(show((0, 5)), "5");
}

#[test]
fn an_ignored_argument_lives_as_long_as_the_future() {
    let guard = Arc::new(());
    let mut holding = Sum(0).hold(guard.clone());
    assert_eq!((&mut holding).now_or_never(), None);
    assert_eq!(Arc::strong_count(&guard), 2);
    drop(holding);
    assert_eq!(Arc::strong_count(&guard), 1);
}
