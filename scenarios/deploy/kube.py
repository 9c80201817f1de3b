"""A real Kubernetes API server without nodes. This module runs its pods as local processes."""

import base64
import json
import os
import ssl
import subprocess
import urllib.request
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

from scenarios.deploy.sandbox import MERIDIAN, Sandbox, run, wait_for

# The server publishes its keys only for an issuer that is an HTTPS URL.
ISSUER = "https://kubernetes.default.svc"
GROUPS = {
    "certificates": "apis/cert-manager.io/v1",
    "deployments": "apis/apps/v1",
    "jobs": "apis/batch/v1",
    "prometheusrules": "apis/monitoring.coreos.com/v1",
    "servicemonitors": "apis/monitoring.coreos.com/v1",
}


class Kubernetes:
    def __init__(self, box: Sandbox, address: str = "127.0.0.1", *more_flags: str) -> None:
        self.box = box
        self.url = f"https://{address}:6443"
        self.token = os.urandom(16).hex()
        self.create_certificate("api", "api", "-addext", f"subjectAltName=IP:{address}", "-addext", "basicConstraints=CA:FALSE")
        self.tls = ssl.create_default_context(cafile=box.folder / "api.crt")
        box.write("tokens", f"{self.token},admin,1,system:masters")
        box.start("etcd", "etcd", "--unsafe-no-fsync")
        flags = f"""--etcd-servers=http://127.0.0.1:2379 --bind-address={address} --advertise-address={address}
            --endpoint-reconciler-type=none --token-auth-file=tokens --tls-cert-file=api.crt --tls-private-key-file=api.key
            --service-account-issuer={ISSUER} --service-account-key-file=api.crt --service-account-signing-key-file=api.key"""
        self.server = box.start("kube-apiserver", "kube-apiserver", *flags.split(), *more_flags)
        wait_for("the API server", lambda: self.call("api/v1/namespaces/default"))
        self.helm_flags = [
            "--kubeconfig=/dev/null",
            f"--kube-apiserver={self.url}",
            f"--kube-token={self.token}",
            f"--kube-ca-file={box.folder}/api.crt",
        ]
        for kind in ("Certificate", "PrometheusRule", "ServiceMonitor"):
            self.define(kind)

    def write_kubeconfig(self) -> Path:
        cluster = {"server": self.url, "certificate-authority": f"{self.box.folder}/api.crt"}
        config = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "current-context": "test",
        }
        path = self.box.write("kubeconfig", {"apiVersion": "v1", "kind": "Config", **config})
        path.chmod(0o600)
        return path

    def start_controllers(self, controllers: str) -> None:
        """Starts the scheduler, and these controllers, which are separated by commas."""
        flags = [f"--kubeconfig={self.write_kubeconfig()}", "--leader-elect=false", "--secure-port=0"]
        self.box.start("kube-scheduler", "kube-scheduler", *flags)
        # The default folder for these plugins is in /usr, and would be created.
        plugins = f"--flex-volume-plugin-dir={self.box.folder}/volume-plugins"
        self.box.start("kube-controller-manager", "kube-controller-manager", *flags, plugins, f"--controllers={controllers}")

    def call(self, path: str, method: str = "GET", body: Any = None) -> Any:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        request = urllib.request.Request(f"{self.url}/{path}", body and json.dumps(body).encode(), headers, method=method)
        with urllib.request.urlopen(request, context=self.tls, timeout=60) as response:
            return json.load(response)

    def resource(self, namespace: str, path: str, method: str = "GET", body: Any = None) -> Any:
        return self.call(f"{GROUPS.get(path.split('/')[0], 'api/v1')}/namespaces/{namespace}/{path}", method, body)

    def define(self, kind: str) -> None:
        """Defines a custom resource that accepts any fields."""
        plural = f"{kind.lower()}s"
        group = GROUPS[plural].split("/")[1]
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        version = {"name": "v1", "served": True, "storage": True, "schema": schema}
        spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": [version]}
        self.call(
            "apis/apiextensions.k8s.io/v1/customresourcedefinitions",
            "POST",
            {"metadata": {"name": f"{plural}.{group}"}, "spec": spec},
        )
        wait_for(plural, partial(self.resource, "default", plural))

    def create_secret(self, namespace: str, name: str, data: dict[str, str]) -> None:
        self.resource(namespace, "secrets", "POST", {"metadata": {"name": name}, "stringData": data})

    def create_certificate(self, file: str, name: str, *options: str) -> None:
        request = f"openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={name} -keyout {file}.key -out {file}.crt"
        run(*request.split(), *options, cwd=self.box.folder)

    def issue_certificates(self, namespace: str) -> None:
        """Creates the secrets that cert-manager would create."""
        for certificate in self.resource(namespace, "certificates")["items"]:
            spec = certificate["spec"]
            issuer, secret = spec["issuerRef"]["name"], spec["secretName"]
            if not (self.box.folder / f"{issuer}.crt").exists():
                self.create_certificate(issuer, issuer, "-addext", "keyUsage=critical,keyCertSign,cRLSign")
            names = ",".join(f"DNS:{name}" for name in spec["dnsNames"])
            options = f"-CA {issuer}.crt -CAkey {issuer}.key -addext basicConstraints=CA:FALSE -addext subjectAltName={names}"
            self.create_certificate(secret, spec["commonName"], *options.split())
            files = {"tls.crt": f"{secret}.crt", "tls.key": f"{secret}.key", "ca.crt": f"{issuer}.crt"}
            self.create_secret(namespace, secret, {key: (self.box.folder / file).read_text() for key, file in files.items()})

    def read_secret(self, namespace: str, name: str) -> dict[str, str]:
        return {
            key: base64.b64decode(value).decode() for key, value in self.resource(namespace, f"secrets/{name}")["data"].items()
        }

    def start_pod(self, owner: Any, address: str, *, shares_ports: bool = True) -> subprocess.Popen[bytes]:
        """Starts one pod of a deployment or job, with its mounts moved into the sandbox.

        A pod that shares its ports with others listens only on `address`.
        """
        name, namespace, pod = owner["metadata"]["name"], owner["metadata"]["namespace"], owner["spec"]["template"]["spec"]
        (container,) = pod["containers"]
        if (account := pod.get("serviceAccountName", "default")) != "default":
            # Kubernetes creates no pod whose service account is missing.
            self.resource(namespace, f"serviceaccounts/{account}")

        def relocate(text: str) -> str:
            return text.replace("/etc/meridian", str(self.box.folder / name))

        for mount in container["volumeMounts"]:
            (volume,) = (volume for volume in pod["volumes"] if volume["name"] == mount["name"])
            if "secret" in volume:
                files = self.read_secret(namespace, volume["secret"]["secretName"])
            else:
                files = self.resource(namespace, f"configmaps/{volume['configMap']['name']}")["data"]
            for file, text in files.items():
                self.box.write(relocate(f"{mount['mountPath']}/{file}"), relocate(text))
        variables = {"BIND_ON_IP": address} if shares_ports else {}
        for variable in container.get("env", []):
            match variable["valueFrom"]:
                case {"secretKeyRef": secret}:
                    variables[variable["name"]] = self.read_secret(namespace, secret["name"])[secret["key"]]
                case {"fieldRef": {"fieldPath": "status.podIP"}}:
                    variables[variable["name"]] = address
        arguments = [relocate(word).replace("listen=0.0.0.0", f"listen={address}") for word in container["args"]]
        return self.box.start(name, MERIDIAN, *arguments, env=variables)

    def run_jobs(self, namespace: str, purpose: str) -> int:
        """Runs the unfinished jobs whose name contains `purpose`, and returns their number."""
        jobs = [
            job for job in self.resource(namespace, "jobs")["items"] if purpose in job["metadata"]["name"] and not job["status"]
        ]
        for job in jobs:
            if self.start_pod(job, "127.0.0.1").wait(120) != 0:
                raise RuntimeError(f"job {job['metadata']['name']} failed")
            now = datetime.now(UTC).isoformat()
            conditions = [{"type": kind, "status": "True"} for kind in ("SuccessCriteriaMet", "Complete")]
            status = {"startTime": now, "completionTime": now, "succeeded": 1, "conditions": conditions}
            self.resource(namespace, f"jobs/{job['metadata']['name']}/status", "PATCH", {"status": status})
        return len(jobs)
