"""ExternalSecrets in place of Secrets."""

import pytest

from engine.kubernetes.yaml.secret_store import SecretStore
from engine.tests.kubernetes.yaml.conftest import exported_object, manifest, recorded

CIPHER = {"4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270", "ciphertext": "v1:x"}


def test_secret_becomes_external_secret():
    secret = {
        **manifest("Secret", "token", stringData=CIPHER, type="kubernetes.io/basic-auth"),
        "metadata": {"name": "token", "namespace": "ns", "labels": {"a": "b"}},
    }

    exported = exported_object(recorded(secret), store=SecretStore.parse("vault"))

    assert exported == {
        "apiVersion": "external-secrets.io/v1",
        "kind": "ExternalSecret",
        "metadata": {"name": "token", "namespace": "ns", "labels": {"a": "b"}},
        "spec": {
            "refreshInterval": "1h",
            "secretStoreRef": {"kind": "ClusterSecretStore", "name": "vault"},
            "target": {
                "name": "token",
                "template": {"type": "kubernetes.io/basic-auth", "metadata": {"labels": {"a": "b"}}},
            },
            "dataFrom": [{"extract": {"key": "ns/token"}}],
        },
    }


@pytest.mark.parametrize(
    ("text", "store"),
    [("vault", ("ClusterSecretStore", "vault")), ("SecretStore/own", ("SecretStore", "own"))],
)
def test_store_kind_defaults_to_cluster(text, store):
    assert SecretStore.parse(text) == SecretStore(kind=store[0], name=store[1])


@pytest.mark.parametrize("text", ["", "Vault/x", "SecretStore/"])
def test_rejects_invalid_store(text):
    with pytest.raises(ValueError, match=f"^{text}$"):
        SecretStore.parse(text)
