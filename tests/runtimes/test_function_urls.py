"""Handlers for AWS's function URLs get the same event, and their results are the same answers."""

import json
import re

import pytest

JSON = "application/json"


@pytest.fixture(scope="module")
def url(runtime):
    function = runtime.start("url", {"HANDLER": "web:parser.handler"})
    try:
        yield function.started()
    finally:
        function.close()


def test_a_request_is_an_event_of_version_2(url):
    headers = {"Host": "f.here", "Cookie": "a=1; b=2", "User-Agent": "me", "Accept-Encoding": "gzip"}

    event = url.request("GET", "/a%20b?x=1&x=%26&y=", headers=headers).data

    about = event.pop("requestContext")
    assert event == {
        "version": "2.0",
        "routeKey": "$default",
        "rawPath": "/a%20b",
        "rawQueryString": "x=1&x=%26&y=",
        "cookies": ["a=1", "b=2"],
        "headers": {"host": "f.here", "user-agent": "me", "accept-encoding": "gzip"},
        "queryStringParameters": {"x": "1,&", "y": ""},
        "isBase64Encoded": False,
    }
    http = {
        "method": "GET",
        "path": "/a b",
        "protocol": "HTTP/1.1",
        "sourceIp": "127.0.0.1",
        "userAgent": "me",
    }
    assert (about["http"], about["domainName"], about["domainPrefix"]) == (http, "f.here", "f")
    assert re.fullmatch(r"\d\d/[A-Z][a-z]{2}/\d{4}(:\d\d){3} \+0000", about["time"])


@pytest.mark.parametrize(
    ("kind", "body", "wanted"),
    [
        (JSON, b'{"a": 1}', ('{"a": 1}', False)),
        ("text/csv; charset=utf-8", "ü".encode(), ("ü", False)),
        ("text/plain", b"\xff", ("/w==", True)),
        ("application/x-www-form-urlencoded", b"a=1", ("YT0x", True)),
    ],
)
def test_a_body_is_a_text_or_base64(url, kind, body, wanted):
    event = url.request("POST", "/", body, {"content-type": kind}).data

    assert (event["body"], event["isBase64Encoded"]) == wanted


@pytest.mark.parametrize(
    ("result", "status", "headers", "body"),
    [
        ({"a": 1}, 200, {"content-type": JSON}, b'{"a":1}'),
        ("Hello", 200, {"content-type": JSON}, b"Hello"),
        (None, 200, {}, b"null"),
        ({"statusCode": 201, "headers": {"Content-Type": "a/b"}}, 201, {"content-type": "a/b"}, b""),
        ({"statusCode": 404, "headers": {"N": 1}, "body": "ü"}, 404, {"n": "1"}, "ü".encode()),
        ({"statusCode": 302, "cookies": ["a=1"]}, 302, {"set-cookie": "a=1"}, b""),
        ({"statusCode": 200, "body": "/w==", "isBase64Encoded": True}, 200, {}, b"\xff"),
        ({"statusCode": 200, "headers": {"Content-Length": "1"}, "body": [1]}, 200, {}, b"[1]"),
        ({"statusCode": 200, "body": "?", "isBase64Encoded": True}, 500, {}, None),
        ({"statusCode": 200, "headers": {"A": "1\r\nB: 2"}}, 500, {}, None),
        ({"statusCode": 200, "cookies": "a=1"}, 500, {}, None),
        ({"statusCode": "200"}, 500, {}, None),
        ({"statusCode": 99}, 500, {}, None),
    ],
)
def test_a_result_is_the_answer(url, result, status, headers, body):
    reply = url.request("POST", "/return", json.dumps(result).encode(), {"content-type": JSON})

    assert (reply.status, {name: reply.headers[name] for name in headers}) == (status, headers)
    assert reply.body == body or (body is None and reply.data["error"].startswith("RUNTIME_ERROR;"))


def test_an_event_reaches_the_handler_as_it_is(url):
    assert url.send({"a": 1}).data["result"] == {"statusCode": 200, "body": {"a": 1}}
