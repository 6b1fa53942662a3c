"""Tests that all languages respond alike, except as runtimes/README.md documents."""

import json
import re
from unittest.mock import ANY

import pytest

from tests.runtimes.conftest import LANGUAGES
from tests.runtimes.parity_cases import TABLES, NormalizedResponse
from tests.runtimes.process import EVENT

VOLATILE_HEADERS = frozenset({"ce-time", "connection", "content-length", "date", "keep-alive"})
"""Headers that are new each time, or about the connection."""
NEW_ID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}")


def parse_response(raw: bytes) -> NormalizedResponse:
    """Parse a raw response. A missing response has the status 0."""
    head, _, body = raw.partition(b"\r\n\r\n")
    if not head:
        return NormalizedResponse(0, {}, None, "")
    first, *lines = NEW_ID.sub("NEW", head.decode("latin-1")).split("\r\n")
    headers = {name.lower(): value for name, value in (line.split(": ", 1) for line in lines)}
    status = int(first.split()[1])
    if headers.get("content-type") != "application/json":  # from the HTTP parser
        return NormalizedResponse(status, {}, None, body.decode())
    data = json.loads(NEW_ID.sub("NEW", body.decode())) if body else {}
    data.pop("metrics", None)
    error = data.get("error")
    message = error.pop("message") if isinstance(error, dict) else ""
    return NormalizedResponse(
        status, {name: headers[name] for name in headers.keys() - VOLATILE_HEADERS}, data, message
    )


@pytest.mark.parametrize("table", TABLES)
def test_request_gets_expected_response(common, table) -> None:
    function = common("whole", REPORT_REFUSED="true")
    mismatches = [
        f"{name}: {response!s:.1200}"
        for name, request, wanted in table()
        if not wanted(response := parse_response(function.raw(request, ends=False)))
    ]
    assert not mismatches, "\n".join(mismatches)


@pytest.mark.parametrize("table", TABLES)
def test_same_request_gets_same_response(shared, table) -> None:
    # Rejections include the event, so that it is compared too.
    functions = {language: shared(language, "whole", REPORT_REFUSED="true") for language in LANGUAGES}
    mismatches = []
    for name, request, _ in table():
        responses = {
            runtime: parse_response(function.raw(request, ends=False))
            for runtime, function in functions.items()
        }
        first, *others = (response._replace(message="") for response in responses.values())
        if others != [first, first]:
            mismatches += [name, *(f"    {runtime}: {responses[runtime]!s:.1200}" for runtime in responses)]
    assert not mismatches, "\n".join(mismatches)


def nested(levels):
    return b'{"return": 1, "deep": %b}' % (b"[" * levels + b"]" * levels)


AS_JSON, SHIFT_JIS = "application/json", "text/plain; charset=shift_jis"
TEA = {"data": "茶", "event": ANY}


@pytest.mark.parametrize(
    ("kind", "body", "outcomes"),
    [
        (AS_JSON, b'{"return": {"statusCode": 202.0, "body": 1}}', [{"statusCode": 202, "body": 1}, 1, 1]),
        (AS_JSON, b'{"return": 1, "far": 1e400}', [1, 1, "VALIDATION_ERROR"]),
        (AS_JSON, nested(900), [1, 1, 1]),
        (AS_JSON, nested(10_001), [ANY, 1, "VALIDATION_ERROR"]),  # Python's limit depends on its version.
        (AS_JSON, nested(1_000_000), ["VALIDATION_ERROR", 1, "VALIDATION_ERROR"]),
        (AS_JSON, rb'{"return": "a\ud800"}', ["a\ud800", "a\ud800", "VALIDATION_ERROR"]),
        (SHIFT_JIS, "茶".encode("shift_jis"), [TEA, TEA, TEA | {"data": {"bytes": "9283"}}]),
    ],
    ids=lambda value: str(value)[:30],
)
def test_languages_differ_as_documented(shared, kind, body, outcomes):
    """Outcomes are those of Python, JavaScript and Go."""
    functions = [shared(language, "whole", REPORT_REFUSED="true") for language in LANGUAGES]
    replies = [function.request("POST", "/", body, EVENT | {"content-type": kind}) for function in functions]
    assert [reply.result if reply.status == 200 else reply.failure[1] for reply in replies] == outcomes


@pytest.mark.parametrize(
    ("sent", "statuses"),
    [
        (b"\r\nGET /health HTTP/1.1\r\nHost: f\r\n\r\n", [200, 200, 400]),
        (
            b"GET /health HTTP/1.1\r\nHost: f\r\nTransfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n"
            b"0\r\n\r\n",
            [400, 400, 200],
        ),
    ],
    ids=["an empty line first", "a length with chunks"],
)
def test_rare_framing_differs_as_documented(shared, sent, statuses):
    functions = [shared(language, "whole", REPORT_REFUSED="true") for language in LANGUAGES]
    assert [parse_response(function.raw(sent)).status for function in functions] == statuses
