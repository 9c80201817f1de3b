//! Certificates and tokens: replaced while they are in use, and refused when they are no good.

use std::time::Duration;

use anyhow::Context;
use proto_messages::temporal::api::workflowservice::v1::GetSystemInfoRequest;
use scenarios_load::connect::{Connections, Target, timed};

use super::{Done, Hands};
use crate::{
    definition::{self, Untrusted},
    world,
};

impl Hands<'_> {
    pub(super) async fn rotate(
        &mut self,
        cluster: &str,
        with: definition::Certificates,
    ) -> anyhow::Result<()> {
        if self.world.machine.simulation().is_some() {
            return Err(world::not_simulated("certificate rotation"));
        }
        let certificates = self
            .world
            .certificates
            .as_mut()
            .context("rotating certificates requires world.tls = true")?;
        certificates.rotate(cluster, with)?;
        // Servers look at their files once a second. The drill's own clients follow at once: they
        // trust both authorities, and connections they have stay as they are.
        tokio::time::sleep(Duration::from_millis(2_500)).await;
        Ok(())
    }

    pub(super) async fn expect_refused(
        &self,
        cluster: &str,
        what: Untrusted,
    ) -> anyhow::Result<Done> {
        let certificates = self
            .world
            .certificates
            .as_ref()
            .context("checking that a certificate is rejected requires world.tls = true")?;
        let frontend = self.world.cluster(cluster)?.frontend();
        let connections = Connections::open(Target {
            addresses: vec![frontend.to_string()],
            tls: Some(certificates.untrusted(what)?),
            connections: 1,
            network: None,
        })?;
        let request = timed(GetSystemInfoRequest {}, Duration::from_secs(5));
        let asked = connections.api().get_system_info(request).await;
        // The same call with a good certificate must work, or the refusal proves nothing.
        let trusted = Connections::open(Target {
            addresses: vec![frontend.to_string()],
            tls: Some(certificates.client()),
            connections: 1,
            network: None,
        })?;
        let request = timed(GetSystemInfoRequest {}, Duration::from_secs(5));
        if let Err(status) = trusted.api().get_system_info(request).await {
            return Ok(Done::Expected(
                false,
                format!("{cluster} also rejects valid certificates: {status}"),
            ));
        }
        Ok(match asked {
            Ok(_) => Done::Expected(
                false,
                format!("{cluster} served a client whose certificate is {what:?}"),
            ),
            Err(_) => Done::Expected(
                true,
                format!("{cluster} rejected a client certificate: {what:?}"),
            ),
        })
    }

    pub(super) async fn rotate_tokens(&mut self) -> anyhow::Result<Done> {
        if self.world.machine.simulation().is_some() {
            return Err(world::not_simulated("token rotation"));
        }
        let tokens = self
            .world
            .tokens
            .as_mut()
            .context("this step requires world.tokens = true")?;
        let old = tokens.sign("drill", "temporal-system:read");
        tokens.rotate().await?;
        let new = tokens.sign("drill", "temporal-system:read");
        for side in self.sides {
            for (which, token, counts) in [("old", &old, false), ("new", &new, true)] {
                let said = self
                    .run(&side.cluster, &["namespace", "list", "--api-key", token])
                    .await?;
                if said.is_done() != counts {
                    let text = format!("the {which} key at {}: {}", side.cluster, said.text);
                    return Ok(Done::Expected(false, text));
                }
            }
        }
        Ok(Done::Expected(
            true,
            "every cluster accepts the new key and rejects the old one".to_owned(),
        ))
    }
}
