"""Lets one small Kubernetes cluster stand in for several of a real size, so that the guide's commands need no change."""

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from scenarios.deploy.kube import Kubernetes

FLAGS = ["--feature-gates=MutatingAdmissionPolicy=true", "--runtime-config=admissionregistration.k8s.io/v1beta1=true"]
WRONG_CONTEXT = "this namespace belongs to another context"


def add_policies(kube: Kubernetes) -> None:
    # The chart's requests would not fit on a node with two cores.
    patch = '[JSONPatch{op: "replace", path: "/spec/containers/0/resources/requests/cpu", value: "10m"}]'
    pods = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    mutations = [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}]
    _add(kube, "v1beta1/mutating", {"matchConstraints": {"resourceRules": [pods]}, "mutations": mutations, "reinvocationPolicy": "Never"}, {})

    # A command with a wrong context, or with none, would reach another Kubernetes cluster.
    writes = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE", "DELETE"], "resources": ["*"], "scope": "Namespaced"}
    is_allowed = """!request.userInfo.username.startsWith('context:') || !request.namespace.startsWith('meridian-')
        || request.namespace == request.userInfo.username.replace('context:', 'meridian-')"""
    validations = [{"expression": is_allowed, "message": WRONG_CONTEXT}]
    _add(kube, "v1/validating", {"matchConstraints": {"resourceRules": [writes]}, "validations": validations}, {"validationActions": ["Deny"]})


def write_contexts(kube: Kubernetes, names: Iterable[str]) -> Path:
    """Returns a kubeconfig in which the context NAME may change only the release in meridian-NAME, and the current context none."""
    config = json.loads(kube.write_kubeconfig().read_text())
    for name in [*names, "unrelated"]:
        config["users"].append({"name": name, "user": {"token": kube.token, "as": f"context:{name}"}})
        config["contexts"].append({"name": name, "context": {"cluster": "test", "user": name}})
    path = kube.box.write("contexts", {**config, "current-context": "unrelated"})
    path.chmod(0o600)
    return path


def _add(kube: Kubernetes, kind: str, policy: dict[str, Any], binding: dict[str, Any]) -> None:
    path = f"apis/admissionregistration.k8s.io/{kind}admissionpolic"
    kube.call(f"{path}ies", "POST", {"metadata": {"name": "test"}, "spec": policy})
    kube.call(f"{path}ybindings", "POST", {"metadata": {"name": "test"}, "spec": {"policyName": "test", **binding}})
