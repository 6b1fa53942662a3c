"""API servers to test against: the emulator, and a real one that validates the tests."""

import json
import secrets
import ssl
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import urllib3
import yaml

from tests.emulator.apiserver.client import Api, make_object
from tests.emulator.apiserver.server_thread import local_server

POOL_OPTIONS = {"maxsize": 8, "retries": False, "timeout": 20}


@pytest.fixture(scope="session")
def running():
    with local_server() as server:
        yield server


@pytest.fixture(scope="session")
def pool():
    with urllib3.PoolManager(**POOL_OPTIONS) as manager:
        yield manager


@pytest.fixture(scope="session")
def real_server(real_kubeconfig):
    """A disposable server, trusted by the certificate that it presents."""
    config = yaml.safe_load(Path(real_kubeconfig).read_text())
    parts = ("context", "cluster", "user")
    named = {part: {entry["name"]: entry[part] for entry in config[f"{part}s"]} for part in parts}
    context = named["context"][config["current-context"]]
    url, token = named["cluster"][context["cluster"]]["server"], named["user"][context["user"]].get("token")
    if not token:
        pytest.skip(f"the kubeconfig {real_kubeconfig} has no token for {context['user']}")
    certificate = ssl.get_server_certificate((urlsplit(url).hostname, urlsplit(url).port or 443), timeout=5)
    trust = ssl.create_default_context(cadata=certificate)
    trust.check_hostname, trust.verify_flags = False, ssl.VERIFY_X509_PARTIAL_CHAIN
    with urllib3.PoolManager(**POOL_OPTIONS, ssl_context=trust, assert_hostname=False) as pool:
        yield Api(url, token, pool)


def in_a_new_namespace(api):
    api = replace(api, namespace=f"contract-{secrets.token_hex(4)}")
    assert api.post("/api/v1/namespaces", make_object("Namespace", api.namespace)).status == 201
    api.until("serviceaccounts/default")
    api.until("configmaps/kube-root-ca.crt")
    yield api
    api.delete(f"/api/v1/namespaces/{api.namespace}")


@pytest.fixture
def local_api(running, pool):
    yield from in_a_new_namespace(Api(running.server.url, running.server.tokens.admin_token, pool))


@pytest.fixture(params=["local", pytest.param("real", marks=pytest.mark.cluster)])
def api(request):
    """Both servers, one after the other."""
    if request.param == "local":
        yield request.getfixturevalue("local_api")
    else:
        yield from in_a_new_namespace(request.getfixturevalue("real_server"))


@pytest.fixture
def kubeconfig(running, tmp_path):
    (tmp_path / "kubeconfig").write_text(json.dumps(running.server.kubeconfig()))
    return tmp_path / "kubeconfig"
