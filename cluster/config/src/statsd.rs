//! Validates `global.metrics.statsd`.
//!
//! Releases before 0.4.0 ignored the section, so a malformed one causes a notice, not an error.

use std::time::Duration;

use proto_ids::parse_duration;

use crate::{
    environment::Expanded,
    file::Statsd,
    yaml::{self, Content, Node, Problem},
};

const KEY: &str = "global.metrics.statsd";

/// Where and how metrics are sent to StatsD.
#[derive(Clone, Debug)]
pub struct StatsdConfig {
    /// `host:port`.
    pub address: String,
    /// The prefix of every name. May be empty.
    pub prefix: String,
    /// The time between two flushes.
    pub interval: Duration,
    /// The size at which a new datagram starts.
    pub datagram_bytes_max: usize,
    /// Separates `key=value` labels. If empty, labels are parts of the dotted name.
    pub tag_separator: String,
}

/// Removes the section from the file. Returns its settings and its keys that have no effect.
pub(crate) fn take(expanded: &mut Expanded) -> (Option<StatsdConfig>, Vec<String>) {
    let section =
        KEY.split('.')
            .try_fold(&mut expanded.root, |node, key| match &mut node.content {
                Content::Map(entries) => {
                    Some(&mut entries.iter_mut().find(|entry| entry.key == key)?.value)
                }
                _ => None,
            });
    let Some(section) = section.filter(|section| !section.is_blank()) else {
        return (None, Vec::new());
    };
    let result = read(section);
    section.content = Content::Null;
    match result {
        Ok((config, ignored)) => (
            Some(config),
            ignored.iter().map(|key| format!("{KEY}.{key}")).collect(),
        ),
        Err(mut problem) => {
            problem.key = format!("{KEY}.{}", problem.key)
                .trim_end_matches('.')
                .to_owned();
            let notice = format!(
                "{}; no metrics are sent to StatsD",
                expanded.redact(problem)
            );
            expanded.notices.push(notice);
            (None, Vec::new())
        }
    }
}

fn read(section: &Node) -> Result<(StatsdConfig, Vec<String>), Problem> {
    let (file, ignored) = yaml::read::<Statsd>(section)?;
    let invalid = |key: &str, text: &str| {
        Problem::new(section.line_of(key).unwrap_or(section.line), key, text)
    };
    let address = file.host_port.rsplit_once(':');
    if !address.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok()) {
        return Err(invalid(
            "hostPort",
            "must be an address like 127.0.0.1:8125",
        ));
    }
    let interval = match file.flush_interval.as_deref().map(parse_duration) {
        Some(None) => return Err(invalid("flushInterval", "must be a duration like 1s")),
        Some(Some(interval)) if !interval.is_zero() => interval,
        _ => Duration::from_secs(1),
    };
    let config = StatsdConfig {
        address: file.host_port,
        prefix: file.prefix,
        interval,
        datagram_bytes_max: file
            .flush_bytes
            .filter(|bytes| *bytes > 0)
            .map_or(1_432, usize::from),
        tag_separator: file.reporter.tag_separator,
    };
    Ok((config, ignored))
}
