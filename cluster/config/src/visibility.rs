//! Selects the primary and the secondary visibility store.

use crate::{
    ConfigError,
    datastore::{DatastoreConfig, datastore},
    elasticsearch::{ElasticsearchConfig, elasticsearch},
    environment::Expanded,
    file::{Elasticsearch, Persistence},
    yaml::{self, Content, Entry, Node, Problem},
};

const PRIMARY: &str = "persistence.visibilityStore";
const SECONDARY: &str = "persistence.secondaryVisibilityStore";
const NOT_ON_CASSANDRA: &str =
    "must name an SQL or Elasticsearch datastore, because Cassandra does not store visibility";

/// Where visibility is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VisibilityConfig {
    /// With everything else.
    Default,
    /// In another SQL database.
    Sql(DatastoreConfig),
    /// In an Elasticsearch or OpenSearch index.
    Elasticsearch(Box<ElasticsearchConfig>),
}

impl VisibilityConfig {
    /// Whether no other process can be part of the cluster.
    pub fn is_of_one_process(&self) -> bool {
        matches!(self, Self::Sql(datastore) if datastore.is_of_one_process())
    }
}

/// Returns both stores. Releases up to 0.3.0 ignored the secondary, so an invalid one is only
/// reported in `notices`.
pub(crate) fn stores(
    persistence: &Persistence,
    default: &DatastoreConfig,
    notices: &mut Vec<String>,
) -> Result<(VisibilityConfig, Option<VisibilityConfig>), ConfigError> {
    let primary = match &persistence.visibility_store {
        Some(name) => store(persistence, default, PRIMARY, name)?,
        None if matches!(default, DatastoreConfig::Cassandra(_)) => {
            return Err(ConfigError::value(PRIMARY, NOT_ON_CASSANDRA));
        }
        None => VisibilityConfig::Default,
    };
    let secondary = secondary(persistence, default, &primary).unwrap_or_else(|error| {
        notices.push(format!("ignoring the secondary visibility store: {error}"));
        None
    });
    for name in persistence.datastores.keys() {
        if let Some((key, Elasticsearch { tls, .. })) = section(persistence, name)
            && tls.enabled
            && !tls.enable_host_verification
        {
            notices.push(format!("{key}.tls: the server's certificate is verified even without enableHostVerification; set caFile and serverName to match it"));
        }
    }
    Ok((primary, secondary))
}

/// Removes `secondaryVisibilityStore`, with a notice, if it or the Elasticsearch section that only it
/// selects cannot be read. Releases up to 0.3.0 accepted anything in both.
pub(crate) fn remove_malformed_secondary(expanded: &mut Expanded) {
    let Some(problem) = secondary_problem(expanded) else {
        return;
    };
    let problem = expanded.redact(problem);
    let notice = format!("ignoring the secondary visibility store: {problem}");
    expanded.notices.push(notice);
    let persistence = child(&mut expanded.root, "persistence");
    if let Some(name) = persistence.and_then(|node| child(node, "secondaryVisibilityStore")) {
        name.content = Content::Null;
    }
}

fn secondary_problem(expanded: &mut Expanded) -> Option<Problem> {
    let persistence = child(&mut expanded.root, "persistence")?;
    let name = child(persistence, "secondaryVisibilityStore")?;
    let Some(name) = name.text().map(str::to_owned) else {
        return Some(Problem::new(
            name.line,
            SECONDARY,
            "must be the name of a datastore",
        ));
    };
    let datastore = child(child(persistence, "datastores")?, &name)?;
    if child(datastore, "sql").is_some() {
        return None;
    }
    let key = format!("persistence.datastores.{name}.elasticsearch");
    match yaml::read::<Elasticsearch>(child(datastore, "elasticsearch")?) {
        Ok(_) => expanded.unrendered_within(&key),
        Err(problem) if problem.key.is_empty() => Some(Problem { key, ..problem }),
        Err(problem) => Some(Problem {
            key: yaml::child_key(&key, &problem.key),
            ..problem
        }),
    }
}

/// Removes the Elasticsearch and Cassandra sections that no key selects, and returns their keys. They
/// may hold anything, as they could in releases up to 0.3.0.
pub(crate) fn remove_unreferenced(root: &mut Node) -> Vec<String> {
    let Some(persistence) = child(root, "persistence") else {
        return Vec::new();
    };
    let [default, primary, secondary] = [
        "defaultStore",
        "visibilityStore",
        "secondaryVisibilityStore",
    ]
    .map(|key| Some(child(persistence, key)?.text()?.to_owned()));
    let default = default.unwrap_or_else(|| "default".to_owned());
    let mut removed = Vec::new();
    for Entry { key, value, .. } in child(persistence, "datastores")
        .into_iter()
        .flat_map(entries)
    {
        let is_visibility = [&primary, &secondary]
            .into_iter()
            .flatten()
            .any(|name| name == key);
        let has_sql = child(value, "sql").is_some();
        for (kind, is_selected) in [
            ("elasticsearch", is_visibility),
            ("cassandra", default == *key),
        ] {
            if (has_sql || !is_selected)
                && let Some(section) = child(value, kind)
            {
                section.content = Content::Null;
                removed.push(format!("persistence.datastores.{key}.{kind}"));
            }
        }
    }
    removed
}

fn secondary(
    persistence: &Persistence,
    default: &DatastoreConfig,
    primary: &VisibilityConfig,
) -> Result<Option<VisibilityConfig>, ConfigError> {
    let wrong = |problem: &str| Err(ConfigError::value(SECONDARY, problem));
    let with_second_index = persistence
        .visibility_store
        .as_ref()
        .and_then(|name| section(persistence, name))
        .filter(|(_, section)| !section.index("secondary_visibility").is_empty());
    let secondary = match (&persistence.secondary_visibility_store, with_second_index) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => return wrong("cannot be combined with indices.secondary_visibility"),
        (Some(name), None) => store(persistence, default, SECONDARY, name)?,
        (None, Some((key, section))) => {
            let index = elasticsearch(&key, section, section.index("secondary_visibility"))?;
            VisibilityConfig::Elasticsearch(index.into())
        }
    };
    if secondary == *primary {
        return wrong("is the same as the primary");
    }
    if secondary.is_of_one_process() && !default.is_of_one_process() && !primary.is_of_one_process()
    {
        return wrong("is an SQLite store, which the hosts of a cluster cannot share");
    }
    Ok(Some(secondary))
}

fn store(
    persistence: &Persistence,
    default: &DatastoreConfig,
    key: &str,
    name: &str,
) -> Result<VisibilityConfig, ConfigError> {
    if let Some((key, section)) = section(persistence, name) {
        let index = elasticsearch(&key, section, section.index("visibility"))?;
        return Ok(VisibilityConfig::Elasticsearch(index.into()));
    }
    // `remove_unreferenced` has removed a Cassandra section, unless it is the default store's.
    if persistence
        .datastores
        .get(name)
        .is_some_and(|store| store.sql.is_none())
    {
        return Err(ConfigError::value(key, NOT_ON_CASSANDRA));
    }
    Ok(match datastore(persistence, key, name)? {
        // Samples name one database twice.
        same if same == *default => VisibilityConfig::Default,
        other => VisibilityConfig::Sql(other),
    })
}

fn section<'a>(persistence: &'a Persistence, name: &str) -> Option<(String, &'a Elasticsearch)> {
    let section = persistence.datastores.get(name)?.elasticsearch.as_ref()?;
    Some((
        format!("persistence.datastores.{name}.elasticsearch"),
        section,
    ))
}

fn entries(node: &mut Node) -> &mut [Entry] {
    match &mut node.content {
        Content::Map(entries) => entries,
        _ => &mut [],
    }
}

fn child<'a>(node: &'a mut Node, key: &str) -> Option<&'a mut Node> {
    let entry = entries(node).iter_mut().find(|entry| entry.key == key)?;
    Some(&mut entry.value).filter(|value| !value.is_blank())
}
