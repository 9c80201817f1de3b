//! The `--worker-reconnect-timeout` option. It sets a key of the namespace's data.

use std::collections::HashMap;

use clap::Args;
use namespaces_keys::ReconnectSetting;

use crate::connect::Server;

/// What happens to the activities of workers that are lost with their region.
#[derive(Clone, Debug, Args)]
pub struct ReconnectTimeoutArgs {
    /// After a forced or automatic failover, time out each running activity attempt whose worker
    /// has not called the new active cluster within this time. Its retry policy then applies.
    /// From 1s to 1h, or `off`, which is the setting of a new namespace.
    #[arg(long, value_name = "DURATION", value_parser = parse)]
    pub worker_reconnect_timeout: Option<ReconnectSetting>,
}

/// The server checks the range.
fn parse(text: &str) -> Result<ReconnectSetting, String> {
    if text == "off" {
        return Ok(ReconnectSetting::Off);
    }
    let duration = proto_ids::duration_argument(text).map_err(|error| error + ", or off")?;
    Ok(ReconnectSetting::After(duration))
}

/// Returns the timeout that a namespace's data describes; `None` if it is off.
pub(super) fn described(data: &HashMap<String, String>) -> Option<String> {
    Some(ReconnectSetting::After(ReconnectSetting::timeout(data)?).to_string())
}

impl ReconnectTimeoutArgs {
    /// Returns the data that requests this timeout. Fails if the server would store and ignore it.
    pub(super) async fn data(&self, server: &Server) -> anyhow::Result<HashMap<String, String>> {
        let Some(setting) = self.worker_reconnect_timeout else {
            return Ok(HashMap::new());
        };
        if setting != ReconnectSetting::Off {
            super::require_0_6(server, "--worker-reconnect-timeout").await?;
        }
        Ok(setting.to_data())
    }
}
