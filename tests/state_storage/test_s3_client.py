"""Small objects over obstore: address, credentials and proxy; and requests that are left to the client."""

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
from state_storage import s3_client, s3_retries
from state_storage.system import REAL
from tests import s3server
from tests.automation.storage import CONTEXTS, over_s3
from tests.certificates import Certificate
from tests.servers import answering

KEYS = {"access_key_id": "", "secret_access_key": ""}


def keys(name, **more):
    return {
        "AccessKeyId": name,
        "SecretAccessKey": "secret",
        "Token": "token",
        "Expiration": in_an_hour(),
        **more,
    }


def in_an_hour():
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1)).strftime("%Y-%m-%dT%H:%M:%SZ")


class Server(ThreadingHTTPServer):
    """A bucket with one object under any key, a proxy, and the services that give pods their credentials."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests = []
        """Method, path and key id of those to storage."""


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self):
        self.rfile.read(int(self.headers.get("Content-Length") or 0))
        if self.path in GIVEN:
            return self.say(GIVEN[self.path]())
        login = self.headers.get("Authorization") or ""
        key = login.partition("Credential=")[2].partition("/")[0]
        self.server.requests.append((self.command, self.path, key))
        if absent := next((code for code in ("NoSuchKey", "NoSuchBucket") if code in self.path), ""):
            return self.say(f"<Error><Code>{absent}</Code></Error>", 404)
        return self.say("data" if self.command == "GET" else "", 503 if "busy" in self.path else 200)

    def say(self, text, status=200):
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
GIVEN = {
    "/latest/api/token": lambda: "token",
    ROLE: lambda: "role",
    f"{ROLE}role": lambda: json.dumps(keys("instance", Code="Success")),
    "/pod": lambda: json.dumps(keys("pod-identity")),
    "/sts/": lambda: (
        "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>"
        "<AccessKeyId>web-identity</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>"
        f"<SessionToken>token</SessionToken><Expiration>{in_an_hour()}</Expiration>"
        "</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
    ),
}


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    """Spare the tests botocore's pauses, which are random and up to some seconds long."""
    monkeypatch.setattr("botocore.retryhandler.delay_exponential", lambda **_: 0.0)


@pytest.fixture
def server():
    with answering(Server()) as made:
        yield made


@pytest.fixture
def opened():
    """Opens what sends small objects; the environment's variables are those that the test sets."""
    made = []

    def opener(endpoint, **values):
        made.append(create_client(over_s3(endpoint, **values)))
        return made[-1]

    yield opener
    for one in made:
        one.client.close()


def test_a_missing_object_takes_one_request(opened, server):
    """The end of a durable run's journal is found so."""
    assert opened(server.url).get(CONTEXTS, "NoSuchKey") is None
    assert len(server.requests) == 1


def test_a_missing_bucket_is_no_missing_object(opened, server):
    with pytest.raises(ClientError, match="NoSuchBucket"):
        opened(server.url).get(CONTEXTS, "NoSuchBucket")


def left_to_the_client(objects):
    """Return the requests that botocore's client sends from now on."""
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
def test_a_bucket_has_the_address_and_region_of_its_storage(opened, monkeypatch, settings, address):
    monkeypatch.setenv("AWS_REGION", "elsewhere")

    storage = StorageSettings(**{"endpoint": "https://s3.test", **settings})
    config = opened("", storage=storage)._store(CONTEXTS).config

    assert config["endpoint_url_s3"] == address
    assert config["region"] == settings.get("region", "us-west-2")


@pytest.mark.parametrize(
    "source", ["settings", "environment", "profile", "web-identity", "pod-identity", "instance"]
)
def test_credentials_are_those_of_the_client(opened, server, monkeypatch, tmp_path, source):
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
    # The one server is also where an instance's metadata would be looked for: no test asks a real one.
    monkeypatch.setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.url)
    for name, value in variables.get(source, {}).items():
        monkeypatch.setenv(name, value)

    small = opened(server.url, **({"access_key_id": "settings"} if source == "settings" else KEYS))

    assert small.get(CONTEXTS, "key") == b"data"
    assert server.requests == [("GET", f"/{CONTEXTS}/key", source)]


def test_credentials_are_read_again_within_ten_minutes(opened, server):
    small = opened(server.url)
    given = small._store(CONTEXTS).credential_provider()

    left = given["expires_at"] - datetime.datetime.now(datetime.UTC)

    # obstore asks 5 minutes before, botocore renews at the latest 10 minutes before the end.
    assert datetime.timedelta(minutes=5) < left < datetime.timedelta(minutes=15)


@pytest.mark.parametrize("spared", [False, True])
def test_a_proxy_is_used_where_the_environment_says_so(opened, server, monkeypatch, spared):
    for name in ("http_proxy", "no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HTTP_PROXY", "http://127.0.0.1:1" if spared else server.url)
    if spared:
        monkeypatch.setenv("NO_PROXY", "elsewhere.test,127.0.0.1")
    place = server.url if spared else "http://s3.test"

    assert opened(place).get(CONTEXTS, "key") == b"data"
    assert server.requests[0][1] == f"{'' if spared else place}/{CONTEXTS}/key"


@pytest.mark.parametrize("authority", [False, True])
def test_storage_with_a_certificate_of_its_own_is_trusted_by_name(
    server, opened, monkeypatch, tmp_path, authority
):
    trusted = Certificate(tmp_path, "localhost", authority=authority)
    server.socket = trusted.server().wrap_socket(server.socket, server_side=True)
    url = f"https://localhost:{server.server_port}"
    with pytest.raises(SSLError):
        opened(url).get(CONTEXTS, "key")
    monkeypatch.setenv("AWS_CA_BUNDLE", str(trusted.file))

    objects = opened(url)
    left = left_to_the_client(objects)

    assert objects.get(CONTEXTS, "key") == b"data"
    assert len(left) == authority


def test_objects_are_deleted_one_by_one(opened, server):
    opened(server.url).delete(CONTEXTS, "a b/c")

    assert server.requests == [("DELETE", f"/{CONTEXTS}/a%20b/c", "local")]


def test_a_key_that_obstore_would_change_is_left_to_the_client(opened, server):
    objects = opened(server.url)
    left = left_to_the_client(objects)

    assert [objects.get(CONTEXTS, key) for key in ("/key", "a//b", "../key", "Icon\r")] == [b"data"] * 4
    assert len(left) == len(server.requests) == 4
    assert objects.get(CONTEXTS, "key") == b"data"
    assert len(left) == 4


def test_a_bucket_that_failed_is_left_to_the_client_for_a_while(opened, server, monkeypatch):
    objects = opened(server.url)

    with pytest.raises(ClientError):
        objects.get(CONTEXTS, "busy")
    left = left_to_the_client(objects)
    assert objects.get(CONTEXTS, "key") == b"data"
    later = time.monotonic() + s3_client.FALLBACK_SECONDS
    monkeypatch.setattr(REAL, "monotonic", lambda: later)
    assert objects.get(CONTEXTS, "key") == b"data"
    assert len(left) == 1


def test_a_forked_process_removes_contexts_without_its_parents_threads(server):
    store = S3Store(over_s3(server.url))
    store.remove_context("before")

    child = os.fork()
    if not child:
        store.remove_context("after")
        os._exit(0)
    deadline = time.monotonic() + 30
    while (ended := os.waitpid(child, os.WNOHANG))[0] == 0 and time.monotonic() < deadline:
        time.sleep(0.01)
    if not ended[0]:
        os.kill(child, 9)
        os.waitpid(child, 0)

    assert ended == (child, 0)
    assert [path for _, path, _ in server.requests] == [f"/{CONTEXTS}/before", f"/{CONTEXTS}/after"]
    store.close()


def test_an_answer_that_breaks_off_is_asked_for_again(s3_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    backend = s3server.by_client(s3_url)
    backend.write("a", b"data")
    broken = iter([IncompleteReadError(actual_bytes=1, expected_bytes=4)] * (s3_retries.ATTEMPTS - 1))
    read = StreamingBody.read

    def breaks_off(body: StreamingBody, *args: Any) -> bytes:
        for error in broken:
            raise error
        return bytes(read(body, *args))

    monkeypatch.setattr(StreamingBody, "read", breaks_off)

    assert backend.read("a") == b"data"


@pytest.mark.parametrize(
    ("option", "sent"),
    [
        pytest.param("", [], id="plain"),
        pytest.param("&ssetype=AES256", ["PUT", "GET", "LIST", "COPY", "DELETE"], id="encrypted"),
    ],
)
def test_botocores_client_sends_only_what_needs_it(s3_url: str, option: str, sent: list[str]) -> None:
    """It takes ten times as long for a request."""
    backend = s3server.opened(s3_url + option)
    requests = s3server.Requests(backend)

    backend.write("folder/a", b"data")
    assert backend.read("folder/a") == b"data"
    assert backend.list("folder") == ["a"]
    backend.copy("folder/a", "folder/b")
    backend.delete("folder/b")

    assert requests.made == sent
    assert backend.list("folder") == ["a"]
