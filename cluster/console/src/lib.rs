//! The web console: server-rendered pages for replication and failover, on a frontend's HTTP port.
//!
//! Every page is built from RPCs that go through the HTTP API with the browser's credentials, so
//! the console has no rights of its own. Its only state is the series behind the plots, which page
//! views and a background sampler feed.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod command;
mod diagram;
mod format;
mod layout;
mod pages;
mod plot;
mod protection;
mod readiness;
mod rpc;
mod sampler;
mod series;
mod service;
mod session;
mod snapshot;
mod topology;
mod url;
mod visit;
mod widgets;

pub use service::Console;
pub use url::ROOT;
pub use visit::ConsoleOptions;
