"""What a cloud would provide around the node: load balancers with DNS names, volumes and PostgreSQL."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from scenarios.harness.postgres import postgres_server
from scenarios.kubernetes.node import LOAD_BALANCERS, PODS, SANDBOX_ADDRESS, Node

DATABASE_HOSTS = ["db.west.example.com", "db.east.example.com"]
STORAGE_CLASS = "local"
DNS_ANNOTATION = "external-dns.alpha.kubernetes.io/hostname"


class Cloud:
    def __init__(self, node: Node, names: list[str], records: dict[str, str]) -> None:
        """Reserves the address of a load balancer for each DNS name. `records` names the services that have no annotation."""
        self.records = records
        self.node = node
        self.kube = node.kube
        self.addresses = {name: f"{LOAD_BALANCERS}.{number}" for number, name in enumerate(names, 1)}
        self._start_dns()
        self.password = os.urandom(8).hex()
        # The server never crashes here, and a flush would wait for the image layers on the same disk.
        options = f"-c listen_addresses=127.0.0.1,{SANDBOX_ADDRESS} -c max_connections=500 -c fsync=off"
        self.database = node.box.stack.enter_context(postgres_server(node.box.folder, 5432, options))
        with (node.box.folder / "postgres/pg_hba.conf").open("a") as rules:
            rules.write(f"host all meridian {PODS} scram-sha-256\n")
        self.database.execute("postgres", f"ALTER ROLE meridian PASSWORD '{self.password}'; SELECT pg_reload_conf()")
        metadata = {"name": STORAGE_CLASS, "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
        self.kube.call("apis/storage.k8s.io/v1/storageclasses", "POST", {"metadata": metadata, "provisioner": "kubernetes.io/no-provisioner"})
        self._stopped = threading.Event()
        self._controller = node.box.stack.enter_context(ThreadPoolExecutor()).submit(self._provide_load_balancers)
        node.box.stack.callback(self._stopped.set)

    def require_running(self) -> None:
        """Raises the error that has stopped the load balancers' controller."""
        if self._controller.done():
            self._controller.result()

    def add_volume(self, folder: Path, access_mode: str) -> None:
        """Offers a folder to the next claim with this access mode."""
        on_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        spec: dict[str, Any] = {"storageClassName": STORAGE_CLASS, "accessModes": [access_mode], "capacity": {"storage": "1Gi"}}
        spec |= {"local": {"path": str(folder)}, "nodeAffinity": {"required": {"nodeSelectorTerms": [on_node]}}}
        self.kube.call("api/v1/persistentvolumes", "POST", {"metadata": {"generateName": f"{folder.name}-"}, "spec": spec})

    def claim_shared_volume(self, namespace: str, folder: Path) -> None:
        """Creates a claim with the folder's name."""
        self.add_volume(folder, "ReadWriteMany")
        spec = {"storageClassName": STORAGE_CLASS, "accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
        self.kube.resource(namespace, "persistentvolumeclaims", "POST", {"metadata": {"name": folder.name}, "spec": spec})

    def _provide_load_balancers(self) -> None:
        """Gives each service of the type LoadBalancer the address of its name. kube-proxy then routes that address."""
        while not self._stopped.wait(1):
            for service in self.kube.call("api/v1/services")["items"]:
                metadata = service["metadata"]
                if service["spec"]["type"] == "LoadBalancer" and not service["status"]["loadBalancer"]:
                    name = metadata.get("annotations", {}).get(DNS_ANNOTATION) or self.records[metadata["name"]]
                    status = {"loadBalancer": {"ingress": [{"ip": self.addresses[name]}]}}
                    self.kube.resource(metadata["namespace"], f"services/{metadata['name']}/status", "PATCH", {"status": status})

    def _start_dns(self) -> None:
        """Serves these names to the pods and to the sandbox. No other name exists, and no query is forwarded."""
        box = self.node.box
        addresses = self.addresses | dict.fromkeys(DATABASE_HOSTS, SANDBOX_ADDRESS)
        records = [f"--host-record={name},{address}" for name, address in addresses.items()]
        flags = f"--no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --bind-interfaces --listen-address={SANDBOX_ADDRESS}"
        box.start("dnsmasq", "dnsmasq", *flags.split(), *records)
        box.mount(box.write("resolv.conf", f"nameserver {SANDBOX_ADDRESS}\n"), Path("/etc/resolv.conf"))
