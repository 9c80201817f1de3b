//! Compiles this project's own .proto files against the public API's descriptor set, and prunes the result for the
//! generators.
//!
//! `public.bin` is the set that the crate `temporalio-protos` publishes (MIT, Temporal Technologies), without comments.
//! It is stored here because that crate, which nothing else of the server needs, takes half a minute to compile. A test of
//! `scenarios/sdk/descriptors` compares the two, and writes this one when the version changes.

use std::{
    collections::{HashMap, HashSet},
    fs,
    ops::RangeInclusive,
    path::Path,
};

use prost_types::{DescriptorProto, FileDescriptorProto, FileDescriptorSet};
use protox::file::{
    ChainFileResolver, DescriptorSetFileResolver, GoogleFileResolver, IncludeFileResolver,
};

use crate::{Layer, Result, env_path};

/// Public entry points. Their imports follow; the rest of the published set is left out.
const ROOTS: &[&str] = &[
    "temporal/api/workflowservice/v1/service.proto",
    "temporal/api/operatorservice/v1/service.proto",
    "temporal/api/errordetails/v1/message.proto",
    "temporal/api/sdk/v1/workflow_metadata.proto",
    "temporal/api/update/v1/message.proto",
    "temporal/api/failure/v1/message.proto",
    "google/rpc/status.proto",
];

/// Files that only declare options for other generators.
const OPTION_ONLY: &[&str] = &[
    "google/api/",
    "protoc-gen-openapiv2/",
    "nexusannotations/",
    "temporal/api/protometa/",
];

/// Public messages that only higher layers use. The base layer does not read their files.
const USED_ABOVE: &[&str] = &[];

/// The compiled files of a layer and of the layers below it.
pub(crate) struct Descriptors {
    /// The encoded set with every import, for reflection and JSON.
    pub(crate) all: Vec<u8>,
    /// The set without unused messages, methods that are not served, and option-only files.
    pub(crate) pruned: FileDescriptorSet,
}

impl Descriptors {
    /// Compiles all layers up to the last of `served`, and keeps only the services of `served`.
    /// Makes cargo rerun the build script when one of their files changes.
    pub(crate) fn compile(served: RangeInclusive<Layer>) -> Result<Self> {
        // Not `env!`: a copied target folder would keep reading the files of its old checkout.
        let package = env_path("CARGO_MANIFEST_DIR")?;
        let root = package.ancestors().find(|f| f.join("internal").is_dir());
        let root = root.ok_or("the package is not below the folder proto")?;
        let (public, own) = (root.join("codegen/public.bin"), root.join("internal"));
        let up = "../".repeat(package.strip_prefix(root)?.components().count());
        println!("cargo::rerun-if-changed={up}codegen/public.bin");
        let mut own_files = Vec::new();
        let layers = Layer::ALL.into_iter().filter(|l| l <= served.end());
        for folder in layers.flat_map(Layer::folders) {
            println!("cargo::rerun-if-changed={up}internal/{folder}");
            find_protos(&own, &own.join(folder), &mut own_files)?;
        }

        // Imports are looked up in our include root, then in the public set, then in protox's built-in
        // google/protobuf files.
        let mut resolver = ChainFileResolver::new();
        resolver.add(IncludeFileResolver::new(own));
        resolver.add(DescriptorSetFileResolver::decode(
            fs::read(&public)?.as_slice(),
        )?);
        resolver.add(GoogleFileResolver::new());
        let mut compiler = protox::Compiler::with_file_resolver(resolver);
        compiler.include_imports(true);
        let roots = own_files.iter().map(String::as_str);
        let roots = roots.chain(ROOTS.iter().copied());
        compiler.open_files(roots.clone())?;

        let mut pruned = compiler.file_descriptor_set();
        let keep = closure(&pruned, roots);
        pruned.file.retain(|f| keep.contains(f.name()));
        check_imports(&pruned)?;
        keep_served(&mut pruned, *served.end())?;
        keep_needed(&mut pruned, &own_files);
        for file in &mut pruned.file {
            if !served.contains(&Layer::of(file.name())) {
                file.service.clear();
            }
        }
        let all = compiler.encode_file_descriptor_set();
        Ok(Self { all, pruned })
    }
}

/// Fails if a file imports from a higher layer.
fn check_imports(fds: &FileDescriptorSet) -> Result {
    for file in &fds.file {
        let (name, mut imports) = (file.name(), file.dependency.iter());
        if let Some(import) = imports.find(|import| Layer::of(name) < Layer::of(import)) {
            return Err(format!("{name} imports {import} from a higher layer").into());
        }
    }
    Ok(())
}

fn find_protos(root: &Path, dir: &Path, into: &mut Vec<String>) -> Result {
    let mut entries = fs::read_dir(dir)?.collect::<std::io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::path);
    for entry in entries {
        let path = entry.path();
        if path.is_dir() {
            find_protos(root, &path, into)?;
        } else if path.extension().is_some_and(|e| e == "proto") {
            into.push(
                path.strip_prefix(root)?
                    .to_str()
                    .ok_or("path is not UTF-8")?
                    .to_owned(),
            );
        }
    }
    Ok(())
}

/// `roots` and everything they import, without the option-only files.
fn closure<'a>(fds: &FileDescriptorSet, roots: impl Iterator<Item = &'a str>) -> HashSet<String> {
    let by_name: HashMap<&str, &FileDescriptorProto> =
        fds.file.iter().map(|f| (f.name(), f)).collect();
    let mut todo: Vec<&str> = roots.collect();
    let mut keep = HashSet::new();
    while let Some(name) = todo.pop() {
        if OPTION_ONLY.iter().any(|p| name.starts_with(p)) || !keep.insert(name.to_owned()) {
            continue;
        }
        todo.extend(by_name[name].dependency.iter().map(String::as_str));
    }
    keep
}

/// Drops the methods that the table of RPCs does not have as served: no code is generated for them, and they answer
/// UNIMPLEMENTED. A method without a row, and a served row without a method, are errors.
fn keep_served(fds: &mut FileDescriptorSet, highest: Layer) -> Result {
    let services = proto_rpcs::SERVICES.iter();
    for service in services.filter(|service| Layer::of(service.name) <= highest) {
        let mut known = HashSet::new();
        for file in &mut fds.file {
            let package = file.package().to_owned();
            let mut services = file.service.iter_mut();
            let own = services.find(|s| format!("{package}.{}", s.name()) == service.name);
            for method in own.iter().flat_map(|own| &own.method) {
                let name = method.name();
                if !service.rpcs.iter().any(|rpc| rpc.name == name) {
                    let advice = "add one in proto/rpcs/src, with `later` until it is built";
                    return Err(format!("{}/{name} has no row: {advice}", service.name).into());
                }
                known.insert(name.to_owned());
            }
            if let Some(own) = own {
                own.method.retain(|method| {
                    let mut served = service.rpcs.iter().filter(|rpc| rpc.is_served);
                    served.any(|rpc| rpc.name == method.name())
                });
            }
        }
        let mut served = service.rpcs.iter().filter(|rpc| rpc.is_served);
        if let Some(rpc) = served.find(|rpc| !known.contains(rpc.name)) {
            let row = format!("the row of {} in proto/rpcs/src says served", rpc.name);
            return Err(format!("{row}, and {} has no such method", service.name).into());
        }
    }
    Ok(())
}

/// Drops messages and enums that neither a method, nor one of our own files, nor a file of stand-alone messages needs.
fn keep_needed(fds: &mut FileDescriptorSet, own_files: &[String]) {
    let mut needs: HashMap<String, Vec<String>> = HashMap::new();
    let mut todo: Vec<_> = USED_ABOVE.iter().map(|&name| name.to_owned()).collect();
    for file in &fds.file {
        // A service's file holds the messages of all its methods, so it counts by its methods.
        let is_whole = own_files.iter().any(|own| own == file.name())
            || ROOTS.contains(&file.name()) && file.service.is_empty();
        let path = |name: &str| format!(".{}.{name}", file.package());
        for message in &file.message_type {
            let mut of_message = Vec::new();
            types_of(message, &mut of_message);
            needs.insert(path(message.name()), of_message);
            if is_whole {
                todo.push(path(message.name()));
            }
        }
        for method in file.service.iter().flat_map(|s| &s.method) {
            todo.extend([
                method.input_type().to_owned(),
                method.output_type().to_owned(),
            ]);
        }
    }
    let mut needed = HashSet::new();
    while let Some(name) = todo.pop() {
        // A nested type is needed as a part of the type it is nested in.
        let top = std::iter::successors(Some(name.as_str()), |n| {
            n.rsplit_once('.').map(|(up, _)| up)
        })
        .find(|n| needs.contains_key(*n))
        .unwrap_or(&name)
        .to_owned();
        if needed.insert(top.clone()) {
            todo.extend(needs.get(&top).into_iter().flatten().cloned());
        }
    }
    for file in &mut fds.file {
        let is_own = own_files.iter().any(|own| own == file.name());
        let package = file.package().to_owned();
        let keep = |name: &str| is_own || needed.contains(&format!(".{package}.{name}"));
        file.message_type.retain(|m| keep(m.name()));
        file.enum_type.retain(|e| keep(e.name()));
    }
}

/// The types of all fields of a message, and of the messages in it.
fn types_of(message: &DescriptorProto, into: &mut Vec<String>) {
    let fields = message.field.iter().filter_map(|f| f.type_name.clone());
    into.extend(fields);
    for nested in &message.nested_type {
        types_of(nested, into);
    }
}
