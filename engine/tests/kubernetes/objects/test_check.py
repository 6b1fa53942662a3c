"""Input checks: generated names, namespaces, numbers, secrets and unknowns."""

from engine.kubernetes import KubernetesProvider
from engine.values.model import UNKNOWN, Secret

SEED = b"\1" * 32


def urn(token: str, name: str = "thing") -> str:
    return f"urn:pulumi:dev::project::app:index:Group${token}::{name}"


def check(provider: KubernetesProvider, token: str, news, olds=None):
    return provider.check(urn=urn(token), olds=olds or {}, news=news, random_seed=SEED)


def config_map(**metadata):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "b"}}


def test_generated_name_is_deterministic(provider):
    first = check(provider, "kubernetes:core/v1:ConfigMap", config_map())
    second = check(provider, "kubernetes:core/v1:ConfigMap", config_map())

    assert first == second
    assert first.inputs["metadata"]["annotations"] == {"pulumi.com/autonamed": "true"}
    assert first.inputs["metadata"]["name"].startswith("thing-")


def test_generated_name_is_stable(provider):
    old = check(provider, "kubernetes:core/v1:ConfigMap", config_map()).inputs
    later = provider.check(
        urn=urn("kubernetes:core/v1:ConfigMap"),
        olds=old,
        news=config_map(labels={"a": "b"}),
        random_seed=b"\2" * 32,
    ).inputs

    assert later["metadata"]["name"] == old["metadata"]["name"]
    assert later["metadata"]["labels"] == {"a": "b"}


def test_explicit_name_is_not_reused_when_removed(provider):
    old = config_map(name="chosen", namespace="default")

    assert (
        check(provider, "kubernetes:core/v1:ConfigMap", config_map(), old).inputs["metadata"]["name"]
        != "chosen"
    )


def test_default_namespace_applies_to_namespaced_kinds(server):
    from engine.kubernetes import KubernetesProviders

    providers = KubernetesProviders()
    provider = providers()
    provider.configure({"kubeconfig": server.kubeconfig(), "namespace": "space"})

    assert (
        check(provider, "kubernetes:core/v1:ConfigMap", config_map(name="a")).inputs["metadata"]["namespace"]
        == "space"
    )
    space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}
    assert "namespace" not in check(provider, "kubernetes:core/v1:Namespace", space).inputs["metadata"]
    providers.close()


def test_removes_server_managed_fields(provider):
    inputs = check(
        provider, "kubernetes:core/v1:ConfigMap", config_map(name="a", uid="1", resourceVersion="2")
    ).inputs

    assert inputs["metadata"] == {"name": "a", "namespace": "default"}


def test_whole_numbers_become_integers(provider):
    news = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "a"},
        "spec": {"replicas": 1.0},
    }
    replicas = check(provider, "kubernetes:apps/v1:Deployment", news).inputs["spec"]["replicas"]

    assert (replicas, type(replicas)) == (1, int)


def test_string_data_becomes_secret_base64(provider):
    news = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "a"},
        "stringData": {"k": Secret("top"), "empty": ""},
        "data": {"old": "b2xk\n"},
    }
    inputs = check(provider, "kubernetes:core/v1:Secret", news).inputs

    assert inputs["data"] == Secret({"old": "b2xk", "k": "dG9w", "empty": ""})
    assert "stringData" not in inputs


def test_unknown_secret_data_is_unchanged(provider):
    news = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "stringData": {"k": UNKNOWN}}

    assert check(provider, "kubernetes:core/v1:Secret", news).inputs["stringData"] == Secret({"k": UNKNOWN})


def test_unknown_metadata_is_left_alone(provider):
    news = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": UNKNOWN}

    assert check(provider, "kubernetes:core/v1:ConfigMap", news).inputs == news


def test_rejects_generate_name_with_hint(provider):
    result = check(provider, "kubernetes:core/v1:ConfigMap", config_map(generateName="a-"))

    assert result.failures[0].property == "metadata.generateName"
    assert "remove name and generateName" in result.failures[0].reason


def test_secret_metadata_is_completed_and_stays_secret(provider):
    news = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": Secret({"name": "a"})}
    inputs = check(provider, "kubernetes:core/v1:ConfigMap", news).inputs

    assert inputs["metadata"] == Secret({"name": "a", "namespace": "default"})
