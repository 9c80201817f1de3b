//! The flags of Temporal's development server. Those that Meridian cannot honour get a warning,
//! so that scripts for that server keep working.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
};

use anyhow::Context;
use clap::Args;
use proto_messages::temporal::api::enums::v1::IndexedValueType;
use serde_json::Value;

/// The console's default port, above the frontend's.
const CONSOLE_OFFSET: u16 = 1_000;

/// A development server.
#[derive(Clone, Debug, Args)]
// SDKs append the user's flags to their own, and the last one wins.
#[command(args_override_self = true)]
pub struct StartDevArgs {
    /// IP address to listen on. A non-loopback address exposes the server without TLS.
    #[arg(long, default_value = "localhost", value_parser = parse_ip)]
    pub(super) ip: IpAddr,
    /// Frontend port.
    #[arg(long, short, default_value_t = 7233, value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) port: u16,
    /// Port of the HTTP API. 0 selects a free port.
    #[arg(long, default_value_t = 0)]
    pub(super) http_port: u16,
    /// Port of the Prometheus metrics. 0 selects a free port.
    #[arg(long, default_value_t = 0)]
    pub(super) metrics_port: u16,
    /// Namespace to create in addition to `default`. Can be repeated.
    #[arg(long, short)]
    pub(super) namespace: Vec<String>,
    /// SQLite file, in Meridian's schema. Without it, all data is discarded on exit.
    #[arg(long, short = 'f', value_name = "FILE")]
    pub(super) db_filename: Option<PathBuf>,
    /// Search attribute to add to these namespaces. The types are Text, Keyword, KeywordList, Int,
    /// Double, Bool and Datetime. Can be repeated.
    #[arg(long, value_name = "NAME=TYPE", value_parser = parse_attribute)]
    pub(super) search_attribute: Vec<(String, IndexedValueType)>,
    /// Live setting, with its value in JSON. Can be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    pub(super) dynamic_config_value: Vec<(String, Value)>,
    /// Open no port for the console, even with --ui-port. The HTTP API's port still serves it.
    #[arg(long)]
    headless: bool,
    /// IP address of the console. Defaults to --ip. Its port serves the HTTP API too.
    #[arg(long, value_parser = parse_ip)]
    ui_ip: Option<IpAddr>,
    /// Port of the console. Defaults to 1000 above --port.
    #[arg(long)]
    ui_port: Option<u16>,
    /// Lowest level to log.
    #[arg(long, default_value = "warn", value_parser = ["debug", "info", "warn", "error", "fatal", "never"])]
    pub(super) log_level: String,
    /// Format of the log. text and pretty are the same.
    #[arg(long, default_value = "text", value_parser = ["text", "pretty", "json"])]
    pub(super) log_format: String,
    /// Print the node's configuration to standard error.
    #[arg(long)]
    pub(super) log_config: bool,
    /// Format in which the server's addresses are printed.
    #[arg(long, short, default_value = "text", value_parser = ["text", "json"])]
    pub(super) output: String,
    #[arg(long, hide = true)]
    sqlite_pragma: Vec<String>,
    #[arg(long, hide = true, aliases = ["ui-codec-endpoint", "ui-public-path"])]
    ui_asset_path: Option<String>,
    // These flags of Temporal's CLI have nothing to act on in a server.
    #[arg(long = "color", hide = true)]
    _color: Option<String>,
    #[arg(long = "time-format", hide = true)]
    _time_format: Option<String>,
    #[arg(long = "disable-config-file", hide = true)]
    _disable_config_file: bool,
    #[arg(long = "disable-config-env", hide = true)]
    _disable_config_env: bool,
}

impl StartDevArgs {
    /// Describes the flags that have no effect.
    pub(super) fn ignored(&self) -> Vec<&'static str> {
        let pragmas = (!self.sqlite_pragma.is_empty())
            .then_some("ignoring --sqlite-pragma, because Meridian configures SQLite itself");
        let web_ui = self.ui_asset_path.is_some().then_some(
            "ignoring --ui-asset-path, --ui-codec-endpoint and --ui-public-path, because Meridian \
             does not include Temporal's Web UI; run that separately",
        );
        pragmas.into_iter().chain(web_ui).collect()
    }

    pub(super) fn check_supported(&self) -> anyhow::Result<()> {
        // A loopback port trusts its callers, and the console's port inherits that trust.
        anyhow::ensure!(
            !self.ip.is_loopback()
                || self
                    .console_address()
                    .is_none_or(|at| at.ip().is_loopback()),
            "--ui-ip would expose the HTTP API to other machines; to allow that, set --ip too"
        );
        Ok(())
    }

    pub(super) fn console_address(&self) -> Option<SocketAddr> {
        let default_port = self.port.checked_add(CONSOLE_OFFSET).unwrap_or_default();
        let port = self.ui_port.unwrap_or(default_port);
        (!self.headless).then(|| SocketAddr::new(self.ui_ip.unwrap_or(self.ip), port))
    }
}

fn parse_ip(text: &str) -> anyhow::Result<IpAddr> {
    if text == "localhost" {
        return Ok(Ipv4Addr::LOCALHOST.into());
    }
    crate::config::parse_ip(text).context("expected an IP address or localhost")
}

fn parse_attribute(text: &str) -> anyhow::Result<(String, IndexedValueType)> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, kind) = pair.context("expected NAME=TYPE")?;
    let kind = match kind.to_lowercase().as_str() {
        "text" => IndexedValueType::Text,
        "keyword" => IndexedValueType::Keyword,
        "keywordlist" => IndexedValueType::KeywordList,
        "int" => IndexedValueType::Int,
        "double" => IndexedValueType::Double,
        "bool" => IndexedValueType::Bool,
        "datetime" => IndexedValueType::Datetime,
        _ => anyhow::bail!("expected Text, Keyword, KeywordList, Int, Double, Bool or Datetime"),
    };
    Ok((name.to_owned(), kind))
}

fn parse_setting(text: &str) -> anyhow::Result<(String, Value)> {
    let (key, value) = text.split_once('=').context("expected KEY=VALUE")?;
    let value = serde_json::from_str(value).context("expected JSON, with text in double quotes")?;
    Ok((key.to_owned(), value))
}
