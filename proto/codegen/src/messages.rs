//! Generates the message types of one layer.

use std::{collections::HashSet, fs};

use prost_build::{Config, Service, ServiceGenerator};
use prost_types::FileDescriptorSet;

use crate::{Layer, Result, descriptors::Descriptors, env_path};

/// The large and rare kinds of history events, by field name. Unboxed, they set every event's size.
pub(crate) const BOXED_EVENTS: [&str; 4] = [
    "workflow_execution_started_event_attributes",
    "workflow_execution_continued_as_new_event_attributes",
    "workflow_execution_update_rejected_event_attributes",
    "start_child_workflow_execution_initiated_event_attributes",
];

/// Writes the layer's messages to `api.rs`, and the descriptors of this and all lower layers to
/// `descriptors.bin`.
pub fn generate_messages(layer: Layer) -> Result {
    let Descriptors { all, pruned } = Descriptors::compile(layer..=layer)?;
    fs::write(env_path("OUT_DIR")?.join("descriptors.bin"), all)?;
    let mut config = Config::new();
    import_packages(&mut config, &pruned, |other| other < layer);
    for field in BOXED_EVENTS {
        config.boxed(format!(
            ".temporal.api.history.v1.HistoryEvent.attributes.{field}"
        ));
    }
    config
        .enable_type_names()
        .bytes(["."])
        // Rows of the same content are the same bytes.
        .btree_map([".meridian.record"])
        // Unversioned runs and tasks pay for a pointer only.
        .boxed(".meridian.record.v1.ExecutionInfo.versioning")
        .boxed(".meridian.record.v1.ExecutionInfo.task_versioning")
        .boxed(".meridian.matching.v1.AddTaskRequest.directive")
        .boxed(".meridian.history.v1.ParentExecution.versioning")
        .boxed(".meridian.history.v1.StartWorkflowExecutionRequest.operation")
        .service_generator(Box::new(Wires(layer, HashSet::new())))
        .include_file("api.rs")
        .compile_fds(pruned)?;
    Ok(())
}

/// Takes the messages of the selected layers from their crates instead of generating them.
pub(crate) fn import_packages(
    config: &mut Config,
    files: &FileDescriptorSet,
    is_selected: impl Fn(Layer) -> bool,
) {
    // prost maps the well-known types itself.
    let mut seen = HashSet::from(["google.protobuf"]);
    for file in &files.file {
        let (package, layer) = (file.package(), Layer::of(file.name()));
        if is_selected(layer) && seen.insert(package) {
            let path = format!("{}::{}", layer.crate_path(), package.replace('.', "::"));
            config.extern_path(format!(".{package}"), path);
        }
    }
}

/// Implements `Wire` for the layer's requests and responses.
struct Wires(Layer, HashSet<String>);

impl ServiceGenerator for Wires {
    fn generate(&mut self, service: Service, out: &mut String) {
        for method in service.methods {
            let sides = [
                (method.input_proto_type, method.input_type),
                (method.output_proto_type, method.output_type),
            ];
            for (name, path) in sides {
                if Layer::of(name.trim_start_matches('.')) == self.0 && self.1.insert(name) {
                    out.push_str(&format!("::proto_messages::wire!({path});\n"));
                }
            }
        }
    }
}
