"""Tests kubeconfig loading: paths, inline text, contexts, in-cluster accounts and plugins."""

import base64
import json
import os
import ssl
import stat
import time
from pathlib import Path

import pytest

from kn_common.kubernetes_client.kubeconfig import (
    ConfigError,
    Source,
    active_cluster,
    connect,
    is_content,
)
from kn_common.kubernetes_client.rest import Client
from tests.kubernetes_client.conftest import CONFIG
from tests.support.on_the_path import PYTHON_SHEBANG
from tests.support.tinyserver import Response, TinyServer

TEXT = json.dumps(CONFIG)


@pytest.fixture(autouse=True)
def no_surroundings(monkeypatch, tmp_path):
    monkeypatch.setenv("HOME", str(tmp_path))
    proxies = [name for name in os.environ if name.lower().endswith("_proxy")]
    for name in ("KUBECONFIG", "KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT", *proxies):
        monkeypatch.delenv(name, raising=False)


def test_loads_inline_kubeconfig():
    connection = connect(Source(kubeconfig=TEXT))

    assert (connection.url, connection.namespace, connection.tls) == ("http://127.0.0.1:1001", "space", None)
    assert connection.authorization() == "Bearer t-admin"


def test_loads_kubeconfig_from_path(tmp_path):
    (tmp_path / "config").write_text(TEXT)

    assert connect(Source(kubeconfig=str(tmp_path / "config"))).url == "http://127.0.0.1:1001"


def test_expands_tilde_in_path(tmp_path):
    (tmp_path / "config").write_text(TEXT)

    assert connect(Source(kubeconfig="~/config")).url == "http://127.0.0.1:1001"


def test_merges_files_in_kubeconfig_variable(monkeypatch, tmp_path):
    users = {key: CONFIG[key] for key in ("apiVersion", "kind", "users")}
    rest = {key: value for key, value in CONFIG.items() if key != "users"}
    (tmp_path / "a").write_text(json.dumps(rest))
    (tmp_path / "b").write_text(json.dumps(users))
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path / 'a'}:{tmp_path / 'b'}:{tmp_path / 'missing'}")

    assert connect(Source()).authorization() == "Bearer t-admin"
    assert active_cluster(Source()) == {"server": "http://127.0.0.1:1001"}


def test_context_selects_cluster_user_and_namespace():
    connection = connect(Source(kubeconfig=TEXT, context="two"))

    assert (connection.url, connection.namespace) == ("https://127.0.0.1:1002", "default")
    assert connection.authorization() == "Basic dTpw"
    assert connection.tls is not None
    assert connection.tls.verify_mode == ssl.CERT_NONE


def test_cluster_override_keeps_context_user():
    connection = connect(Source(kubeconfig=TEXT, cluster="two"))

    assert (connection.url, connection.authorization()) == ("https://127.0.0.1:1002", "Bearer t-admin")
    assert active_cluster(Source(kubeconfig=TEXT, cluster="two"))["server"] == "https://127.0.0.1:1002"


def test_error_names_unknown_context():
    with pytest.raises(ConfigError, match="three"):
        connect(Source(kubeconfig=TEXT, context="three"))


def test_error_names_missing_path():
    with pytest.raises(ConfigError, match="/nowhere/config"):
        connect(Source(kubeconfig="/nowhere/config"))


def test_rejects_unparsable_kubeconfig():
    with pytest.raises(ConfigError, match="neither YAML nor JSON"):
        connect(Source(kubeconfig="apiVersion: v1\n\t- broken"))


def test_missing_config_error_lists_locations():
    with pytest.raises(ConfigError, match=r"KUBECONFIG.*kubernetes:kubeconfig"):
        connect(Source())


def exec_client(server, tmp_path, **status):
    """Return a client whose exec plugin prints this status, with RUN replaced by the run number."""
    plugin, runs = tmp_path / "plugin", tmp_path / "runs"
    credential = {"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": status}
    plugin.write_text(
        f"{PYTHON_SHEBANG}\n"
        f"runs = open({str(runs)!r}, 'a+')\n"
        "runs.write('x'); runs.seek(0)\n"
        f"print({json.dumps(credential)!r}.replace('RUN', str(len(runs.read()))))\n"
    )
    plugin.chmod(plugin.stat().st_mode | stat.S_IXUSR)
    user = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": str(plugin),
        "interactiveMode": "Never",
    }
    config = json.loads(server.kubeconfig())
    config["users"][0]["user"] = {"exec": user}
    return Client(lambda: connect(Source(kubeconfig=json.dumps(config))))


def test_exec_plugin_provides_token(server, tmp_path):
    client = exec_client(server, tmp_path, token="from-plugin")
    server.answers = [Response(200, {})]
    client.get("/version")
    client.close()

    assert server.requests[0].headers["Authorization"] == "Bearer from-plugin"


def test_exec_plugin_reruns_after_401(server, tmp_path):
    client = exec_client(server, tmp_path, token="token-RUN")
    good = {"Bearer token-1"}
    server.handler = lambda request: (
        Response(200, {}) if request.headers["Authorization"] in good else Response(401, {})
    )
    client.get("/version")
    good.add("Bearer token-2")
    good.remove("Bearer token-1")
    client.get("/version")
    client.get("/version")
    client.close()

    assert [request.headers["Authorization"][-1] for request in server.requests] == ["1", "1", "2", "2"]


def unsigned_token(claims):
    """Return a JWT without a valid signature, which these tests do not check."""

    def part(value):
        return base64.urlsafe_b64encode(json.dumps(value).encode()).decode().rstrip("=")

    return ".".join([part({"alg": "none"}), part(claims), "signature"])


def oidc_client(server, token, **settings):
    config = json.loads(server.kubeconfig())
    provider = {
        "client-id": "me",
        "client-secret": "shh",
        "id-token": token,
        "refresh-token": "again",
        "idp-issuer-url": server.url,
        **settings,
    }
    config["users"][0]["user"] = {"auth-provider": {"name": "oidc", "config": provider}}
    config["clusters"][0]["cluster"]["insecure-skip-tls-verify"] = True
    return Client(lambda: connect(Source(kubeconfig=json.dumps(config))))


def test_sends_oidc_token(server):
    token = unsigned_token({"exp": time.time() + 3600})
    client = oidc_client(server, token)
    server.answers = [Response(200, {})]
    client.get("/version")
    client.close()

    assert server.requests[0].headers["Authorization"] == f"Bearer {token}"


def test_refreshes_expired_oidc_token(localhost):
    fresh = unsigned_token({"exp": time.time() + 3600})

    def respond(request):
        if request.path == "/.well-known/openid-configuration":
            return Response(200, {"token_endpoint": f"{server.url}/token"})
        if request.path == "/token":
            tokens = {
                "id_token": fresh,
                "access_token": "a",
                "refresh_token": "again",
                "token_type": "bearer",
            }
            return Response(200, tokens, {"Content-Type": "application/json"})
        return Response(200, {})

    with TinyServer(localhost.server()) as server:
        server.handler = respond
        authority = base64.b64encode(localhost.pem).decode()
        client = oidc_client(
            server, unsigned_token({"exp": 1}), **{"idp-certificate-authority-data": authority}
        )
        client.get("/version")
        client.close()

    assert "grant_type=refresh_token" in server.requests[1].body
    assert server.requests[-1].headers["Authorization"] == f"Bearer {fresh}"


def with_user(text, **fields):
    config = json.loads(text)
    config["users"][0]["user"] |= fields
    return json.dumps(config)


def impersonated(request):
    return {name: value for name, value in request.headers.items() if name.startswith("Impersonate-")}


def test_every_request_has_impersonation_headers(server):
    identity = {"as": "viewer", "as-uid": "7", "as-groups": ["one", "two"], "as-user-extra": {"a/b": ["c"]}}
    client = Client(lambda: connect(Source(kubeconfig=with_user(server.kubeconfig(), **identity))))
    server.handler = lambda request: Response(200, {})
    client.get("/version")
    client.stream("/log", 5).close()
    client.close()

    assert len(server.requests) == 2
    for request in server.requests:
        assert impersonated(request) == {
            "Impersonate-User": "viewer",
            "Impersonate-Uid": "7",
            "Impersonate-Group": "one, two",
            "Impersonate-Extra-a%2Fb": "c",
        }


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ({"as-groups": ["admins"]}, "also requires `as`"),
        ({"auth-provider": {"name": "azure"}}, "'azure' is not supported; use the exec plugin"),
    ],
)
def test_rejects_unsupported_user_fields(fields, problem):
    with pytest.raises(ConfigError, match=problem):
        connect(Source(kubeconfig=with_user(TEXT, **fields)))


def test_a_pod_uses_its_service_account(monkeypatch, tmp_path):
    (tmp_path / "token").write_text("pod-token\n")
    (tmp_path / "namespace").write_text("builds")
    (tmp_path / "ca.crt").write_text(Path(ssl.get_default_verify_paths().cafile or _bundle()).read_text())
    monkeypatch.setattr("kn_common.kubernetes_client.kubeconfig.SERVICE_ACCOUNT", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "fd00::1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "6443")
    connection = connect(Source())

    assert (connection.url, connection.namespace) == ("https://[fd00::1]:6443", "builds")
    assert connection.authorization() == "Bearer pod-token"


def test_missing_service_account_is_reported(monkeypatch, tmp_path):
    monkeypatch.setattr("kn_common.kubernetes_client.kubeconfig.SERVICE_ACCOUNT", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")

    with pytest.raises(ConfigError, match="automountServiceAccountToken"):
        connect(Source())


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        pytest.param("~/.kube/config", False, id="path"),
        pytest.param("{}", True, id="json"),
        pytest.param("apiVersion: v1", True, id="yaml"),
    ],
)
def test_distinguishes_path_from_content(value, expected):
    assert is_content(value) is expected


def _bundle() -> str:
    import certifi

    return certifi.where()
