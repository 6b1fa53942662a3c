"""Requests as they are on the wire: signatures, streamed bodies, and what no client library sends."""

import dataclasses
import os
import socket
from contextlib import closing
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection

import pytest

from emulator.objectstore import ObjectStore
from emulator.objectstore.signature import Claim, HttpRequest, Verified, sign, signing_key
from tests.emulator.objectstore.conftest import client, serving

STREAM = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER"}
TRAILED = STREAM | {"x-amz-trailer": "x-amz-checksum-crc32", "content-encoding": "aws-chunked,gzip"}
SIGNED_STREAM, CRC = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD", b"x-amz-checksum-crc32:y/Q5Jg=="
BODY, CHUNKS = b"123456789", b"5\r\n12345\r\n4\r\n6789\r\n0\r\n%s\r\n\r\n"


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    root = tmp_path_factory.mktemp("objects")
    (root / "code").mkdir()
    with serving(ObjectStore(root, max_object_bytes=100)) as running:
        running.temporary = root / ".tmp"
        yield running


@pytest.fixture
def ask(store):
    """Send a request, given as `METHOD /path`; return the status, the body and the headers of the answer."""

    def send(line, body=b"", headers=None):
        with closing(HTTPConnection("127.0.0.1", store.port, timeout=10)) as connection:
            connection.request(*line.split(), body, headers or {})
            answer = connection.getresponse()
            return answer.status, answer.read(), answer.headers

    yield send
    send("DELETE /code/a")
    assert os.listdir(store.temporary) == []


def signed(payload, headers, minutes_ago=0):
    """Sign `PUT /code/a`; return its headers, and what signs its chunks. boto3 checks the scheme."""
    date = (datetime.now(UTC) - timedelta(minutes=minutes_ago)).strftime("%Y%m%dT%H%M%SZ")
    scope = f"{date[:8]}/us-west-2/s3/aws4_request"
    headers, key = (
        headers | {"x-amz-date": date, "x-amz-content-sha256": payload},
        signing_key("local-secret", scope),
    )
    claim = Claim(f"local/{scope}", tuple(sorted(headers)), "", date, payload, presigned=False)
    signature = sign(HttpRequest("PUT", "/code/a", (), headers), claim, key)
    told = f"Credential=local/{scope}, SignedHeaders={';'.join(sorted(headers))}, Signature={signature}"
    return headers | {"Authorization": f"AWS4-HMAC-SHA256 {told}"}, Verified(
        dataclasses.replace(claim, signature=signature), key
    )


@pytest.mark.parametrize(
    ("body", "headers"),
    [
        (BODY, {}),
        (BODY, {"x-amz-checksum-crc32c": "4waSgw=="}),  # the check values of the standards
        (BODY, {"x-amz-checksum-crc64nvme": "rosUhgp5mIg="}),
        (CHUNKS % CRC, TRAILED | {"x-amz-decoded-content-length": "9"}),
    ],
)
def test_bodies_without_a_signature_are_taken(ask, body, headers):
    assert ask("PUT /code/a", body, headers)[0] == 200
    head, part = ask("HEAD /code/a"), ask("GET /code/a", headers={"Range": "bytes=1-"})
    assert (head[:2], head[2]["Content-Length"]) == ((200, b""), "9")
    assert (part[:2], part[2]["Content-Range"]) == ((206, BODY[1:]), "bytes 1-8/9")


@pytest.mark.parametrize("trailer", [b"", CRC])
def test_a_body_that_is_signed_chunk_by_chunk_is_joined_unless_it_was_changed(ask, trailer):
    more = {
        "content-encoding": "aws-chunked",
        **({"x-amz-trailer": "x-amz-checksum-crc32"} if trailer else {}),
    }
    headers, signer = signed(SIGNED_STREAM + "-TRAILER" * bool(trailer), more)
    previous, body = signer.claim.signature, b""
    for chunk in (BODY[:5], BODY[5:], b""):
        previous = signer.chunk_signature(previous, chunk)
        body += b"%x;chunk-signature=%s\r\n%s" % (len(chunk), previous.encode(), chunk and chunk + b"\r\n")
    if trailer:
        body += b"%s\r\nx-amz-trailer-signature:%s\r\n" % (
            trailer,
            signer.trailer_signature(previous, trailer + b"\n").encode(),
        )

    status, refusal, _ = ask("PUT /code/a", body.replace(b"\n6789", b"\n0000") + b"\r\n", headers)
    assert (status, b"SignatureDoesNotMatch" in refusal, ask("GET /code/a")[0]) == (403, True, 404)
    assert ask("PUT /code/a", body + b"\r\n", headers)[0] == 200
    _, content, answer = ask("GET /code/a")
    assert (content, answer["Content-Encoding"]) == (BODY, None)


@pytest.mark.parametrize(
    ("body", "headers", "told"),
    [
        (bytes(101), {}, "EntityTooLarge"),
        (b"fffffff\r\n", STREAM, "EntityTooLarge"),
        (b"zz\r\nhello\r\n0\r\n\r\n", STREAM, "IncompleteBody"),
        (b"5\r\nhelloXX\r\n0\r\n\r\n", STREAM, "IncompleteBody"),
        (b"5\r\nhel", STREAM, "IncompleteBody"),
        (CHUNKS % b"x-amz-checksum-crc32:AAAAAA==", TRAILED, "BadDigest"),
        (CHUNKS % b"x-amz-checksum-crc32:%%", TRAILED, "InvalidDigest"),
        (CHUNKS % b"", TRAILED, "InvalidDigest"),
        (BODY, {"x-amz-content-sha256": "0" * 64}, "XAmzContentSHA256Mismatch"),
        *(
            (BODY, {"Authorization": one}, "Version 4")
            for one in ("AWS a:b", "AWS4-HMAC-SHA256 Credential=a", "")
        ),
    ],
)
def test_a_wrong_upload_is_refused_and_leaves_nothing(ask, body, headers, told):
    status, refusal, _ = ask("PUT /code/a", body, headers)
    assert (status, told in refusal.decode(), ask("HEAD /code/a")[0]) == (400, True, 404)


@pytest.mark.parametrize(
    ("status", "told", "lines"),
    [
        (404, "<Resource>/code/none</Resource>", ["GET /code/none"]),
        (
            404,
            "<Code>NoSuchKey</Code>",
            ["GET /code/../../a", "GET /code/%2e%2e/a", "GET /code//a", "GET /code/%00"],
        ),
        (400, "InvalidBucketName", ["GET /../code", "GET /%2e%2e/x", "GET /.meta/code", "GET /.tmp/x"]),
        (
            400,
            "no bucket name",
            [f"PUT /{name}" for name in ("ab", "AAA", "-ab", "ab-", "a..b", "a" * 64, "a_b")],
        ),
        (
            400,
            "KeyTooLong",
            [f"GET /code/{key}" for key in ("a/" * 512 + "a", "%C3%A9/" * 400, "x/" + "y" * 256)],
        ),
        (400, "InvalidObjectName", ["GET /code/%80"]),
        (400, "InvalidArgument", ["GET /code?max-keys=x", "GET /code?max-keys=-1"]),
        (400, "InvalidArgument", ["GET /code?list-type=2&continuation-token=%21"]),
        (400, "signature_version='s3v4'", ["GET /code/a?AWSAccessKeyId=local&Signature=x&Expires=1"]),
    ],
)
def test_errors_are_xml_with_the_reason_and_the_requests_id(ask, status, told, lines):
    for line in lines:
        found, body, headers = ask(line)
        assert (found, headers["Content-Type"], told in body.decode()) == (status, "application/xml", True), (
            line
        )
        assert headers["x-amz-request-id"] in body.decode()


@pytest.mark.parametrize("body", [b"<nonsense", b"<Other/>", b"<Delete/>", b"<Delete><Object/></Delete>"])
def test_malformed_documents_are_refused(ask, body):
    status, refusal, _ = ask("POST /code?delete", body)
    assert (status, b"MalformedXML" in refusal) == (400, True)


def test_a_signature_holds_for_its_keys_its_path_and_its_time(store, ask):
    def presigned(seconds=60, **keys):
        with closing(client(store.url, signature_version="s3v4", **keys)) as s3:
            url = s3.generate_presigned_url("get_object", {"Bucket": "code", "Key": "a b"}, seconds)
        return f"GET {url.removeprefix(store.url)}"

    ask("PUT /code/a%20b", BODY)
    assert ask(presigned())[:2] == (200, BODY)
    for status, told, answer in [
        (403, b"SignatureDoesNotMatch", ask(presigned().replace("a%20b", "b"))),
        (403, b"SignatureDoesNotMatch", ask(presigned(secret="nope"))),
        (403, b"InvalidAccessKeyId", ask(presigned(access="nobody"))),
        (403, b"has expired", ask(presigned(0))),
        (400, b"X-Amz-Expires", ask(presigned(-1))),
        (403, b"RequestTimeTooSkewed", ask("PUT /code/a", BODY, signed("UNSIGNED-PAYLOAD", {}, 16)[0])),
    ]:
        assert (answer[0], told in answer[1]) == (status, True), told


@pytest.mark.parametrize(("body", "status"), [(b"whole", 200), (b"wh", 404)])
def test_a_client_that_waits_is_told_to_go_on_and_half_a_body_leaves_nothing(store, ask, body, status):
    with socket.create_connection(("127.0.0.1", store.port), timeout=10) as raw:
        raw.sendall(b"PUT /code/a HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n")
        assert raw.recv(100).startswith(b"HTTP/1.1 100 Continue")
        raw.sendall(body)
        if status == 404:
            raw.shutdown(socket.SHUT_WR)
        assert raw.recv(100).startswith(b"HTTP/1.1 200 OK") == (status == 200)
    assert ask("GET /code/a")[0] == status
