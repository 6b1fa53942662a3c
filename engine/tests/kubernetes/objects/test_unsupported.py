"""Kinds that the provider does not support."""

import pytest

from engine.kubernetes import KubernetesProvider

SEED = b"\1" * 32


def urn(token: str, name: str = "thing") -> str:
    return f"urn:pulumi:dev::project::app:index:Group${token}::{name}"


def check(provider: KubernetesProvider, token: str, news, olds=None):
    return provider.check(urn=urn(token), olds=olds or {}, news=news, random_seed=SEED)


@pytest.mark.parametrize(
    ("token", "news"),
    [
        pytest.param("kubernetes:helm.sh/v3:Release", {"chart": "nginx"}, id="helm release"),
        pytest.param("kubernetes:helm.sh/v4:Chart", {}, id="helm chart"),
        pytest.param("kubernetes:core/v1:ConfigMapList", {"kind": "ConfigMapList", "items": []}, id="list"),
        pytest.param("kubernetes:core/v1:List", {"kind": "List"}, id="list of any kinds"),
        pytest.param("kubernetes:example.com/v1:ZoneList", {"items": []}, id="list of a custom kind"),
    ],
)
def test_rejects_unsupported_kinds(provider, token, news):
    result = check(provider, token, news)

    assert len(result.failures) == 1
    assert token in result.failures[0].reason


def test_accepts_group_with_component_prefix(provider):
    news = {"apiVersion": "yaml.example.com/v1", "kind": "Thing", "metadata": {"name": "a"}}

    assert check(provider, "kubernetes:yaml.example.com/v1:Thing", news).failures == ()


def test_accepts_kind_with_list_suffix(provider):
    news = {"apiVersion": "example.com/v1", "kind": "AccessList", "metadata": {"name": "a"}}

    assert check(provider, "kubernetes:example.com/v1:AccessList", news).failures == ()
