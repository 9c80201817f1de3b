"""Two gateways behind a TCP balancer that closes no connection, like a Kubernetes Service."""

import asyncio

from scenarios.harness.process import stop
from scenarios.harness.wait import until
from scenarios.trial.deployment import (
    BALANCER_OFFSET,
    GATEWAY_OFFSET,
    Deployment,
    is_healthy,
)
from scenarios.upgrade.balancer import load_balancer


class Gateway:
    def __init__(self, deployment: Deployment, index: int) -> None:
        self.deployment = deployment
        self.name = f"gateway-{index}"
        self.port = deployment.port + GATEWAY_OFFSET + 2 * index
        self.metrics_port = self.port + 1

    async def start(self) -> None:
        flags = [
            *(f"--cluster={cluster.address}" for cluster in self.deployment.clusters),
            f"--listen=127.0.0.1:{self.port}",
            f"--metrics-listen=127.0.0.1:{self.metrics_port}",
            "--cluster-ca=certs/ca.pem",
            "--cluster-cert=certs/gateway.pem",
            "--cluster-key=certs/gateway.key",
            "--tls-cert=certs/gateway.pem",
            "--tls-key=certs/gateway.key",
            "--client-ca=certs/ca.pem",
        ]
        self.deployment.processes.spawn(self.name, [self.deployment.binary, "gateway", *flags])

        async def is_ready() -> bool:
            self.deployment.require_running()
            return await is_healthy(self.metrics_port, "/health/ready")

        await until(f"{self.name} is ready", is_ready)

    async def restart(self) -> None:
        await asyncio.to_thread(stop, self.deployment.processes[self.name])
        await self.start()


async def start_gateways(deployment: Deployment) -> list[Gateway]:
    """Serves the deployment's address, in place of HAProxy."""
    gateways = [Gateway(deployment, index) for index in range(2)]
    for gateway in gateways:
        await gateway.start()
    balancer = await load_balancer(deployment.port + BALANCER_OFFSET, [gateway.port for gateway in gateways])
    deployment.stack.callback(balancer.close)
    return gateways
