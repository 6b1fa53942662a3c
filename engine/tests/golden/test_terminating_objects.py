"""An update recreates terminating objects instead of treating them as existing."""

import secrets
import threading
import time

import pulumi
import pulumi_kubernetes as k8s
import pytest

from engine import Engine, FileBackend, Options, StackRef

STACK = StackRef("leaving", "dev")
FINALIZERS = ["example.com/guard"]


def program(name):
    def declare():
        namespace = k8s.core.v1.Namespace("namespace", metadata={"name": name})
        within = pulumi.ResourceOptions(depends_on=[namespace])
        metadata = {"name": "settings", "namespace": name}
        k8s.core.v1.ConfigMap("settings", metadata=metadata, data={"a": "1"}, opts=within)

    return declare


@pytest.mark.parametrize("deleted", ["namespace", "object"])
def test_refresh_recreates_terminating_object(cluster, tmp_path, deleted):
    name = f"leaving-{secrets.token_hex(4)}"
    namespace_path = f"/api/v1/namespaces/{name}"
    settings, client = f"{namespace_path}/configmaps/settings", cluster.client
    engine = Engine(FileBackend(tmp_path), {"kubernetes": cluster.providers}, passphrase="tests")
    engine.up(STACK, program(name))
    client.patch(settings, {"metadata": {"finalizers": FINALIZERS}}, "merge")
    client.delete(namespace_path if deleted == "namespace" else settings, {})

    def remove_finalizers():
        time.sleep(1)
        client.patch(settings, {"metadata": {"finalizers": None}}, "merge")

    releasing = threading.Thread(target=remove_finalizers)
    releasing.start()
    try:
        result = engine.up(STACK, program(name), options=Options(refresh=True))
    finally:
        releasing.join()

    assert result.changes["create"] == (2 if deleted == "namespace" else 1)
    assert "deletionTimestamp" not in client.get(settings)["metadata"]
    assert engine.up(STACK, program(name), options=Options(refresh=True)).changes.keys() == {"same"}
    engine.destroy(STACK)
