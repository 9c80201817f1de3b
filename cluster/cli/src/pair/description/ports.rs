//! The ports on which sites and gateways listen.

use std::collections::BTreeSet;

use anyhow::ensure;
use serde::Deserialize;

use super::Description;

/// The gossip and gRPC ports of the internal services, which a description cannot change.
const INTERNAL: [u16; 7] = [6933, 6934, 6935, 6939, 7234, 7235, 7239];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::pair) struct SitePorts {
    pub grpc: u16,
    pub http: u16,
    pub metrics: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(in crate::pair) struct GatewayPorts {
    pub grpc: u16,
    pub http: u16,
    pub metrics: u16,
}

impl Default for SitePorts {
    fn default() -> Self {
        Self {
            grpc: 7233,
            http: 7243,
            metrics: 9090,
        }
    }
}

impl Default for GatewayPorts {
    fn default() -> Self {
        Self {
            grpc: 7240,
            http: 7241,
            metrics: 7242,
        }
    }
}

impl Description {
    pub(super) fn check_ports(&self) -> anyhow::Result<()> {
        let has_gateway_ports = self.gateway_ports != GatewayPorts::default();
        ensure!(
            self.witness.is_some() || self.witness_port.is_none(),
            "witness_port needs witness"
        );
        ensure!(
            self.gateway.is_some() || !has_gateway_ports,
            "gateway_ports needs gateway"
        );
        let has_site_ports = self.sites.iter().any(|it| it.ports != SitePorts::default());
        ensure!(
            !self.helm || !(has_site_ports || has_gateway_ports),
            "with Helm, the chart chooses the ports of the sites and the gateways"
        );
        let GatewayPorts {
            grpc,
            http,
            metrics,
        } = self.gateway_ports;
        ensure!(
            are_distinct(&[grpc, http, metrics]),
            "gateway_ports must differ from each other, and from 0"
        );
        for site in &self.sites {
            let SitePorts {
                grpc,
                http,
                metrics,
            } = site.ports;
            ensure!(
                are_distinct(&[&[grpc, http, metrics][..], &INTERNAL].concat()),
                "the ports of {} must differ from each other, from 0, and from the internal ports {INTERNAL:?}",
                site.name
            );
        }
        Ok(())
    }
}

fn are_distinct(ports: &[u16]) -> bool {
    !ports.contains(&0) && BTreeSet::from_iter(ports).len() == ports.len()
}
