//! The fields of `--output json`.
//!
//! One run cannot fill every list and option, so the fields come from the serialized types. The
//! output of real commands must match those types, and adds the fields that have no type.

use std::{collections::BTreeMap, path::Path};

use serde_json::Value;

use crate::{
    pair::Observed,
    serde_types::{Shape, Types, scalar},
    snapshot::Surface,
};

/// A command, the place of a type in its output, the type, and the file that uses the type.
type Document = (&'static str, &'static str, &'static str, &'static str);

#[rustfmt::skip] // a table
const DOCUMENTS: &[Document] = &[
    ("(error)",                   "$",            "Failure",  "cluster/cli/src/output.rs"),
    ("audit export",              "$",            "Entry",    "cluster/audit/entry/src/lib.rs"),
    ("audit list",                "$[]",          "Shown",    "cluster/cli/src/audit.rs"),
    ("audit verify",              "$",            "Verified", "cluster/cli/src/audit.rs"),
    ("auto disable",              "$",            "Report",   "cluster/cli/src/automatic.rs"),
    ("auto enable",               "$",            "Report",   "cluster/cli/src/automatic.rs"),
    ("auto status",               "$",            "Report",   "cluster/cli/src/automatic.rs"),
    ("bench",                     "$.sections[]", "Section",  "scenarios/load/src/bench/report.rs"),
    ("bench-failover",            "$",            "FailoverBench", "scenarios/load/src/bench/failover/results.rs"),
    ("certs issue",               "$[]",          "IssuedFiles", "cluster/cli/src/certificates.rs"),
    ("certs revoke",              "$",            "Revocation", "cluster/cli/src/certificates.rs"),
    ("cluster describe",          "$[]",          "Shown",    "cluster/cli/src/clusters.rs"),
    ("cluster evacuate",          "$",            "Evacuation", "cluster/cli/src/clusters/evacuate.rs"),
    ("cluster list",              "$[]",          "Shown",    "cluster/cli/src/clusters.rs"),
    ("dlq list",                  "$[]",          "Queue",    "cluster/cli/src/dead_letters.rs"),
    ("dlq read",                  "$[]",          "Entry",    "cluster/cli/src/dead_letters.rs"),
    ("drill rehearse",            "$",            "Report",   "cluster/cli/src/copies/rehearse/report.rs"),
    ("drill run",                 "$[]",          "Report",   "scenarios/src/report.rs"),
    ("drill run --dry-run",       "$[]",          "LivePlan", "scenarios/src/live/plan.rs"),
    ("drill run --simulate",      "$[]",          "Ended",    "scenarios/src/simulate.rs"),
    ("failover list",             "$[]",          "OperationRecord", "cluster/cli/src/operations.rs"),
    ("failover show",             "$",            "OperationRecord", "cluster/cli/src/operations.rs"),
    ("ledger accept",             "$",            "Coverage", "cluster/cli/src/ledger/read.rs"),
    ("ledger branch",             "$",            "LosingBranches", "cluster/cli/src/ledger/branch.rs"),
    ("ledger export",             "$[]",          "LedgerRow", "cluster/cli/src/ledger/read.rs"),
    ("ledger show",               "$",            "LedgerReport", "cluster/cli/src/ledger/report.rs"),
    ("migrate",                   "$",            "MigrationReport", "cluster/cli/src/migrate/report.rs"),
    ("namespace backup base",     "$",            "Instructed", "cluster/cli/src/namespaces/backup/writer.rs"),
    ("namespace backup disable",  "$",            "Configured", "cluster/cli/src/namespaces/backup/setting.rs"),
    ("namespace backup enable",   "$",            "Configured", "cluster/cli/src/namespaces/backup/setting.rs"),
    ("namespace backup erase",    "$",            "Erased",   "cluster/cli/src/namespaces/backup/erase.rs"),
    ("namespace backup info",     "$",            "BackupInfo", "cluster/cli/src/namespaces/backup/inspect.rs"),
    ("namespace backup list",     "$[]",          "ListedBackup", "cluster/cli/src/namespaces/backup/inspect.rs"),
    ("namespace backup succeed",  "$",            "Instructed", "cluster/cli/src/namespaces/backup/writer.rs"),
    ("namespace backup verify",   "$",            "BackupInfo", "cluster/cli/src/namespaces/backup/inspect.rs"),
    ("namespace describe",        "$",            "Shown",    "cluster/cli/src/namespaces.rs"),
    ("namespace failover",        "$",            "Report",   "cluster/cli/src/namespaces/failover.rs"),
    ("namespace list",            "$[]",          "Shown",    "cluster/cli/src/namespaces.rs"),
    ("namespace mark-complete",   "$",            "Shown",    "cluster/cli/src/namespaces.rs"),
    ("namespace register",        "$",            "Shown",    "cluster/cli/src/namespaces.rs"),
    ("namespace rejoin",          "$",            "Plan",     "cluster/cli/src/namespaces/rejoin.rs"),
    ("namespace restore",         "$",            "Restored", "cluster/cli/src/copies/restore.rs"),
    ("namespace restore --dry-run", "$",          "Preview",  "cluster/cli/src/copies/preview.rs"),
    ("namespace restore --into",  "$",            "Report",   "cluster/cli/src/copies/in_place.rs"),
    ("namespace resume",          "$",            "Restored", "cluster/cli/src/copies/restore.rs"),
    ("namespace switchover",      "$",            "Report",   "cluster/cli/src/namespaces/switchover.rs"),
    ("namespace update",          "$",            "Shown",    "cluster/cli/src/namespaces.rs"),
    ("pair apply",                "$",            "PairReport", "cluster/cli/src/pair/report.rs"),
    ("pair rotate",               "$",            "PairReport", "cluster/cli/src/pair/report.rs"),
    ("pair connect",              "$[]",          "Readiness", "cluster/cli/src/readiness.rs"),
    ("pair init",                 "$",            "PairFiles", "cluster/cli/src/pair/init.rs"),
    ("plan abort",              "$",            "PlanRecord", "cluster/cli/src/plans/report.rs"),
    ("plan create",             "$",            "PlanRecord", "cluster/cli/src/plans/report.rs"),
    ("plan ledger",             "$",            "PlanLedger", "cluster/cli/src/ledger/plan.rs"),
    ("plan list",               "$[]",          "PlanRecord", "cluster/cli/src/plans/report.rs"),
    ("plan pause",              "$",            "PlanRecord", "cluster/cli/src/plans/report.rs"),
    ("plan resume",             "$",            "PlanRecord", "cluster/cli/src/plans/report.rs"),
    ("plan run",                "$",            "PlanRecord", "cluster/cli/src/plans/report.rs"),
    ("plan status",             "$",            "PlanRecord", "cluster/cli/src/plans/report.rs"),
    ("plan undo",               "$",            "PlanRecord", "cluster/cli/src/plans/report.rs"),
    ("preflight",                 "$",            "Preflight", "cluster/cli/src/preflight.rs"),
    ("status",                    "$",            "Report", "cluster/cli/src/overview/report.rs"),
    ("readiness",                 "$[]",          "Readiness", "cluster/cli/src/readiness.rs"),
    ("replaced list",             "$[]",          "CopyHeader", "cluster/cli/src/replaced/read.rs"),
    ("replaced restore",          "$",            "CopyRestore", "cluster/cli/src/replaced/restore.rs"),
    ("replaced show",             "$",            "CopyEvents", "cluster/cli/src/replaced/show.rs"),
    ("replication repair",        "$",            "Found",    "cluster/cli/src/completeness.rs"),
    ("replication repair --query","$",            "Sent",     "cluster/cli/src/status/repair.rs"),
    ("replication status",        "$",            "Status",   "cluster/cli/src/status.rs"),
    ("verify",                    "$",            "VerifyReport", "cluster/cli/src/verify.rs"),
    ("verify --repair",           "$",            "Replacement", "cluster/cli/src/verify/replace.rs"),
];

const FOLDERS: [&str; 5] = [
    "cluster/cli/src",
    "cluster/audit/entry/src",
    "replication/ndc/src",
    "scenarios/src",
    "scenarios/load/src",
];

#[derive(Default)]
struct Node {
    /// `None` if the type is unknown.
    kind: Option<&'static str>,
    is_nullable: bool,
    is_omittable: bool,
    choices: Vec<String>,
}

/// The nodes of all documents, by command and path.
#[derive(Default)]
struct Schema(BTreeMap<String, Node>);

impl Schema {
    fn declare(&mut self, types: &Types, path: &str, shape: &Shape, near: &Path) {
        let node = self.0.entry(path.to_owned()).or_default();
        match shape {
            Shape::Optional(inner) => {
                node.is_nullable = true;
                self.declare(types, path, inner, near);
            }
            Shape::List(inner) => {
                node.kind = Some("array");
                self.declare(types, &format!("{path}[]"), inner, near);
            }
            Shape::Map(inner) => {
                node.kind = Some("object");
                self.declare(types, &format!("{path}.*"), inner, near);
            }
            Shape::Named(name) => {
                node.kind = scalar(name);
                let Some(definition) = types.find(name, near) else {
                    return;
                };
                node.choices = definition.variants.iter().map(|v| v.key.clone()).collect();
                let is_struct = node.choices.is_empty();
                node.kind = Some(if is_struct { "object" } else { "string" });
                for field in &definition.fields {
                    let path = match field.is_flattened {
                        true => path.to_owned(),
                        false => format!("{path}.{}", field.key),
                    };
                    self.declare(types, &path, &field.shape, &definition.file);
                    self.0.entry(path).or_default().is_omittable |= field.is_omittable;
                }
            }
        }
    }

    /// Checks real output against the declared nodes, and adds the nodes that are not declared.
    fn observe(&mut self, path: &str, value: &Value) {
        let kind = match value {
            Value::Null => None,
            Value::Bool(_) => Some("boolean"),
            Value::Number(number) if number.is_f64() => Some("number"),
            Value::Number(_) => Some("integer"),
            Value::String(_) => Some("string"),
            Value::Array(_) => Some("array"),
            Value::Object(_) => Some("object"),
        };
        let node = self.0.entry(path.to_owned()).or_default();
        node.kind = node.kind.or(kind);
        let is_valid = node.kind == kind || kind.is_none() && node.is_nullable;
        assert!(is_valid, "`{path}` should be {:?}: {value}", node.kind);
        for item in value.as_array().into_iter().flatten() {
            self.observe(&format!("{path}[]"), item);
        }
        let Some(object) = value.as_object() else {
            return;
        };
        let prefix = format!("{path}.");
        for (declared, node) in &self.0 {
            let name = declared.strip_prefix(&prefix);
            if let Some(name) = name.filter(|name| !name.contains(['.', '[', '*'])) {
                let is_valid = node.is_omittable || object.contains_key(name);
                assert!(is_valid, "`{declared}` is missing in {value}");
            }
        }
        let is_map = self.0.contains_key(&format!("{path}.*"));
        for (name, value) in object {
            let name = if is_map { "*" } else { name.as_str() };
            self.observe(&format!("{prefix}{name}"), value);
        }
    }
}

pub fn add_fields(source: &Path, seen: &Observed, surface: &mut Surface) {
    let types = Types::read(&FOLDERS.map(|folder| source.join(folder)), "Serialize");
    let mut schema = Schema::default();
    for (command, place, name, file) in DOCUMENTS {
        let file = source.join(file);
        let is_known = types.find(name, &file).is_some();
        assert!(is_known, "{name} was renamed; update DOCUMENTS in json.rs");
        let (path, shape) = (format!("{command} {place}"), Shape::Named((*name).into()));
        schema.declare(&types, &path, &shape, &file);
    }
    for (command, document) in &seen.documents {
        schema.observe(&format!("{command} $"), document);
    }
    for (path, node) in schema.0 {
        let key = format!("json {path}");
        surface.entry(&key);
        if let Some(kind) = node.kind {
            let absence = match (node.is_omittable, node.is_nullable) {
                (true, _) => " or absent",
                (false, true) => " or null",
                (false, false) => "",
            };
            surface.set(&key, "type", format!("{kind}{absence}"));
        }
        for choice in node.choices {
            surface.entry(format!("{key} = {choice}"));
        }
    }
}
