"""YAML and Kustomize components, run by the engine as a program declares them."""

import json

import pytest

from engine.errors import UpdateFailed
from engine.kubernetes.objects.unsupported import unsupported_token_reason
from engine.tests.kubernetes.yaml.conftest import STACK

MANIFEST = """
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: space}
data: {since: 2024-01-02}
---
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Secret
  metadata: {name: hidden, namespace: space}
  stringData: {password: hunter2}
---
apiVersion: v1
kind: Namespace
metadata: {name: space}
"""


@pytest.fixture
def resources(engine):
    def resources():
        return {
            item["urn"].split("::", 2)[2]: item for item in engine.export(STACK)["deployment"]["resources"]
        }

    return resources


def test_v1_config_file_creates_resources(up, cluster, resources, tmp_path):
    (tmp_path / "all.yaml").write_text(MANIFEST)

    def program():
        from pulumi_kubernetes.yaml import ConfigFile

        ConfigFile("app", file=str(tmp_path / "all.yaml"))

    up(program)

    assert sorted(cluster.names()) == ["hidden", "settings", "space"]
    component = "kubernetes:yaml:ConfigFile"
    assert {urn for urn in resources() if urn.startswith(component)} == {
        f"{component}::app",
        f"{component}$kubernetes:core/v1:ConfigMap::space/settings",
        f"{component}$kubernetes:core/v1:Secret::space/hidden",
        f"{component}$kubernetes:core/v1:Namespace::space",
    }


def test_v1_config_group_applies_options(up, cluster, resources):
    def label(obj, opts):
        obj["metadata"]["labels"] = {"seen": "yes"}

    def program():
        from pulumi_kubernetes.yaml import ConfigGroup

        # The SDK passes lists to transformations before expanding them, which breaks its skip_await
        # transformation.
        texts = [text for text in MANIFEST.split("---") if "kind: List" not in text]
        ConfigGroup("app", yaml=texts, transformations=[label], resource_prefix="one", skip_await=True)

    up(program)

    assert {item["metadata"]["labels"]["seen"] for item in cluster.created} == {"yes"}
    assert {item["metadata"]["annotations"]["pulumi.com/skipAwait"] for item in cluster.created} == {"true"}
    assert any(urn.endswith("ConfigMap::one-space/settings") for urn in resources())


def test_v2_config_group_creates_in_order(up, cluster, resources, tmp_path):
    (tmp_path / "more.yaml").write_text("{apiVersion: v1, kind: ConfigMap, metadata: {name: more}}")

    def program():
        import pulumi
        from pulumi_kubernetes.yaml.v2 import ConfigGroup

        plain = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "plain", "namespace": "space"}}
        group = ConfigGroup("app", yaml=MANIFEST, files=[f"{tmp_path}/*.yaml"], objs=[plain])
        pulumi.export("count", group.resources.apply(len))

    result = up(program)

    created = cluster.names()
    assert sorted(created) == ["hidden", "more", "plain", "settings", "space"]
    assert created.index("space") < min(created.index(name) for name in ("hidden", "plain", "settings"))
    state = resources()
    component = "kubernetes:yaml/v2:ConfigGroup"
    settings = state[f"{component}$kubernetes:core/v1:ConfigMap::app:space/settings"]
    (dependency,) = settings["dependencies"]
    assert dependency.endswith("kubernetes:core/v1:Namespace::app:space")
    assert settings["inputs"]["data"] == {"since": "2024-01-02"}
    assert f"{component}$kubernetes:core/v1:ConfigMap::app:default/more" in state
    assert json.dumps(state).find("hunter2") == -1
    assert result.outputs["count"] == 5


def test_v2_honours_prefix_and_skip_await(up, cluster, resources, tmp_path):
    (tmp_path / "all.yaml").write_text(MANIFEST)

    def program():
        from pulumi_kubernetes.yaml.v2 import ConfigFile

        ConfigFile("app", file=str(tmp_path / "all.yaml"), resource_prefix="", skip_await=True)

    up(program)

    assert "kubernetes:yaml/v2:ConfigFile$kubernetes:core/v1:Namespace::space" in resources()
    assert {item["metadata"]["annotations"]["pulumi.com/skipAwait"] for item in cluster.created} == {"true"}


def test_v2_preview_creates_nothing(up, cluster):
    def program():
        from pulumi_kubernetes.yaml.v2 import ConfigGroup

        ConfigGroup("app", yaml=MANIFEST)

    up(program, "preview")

    assert cluster.created == []


def test_preview_skips_unknown_manifest(up, cluster):
    def program():
        from pulumi_kubernetes.core.v1 import ConfigMap
        from pulumi_kubernetes.yaml.v2 import ConfigGroup

        first = ConfigMap("first", metadata={"name": "first"}, data={"a": "1"})
        ConfigGroup("app", yaml=first.id.apply(lambda id: MANIFEST.replace("settings", id.partition("/")[2])))

    up(program, "preview")
    assert cluster.created == []

    up(program)
    assert sorted(cluster.names()) == ["first", "first", "hidden", "space"]


def test_unreadable_manifest_fails_component(up, cluster):
    def program():
        from pulumi_kubernetes.yaml.v2 import ConfigFile

        ConfigFile("app", file="missing.yaml")

    with pytest.raises(UpdateFailed, match=r"ConfigFile.*app.*missing\.yaml"):
        up(program)


@pytest.mark.parametrize(
    "token", ["kubernetes:helm.sh/v3:Release", "kubernetes:helm.sh/v4:Chart", "kubernetes:helm:template"]
)
def test_rejects_helm_with_hint(token):
    assert token in unsupported_token_reason(token)
    assert "Helm itself" in unsupported_token_reason(token) or "helm template" in unsupported_token_reason(
        token
    )


def test_rejects_chart_before_any_create(up, cluster):
    def program():
        from pulumi_kubernetes.helm.v4 import Chart

        Chart("app", chart="nginx")

    with pytest.raises(UpdateFailed, match="helm template"):
        up(program)
    assert cluster.created == []
