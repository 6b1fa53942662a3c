"""Tests the obstore client for small objects: endpoint, credentials, proxy and botocore fallback."""

import datetime
import json
import os
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from botocore.exceptions import ClientError, IncompleteReadError, SSLError
from botocore.response import StreamingBody

from automation.adapters.s3 import S3Store, create_client
from components.settings.storage import StorageSettings
from kn_common.state_storage import s3_client, s3_retries
from tests import s3server
from tests.automation.storage import CONTEXTS, s3_settings
from tests.certificates import Certificate
from tests.servers import serve_in_thread
from tests.waiting import eventually

EMPTY_KEYS = {"access_key_id": "", "secret_access_key": ""}


def credentials_document(name, **extra_fields):
    return {
        "AccessKeyId": name,
        "SecretAccessKey": "secret",
        "Token": "token",
        "Expiration": in_an_hour(),
        **extra_fields,
    }


def in_an_hour():
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1)).strftime("%Y-%m-%dT%H:%M:%SZ")


class Server(ThreadingHTTPServer):
    """Mocks a bucket that has an object at every key, a proxy, and the pod credential endpoints."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests = []
        """Method, path and access key ID of each storage request."""


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self):
        self.rfile.read(int(self.headers.get("Content-Length") or 0))
        if self.path in CREDENTIAL_RESPONSES:
            return self.respond(CREDENTIAL_RESPONSES[self.path]())
        authorization = self.headers.get("Authorization") or ""
        key = authorization.partition("Credential=")[2].partition("/")[0]
        self.server.requests.append((self.command, self.path, key))
        if error_code := next((code for code in ("NoSuchKey", "NoSuchBucket") if code in self.path), ""):
            return self.respond(f"<Error><Code>{error_code}</Code></Error>", 404)
        return self.respond("data" if self.command == "GET" else "", 503 if "busy" in self.path else 200)

    def respond(self, text, status=200):
        self.send_response(status)
        self.send_header("ETag", '"v1"')
        self.send_header("Last-Modified", "Mon, 21 Dec 2026 00:00:00 GMT")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_PUT = do_POST = do_DELETE = answer

    def log_message(self, format, *args):
        pass


ROLE = "/latest/meta-data/iam/security-credentials/"
CREDENTIAL_RESPONSES = {
    "/latest/api/token": lambda: "token",
    ROLE: lambda: "role",
    f"{ROLE}role": lambda: json.dumps(credentials_document("instance", Code="Success")),
    "/pod": lambda: json.dumps(credentials_document("pod-identity")),
    "/sts/": lambda: (
        "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>"
        "<AccessKeyId>web-identity</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>"
        f"<SessionToken>token</SessionToken><Expiration>{in_an_hour()}</Expiration>"
        "</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
    ),
}


@pytest.fixture
def server():
    with serve_in_thread(Server()) as running_server:
        yield running_server


@pytest.fixture
def opened():
    """A factory of small-object clients, which use the environment variables that the test sets."""
    clients = []

    def opener(endpoint, **values):
        clients.append(create_client(s3_settings(endpoint, **values)))
        return clients[-1]

    yield opener
    for opened_client in clients:
        opened_client.client.close()


def test_missing_object_takes_one_request(opened, server):
    """This is how the end of a durable run's journal is detected."""
    assert opened(server.url).get(CONTEXTS, "NoSuchKey") is None
    assert len(server.requests) == 1


def test_missing_bucket_raises_error(opened, server):
    with pytest.raises(ClientError, match="NoSuchBucket"):
        opened(server.url).get(CONTEXTS, "NoSuchBucket")


def record_botocore_requests(objects):
    """Return a list that collects the URLs that the botocore client requests from now on."""
    sent = []
    objects.client.meta.events.register("before-send.s3", lambda request, **_: sent.append(request.url))
    return sent


@pytest.mark.parametrize(
    ("settings", "address"),
    [
        pytest.param({}, f"https://s3.test/{CONTEXTS}", id="in-the-path"),
        pytest.param({"path_style": False}, f"https://{CONTEXTS}.s3.test", id="in-the-host"),
        pytest.param(
            {"endpoint": "", "region": "eusc-de-east-1"},
            f"https://{CONTEXTS}.s3.eusc-de-east-1.amazonaws.eu",
            id="aws",
        ),
    ],
)
def test_uses_endpoint_and_region_from_settings(opened, monkeypatch, settings, address):
    monkeypatch.setenv("AWS_REGION", "elsewhere")

    storage = StorageSettings(**{"endpoint": "https://s3.test", **settings})
    config = opened("", storage=storage)._store(CONTEXTS).config

    assert config["endpoint_url_s3"] == address
    assert config["region"] == settings.get("region", "us-west-2")


@pytest.mark.parametrize(
    "source", ["settings", "environment", "profile", "web-identity", "pod-identity", "instance"]
)
def test_uses_same_credentials_as_botocore(opened, server, monkeypatch, tmp_path, source):
    file = tmp_path / "file"
    file.write_text("[work]\naws_access_key_id = profile\naws_secret_access_key = secret\n")
    variables = {
        "environment": {"AWS_ACCESS_KEY_ID": "environment", "AWS_SECRET_ACCESS_KEY": "secret"},
        "profile": {"AWS_PROFILE": "work", "AWS_SHARED_CREDENTIALS_FILE": str(file)},
        "web-identity": {
            "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/service",
            "AWS_WEB_IDENTITY_TOKEN_FILE": str(file),
            "AWS_ENDPOINT_URL_STS": f"{server.url}/sts/",
        },
        "pod-identity": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{server.url}/pod"},
    }
    for name in list(os.environ):
        if name.startswith("AWS_"):
            monkeypatch.delenv(name)
    # The mock server also replaces the instance metadata service, so no test contacts a real one.
    monkeypatch.setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.url)
    for name, value in variables.get(source, {}).items():
        monkeypatch.setenv(name, value)

    objects = opened(server.url, **({"access_key_id": "settings"} if source == "settings" else EMPTY_KEYS))

    assert objects.get(CONTEXTS, "key") == b"data"
    assert server.requests == [("GET", f"/{CONTEXTS}/key", source)]


def test_refreshes_credentials_within_ten_minutes(opened, server):
    objects = opened(server.url)
    credentials = objects._store(CONTEXTS).credential_provider()

    remaining = credentials["expires_at"] - datetime.datetime.now(datetime.UTC)

    # obstore refreshes 5 minutes before expiry. botocore refreshes at least 10 minutes before expiry.
    assert datetime.timedelta(minutes=5) < remaining < datetime.timedelta(minutes=15)


@pytest.mark.parametrize("spared", [False, True])
def test_honors_proxy_environment_variables(opened, server, monkeypatch, spared, nobody):
    for name in ("http_proxy", "no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HTTP_PROXY", nobody if spared else server.url)
    if spared:
        monkeypatch.setenv("NO_PROXY", "elsewhere.test,127.0.0.1")
    endpoint = server.url if spared else "http://s3.test"

    assert opened(endpoint).get(CONTEXTS, "key") == b"data"
    assert server.requests[0][1] == f"{'' if spared else endpoint}/{CONTEXTS}/key"


@pytest.mark.virtual_clock
@pytest.mark.parametrize("authority", [False, True])
def test_trusts_certificate_from_ca_bundle(server, opened, monkeypatch, tmp_path, authority):
    trusted = Certificate(tmp_path, "localhost", authority=authority)
    server.socket = trusted.server().wrap_socket(server.socket, server_side=True)
    url = f"https://localhost:{server.server_port}"
    with pytest.raises(SSLError):
        opened(url).get(CONTEXTS, "key")
    monkeypatch.setenv("AWS_CA_BUNDLE", str(trusted.file))

    objects = opened(url)
    botocore_requests = record_botocore_requests(objects)

    assert objects.get(CONTEXTS, "key") == b"data"
    assert len(botocore_requests) == authority


def test_deletes_objects_individually(opened, server):
    opened(server.url).delete(CONTEXTS, "a b/c")

    assert server.requests == [("DELETE", f"/{CONTEXTS}/a%20b/c", "local")]


def test_falls_back_for_keys_obstore_would_normalize(opened, server):
    objects = opened(server.url)
    botocore_requests = record_botocore_requests(objects)

    assert [objects.get(CONTEXTS, key) for key in ("/key", "a//b", "../key", "Icon\r")] == [b"data"] * 4
    assert len(botocore_requests) == len(server.requests) == 4
    assert objects.get(CONTEXTS, "key") == b"data"
    assert len(botocore_requests) == 4


@pytest.mark.virtual_clock
def test_falls_back_temporarily_after_bucket_failure(opened, server):
    objects = opened(server.url)

    with pytest.raises(ClientError):
        objects.get(CONTEXTS, "busy")
    botocore_requests = record_botocore_requests(objects)
    assert objects.get(CONTEXTS, "key") == b"data"
    time.sleep(s3_client.FALLBACK_SECONDS)
    assert objects.get(CONTEXTS, "key") == b"data"
    assert len(botocore_requests) == 1


def test_forked_process_can_remove_contexts(server):
    store = S3Store(s3_settings(server.url))
    store.remove_context("before")

    child = os.fork()
    if not child:
        store.remove_context("after")
        os._exit(0)
    try:
        _, status = eventually(lambda: os.waitpid(child, os.WNOHANG), until=any)
    except AssertionError:
        os.kill(child, 9)
        os.waitpid(child, 0)
        raise

    assert status == 0
    assert [path for _, path, _ in server.requests] == [f"/{CONTEXTS}/before", f"/{CONTEXTS}/after"]
    store.close()


def test_retries_truncated_response(s3_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    backend = s3server.open_with_boto3(s3_url)
    backend.write("a", b"data")
    errors = iter([IncompleteReadError(actual_bytes=1, expected_bytes=4)] * (s3_retries.ATTEMPTS - 1))
    read = StreamingBody.read

    def truncated_read(body: StreamingBody, *args: Any) -> bytes:
        for error in errors:
            raise error
        return bytes(read(body, *args))

    monkeypatch.setattr(StreamingBody, "read", truncated_read)

    assert backend.read("a") == b"data"


@pytest.mark.parametrize(
    ("option", "sent"),
    [
        pytest.param("", [], id="plain"),
        pytest.param("&ssetype=AES256", ["PUT", "GET", "LIST", "COPY", "DELETE"], id="encrypted"),
    ],
)
def test_uses_botocore_only_when_required(s3_url: str, option: str, sent: list[str]) -> None:
    """A botocore request takes ten times as long."""
    backend = s3server.open_s3_backend(s3_url + option)
    requests = s3server.Requests(backend)

    backend.write("folder/a", b"data")
    assert backend.read("folder/a") == b"data"
    assert backend.list("folder") == ["a"]
    backend.copy("folder/a", "folder/b")
    backend.delete("folder/b")

    assert requests.made == sent
    assert backend.list("folder") == ["a"]


@pytest.mark.parametrize(
    ("bucket", "variables", "endpoint"),
    [
        ("code", {}, "https://code.s3.eu-south-2.amazonaws.com"),
        ("my.code", {}, "https://s3.eu-south-2.amazonaws.com/my.code"),
        (
            "code",
            {"AWS_USE_DUALSTACK_ENDPOINT": "true"},
            "https://code.s3.dualstack.eu-south-2.amazonaws.com",
        ),
        ("code", {"AWS_ENDPOINT_URL": "http://localhost:1"}, "http://localhost:1/code"),
    ],
)
def test_uses_the_regional_endpoint(bucket, variables, endpoint, monkeypatch):
    """The URL is only computed."""
    for name in ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"):
        monkeypatch.delenv(name, raising=False)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    client = create_client(s3_settings("", storage=StorageSettings(region="eu-south-2")))
    assert client._open_store(bucket).config["endpoint_url_s3"] == endpoint
