//! Lists and counts. Page tokens are those of the SQL stores, so they survive a change of store.

use http::Method;
use schema_http::FailureKind;
use schema_store::{
    StoreError,
    visibility::{
        Position, VisibilityCount, VisibilityPage, VisibilityRecord,
        query::{Kind, Query, Sort, Value},
    },
};
use serde_json::{Value as Json, json};

use crate::{
    connection::Connection,
    document::{self, field, term},
    filter::Filter,
};

mod extremes;

/// The most rows in one response: the default maximum page, and one to detect a next page.
const ROWS_MAX: usize = 1_001;

/// Groups are statuses or namespace divisions.
const GROUPS_MAX: usize = 10_000;

pub(crate) struct Search<'a> {
    pub(crate) connection: &'a Connection,
    pub(crate) query: &'a Query,
    pub(crate) filter: Filter,
}

impl Search<'_> {
    pub(crate) async fn list(
        &self,
        page_size: usize,
        after: Option<Position>,
    ) -> Result<VisibilityPage, StoreError> {
        let (count, mut order) = (page_size.saturating_add(1), self.query.order_by.iter());
        let mut records = match order.any(|sort| extremes::extreme(sort).is_some()) {
            true => self.merged_rows(count, after).await?,
            false => self.ordered_rows(count, after, None).await?,
        };
        let has_more = page_size < records.len();
        records.truncate(page_size);
        let last = records.last().filter(|_| has_more);
        let next = last.map(|last| Position::of(last, &self.query.order_by).encode());
        Ok(VisibilityPage { records, next })
    }

    /// Reads from `cursor` on until it has `count` rows that follow `after`, or all of them.
    async fn ordered_rows(
        &self,
        count: usize,
        mut cursor: Option<Position>,
        after: Option<&Position>,
    ) -> Result<Vec<VisibilityRecord>, StoreError> {
        let mut size = match self.filter.is_exact {
            true => count.min(ROWS_MAX),
            false => ROWS_MAX,
        };
        let mut records = Vec::new();
        loop {
            let rows = self.next_rows(size, &mut cursor).await?.into_iter();
            let order = &self.query.order_by;
            records
                .extend(rows.filter(|row| after.is_none_or(|at| *at < Position::of(row, order))));
            if cursor.is_none() || count <= records.len() {
                return Ok(records);
            }
            size = ROWS_MAX;
        }
    }

    pub(crate) async fn count(&self) -> Result<VisibilityCount, StoreError> {
        if !self.filter.is_exact {
            return self.count_by_scan().await;
        }
        let mut request = json!({ "query": self.filter.dsl, "size": 0, "track_total_hits": true });
        if let Some(column) = self.query.group_by {
            request["aggs"]["groups"]["terms"] =
                json!({ "field": field(column), "size": GROUPS_MAX });
        }
        let response = send(self.connection, &request).await?;
        let total = response["hits"]["total"]["value"]
            .as_i64()
            .ok_or_else(malformed)?;
        let mut count = VisibilityCount {
            total,
            ..VisibilityCount::default()
        };
        if self.query.group_by.is_none() {
            return Ok(count);
        }
        let groups = &response["aggregations"]["groups"];
        if groups["sum_other_doc_count"] != 0 {
            return self.count_by_scan().await;
        }
        for bucket in groups["buckets"].as_array().ok_or_else(malformed)? {
            let group = match &bucket["key"] {
                Json::String(text) => Value::Text(text.clone()),
                key => Value::Int(key.as_i64().ok_or_else(malformed)?),
            };
            count
                .groups
                .insert(group, bucket["doc_count"].as_i64().ok_or_else(malformed)?);
        }
        let mut counts = count.groups.values();
        let without_value = counts.try_fold(total, |rest, group| {
            rest.checked_sub(*group).filter(|_| 0 <= *group)
        });
        let without_value = without_value.ok_or_else(malformed)?;
        if 0 < without_value {
            *count.groups.entry(Value::Text(String::new())).or_default() += without_value;
        }
        Ok(count)
    }

    async fn count_by_scan(&self) -> Result<VisibilityCount, StoreError> {
        let (mut count, mut after) = (VisibilityCount::default(), None);
        loop {
            for record in self.next_rows(ROWS_MAX, &mut after).await? {
                count.total += 1;
                if let Some(group) = self.query.group_of(&record) {
                    *count.groups.entry(group).or_default() += 1;
                }
            }
            if after.is_none() {
                return Ok(count);
            }
        }
    }

    /// Reads up to `size` rows and returns those that match. Advances `after`, to `None` at the end.
    async fn next_rows(
        &self,
        size: usize,
        after: &mut Option<Position>,
    ) -> Result<Vec<VisibilityRecord>, StoreError> {
        let order = &self.query.order_by;
        let keys = sort_keys(order, after.as_ref());
        let sort = keys.iter().map(|key| json!({ &key.field: key.options }));
        let mut request = json!({
            "query": self.filter.dsl,
            "sort": sort.collect::<Json>(),
            "size": size,
            "_source": "row",
            "track_total_hits": false,
        });
        if after.is_some() {
            request["search_after"] = keys.into_iter().map(|key| key.after).collect();
        }
        let response = send(self.connection, &request).await?;
        let mut records = hits(&response)?
            .iter()
            .map(document::decode)
            .collect::<Result<Vec<_>, _>>()?;
        *after = records.get(size - 1).map(|last| Position::of(last, order));
        records.retain(|record| self.filter.is_exact || self.query.matches(record));
        Ok(records)
    }
}

struct SortKey {
    field: String,
    options: Json,
    /// The value of the previous page's last row.
    after: Json,
}

/// Returns the keys of `ORDER BY`, then those of the default order. The servers reject repeated keys.
fn sort_keys(order: &[Sort], after: Option<&Position>) -> Vec<SortKey> {
    let requested = order.iter().enumerate().map(|(index, sort)| {
        let (direction, last) = match sort.is_descending {
            true => ("desc", i64::MIN),
            false => ("asc", i64::MAX),
        };
        let (field_type, missing) = match sort.column.kind() {
            Kind::Keyword => ("keyword", Json::Null),
            _ => ("long", last.into()),
        };
        SortKey {
            field: field(sort.column),
            options: json!({ "order": direction, "missing": "_last", "unmapped_type": field_type }),
            after: after
                .and_then(|at| at.keys[index].1.as_ref())
                .map_or(missing, term),
        }
    });
    let key = |field: &str, direction: &str, after: Json| SortKey {
        field: field.to_owned(),
        options: direction.into(),
        after,
    };
    let default = [
        key("close", "desc", after.map(|at| at.close).into()),
        key("number.StartTime", "desc", after.map(|at| at.start).into()),
        key(
            "keyword.RunId",
            "asc",
            after.map(|at| at.run_id.as_str()).into(),
        ),
    ];
    let mut seen = std::collections::BTreeSet::new();
    requested
        .chain(default)
        .filter(|key| seen.insert(key.field.clone()))
        .collect()
}

/// Runs a search. It fails rather than omit the rows of an unavailable index shard.
pub(crate) async fn send(connection: &Connection, request: &Json) -> Result<Json, StoreError> {
    let path = format!(
        "{}/_search?allow_partial_search_results=false",
        connection.alias
    );
    let response = connection
        .send(Method::POST, &path, request.to_string())
        .await?;
    match response.failure() {
        Some(FailureKind::Permanent) => Err(StoreError::Invalid(response.describe())),
        _ => response.success(),
    }
}

pub(crate) fn hits(response: &Json) -> Result<&Vec<Json>, StoreError> {
    response["hits"]["hits"].as_array().ok_or_else(malformed)
}

fn malformed() -> StoreError {
    StoreError::Unavailable("Elasticsearch returned a malformed search response".to_owned())
}
