"""Tests the S3 client: its endpoint, credentials, proxy and certificates."""

import datetime
import json
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from botocore.exceptions import ClientError, IncompleteReadError, SSLError
from botocore.response import StreamingBody

from automation.adapters.s3 import create_client
from components.settings.storage import StorageSettings
from kn_common.state_storage import s3_retries
from tests.automation.storage import CONTEXTS, s3_settings
from tests.support import s3server
from tests.support.certificates import Certificate
from tests.support.servers import serve_in_thread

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
        return self.respond("data" if self.command == "GET" else "")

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


def find_url(objects, bucket):
    """Return the URL that a read would request, without sending it."""

    def intercept(request, **_):
        raise LookupError(request.url)

    objects.client.meta.events.register("before-send.s3", intercept)
    with pytest.raises(LookupError) as raised:
        objects.get(bucket, "key")
    return str(raised.value).removesuffix("/key")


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
    objects = opened("", storage=storage)

    assert find_url(objects, CONTEXTS) == address
    assert objects.client.meta.region_name == settings.get("region", "us-west-2")


@pytest.mark.parametrize(
    "source", ["settings", "environment", "profile", "web-identity", "pod-identity", "instance"]
)
def test_finds_credentials(opened, server, monkeypatch, tmp_path, source):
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

    assert opened(url).get(CONTEXTS, "key") == b"data"


def test_deletes_objects_individually(opened, server):
    opened(server.url).delete(CONTEXTS, "a b/c")

    assert server.requests == [("DELETE", f"/{CONTEXTS}/a%20b/c", "local")]


def test_sends_unusual_keys_unchanged(opened, server):
    objects = opened(server.url)

    assert [objects.get(CONTEXTS, key) for key in ("/key", "a//b", "Icon\r")] == [b"data"] * 3
    paths = [path.removeprefix(f"/{CONTEXTS}/") for _, path, _ in server.requests]
    assert paths == [
        "/key",
        "a//b",
        "Icon%0D",
    ]


def test_retries_truncated_response(s3_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    backend = s3server.open_s3_backend(s3_url)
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
    assert find_url(client, bucket) == endpoint
