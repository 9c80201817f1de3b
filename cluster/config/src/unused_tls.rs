//! Removes the TLS settings that Temporal's Docker template writes even when they are not in use.

use crate::file::{Tls, TlsGroup};

impl Tls {
    /// Removes settings that have no effect in Temporal either, and returns a notice for each.
    /// A group with any other value is kept, so that a missing certificate is still an error.
    pub(crate) fn remove_unused(&mut self) -> Vec<String> {
        let mut notices = Vec::new();
        let groups = [
            ("internode", &mut self.internode),
            ("frontend", &mut self.frontend),
        ];
        for (name, group) in groups {
            if group
                .take_if(|group| *group == TlsGroup::default())
                .is_some()
            {
                notices.push(format!(
                    "global.tls.{name} has no certificates, so these connections use plaintext"
                ));
            }
        }
        // The template writes one CA for both directions, whether or not TLS is mutual.
        if let Some(TlsGroup { server, client, .. }) = &mut self.internode
            && !server.require_client_auth
            && !server.authorities().is_empty()
            && server.client_ca_files == client.root_ca_files
            && server.client_ca_data == client.root_ca_data
        {
            server.client_ca_files.clear();
            server.client_ca_data.clear();
            notices.push(
                "global.tls.internode.server: the client CAs have no effect, because \
                 requireClientAuth is false"
                    .to_owned(),
            );
        }
        notices
    }
}
