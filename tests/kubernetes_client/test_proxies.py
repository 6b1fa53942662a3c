"""Tests proxy selection for the API server."""

import json

import pytest

from kn_common.kubernetes_client.kubeconfig import ConfigError, Source, connect
from tests.kubernetes_client.conftest import CONFIG

TEXT = json.dumps(CONFIG)


def with_cluster(text, **fields):
    config = json.loads(text)
    config["clusters"][0]["cluster"] |= fields
    return json.dumps(config)


@pytest.mark.parametrize(
    ("server", "variables", "proxy"),
    [
        ("https://kube.test:6443", {}, None),
        ("https://kube.test:6443", {"HTTPS_PROXY": "http://proxy.test:1"}, "http://proxy.test:1"),
        ("https://kube.test:6443", {"HTTP_PROXY": "http://proxy.test:1"}, None),
        ("https://kube.test", {"HTTPS_PROXY": "http://proxy.test:1", "NO_PROXY": "a.test,.kube.test"}, None),
        ("https://10.1.2.3", {"HTTPS_PROXY": "http://proxy.test:1", "NO_PROXY": "10.0.0.0/8"}, None),
        ("https://127.0.0.1:6443", {"HTTPS_PROXY": "http://proxy.test:1"}, None),
        ("https://kube.test", {"ALL_PROXY": "socks5://proxy.test:1"}, None),
    ],
)
def test_proxy_variables_match_kubectl(monkeypatch, server, variables, proxy):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)

    assert connect(Source(kubeconfig=with_cluster(TEXT, server=server))).proxy == proxy


def test_kubeconfig_proxy_overrides_environment(monkeypatch):
    monkeypatch.setenv("NO_PROXY", "*")
    text = with_cluster(TEXT, **{"proxy-url": "http://own.test:1"})

    assert connect(Source(kubeconfig=text)).proxy == "http://own.test:1"


def test_unsupported_proxy_error_hides_password():
    text = with_cluster(TEXT, **{"proxy-url": "socks5://me:secret@own.test:1"})

    with pytest.raises(ConfigError, match=r"proxy socks5://own\.test:1 is not supported") as raised:
        connect(Source(kubeconfig=text))

    assert "secret" not in str(raised.value)
