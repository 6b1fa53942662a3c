"""Runs Amazon's real webhook, which injects IAM roles into pods, for one namespace of a local API server."""

import base64
import contextlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

from kn_common.ports import reserve_port
from tests.cluster.server import Server, path_of
from tests.infrastructure import go
from tests.infrastructure.layout import CACHE
from tests.support.certificates import Certificate

MODULE, VERSION = "github.com/aws/amazon-eks-pod-identity-webhook", "v0.6.17"
ASSOCIATED_ACCOUNT = "kaniko-builder"
"""The ServiceAccount that has a Pod Identity association."""


def build_webhook() -> Path:
    name = f"pod-identity-webhook-{VERSION}"
    return go.build(CACHE / "bin" / name, MODULE, CACHE / "src" / name, [f"require {MODULE} {VERSION}"])


@contextlib.contextmanager
def run_webhook(server: Server, namespace: str, folder: Path) -> Iterator[None]:
    """Start the webhook. As on EKS, pods pass unchanged until it responds and knows their account."""
    certificate, associations = Certificate(folder, "localhost"), folder / "associations.json"
    associations.write_text(
        json.dumps({"identities": [{"namespace": namespace, "serviceAccount": ASSOCIATED_ACCOUNT}]})
    )
    with contextlib.ExitStack() as cleanup:
        port = cleanup.enter_context(reserve_port())
        flags = {
            "in-cluster": "false",
            "kubeconfig": server.kubeconfig,
            "port": port,
            "metrics-port": 0,
            "tls-cert": certificate.file,
            "tls-key": certificate.key_file,
            "aws-default-region": "eu-west-1",
            "watch-container-credentials-config": associations,
        }
        command = [build_webhook(), *(f"--{name}={value}" for name, value in flags.items())]
        cleanup.callback(cleanup.enter_context(subprocess.Popen(command)).kill)
        webhook = {
            "name": "pod-identity-webhook.amazonaws.com",
            "clientConfig": {
                "url": f"https://127.0.0.1:{port}/mutate",
                "caBundle": base64.b64encode(certificate.pem).decode(),
            },
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "rules": [
                {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}
            ],
            "failurePolicy": "Ignore",
            "sideEffects": "None",
            "admissionReviewVersions": ["v1beta1"],
        }
        configuration = {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "MutatingWebhookConfiguration",
            "metadata": {"name": namespace},
            "webhooks": [webhook],
        }
        server.apply(configuration, "tests")
        cleanup.callback(server.delete, path_of(configuration))
        yield
