"""An engine with a mock cluster, and builders for recorded deployments."""

import pytest

from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders
from engine.kubernetes.yaml.export import KUSTOMIZATION, export
from engine.kubernetes.yaml.manifests import decode
from tests.support.tinyserver import Response, status

STACK = StackRef("project", "dev")


class Cluster:
    """Accepts and records every create."""

    def __init__(self):
        self.created = []

    def __call__(self, request):
        if request.method == "POST":
            self.created.append(request.body)
            metadata = {**request.body["metadata"], "uid": f"u{len(self.created)}", "resourceVersion": "1"}
            return Response(201, {**request.body, "metadata": metadata})
        if request.method == "DELETE":
            return Response(200, {"kind": "Status", "status": "Success"})
        return status(404, "NotFound", f"nothing at {request.path}")

    def names(self):
        return [item["metadata"]["name"] for item in self.created]


@pytest.fixture
def cluster(server):
    server.handler = Cluster()
    return server.handler


@pytest.fixture
def engine(tmp_path, server):
    providers = KubernetesProviders()
    yield Engine(FileBackend(tmp_path / "state"), {"kubernetes": providers}, passphrase="p")
    providers.close()


@pytest.fixture
def up(engine, server):
    def up(program, operation="up"):
        return getattr(engine, operation)(
            STACK, program, config={"kubernetes:kubeconfig": server.kubeconfig()}
        )

    return up


def recorded(*documents, **options):
    """A deployment as `stack export` has it, of objects with their inputs."""
    return {"resources": [resource(document, number, **options) for number, document in enumerate(documents)]}


def resource(document, number=0, token="", **options):
    kind = token or f"kubernetes:{document['apiVersion']}:{document['kind']}"
    urn = f"urn:pulumi:dev::p::{kind}::r{number}"
    return {"urn": urn, "type": kind, "custom": True, "inputs": document, **options}


def manifest(kind="ConfigMap", name="one", namespace="ns", api="v1", **rest):
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": api, "kind": kind, "metadata": metadata, **rest}


def exported_object(deployment, **options):
    """Returns the only object that a deployment exports."""
    files = export(deployment, stack="dev", **options).files
    (name,) = [name for name in files if name != KUSTOMIZATION]
    (document,) = decode(files[name])
    return document
