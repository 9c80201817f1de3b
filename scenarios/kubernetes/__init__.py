"""The Helm chart in real pods, on a Kubernetes node that is isolated from the machine."""
