//! The client and the signer, against mock servers on the loopback interface.

mod aws;
mod client;
mod mock;
