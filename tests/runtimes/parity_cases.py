"""Tables of requests that must get the same response in every language.

They are for the test function `whole`. runtimes/README.md lists the differences between languages.
"""

import base64
import gzip
import json
import zlib
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from tests.runtimes.process import EVENT

JSON = "application/json"
AS_STRUCTURED = "application/cloudevents+json"
STRUCTURED = {"specversion": "1.0", "id": "e-1", "source": "s", "type": "t"}
CALL = {"ce-type": "io.knative.lambda.invoke.sync"}
START = {"ce-type": "network.notifi.lambda.parser.start"}
TRACE = "0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331"
RETURNED_RESPONSE = "knative-lambda-returned-response"
BOM = "\ufeff".encode()
GZIP, TOO_LONG = {"content-encoding": "gzip"}, gzip.compress(bytes(11 * 2**20))


class NormalizedResponse(NamedTuple):
    """A response without its per-request values."""

    status: int
    headers: dict[str, str]
    data: Any
    message: str
    """The error message, which may differ between languages."""


Expectation = Callable[[NormalizedResponse], bool]
"""A predicate that a response must satisfy."""
ParityCase = tuple[str, bytes, Expectation]
"""A name, a raw request and its expectation."""


def any_response(response: NormalizedResponse) -> bool:
    """Accept any response. Only equality between languages is checked."""
    return response.status != 0


def handler_gets(data: Any, **attributes: str) -> Expectation:
    """Expect the handler to receive this data and these attributes."""

    def matches(response: NormalizedResponse) -> bool:
        received = response.status == 200 and response.data["result"]["body"]
        return received and received["data"] == data and attributes.items() <= received["event"].items()

    return matches


def result(value: Any) -> Expectation:
    return lambda response: response.status == 200 and response.data["result"] == value


def attribute(name: str, value: str | None) -> Expectation:
    """Expect this response attribute. None means that it is absent."""
    return lambda response: response.status == 200 and response.headers.get(f"ce-{name}") == value


def rejected(status: int, reason: str = "") -> Expectation:
    """Expect an error response with this status and reason."""

    def matches(response: NormalizedResponse) -> bool:
        if response.status != status or reason not in response.message:
            return False
        if status in (400, 415) and response.data:
            return response.data["error"] == {"code": "VALIDATION_ERROR", "retryable": False}
        return status != 405 or "allow" in response.headers

    return matches


def request(headers: dict[str, str], body: bytes, start: str = "POST / HTTP/1.1") -> bytes:
    """Return a request, the last of its connection; texts of headers are sent as UTF-8."""
    lines = [start, "Host: f", "Connection: close", *(f"{name}: {value}" for name, value in headers.items())]
    return "\r\n".join((*lines, f"Content-Length: {len(body)}", "", "")).encode() + body


def chunked(*chunks: bytes) -> bytes:
    """Return the end of a head, and a body in these chunks."""
    framed = b"".join(b"%x\r\n%b\r\n" % (len(chunk), chunk) for chunk in (*chunks, b""))
    return b"Transfer-Encoding: chunked\r\n\r\n" + framed


def structured(members: str, **headers: str) -> bytes:
    """Return an event in structured mode; `members` are more of them, as JSON."""
    document = f"{json.dumps(STRUCTURED)[:-1]}, {members}}}".encode("utf-8", "surrogateescape")
    return request({"content-type": AS_STRUCTURED, **headers}, document)


def _event(kind: str, body: bytes, **headers: str) -> bytes:
    return request(EVENT | {"content-type": kind} | headers, body)


def _direct(kind: str, body: bytes, **headers: str) -> bytes:
    return request({"content-type": kind, **headers}, body)


def _encoded(kind: str, body: bytes) -> bytes:
    members = {"datacontenttype": kind, "data_base64": base64.b64encode(body).decode()}
    return structured(json.dumps(members)[1:-1])


def _inserted(_: str, body: bytes) -> bytes:
    return structured('"data": ' + body.decode("utf-8", "surrogateescape"))


def _invoked(kind: str, body: bytes) -> bytes:
    return _event(kind, b'{"payload": ' + body + b"}", **CALL)


MODES = {"event": _event, "call": _direct, "data_base64": _encoded}
JSON_MODES = {"data": _inserted, "payload": _invoked}
"""Additional modes, for JSON only."""

VALUES: list[Any] = [
    *([1, 2], "text", 7, 1.5, True, False, {}, -0.0, {"ü": "😀", "__proto__": 1}, {"": "a\0b"}),
    [0.1 + 0.2, 1e21, 1e-7, 123456789.123],
    *(2**53 + 1, {"wei": [-(2**256), 10**400, 2**53 - 1, 2**53, 0.5, "[12345678901234567890"]}),
]

BODIES: list[tuple[str, bytes, Any]] = [
    (JSON, BOM + b'{"a": 1}\r\n', {"a": 1}),
    (JSON, b'{"a": 1, "a": 2}', {"a": 2}),
    ("application/vnd.x+json", b'{"a": 1}', {"a": 1}),
    ("text/json", b'{"a": 1}', {"a": 1}),
    *((kind, b"", {}) for kind in (JSON, "application/x-www-form-urlencoded")),
    ("text/plain", b"", ""),
    ("application/octet-stream", b"", {"bytes": ""}),
    *(("text/plain", text.encode(), text) for text in ("tea, 3 €", "[tea] {}", "7", "{{name}}, hello")),
    ("text/csv", b"[]", "[]"),
    ("text/markdown", b"{}", "{}"),
    ("text/csv; charset=windows-1252", "Käse".encode(), "KÃ¤se"),
    ("text/csv; charset=US-ASCII", "Käse".encode(), "Käse"),
    ("text/plain; charset=utf-16le", "cafe".encode("utf-16-le"), "cafe"),
    ("text/plain; charset=utf-16", "\ufeffcafe".encode("utf-16-be"), "cafe"),
    *((kind, b"\xff", {"bytes": "ff"}) for kind in ("text/plain", "text/csv; charset=utf-16")),
    *((f"text/csv; charset={name}", b"tea", {"bytes": b"tea".hex()}) for name in ("klingon", "punycode")),
    ("text/csv; charset=windows-1252", "Tee;2 €".encode("cp1252"), "Tee;2 €"),
    ('text/csv;charset="ISO-8859-1"', "Käse €".encode("cp1252"), "Käse €"),
    ("text/csv; charset=utf-16", "Käse".encode("utf-16"), "Käse"),
    ("text/plain; charset=utf-16be", "Käse".encode("utf-16-be"), "Käse"),
    *((kind, b"tea", {"bytes": b"tea".hex()}) for kind in ("application/octet-stream", "image/png", "x/y")),
    *((kind, b"tea", {"bytes": b"tea".hex()}) for kind in ("message/rfc822", "model/stl", "application/xml")),
]
"""Content types, bodies, and what the handler gets."""

REJECTED_BODIES: list[tuple[str, bytes, str]] = [
    *((JSON, body, "not JSON") for body in (b"{", b"NaN", b"[Infinity]", b'{"a": 1} x', b'"\xff"', b"01")),
    *((JSON, body, "not JSON") for body in (b"  ", b"[1] // x", b'"a\tb"', b"\x0c1", BOM + BOM + b"1")),
    (JSON, "[1]".encode("utf-16"), "not JSON"),
    (JSON, b"[" * 100_000, ""),
    ("application/json; charset=iso-8859-1", '"ü"'.encode("latin-1"), "not JSON"),
    *((kind, b"a=1", "content type") for kind in ("json", "/", "text/", "multipart/", "multipart/;a")),
]
"""Content types and bodies that are rejected, and the reason."""

FORMS = [
    "application/x-www-form-urlencoded",
    "Application/X-WWW-Form-Urlencoded ; a=b",
    "multipart/form-data; a=b",
]
"""Bytes in events. A direct request with one is a web request; see test_routes.py."""

ENCODINGS: list[tuple[str, Callable[[bytes], bytes], Expectation | None]] = [
    ("identity", bytes, None),
    ("gzip", gzip.compress, None),
    ("X-GZIP", gzip.compress, None),
    ("gzip", bytes, rejected(400, "the body is not")),
    ("gzip", lambda body: gzip.compress(body)[:-4], rejected(400, "the body is truncated")),
    ("deflate", zlib.compress, rejected(415, "uncompressed or use gzip")),
    ("br", lambda body: b"\x0b\x02\x80" + body + b"\x03", rejected(415, "uncompressed or use gzip")),
    (
        "gzip, gzip",
        lambda body: gzip.compress(gzip.compress(body)),
        rejected(415, "uncompressed or use gzip"),
    ),
    ("unknown", bytes, rejected(415, "uncompressed or use gzip")),
]
"""Content encodings, their compressors, and the expectation for compressed JSON or text."""

TEXTS = [
    *("", "a", "a b", "a+b", "ü", "€", "%", "100%", "%2", "%zz%41", "%2541", "%C3%A4", "a%FFb", "%ED%A0%80"),
    *('"a', '"a b"', r'"a\"b\\c"', "%22a%22", '""', "\\"),
    *("a%00%0Ab", "a\tb", "x" * 300, "2026-01-31T12:00:00Z"),
]
"""Attributes of events, as headers or JSON have them."""

NAMES = ("x" * 64, "x" * 65, "x_y", "X", "data", "__proto__", "constructor", "toString", "id", "time")

EDGE_CASES: list[ParityCase] = [
    ("an id alone", _direct(JSON, b"{}", **{"ce-id": "1"}), rejected(400, "ce-source is missing")),
    ("an empty id", _event(JSON, b"{}", **{"ce-id": ""}), rejected(400, "ce-id is missing or empty")),
    (
        "an old version",
        _event(JSON, b"{}", **{"ce-specversion": "0.3"}),
        rejected(400, "only 1.0 is supported"),
    ),
    (
        "an odd name",
        _event(JSON, b"{}", **{"ce-not-a-name": "x"}),
        rejected(400, "not a valid attribute name"),
    ),
    ("data as a header", _event(JSON, b"{}", **{"ce-data": "x"}), rejected(400, "send the data in the body")),
    # eventing-rabbitmq drops a content type that is an AMQP property.
    ("an event without a content type", request(EVENT, b'{"a": 1}'), handler_gets({"a": 1})),
    ("an event with an empty one", _event("", b'{"a": 1}'), handler_gets({"a": 1})),
    ("a text without one", request(EVENT, b"tea"), rejected(400, "not JSON")),
    ("a call without one", request({}, b"{}"), rejected(400, "content type")),
    ("a browser's call", _direct("text/plain;charset=UTF-8", b" {}"), rejected(400, "as application/json")),
    ("a text like that", _event("text/plain", b"{}"), handler_gets("{}")),
    ("a bomb", _event(JSON, TOO_LONG, **GZIP), rejected(400, "after decompression")),
    ("a structured bomb", _direct(AS_STRUCTURED, TOO_LONG, **GZIP), rejected(400, "after decompression")),
    ("a batch", _direct("application/cloudevents-batch+json", b"[]"), rejected(400, "one event")),
    ("structured, empty", _direct(AS_STRUCTURED, b""), rejected(400, "JSON object")),
    ("structured, a list", _direct(AS_STRUCTURED, b"[]"), rejected(400, "JSON object")),
    ("structured, null", _direct(AS_STRUCTURED, b"null"), rejected(400, "JSON object")),
    (
        "with a byte order mark",
        _direct(AS_STRUCTURED, json.dumps(STRUCTURED).encode("utf-8-sig")),
        handler_gets({}),
    ),
    ("with headers as well", structured('"data": 1', **{"ce-id": "e-2"}), handler_gets(1)),
    (
        "with two members for data",
        structured('"data": 1, "data_base64": "MQ=="'),
        rejected(400, "mutually exclusive"),
    ),
    *(
        (f"data_base64: {value}", structured(f'"data_base64": {value}'), rejected(400, "not valid base64"))
        for value in ('"%"', '"MTI"', "5", r'"MQ==\n"', '"-_-_"')
    ),
    ("a call's payload", _direct(JSON, b'{"payload": {"a": 1}}'), handler_gets({"a": 1})),
    (
        "a call's payload, and more",
        _direct(JSON, b'{"payload": 1, "x": 7}'),
        handler_gets({"payload": 1, "x": 7}),
    ),
    ("an event's payload", _event(JSON, b'{"payload": 1, "x": 7}'), handler_gets({"payload": 1, "x": 7})),
    ("a direct call", _direct(JSON, b"1"), handler_gets(1, type=CALL["ce-type"])),
    ("structured", structured('"data": 1, "sequence": 1, "unset": null'), handler_gets(1, **STRUCTURED)),
    *(  # as the binding says, as Knative sends it, and in quotes
        (text, _event(JSON, b"1", **{"ce-subject": text}), handler_gets(1, subject="pärser one"))
        for text in ("p%C3%A4rser%20one", "pärser one", r'"p\%C3%A4rser one"')
    ),
    *(
        (f"the invocation {text}", _event(JSON, b"1", **START, **{"ce-invocation": text}), rejected(400))
        for text in ("", "{", "[1]", "null")
    ),
    ("one in another type", _event(JSON, b"1", **{"ce-invocation": "{"}), handler_gets(1)),
    ("hops, by which circles are ended", _event(JSON, b"1", **{"ce-hops": "2"}), attribute("hops", "2")),
]

INVOCATIONS: list[tuple[str, Expectation]] = [
    ('{"payload": 1, "device": 7}', handler_gets(1)),
    ('{"payload": null}', handler_gets({})),
    ('{"name": "Ada"}', handler_gets({"name": "Ada"})),
    ('{"payload": "dGVh", "isBase64Encoded": true}', handler_gets({"bytes": b"tea".hex()})),
    ('{"payload": "%", "isBase64Encoded": true}', rejected(400, "not valid base64")),
    ('{"payload": 1, "metadata": 5}', rejected(400, "metadata must be a JSON object")),
    ('{"payload": 1, "metadata": [1]}', rejected(400, "metadata must be a JSON object")),
]
"""Data of events that wrap it."""

INVALID_TIME = rejected(400, "RFC 3339")
DEADLINES: list[tuple[Any, Expectation]] = [
    *(
        (f"2099-12-31{time}", handler_gets(1))
        for time in ("T12:00:00.123456789Z", "t12:00:00z", "T12:00:00.1+01:00")
    ),
    *((f"2099-12-31{time}", INVALID_TIME) for time in (" 12:00:00Z", "T24:00:00Z", "T12:00:00+24:00")),
    *(
        (text, INVALID_TIME)
        for text in ("2099-02-30T12:00:00Z", "2099-13-31T12:00:00Z", "2099-01-31T12:00:00")
    ),
    *((text, INVALID_TIME) for text in ("soon", "", 1700000000)),
    ("2020-01-01T00:00:00Z", rejected(504, "deadlineAt")),
]

IDS: list[tuple[str, str, str | None]] = [
    *(("traceparent", text, text) for text in (f"00-{TRACE}-01", f"cc-{TRACE}-01", f"cc-{TRACE}-01-more")),
    *(("traceparent", f"00-{TRACE}-01{end}", None) for end in ("-", "-more", "-€", "x")),
    *(("traceparent", f"cc-{TRACE}-01{end}", None) for end in ("more", "-€")),
    *(("traceparent", text, None) for text in ("x", f"ff-{TRACE}-01", f"00-{TRACE}-01".upper())),
    *(("traceparent", f"00-{trace * 32}-{span * 16}-01", None) for trace, span in ("01", "10")),
    ("tracestate", "a=1,\tb=2", "a=1,%09b=2"),
    ("tracestate", "a=" + "x" * 510, "a=" + "x" * 510),
    *(("tracestate", text, None) for text in ("a=" + "x" * 511, "ü")),
    ("correlationid", "c-1", "c-1"),
    *(("correlationid", text, "e-1") for text in ("a b", "x" * 257)),
]
"""Ids that a response echoes: name, sent value and echoed value."""

GATEWAY = {"statusCode": 404, "headers": {}, "body": "none", "isBase64Encoded": False}
BODIES_OF_RESULTS = [
    *(None, "", 0.1, 1e21, [], True, {"ü": ["<&>\u2028", None]}, {"a": 1}, {"statusCode": 202, "more": 1}),
    *({"statusCode": odd, "body": 1} for odd in ("ok", True, None)),
]
RETURNED_EVENT = {"specversion": "1.0", "type": "invoice.made", "data": {"total": 12}}
NO_EVENTS = [
    *([RETURNED_EVENT, {"total": 12}], {"data": RETURNED_EVENT}, "specversion"),
    *({"specversion": "1.0", **more} for more in ({"total": 12}, {"type": 12}, {"Type": "invoice.made"})),
]
RESULTS: list[tuple[Any, Expectation]] = [
    *((value, result({"statusCode": 200, "body": value})) for value in BODIES_OF_RESULTS),
    *((value, result(value)) for value in ({"statusCode": 202, "body": {"a": 1}}, {"statusCode": 204})),
    (GATEWAY, result(GATEWAY)),
    *(
        ({"statusCode": 202, "headers": None, "body": body}, result({"statusCode": 202, "body": body}))
        for body in (None, 2**64 + 1)
    ),
    ({"statusCode": 200, "body": 1}, lambda response: RETURNED_RESPONSE in response.headers),
    (1, lambda response: RETURNED_RESPONSE not in response.headers),
    *(
        (value, attribute("holdsevents", "true"))
        for value in (RETURNED_EVENT, [RETURNED_EVENT, RETURNED_EVENT])
    ),
    *((value, attribute("holdsevents", None)) for value in NO_EVENTS),
]
"""Handler return values and their expectations."""

_CHUNKS = b"3\r\n[1]\r\n0\r\n\r\n"


def _posted(start: str = "POST / HTTP/1.1", **headers: str) -> bytes:
    return request(EVENT | {"content-type": JSON} | headers, b"[1]", start)


def _framed(lines: str, body: bytes = b"[1]") -> bytes:
    """Return an event with other lines in place of its length."""
    return _posted().replace(b"Content-Length: 3", lines.encode()).removesuffix(b"[1]") + body


def _with_header(line: str) -> bytes:
    return _posted().replace(b"Host: f", b"Host: f\r\n" + line.encode())


HTTP: list[tuple[str, bytes, int]] = [
    ("chunks", _framed("Transfer-Encoding: chunked", b"1\r\n[\r\n2\r\n1]\r\n0\r\n\r\n"), 200),
    ("chunk extensions", _framed("Transfer-Encoding: Chunked", b"3;a=b\r\n[1]\r\n0;c\r\n\r\n"), 200),
    ("trailers", _framed("Transfer-Encoding: chunked", b"3\r\n[1]\r\n0\r\nCe-Ext: 1\r\n\r\n"), 200),
    ("another coding", _framed("Transfer-Encoding: gzip, chunked", _CHUNKS), 501),
    *((f"length {n}", _framed(f"Content-Length: {n}"), 400) for n in ("3, 3", "+3", "-1", "x", "0x3")),
    ("two lengths", _framed("Content-Length: 3\r\nContent-Length: 4"), 400),
    ("a target as for a proxy", _posted("POST http://f/ HTTP/1.1"), 200),
    ("one without a path", _posted("POST http://f HTTP/1.1"), 200),
    ("a query", _posted("POST /?a=1&b=%zz HTTP/1.1"), 200),
    ("HTTP/1.0, which expects nothing", _posted("POST / HTTP/1.0", Expect="100-continue"), 200),
    ("HTTP/1.0 ends by itself", _posted("POST / HTTP/1.0").replace(b"Connection: close\r\n", b""), 200),
    ("an end among options", _posted().replace(b": close", b": TE, Close"), 200),
    ("another expectation", _posted(Expect="x"), 417),
    ("no host", _posted().replace(b"Host: f\r\n", b""), 400),
    ("no host in HTTP/1.0", _posted("POST / HTTP/1.0").replace(b"Host: f\r\n", b""), 200),
    ("an empty host", _posted().replace(b"Host: f", b"Host:"), 200),
    ("a host with a blank", _posted().replace(b"Host: f", b"Host: f g"), 400),
    *(
        (name, _with_header(f"{name}: a\r\n{name}: b"), 400)
        for name in ("Host", "Ce-Ext", "X-Correlation-ID")
    ),
    *(
        (repr(line), _with_header(line), 400)
        for line in ("X-A : 1", "X-A", "X(a): 1", "X-A: a\0b", "X-A: a\rb")
    ),
    ("blanks around a value", _with_header("X-Correlation-ID: \t c-1 \t "), 200),
    ("an upgrade, as Java asks for it", _posted(Connection="HTTP2-Settings, Upgrade", Upgrade="h2c"), 200),
    ("3,000 headers", _posted(**{f"a{number}": "1" for number in range(3000)}, **{"ce-ext": "1"}), 200),
    ("a large head", _posted(**{"X-A": "x" * 300_000}), 431),
    ("TLS", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n", 400),
    *((line, _posted(f"{line} HTTP/1.1"), 405) for line in ("POST /health", "PUT /metrics")),
    *((path, _posted(f"GET {path} HTTP/1.1"), 404) for path in ("/favicon.ico", "/_knative-lambda/health")),
]
"""Requests and their response statuses."""


def _named(*parts: object) -> str:
    return " ".join(str(part)[:60] for part in parts)


def _data() -> Iterator[ParityCase]:
    for mode, make in (MODES | JSON_MODES).items():
        for value in VALUES:
            body = json.dumps(value).encode()
            yield _named(mode, body), make(JSON, body), handler_gets(value)
    for mode, make in MODES.items():
        for kind, body, data in BODIES:
            yield _named(mode, kind, body), make(kind, body), handler_gets(data)
        for kind, body, why in REJECTED_BODIES:
            yield _named(mode, kind, body), make(kind, body), rejected(400, why)
        for kind in FORMS if mode != "call" else ():
            boundary = {"datacontenttype": kind} if kind.startswith("multipart/") else {}
            yield _named(mode, kind), make(kind, b"a=1"), handler_gets({"bytes": b"a=1".hex()}, **boundary)


def _compressed() -> Iterator[ParityCase]:
    for encoding, compress, rejection in ENCODINGS:
        head = {"content-encoding": encoding}
        for kind, body, data in ((JSON, b'{"a": 1}', {"a": 1}), ("text/csv", b"tea;2", "tea;2")):
            document = compress(json.dumps(STRUCTURED | {"datacontenttype": kind, "data": data}).encode())
            wanted = rejection or handler_gets(data)
            yield _named(encoding, kind), _event(kind, compress(body), **head), wanted
            yield _named(encoding, "call", kind), _direct(kind, compress(body), **head), wanted
            yield _named(encoding, "whole", kind), _direct(AS_STRUCTURED, document, **head), wanted
        tea = compress(b"tea")
        yield _named(encoding, "bytes"), _event("x/y", tea, **head), handler_gets({"bytes": tea.hex()})


def _attributes() -> Iterator[ParityCase]:
    for name in ("subject", "ext"):
        for text in TEXTS:
            yield _named("ce-", name, text), _event(JSON, b"1", **{f"ce-{name}": text}), any_response
            yield _named(name, text), structured(f'"{name}": {json.dumps(text)}'), any_response
    for text in ("1", "-1", "true", "null", "12345678901234567890"):
        yield _named("ext", text), structured(f'"ext": {text}'), any_response
    for text in ("1.5", "[1]", "{}"):
        yield _named("ext", text), structured(f'"ext": {text}'), rejected(400, "'ext'")
    for name in NAMES:
        yield _named("the name ce-", name), _event(JSON, b"1", **{f"ce-{name}": "1"}), any_response
        yield _named("the name", name), structured(f'"{name}": "1"'), any_response
    yield from EDGE_CASES


def _invocations() -> Iterator[ParityCase]:
    for data, wanted in INVOCATIONS:
        yield data, _event(JSON, data.encode(), **CALL), wanted
    for text, wanted in DEADLINES:
        data = json.dumps({"payload": 1, "metadata": {"deadlineAt": text}})
        yield _named("deadlineAt", text), _event(JSON, data.encode(), **CALL), wanted


def _ids() -> Iterator[ParityCase]:
    for name, text, repeated in IDS:
        values = ({"traceparent": f"00-{TRACE}-01"} if name == "tracestate" else {}) | {name: text}
        headers = {"X-Correlation-ID": text} if name == "correlationid" else values
        attributes = {f"ce-{key}": value for key, value in values.items()}
        for sent_headers in (headers, attributes):
            yield _named(*sent_headers, text), _event(JSON, b"1", **sent_headers), attribute(name, repeated)
        yield _named(name, text), structured(json.dumps(values)[1:-1]), attribute(name, repeated)
    parent, both = f"traceparent: 00-{TRACE}-01", "x-correlation-id: c-1\r\nce-correlationid: c-2"
    pieces = f"{parent}\r\ntracestate: a=1\r\ntracestate: b=2"
    needs_full_build = structured(r'"id": "a\r\nSet-Cookie: x"')
    yield "a state in pieces", _with_header(pieces), attribute("tracestate", "a=1,%20b=2")
    yield "two parents", _with_header(f"{parent}\r\n{parent}"), attribute("traceparent", None)
    yield "two correlation ids", _with_header(both), attribute("correlationid", "c-1")
    yield "an id unfit for a header", needs_full_build, attribute("causationid", "a%0D%0ASet-Cookie:%20x")
    yield "is no correlation id", needs_full_build, attribute("correlationid", "NEW")


def _results() -> Iterator[ParityCase]:
    for value, wanted in RESULTS:
        body = json.dumps({"return": value}).encode()
        yield _named("returns", value), _event(JSON, body), wanted


def _http() -> Iterator[ParityCase]:
    for name, sent, status in HTTP:
        yield name, sent, handler_gets([1]) if status == 200 else rejected(status)


TABLES = (_data, _compressed, _attributes, _invocations, _ids, _results, _http)
