"""Tests raw requests: signatures, streamed bodies and malformed input."""

import hashlib
import os
import socket
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import parse_qsl, quote, unquote_to_bytes

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from local.emulator.objectstore import ObjectStore
from tests.emulator.objectstore.conftest import client, serving

STREAM = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER"}
BODY, CHUNKS = b"123456789", b"5%s\r\n12345\r\n4\r\n6789\r\n0\r\nx-amz-checksum-crc32:y/Q5Jg==\r\n\r\n"
BROKEN_CHUNKS = [b"fffffff\r\n", b"z\r\n", b"1\r\nab\r\n0\r\n", b"5\r\na"]


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    root = tmp_path_factory.mktemp("objects")
    (root / "code").mkdir()
    with serving(ObjectStore(root)) as running:
        running.temporary = root / ".tmp"
        yield running


def sign(store, line, headers=None):
    """Return the headers that sign a request with an unsigned body, unless it has its own signature."""
    if "Authorization" in (headers or {}) or "AWSAccessKeyId" in line:
        return {}
    method, path = line.split()
    path, _, query = path.partition("?")
    request = AWSRequest(
        method, store.url + quote(unquote_to_bytes(path)), params=dict(parse_qsl(query, True))
    )
    request.headers["x-amz-content-sha256"] = (headers or {}).get("x-amz-content-sha256", "UNSIGNED-PAYLOAD")
    signer = SigV4Auth(Credentials("local", "local-secret"), "s3", "us-west-2")
    signer._normalize_url_path = str  # S3 signs the path as it is.
    signer.add_auth(request)
    return dict(request.headers)


@pytest.fixture
def ask(store):
    """Sends a request given as `METHOD /path`, and returns the status, body and headers."""

    def send(line, body=b"", headers=None, *, signs=True):
        headers = (sign(store, line, headers) if signs and "X-Amz-Signature" not in line else {}) | (
            headers or {}
        )
        with closing(HTTPConnection("127.0.0.1", store.port, timeout=10)) as connection:
            connection.request(*line.split(), body, headers)
            response = connection.getresponse()
            return response.status, response.read(), response.headers

    yield send
    send("DELETE /code/a")
    assert os.listdir(store.temporary) == []


@pytest.mark.parametrize(
    ("body", "headers", "encoding"),
    [
        (BODY, {"x-amz-checksum-crc64nvme": "rosUhgp5mIg="}, None),
        (BODY, {"content-encoding": "gzip"}, "gzip"),
        (CHUNKS % b"", {"content-encoding": "aws-chunked,gzip", "x-amz-decoded-content-length": "9"}, "gzip"),
        (CHUNKS % b";chunk-signature=00", STREAM, None),
    ],
)
def test_accepts_unsigned_bodies(ask, body, headers, encoding):
    assert ask("PUT /code/a", body, headers)[0] == 200
    head, part = ask("HEAD /code/a"), ask("GET /code/a", headers={"Range": "bytes=1-"})
    assert (head[:2], head[2]["Content-Length"], head[2]["Content-Encoding"]) == ((200, b""), "9", encoding)
    assert (part[:2], part[2]["Content-Range"]) == ((206, BODY[1:]), "bytes 1-8/9")


@pytest.mark.parametrize(
    ("body", "headers", "told"),
    [
        *((one, STREAM, "IncompleteBody") for one in BROKEN_CHUNKS),
        pytest.param(b"1" * (1 << 20), STREAM, "IncompleteBody", id="a line without an end"),
        (CHUNKS % b"", STREAM | {"x-amz-decoded-content-length": "10"}, "10 bytes, but received 9"),
        (BODY, {"x-amz-content-sha256": "0" * 64}, "XAmzContentSHA256Mismatch"),
        *((BODY, {"Authorization": one}, "Version 4") for one in ("AWS a:b", "AWS4-HMAC-SHA256 x", "")),
    ],
)
def test_rejected_upload_stores_nothing(ask, body, headers, told):
    status, error, _ = ask("PUT /code/a", body, headers)
    assert (status, told in error.decode(), ask("HEAD /code/a")[0]) == (400, True, 404)


@pytest.mark.parametrize(
    ("status", "told", "method", "paths"),
    [
        (404, "<Resource>/code/none</Resource>", "GET", "/code/none"),
        (404, "<Code>NoSuchKey</Code>", "GET", "/code/../../a /code/%2e%2e/a /code//a /code/%00"),
        (400, "InvalidBucketName", "GET", "/../code /%2e%2e/x /.meta/code /.tmp/x"),
        (400, "invalid bucket name", "PUT", f"/ab /AAA /-ab /ab- /a..b /a_b /{'a' * 64}"),
        (400, "KeyTooLong", "GET", f"/code/{'a/' * 512}a /code/{'%C3%A9/' * 400} /code/x/{'y' * 256}"),
        (400, "InvalidObjectName", "GET", "/code/%80"),
        (400, "InvalidArgument", "GET", "/code?max-keys=-1 /code?list-type=2&continuation-token=!"),
        (400, "signature_version='s3v4'", "GET", "/code/a?AWSAccessKeyId=local&Signature=x&Expires=1"),
    ],
)
def test_errors_are_xml_with_reason(ask, status, told, method, paths):
    for path in paths.split():
        actual_status, body, headers = ask(f"{method} {path}")
        assert (actual_status, headers["Content-Type"], told in body.decode()) == (
            status,
            "application/xml",
            True,
        )


@pytest.mark.parametrize(
    "body", [b"<nonsense", b"<Other/>", b"<Delete/>", b"<Delete><Object/></Delete>", None]
)
def test_rejects_malformed_or_oversized_xml(ask, body):
    status, error, _ = ask("POST /code?delete", body or bytes((2 << 20) + 1))
    assert (status, (b"MalformedXML" if body else b"EntityTooLarge") in error) == (400, True)


def test_signature_covers_key_path_and_time(store, ask):
    def presigned(seconds=60, **keys):
        with closing(client(store.url, signature_version="s3v4", **keys)) as s3:
            url = s3.generate_presigned_url("get_object", {"Bucket": "code", "Key": "a b"}, seconds)
        return f"GET {url.removeprefix(store.url)}"

    ask("PUT /code/a%20b", BODY)
    assert ask(presigned())[:2] == (200, BODY)
    old = {"x-amz-date": "20200131T120000Z"}
    old["Authorization"] = "AWS4-HMAC-SHA256 Credential=local/x, SignedHeaders=host, Signature=0"
    for reason, response in [
        (b"is not signed", ask("GET /code/a%20b", signs=False)),
        (b"is not signed", ask("GET /code?list-type=2", signs=False)),
        (b"is not signed", ask("PUT /code/a", BODY, signs=False)),
        (b"SignatureDoesNotMatch", ask(presigned().replace("a%20b", "b"))),
        (b"SignatureDoesNotMatch", ask(presigned(secret="nope"))),
        (b"InvalidAccessKeyId", ask(presigned(access="nobody"))),
        (b"has expired", ask(presigned(0))),
        (b"the maximum is 604800 seconds", ask(presigned(604801))),
        (b"RequestTimeTooSkewed", ask("PUT /code/a", BODY, old)),
        (b"s date or expiry", ask("PUT /code/a", BODY, old | {"x-amz-date": "today"})),
    ]:
        assert (response[0], reason in response[1]) == (403, True), reason


def test_verifies_chunk_signatures(store, ask):
    signed = {"X-Amz-Content-SHA256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"}
    request = AWSRequest("PUT", f"{store.url}/code/a", signed)
    signer = SigV4Auth(Credentials("local", "local-secret"), "s3", "us-west-2")
    signer.add_auth(request)
    head = ["AWS4-HMAC-SHA256-PAYLOAD", request.context["timestamp"], signer.credential_scope(request)]
    signature, body = request.headers["Authorization"].rpartition("=")[2], b""
    for chunk in (BODY[:5], BODY[5:], b""):
        hashes = (hashlib.sha256(data).hexdigest() for data in (b"", chunk))
        signature = signer.signature("\n".join([*head, signature, *hashes]), request)
        body += b"%x;chunk-signature=%s\r\n%s\r\n" % (len(chunk), signature.encode(), chunk)

    status, error, _ = ask("PUT /code/a", body.replace(b"\n6789", b"\n0000"), dict(request.headers))
    assert (status, b"SignatureDoesNotMatch" in error, ask("GET /code/a")[0]) == (403, True, 404)
    assert (ask("PUT /code/a", body, dict(request.headers))[0], ask("GET /code/a")[1]) == (200, BODY)


@pytest.mark.parametrize(("body", "status"), [(b"whole", 200), (b"wh", 404)])
def test_expect_continue_and_truncated_body(store, ask, body, status):
    with socket.create_connection(("127.0.0.1", store.port), timeout=10) as raw:
        headers = {"Host": f"127.0.0.1:{store.port}", "Content-Length": 5, "Expect": "100-continue"}
        lines = (f"{name}: {value}\r\n" for name, value in (headers | sign(store, "PUT /code/a")).items())
        raw.sendall(f"PUT /code/a HTTP/1.1\r\n{''.join(lines)}\r\n".encode())
        assert raw.recv(100).startswith(b"HTTP/1.1 100 Continue")
        raw.sendall(body)
        if status == 404:
            raw.shutdown(socket.SHUT_WR)
        assert raw.recv(100).startswith(b"HTTP/1.1 200 OK") == (status == 200)
    assert ask("GET /code/a")[0] == status
