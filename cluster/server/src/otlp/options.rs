//! Reads the standard `OTEL_*` variables, and rejects the invalid values that `opentelemetry-otlp`
//! would ignore. Errors never repeat a value, which may be a credential.

use std::{collections::BTreeMap, num::NonZeroU32, path::PathBuf, time::Duration};

use anyhow::{Context, bail, ensure};
use http::{HeaderMap, HeaderName, Uri};
use opentelemetry_otlp::Protocol;

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

pub(super) struct Options {
    pub(super) protocol: Protocol,
    pub(super) url: Uri,
    pub(super) headers: HeaderMap,
    pub(super) ca_file: Option<PathBuf>,
    pub(super) timeout: Duration,
    pub(super) delay: Duration,
    pub(super) queue_spans_max: usize,
    pub(super) ratio: f64,
    pub(super) follows_parent: bool,
    pub(super) service_prefix: String,
    pub(super) resource: BTreeMap<String, String>,
}

impl Options {
    /// Returns `None` if tracing is off.
    pub(super) fn read(variable: Variables<'_>, cluster: &str) -> anyhow::Result<Option<Self>> {
        match variable("OTEL_TRACES_EXPORTER").as_deref() {
            _ if is_true(variable("OTEL_SDK_DISABLED")) => return Ok(None),
            None | Some("none") => return Ok(None),
            Some(name) => ensure!(name == "otlp", "OTEL_TRACES_EXPORTER must be otlp or none"),
        }
        let name = |suffix| exporter_variable(variable, suffix);
        let number = |name: &str, default: u32| {
            let parsed =
                variable(name).map_or(Ok(default), |text| text.parse().map(NonZeroU32::get));
            parsed.with_context(|| format!("{name} must be a positive integer"))
        };
        let protocol = match variable(&name("PROTOCOL")).as_deref() {
            None | Some("grpc") => Protocol::Grpc,
            Some("http/protobuf") => Protocol::HttpBinary,
            Some(_) => bail!("{} must be grpc or http/protobuf", name("PROTOCOL")),
        };
        ensure!(
            variable(&name("CLIENT_KEY")).is_none(),
            "{} is not supported",
            name("CLIENT_KEY")
        );
        let headers = pairs(variable, &name("HEADERS"))?.into_iter();
        let headers = headers
            .map(|(key, value)| Some((key.parse::<HeaderName>().ok()?, value.parse().ok()?)));
        let mut resource = pairs(variable, "OTEL_RESOURCE_ATTRIBUTES")?;
        resource.insert("meridian.cluster".into(), cluster.into());
        let service = variable("OTEL_SERVICE_NAME").or(resource.remove("service.name"));
        let sampler = variable("OTEL_TRACES_SAMPLER").unwrap_or("parentbased_always_on".into());
        Ok(Some(Self {
            protocol,
            url: url(variable, protocol)?,
            headers: headers
                .collect::<Option<HeaderMap>>()
                .with_context(|| format!("{} has an invalid header", name("HEADERS")))?,
            ca_file: variable(&name("CERTIFICATE")).map(PathBuf::from),
            timeout: Duration::from_millis(number(&name("TIMEOUT"), 10_000)?.into()),
            delay: Duration::from_millis(number("OTEL_BSP_SCHEDULE_DELAY", 500)?.into()),
            queue_spans_max: number("OTEL_BSP_MAX_QUEUE_SIZE", 16_384)? as usize,
            ratio: ratio(variable, sampler.trim_start_matches("parentbased_"))?,
            follows_parent: sampler.starts_with("parentbased_"),
            service_prefix: service.unwrap_or("io.temporal".into()),
            resource,
        }))
    }
}

fn is_true(value: Option<String>) -> bool {
    value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// The name of the variable for traces if it is set, and otherwise of the one for all signals.
fn exporter_variable(variable: Variables<'_>, suffix: &str) -> String {
    let specific = format!("OTEL_EXPORTER_OTLP_TRACES_{suffix}");
    variable(&specific).map_or(format!("OTEL_EXPORTER_OTLP_{suffix}"), |_| specific)
}

fn url(variable: Variables<'_>, protocol: Protocol) -> anyhow::Result<Uri> {
    let name = exporter_variable(variable, "ENDPOINT");
    let is_grpc = protocol == Protocol::Grpc;
    let default = match is_grpc {
        true => "http://localhost:4317",
        false => "http://localhost:4318",
    };
    let mut text = variable(&name).unwrap_or(default.into());
    if !text.contains("://") && is_true(variable(&exporter_variable(variable, "INSECURE"))) {
        text.insert_str(0, "http://");
    }
    if !is_grpc && !name.contains("TRACES") {
        text = format!("{}/v1/traces", text.trim_end_matches('/'));
    }
    let url: Uri = text.parse().unwrap_or_default();
    match (url.scheme_str(), is_grpc) {
        (Some("http"), _) | (Some("https"), false) => Ok(url),
        (Some("https"), true) => {
            bail!("{name} uses https, which needs OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf")
        }
        _ => bail!("{name} must be a URL like {default}"),
    }
}

fn ratio(variable: Variables<'_>, sampler: &str) -> anyhow::Result<f64> {
    match sampler {
        "always_on" => Ok(1.0),
        "always_off" => Ok(0.0),
        "traceidratio" => variable("OTEL_TRACES_SAMPLER_ARG")
            .map_or(Some(1.0), |text| text.parse::<f64>().ok())
            .filter(|ratio| (0.0..=1.0).contains(ratio))
            .context("OTEL_TRACES_SAMPLER_ARG must be a number from 0 to 1"),
        _ => bail!(
            "OTEL_TRACES_SAMPLER must be always_on, always_off or traceidratio, optionally after parentbased_"
        ),
    }
}

/// Parses `key=value,key=value` with percent-encoded values.
fn pairs(variable: Variables<'_>, name: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let text = variable(name).unwrap_or_default();
    let pairs = text.split_terminator(',').map(|pair| {
        let (key, value) = pair.split_once('=')?;
        let value = percent_encoding::percent_decode_str(value.trim())
            .decode_utf8()
            .ok()?;
        Some((key.trim().to_owned(), value.into_owned()))
    });
    pairs
        .collect::<Option<_>>()
        .with_context(|| format!("{name} must be a list like key=value,key=value"))
}
