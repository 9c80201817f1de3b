//! Generates gRPC server traits, servers and clients over the generated messages.
//!
//! The generator is our own for the size of what it makes. tonic's instantiates the whole path of a call, from
//! frames to trailers, once per method and side; with some 220 methods that was half of the server's code and
//! of its build time. Here that path exists once, for bytes (`proto_services::call`), and a method adds what is its own:
//! decoding, the call, encoding.
//!
//! The services of the table of RPCs (`proto-rpcs`) get two things more: an `Rpc` for each request, which knows its row,
//! and a macro with which the frontend serves all of them.

use std::{collections::HashMap, fmt::Write, fs, ops::RangeInclusive};

use prost_build::{Method, Service, ServiceGenerator};
use prost_types::{
    DescriptorProto, FileDescriptorSet,
    field_descriptor_proto::{Label, Type},
};
use proto_rpcs::{Rpc, Server};

use crate::{
    Layer, Result, allocations::Allocations, descriptors::Descriptors, env_path,
    messages::import_packages,
};

/// Writes the clients and servers of these layers to `services.rs`, and the table for their
/// decoding budget to `allocations.rs`. The crate must define that table as `ALLOCATIONS`.
/// `stored.rs` names the table's rows for the messages of backups.
pub fn generate_services(layers: RangeInclusive<Layer>) -> Result {
    let fds = Descriptors::compile(layers)?.pruned;
    let messages = Messages::of(&fds);
    let allocations = Allocations::of(&fds);
    fs::write(
        env_path("OUT_DIR")?.join("allocations.rs"),
        allocations.table(),
    )?;
    fs::write(
        env_path("OUT_DIR")?.join("stored.rs"),
        allocations.stored_types(),
    )?;
    let mut config = prost_build::Config::new();
    import_packages(&mut config, &fds, |_| true);
    config
        .service_generator(Box::new(Services(messages, allocations)))
        .include_file("services.rs")
        .compile_fds(fds)?;
    Ok(())
}

struct Services(Messages, Allocations);

impl ServiceGenerator for Services {
    fn generate(&mut self, service: Service, out: &mut String) {
        let written = client(&service, out)
            .and_then(|()| server(&service, &self.1, out))
            .and_then(|()| rpcs(&service, &self.0, out));
        written.expect("a String takes everything");
    }
}

/// The messages at the top of their files, by full name with a leading dot.
struct Messages(HashMap<String, DescriptorProto>);

impl Messages {
    fn of(fds: &FileDescriptorSet) -> Self {
        let files = fds.file.iter();
        let all = files.flat_map(|file| {
            let messages = file.message_type.iter();
            messages.map(move |m| (format!(".{}.{}", file.package(), m.name()), m.clone()))
        });
        Self(all.collect())
    }

    /// Whether the message has a field of this name and type.
    fn has(&self, message: &str, field: &str, kind: Type) -> bool {
        let fields = self.0.get(message).into_iter().flat_map(|m| &m.field);
        fields
            .into_iter()
            .any(|f| f.name() == field && f.r#type() == kind && f.oneof_index.is_none())
    }

    /// The way to a message's workflow id, as an expression of an `Option<&str>`: a field of its own, or the one in an
    /// execution, at most `depth` messages deep.
    fn workflow_id(&self, message: &str, depth: usize) -> Option<String> {
        if self.has(message, "workflow_id", Type::String) {
            return Some("Some(m.workflow_id.as_str())".to_owned());
        }
        let fields = self.0.get(message)?.field.iter();
        let mut single = fields.filter(|f| {
            f.r#type() == Type::Message && f.label() != Label::Repeated && f.oneof_index.is_none()
        });
        single.find_map(|field| {
            let name = field.name();
            let inner = match (field.type_name(), depth) {
                (_, 0) => None,
                (EXECUTION, _) => self.workflow_id(EXECUTION, 0),
                // The reference of an update; other messages hold executions that the call is not about.
                (UPDATE_REF, _) => self.workflow_id(UPDATE_REF, depth - 1),
                _ => None,
            }?;
            Some(format!("m.{name}.as_ref().and_then(|m| {inner})"))
        })
    }
}

/// What the table of RPCs says about this service: rows of its requests, and the macro that lists them.
fn rpcs(service: &Service, messages: &Messages, out: &mut String) -> std::fmt::Result {
    let full = full_name(service);
    let Some(table) = proto_rpcs::SERVICES.iter().position(|s| s.name == full) else {
        return Ok(());
    };
    let rows = proto_rpcs::SERVICES[table].rpcs;
    let mut listed = String::new();
    for method in &service.methods {
        let at = rows.iter().position(|rpc| rpc.name == method.proto_name);
        let at = at.expect("only methods with a row are kept");
        if !method.client_streaming && !method.server_streaming {
            let row = format!("&::proto_rpcs::SERVICES[{table}].rpcs[{at}]");
            request(service, method, &row, messages, out)?;
        }
        if let Some(server) = server_name(&rows[at]) {
            let (name, input, output) = (&method.name, &method.input_type, &method.output_type);
            writeln!(listed, "            {server} {name}({input}) -> {output};")?;
        }
    }
    let name = snake(&service.name);
    writeln!(
        out,
        r#"
/// Gives the RPCs of `{full}` that are served to the macro of this name, each as
/// `server method(Request) -> Answer;`. Those with a server of their own are left out.
#[macro_export]
macro_rules! {name}_rpcs {{
    ($then:ident) => {{
        $then! {{
{listed}        }}
    }};
}}"#
    )
}

/// Who serves the RPC, as the macro calls it.
fn server_name(rpc: &Rpc) -> Option<&'static str> {
    match rpc.server {
        Server::Namespace => Some("namespace"),
        Server::Here => Some("here"),
        Server::Shard => Some("shard"),
        Server::Workflow => Some("workflow"),
        Server::DeadLetters => Some("dead_letters"),
        Server::Custom => None,
    }
}

fn request(
    service: &Service,
    method: &Method,
    row: &str,
    messages: &Messages,
    out: &mut String,
) -> std::fmt::Result {
    let (input, message) = (&method.input_type, &method.input_proto_type);
    let (path, answer) = (path(service, method), &method.output_type);
    // Temporal's metrics tell the admin service's operations apart like this.
    let prefix = if service.name == "AdminService" {
        "Admin"
    } else {
        ""
    };
    let operation = format!("{prefix}{}", method.proto_name);
    writeln!(
        out,
        r#"
impl crate::Rpc for {input} {{
    type Answer = {answer};
    const ROW: &'static ::proto_rpcs::Rpc = {row};
    const PATH: &'static str = "{path}";
    const OPERATION: &'static str = "{operation}";
"#
    )?;
    if messages.has(message, "namespace", Type::String) {
        writeln!(out, "    fn namespace(&self) -> &str {{ &self.namespace }}")?;
    }
    if messages.has(message, "namespace_id", Type::String) {
        writeln!(
            out,
            "    fn namespace_id(&self) -> &str {{ &self.namespace_id }}"
        )?;
    }
    if messages.has(message, "task_token", Type::Bytes) {
        writeln!(
            out,
            "    fn task_token(&self) -> Option<&[u8]> {{ Some(&self.task_token) }}"
        )?;
    }
    if let Some(way) = messages.workflow_id(message, 2) {
        writeln!(
            out,
            "    fn workflow_id(&self) -> Option<&str> {{ let m = self; {way} }}"
        )?;
    }
    writeln!(out, "}}")
}

/// The message that names a run.
const EXECUTION: &str = ".temporal.api.common.v1.WorkflowExecution";
/// The message that names an update of a run.
const UPDATE_REF: &str = ".temporal.api.update.v1.UpdateRef";

fn full_name(service: &Service) -> String {
    format!("{}.{}", service.package, service.proto_name)
}

fn path(service: &Service, method: &Method) -> String {
    format!("/{}/{}", full_name(service), method.proto_name)
}

fn client(service: &Service, out: &mut String) -> std::fmt::Result {
    let (name, module) = (&service.name, snake(&service.name));
    writeln!(
        out,
        r#"
/// Calls `{full}`.
pub mod {module}_client {{
    use ::proto_services::call::client::*;

    /// Calls `{full}` over a channel. Clones share the channel.
    #[derive(Clone, Debug)]
    pub struct {name}Client(Caller);

    impl {name}Client {{
        /// Calls over this channel.
        pub fn new(channel: Channel) -> Self {{
            Self(Caller::new(channel))
        }}

        /// Sends this text with every call.
        #[must_use]
        pub fn metadata(self, metadata: MetadataMap) -> Self {{
            Self(self.0.metadata(metadata))
        }}

        /// Names the server in the messages of calls that fail in the transport.
        #[must_use]
        pub fn peer(self, peer: &str) -> Self {{
            Self(self.0.peer(peer))
        }}

        /// Compresses requests; the server has to support it.
        #[must_use]
        pub fn send_compressed(self, encoding: CompressionEncoding) -> Self {{
            Self(self.0.send_compressed(encoding))
        }}

        /// Accepts compressed answers.
        #[must_use]
        pub fn accept_compressed(self, encoding: CompressionEncoding) -> Self {{
            Self(self.0.accept_compressed(encoding))
        }}

        /// Largest answer, in bytes; 4 MiB unless set.
        #[must_use]
        pub fn max_decoding_message_size(self, limit: usize) -> Self {{
            Self(self.0.max_decoding_message_size(limit))
        }}

        /// Largest request, in bytes; unlimited unless set.
        #[must_use]
        pub fn max_encoding_message_size(self, limit: usize) -> Self {{
            Self(self.0.max_encoding_message_size(limit))
        }}
"#,
        full = full_name(service)
    )?;
    for method in &service.methods {
        let (request, answer, call) = match (method.client_streaming, method.server_streaming) {
            (false, false) => ("IntoRequest<", method.output_type.clone(), "unary"),
            (false, true) => ("IntoRequest<", streaming(method), "server_streaming"),
            (true, true) => (
                "IntoStreamingRequest<Message = ",
                streaming(method),
                "streaming",
            ),
            (true, false) => panic!("no service here has a client-streaming method"),
        };
        let into = if method.client_streaming {
            "into_streaming_request"
        } else {
            "into_request"
        };
        writeln!(
            out,
            r#"
        /// Calls `{path}`.
        pub async fn {name}(
            &mut self,
            request: impl {request}{input}>,
        ) -> Result<Response<{answer}>, Status> {{
            self.0.{call}("{path}", request.{into}()).await
        }}"#,
            path = path(service, method),
            name = method.name,
            input = method.input_type,
        )?;
    }
    writeln!(out, "    }}\n}}")
}

fn streaming(method: &Method) -> String {
    format!("Streaming<{}>", method.output_type)
}

fn server(service: &Service, allocations: &Allocations, out: &mut String) -> std::fmt::Result {
    let (name, module, full) = (&service.name, snake(&service.name), full_name(service));
    writeln!(
        out,
        r#"
/// Serves `{full}`.
pub mod {module}_server {{
    use ::proto_services::call::server::*;

    /// The name under which it is served.
    pub const SERVICE_NAME: &str = "{full}";

    /// `{full}`. A method that is not implemented answers UNIMPLEMENTED.
    #[async_trait]
    pub trait {name}: Send + Sync + 'static {{"#
    )?;
    for method in &service.methods {
        let input = match method.client_streaming {
            true => format!("Streaming<{}>", method.input_type),
            false => method.input_type.clone(),
        };
        let answer = match method.server_streaming {
            true => format!("BoxStream<{}>", method.output_type),
            false => method.output_type.clone(),
        };
        writeln!(
            out,
            r#"
        /// Answers `{path}`.
        async fn {name}(&self, _request: Request<{input}>) -> Result<Response<{answer}>, Status> {{
            Err(unimplemented())
        }}"#,
            path = path(service, method),
            name = method.name,
        )?;
    }
    writeln!(
        out,
        r#"    }}

    /// Serves an implementation of [`{name}`]. Clones share it.
    #[derive(Debug)]
    pub struct {name}Server<T>(Arc<T>, Limits);

    impl<T> {name}Server<T> {{
        /// Serves this one.
        pub fn new(service: T) -> Self {{
            Self::from_arc(Arc::new(service))
        }}

        /// Serves one that others hold, too.
        pub fn from_arc(service: Arc<T>) -> Self {{
            Self(service, Limits::default())
        }}

        /// Accepts compressed requests.
        #[must_use]
        pub fn accept_compressed(mut self, encoding: CompressionEncoding) -> Self {{
            self.1.accept.enable(encoding);
            self
        }}

        /// Compresses answers for clients that accept it.
        #[must_use]
        pub fn send_compressed(mut self, encoding: CompressionEncoding) -> Self {{
            self.1.send.enable(encoding);
            self
        }}

        /// Largest request, in bytes; 4 MiB unless set.
        #[must_use]
        pub fn max_decoding_message_size(mut self, limit: usize) -> Self {{
            self.1.decoded = Some(limit);
            self
        }}
    }}

    impl<T> Clone for {name}Server<T> {{
        fn clone(&self) -> Self {{
            Self(self.0.clone(), self.1)
        }}
    }}

    impl<T> NamedService for {name}Server<T> {{
        const NAME: &'static str = SERVICE_NAME;
    }}

    impl<T: {name}> Service<http::Request<Body>> for {name}Server<T> {{
        type Response = http::Response<Body>;
        type Error = Infallible;
        type Future = Answer;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {{
            Poll::Ready(Ok(()))
        }}

        fn call(&mut self, request: http::Request<Body>) -> Answer {{
            let service = self.0.clone();
            match request.uri().path() {{"#
    )?;
    for method in &service.methods {
        let name = &method.name;
        let streamed = format!("Box::pin(async move {{ service.{name}(r).await }})");
        let message = allocations.index(&method.input_proto_type);
        let message = format!(
            "MessageType(crate::ALLOCATIONS, {})",
            message.expect("a request is a message")
        );
        let (call, handler) = match (method.client_streaming, method.server_streaming) {
            (false, false) => (
                format!("unary({message}, "),
                format!("async move {{ let called = service.{name}(*{{ r }}); called.await }}"),
            ),
            (false, true) => (format!("server_streaming({message}, "), streamed),
            _ => ("streaming(".to_owned(), streamed),
        };
        writeln!(
            out,
            r#"                "{path}" => {call}self.1, request, |r| {handler}),"#,
            path = path(service, method),
        )?;
    }
    writeln!(
        out,
        r#"                path => no_such_method(path),
            }}
        }}
    }}
}}"#
    )
}

/// `WorkflowService` as a module's name.
fn snake(name: &str) -> String {
    let mut snake = String::new();
    for (at, letter) in name.char_indices() {
        if letter.is_ascii_uppercase() && at > 0 {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}
