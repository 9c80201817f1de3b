//! Comparing and sending again in one go, for what a cluster lacks by the thousands.

use super::{Check, ComparisonError, Place};

/// Runs that are found lacking before they are sent again.
const SEND_AT: usize = 1_000;

impl Check {
    /// Compares all runs, and sends again what is lacking of them. Returns how many were lacking, those included that cannot
    /// be read here and are not sent; none means that the target has everything, but for dead letters. `pause` is told how
    /// many runs were compared and found lacking since its last call, and waits as long as they are to take.
    pub async fn repair<P: Future<Output = ()> + Send>(
        &mut self,
        pause: impl Fn(u64, u64) -> P + Sync,
    ) -> Result<u64, ComparisonError> {
        self.count_dead_letters().await?;
        let (mut place, mut lacking, mut compared) = (Place::default(), 0, 0);
        while self.next_page(&mut place).await? {
            let more = match self.open.len() >= SEND_AT {
                true => self.send_lacking().await?,
                false => 0,
            };
            lacking += more;
            pause(self.checked - compared, more).await;
            compared = self.checked;
        }
        lacking += self.send_lacking().await?;
        self.compared = lacking == 0;
        Ok(lacking)
    }

    /// Sends again what is still lacking once the target has acknowledged all that was on its way.
    async fn send_lacking(&mut self) -> Result<u64, ComparisonError> {
        if self.open.is_empty() {
            return Ok(0);
        }
        self.wait_until_acknowledged().await?;
        self.look_again(|_| true).await?;
        self.compare_open().await?;
        if !self.open.is_empty() {
            self.send_again().await?;
        }
        let lacking = self.open.len() + std::mem::take(&mut self.more_open);
        self.open.clear();
        self.more_closed = 0;
        Ok(lacking as u64)
    }
}
