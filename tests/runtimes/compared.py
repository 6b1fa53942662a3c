"""Requests that have to get the same answer in every language, made of a few tables: what comes, and how.

They are for the parser `whole`. What languages differ in is in runtimes/README.md.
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
BOM = "\ufeff".encode()
GZIP, TOO_LONG = {"content-encoding": "gzip"}, gzip.compress(bytes(11 * 2**20))


class Answer(NamedTuple):
    """An answer without what is new each time."""

    status: int
    headers: dict[str, str]
    data: Any
    message: str
    """What an error says, which may differ."""


Wanted = Callable[[Answer], bool]
"""What has to come of a request."""
Compared = tuple[str, bytes, Wanted]
"""A request by its name."""


def same(answer: Answer) -> bool:
    """The same in all languages, whatever it is."""
    return answer.status != 0


def gets(data: Any, **attributes: str) -> Wanted:
    """What the handler gets."""

    def fits(answer: Answer) -> bool:
        told = answer.status == 200 and answer.data["result"]["body"]
        return told and told["data"] == data and attributes.items() <= told["event"].items()

    return fits


def result(value: Any) -> Wanted:
    return lambda answer: answer.status == 200 and answer.data["result"] == value


def attribute(name: str, value: str | None) -> Wanted:
    """An attribute of the answer, None: it has none."""
    return lambda answer: answer.status == 200 and answer.headers.get(f"ce-{name}") == value


def refused(status: int, why: str = "") -> Wanted:
    """An answer without a result, and what it says."""

    def fits(answer: Answer) -> bool:
        if answer.status != status or why not in answer.message:
            return False
        if status in (400, 415) and answer.data:
            return answer.data["error"] == {"code": "VALIDATION_ERROR", "retryable": False}
        return status != 405 or "allow" in answer.headers

    return fits


def request(headers: dict[str, str], body: bytes, start: str = "POST / HTTP/1.1") -> bytes:
    """Return a request, the last of its connection; texts of headers are sent as UTF-8."""
    lines = [start, "Host: f", "Connection: close", *(f"{name}: {value}" for name, value in headers.items())]
    return "\r\n".join((*lines, f"Content-Length: {len(body)}", "", "")).encode() + body


def chunked(*chunks: bytes) -> bytes:
    """Return the end of a head, and a body in these chunks."""
    framed = b"".join(b"%x\r\n%b\r\n" % (len(one), one) for one in (*chunks, b""))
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
INSIDE = {"data": _inserted, "payload": _invoked}
"""Further ones, for JSON."""

VALUES: list[Any] = [
    *([1, 2], "text", 7, 1.5, True, False, {}, -0.0, {"ü": "😀", "__proto__": 1}, {"": "a\0b"}),
    [0.1 + 0.2, 1e21, 1e-7, 123456789.123],
]

BODIES: list[tuple[str, bytes, Any]] = [
    (JSON, BOM + b'{"a": 1}\r\n', {"a": 1}),
    (JSON, b'{"a": 1, "a": 2}', {"a": 2}),
    ("application/vnd.x+json", b'{"a": 1}', {"a": 1}),
    ("text/json", b'{"a": 1}', {"a": 1}),
    *((kind, b"", {}) for kind in (JSON, "text/plain", "application/octet-stream")),
    *(("text/plain", text.encode(), text) for text in ("tea, 3 €", "[tea] {}", "7", "{{name}}, hello")),
    ("text/csv", b"[]", "[]"),
    ("text/markdown", b"{}", "{}"),
    ("text/csv; charset=windows-1252", "Käse".encode(), "Käse"),
    ("text/csv; charset=windows-1252", "Tee;2 €".encode("cp1252"), "Tee;2 €"),
    ('text/csv;charset="ISO-8859-1"', "Käse €".encode("cp1252"), "Käse €"),
    ("text/csv; charset=utf-16", "Käse".encode("utf-16"), "Käse"),
    ("text/plain; charset=utf-16be", "Käse".encode("utf-16-be"), "Käse"),
    *((kind, b"tea", {"bytes": b"tea".hex()}) for kind in ("application/octet-stream", "image/png", "x/y")),
    *((kind, b"tea", {"bytes": b"tea".hex()}) for kind in ("message/rfc822", "model/stl", "application/xml")),
]
"""Content types, bodies, and what the handler gets."""

NO_DATA: list[tuple[str, bytes, str]] = [
    *((JSON, body, "not JSON") for body in (b"{", b"NaN", b"[Infinity]", b'{"a": 1} x', b'"\xff"', b"01")),
    *((JSON, body, "not JSON") for body in (b"  ", b"[1] // x", b'"a\tb"', b"\x0c1", BOM + BOM + b"1")),
    (JSON, "[1]".encode("utf-16"), "not JSON"),
    (JSON, b"[" * 100_000, ""),
    ("application/json; charset=iso-8859-1", '"ü"'.encode("latin-1"), "not JSON"),
    ("text/plain", b"\xff", "not UTF-8"),
    ("text/csv; charset=klingon", b"\xff", "as klingon"),
    *((kind, b"a=1", "content type") for kind in ("json", "/", "text/", "multipart/", "multipart/;a")),
]
"""The same of what is refused, and why."""

FORMS = [
    "application/x-www-form-urlencoded",
    "Application/X-WWW-Form-Urlencoded ; a=b",
    "multipart/form-data; a=b",
]
"""Refused in events. A call with one is a request of the web, see test_routes.py."""

ENCODINGS: list[tuple[str, Callable[[bytes], bytes], Wanted | None]] = [
    ("identity", bytes, None),
    ("gzip", gzip.compress, None),
    ("X-GZIP", gzip.compress, None),
    ("gzip", bytes, refused(400, "the body is not")),
    ("gzip", lambda body: gzip.compress(body)[:-4], refused(400, "the body is truncated")),
    ("deflate", zlib.compress, refused(415, "uncompressed or use gzip")),
    ("br", lambda body: b"\x0b\x02\x80" + body + b"\x03", refused(415, "uncompressed or use gzip")),
    ("gzip, gzip", lambda body: gzip.compress(gzip.compress(body)), refused(415, "uncompressed or use gzip")),
    ("unknown", bytes, refused(415, "uncompressed or use gzip")),
]
"""Content encodings, how they pack, and what comes of it if JSON or a text is packed so."""

TEXTS = [
    *("", "a", "a b", "a+b", "ü", "€", "%", "100%", "%2", "%zz%41", "%2541", "%C3%A4", "a%FFb", "%ED%A0%80"),
    *('"a', '"a b"', r'"a\"b\\c"', "%22a%22", '""', "\\"),
    *("a%00%0Ab", "a\tb", "x" * 300, "2026-01-31T12:00:00Z"),
]
"""Attributes of events, as headers or JSON have them."""

NAMES = ("x" * 64, "x" * 65, "x_y", "X", "data", "__proto__", "constructor", "toString", "id", "time")

ODD: list[Compared] = [
    ("an id alone", _direct(JSON, b"{}", **{"ce-id": "1"}), refused(400, "ce-source is missing")),
    ("an empty id", _event(JSON, b"{}", **{"ce-id": ""}), refused(400, "ce-id is missing or empty")),
    (
        "an old version",
        _event(JSON, b"{}", **{"ce-specversion": "0.3"}),
        refused(400, "only 1.0 is supported"),
    ),
    (
        "an odd name",
        _event(JSON, b"{}", **{"ce-not-a-name": "x"}),
        refused(400, "not a valid attribute name"),
    ),
    ("data as a header", _event(JSON, b"{}", **{"ce-data": "x"}), refused(400, "send the data in the body")),
    # eventing-rabbitmq drops a content type that is an AMQP property.
    ("an event without a content type", request(EVENT, b'{"a": 1}'), gets({"a": 1})),
    ("an event with an empty one", _event("", b'{"a": 1}'), gets({"a": 1})),
    ("a text without one", request(EVENT, b"tea"), refused(400, "not JSON")),
    ("a call without one", request({}, b"{}"), refused(400, "content type")),
    ("a browser's call", _direct("text/plain;charset=UTF-8", b" {}"), refused(400, "as application/json")),
    ("a text like that", _event("text/plain", b"{}"), gets("{}")),
    ("a bomb", _event(JSON, TOO_LONG, **GZIP), refused(400, "after decompression")),
    ("a structured bomb", _direct(AS_STRUCTURED, TOO_LONG, **GZIP), refused(400, "after decompression")),
    ("a batch", _direct("application/cloudevents-batch+json", b"[]"), refused(400, "one event")),
    ("structured, empty", _direct(AS_STRUCTURED, b""), refused(400, "JSON object")),
    ("structured, a list", _direct(AS_STRUCTURED, b"[]"), refused(400, "JSON object")),
    ("structured, null", _direct(AS_STRUCTURED, b"null"), refused(400, "JSON object")),
    ("with a byte order mark", _direct(AS_STRUCTURED, json.dumps(STRUCTURED).encode("utf-8-sig")), gets({})),
    ("with headers as well", structured('"data": 1', **{"ce-id": "e-2"}), gets(1)),
    (
        "with two members for data",
        structured('"data": 1, "data_base64": "MQ=="'),
        refused(400, "mutually exclusive"),
    ),
    *(
        (f"data_base64: {value}", structured(f'"data_base64": {value}'), refused(400, "not valid base64"))
        for value in ('"%"', '"MTI"', "5", r'"MQ==\n"', '"-_-_"')
    ),
    ("a call's payload", _direct(JSON, b'{"payload": {"a": 1}}'), gets({"a": 1})),
    ("a call's payload, and more", _direct(JSON, b'{"payload": 1, "x": 7}'), gets({"payload": 1, "x": 7})),
    ("an event's payload", _event(JSON, b'{"payload": 1, "x": 7}'), gets({"payload": 1, "x": 7})),
    ("a direct call", _direct(JSON, b"1"), gets(1, type=CALL["ce-type"])),
    ("structured", structured('"data": 1, "sequence": 1, "unset": null'), gets(1, **STRUCTURED)),
    *(  # as the binding says, as Knative sends it, and in quotes
        (text, _event(JSON, b"1", **{"ce-subject": text}), gets(1, subject="pärser one"))
        for text in ("p%C3%A4rser%20one", "pärser one", r'"p\%C3%A4rser one"')
    ),
    *(
        (f"the invocation {text}", _event(JSON, b"1", **START, **{"ce-invocation": text}), refused(400))
        for text in ("", "{", "[1]", "null")
    ),
    ("one in another type", _event(JSON, b"1", **{"ce-invocation": "{"}), gets(1)),
    ("hops, by which circles are ended", _event(JSON, b"1", **{"ce-hops": "2"}), attribute("hops", "2")),
]

INVOCATIONS: list[tuple[str, Wanted]] = [
    ('{"payload": 1, "device": 7}', gets(1)),
    ('{"payload": null}', gets({})),
    ('{"name": "Ada"}', gets({"name": "Ada"})),
    ('{"payload": "dGVh", "isBase64Encoded": true}', gets({"bytes": b"tea".hex()})),
    ('{"payload": "%", "isBase64Encoded": true}', refused(400, "not valid base64")),
    ('{"payload": 1, "metadata": 5}', refused(400, "metadata must be a JSON object")),
    ('{"payload": 1, "metadata": [1]}', refused(400, "metadata must be a JSON object")),
]
"""Data of events that wrap it."""

NO_TIME = refused(400, "RFC 3339")
DEADLINES: list[tuple[Any, Wanted]] = [
    *((f"2099-12-31{time}", gets(1)) for time in ("T12:00:00.123456789Z", "t12:00:00z", "T12:00:00.1+01:00")),
    *((f"2099-12-31{time}", NO_TIME) for time in (" 12:00:00Z", "T24:00:00Z", "T12:00:00+24:00")),
    *((text, NO_TIME) for text in ("2099-02-30T12:00:00Z", "2099-13-31T12:00:00Z", "2099-01-31T12:00:00")),
    *((text, NO_TIME) for text in ("soon", "", 1700000000)),
    ("2020-01-01T00:00:00Z", refused(504, "deadlineAt")),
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
"""What an answer repeats, and how."""

GATEWAY = {"statusCode": 404, "headers": {}, "body": "none", "isBase64Encoded": False}
BODIES_OF_RESULTS = [
    *(None, "", 0.1, 1e21, [], True, {"ü": ["<&>\u2028", None]}, {"a": 1}, {"statusCode": 202, "more": 1}),
    *({"statusCode": odd, "body": 1} for odd in ("ok", True, None)),
]
MADE = {"specversion": "1.0", "type": "invoice.made", "data": {"total": 12}}
NO_EVENTS = [
    *([MADE, {"total": 12}], {"data": MADE}, "specversion"),
    *({"specversion": "1.0", **more} for more in ({"total": 12}, {"type": 12}, {"Type": "invoice.made"})),
]
RESULTS: list[tuple[Any, Wanted]] = [
    *((value, result({"statusCode": 200, "body": value})) for value in BODIES_OF_RESULTS),
    *((value, result(value)) for value in ({"statusCode": 202, "body": {"a": 1}}, {"statusCode": 204})),
    (GATEWAY, result(GATEWAY)),
    ({"statusCode": 202, "headers": None, "body": None}, result({"statusCode": 202, "body": None})),
    *((value, attribute("holdsevents", "true")) for value in (MADE, [MADE, MADE])),
    *((value, attribute("holdsevents", None)) for value in NO_EVENTS),
]
"""What handlers return, and what comes of it."""

_CHUNKS = b"3\r\n[1]\r\n0\r\n\r\n"


def _posted(start: str = "POST / HTTP/1.1", **headers: str) -> bytes:
    return request(EVENT | {"content-type": JSON} | headers, b"[1]", start)


def _framed(lines: str, body: bytes = b"[1]") -> bytes:
    """Return an event with other lines in place of its length."""
    return _posted().replace(b"Content-Length: 3", lines.encode()).removesuffix(b"[1]") + body


def _beside(line: str) -> bytes:
    return _posted().replace(b"Host: f", b"Host: f\r\n" + line.encode())


HTTP: list[tuple[str, bytes, int]] = [
    ("chunks", _framed("Transfer-Encoding: chunked", b"1\r\n[\r\n2\r\n1]\r\n0\r\n\r\n"), 200),
    ("chunk extensions", _framed("Transfer-Encoding: Chunked", b"3;a=b\r\n[1]\r\n0;c\r\n\r\n"), 200),
    ("trailers", _framed("Transfer-Encoding: chunked", b"3\r\n[1]\r\n0\r\nCe-Ext: 1\r\n\r\n"), 200),
    ("another coding", _framed("Transfer-Encoding: gzip, chunked", _CHUNKS), 501),
    ("a length beside chunks", _framed("Transfer-Encoding: chunked\r\nContent-Length: 3", _CHUNKS), 400),
    *((f"length {n}", _framed(f"Content-Length: {n}"), 400) for n in ("3, 3", "+3", "-1", "x", "0x3")),
    ("two lengths", _framed("Content-Length: 3\r\nContent-Length: 4"), 400),
    ("an empty line before it", b"\r\n" + _posted(), 200),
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
    *((name, _beside(f"{name}: a\r\n{name}: b"), 400) for name in ("Host", "Ce-Ext", "X-Correlation-ID")),
    *((repr(line), _beside(line), 400) for line in ("X-A : 1", "X-A", "X(a): 1", "X-A: a\0b", "X-A: a\rb")),
    ("blanks around a value", _beside("X-Correlation-ID: \t c-1 \t "), 200),
    ("an upgrade, as Java asks for it", _posted(Connection="HTTP2-Settings, Upgrade", Upgrade="h2c"), 200),
    ("3,000 headers", _posted(**{f"a{number}": "1" for number in range(3000)}, **{"ce-ext": "1"}), 200),
    ("a large head", _posted(**{"X-A": "x" * 60_000}), 431),
    ("TLS", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n", 400),
    *((line, _posted(f"{line} HTTP/1.1"), 405) for line in ("POST /health", "PUT /metrics")),
    *((path, _posted(f"GET {path} HTTP/1.1"), 404) for path in ("/favicon.ico", "/_knative-lambda/health")),
]
"""Requests, and the status of their answers."""


def _named(*parts: object) -> str:
    return " ".join(str(part)[:60] for part in parts)


def _data() -> Iterator[Compared]:
    for mode, make in (MODES | INSIDE).items():
        for value in VALUES:
            body = json.dumps(value).encode()
            yield _named(mode, body), make(JSON, body), gets(value)
    for mode, make in MODES.items():
        for kind, body, data in BODIES:
            yield _named(mode, kind, body), make(kind, body), gets(data)
        for kind, body, why in NO_DATA:
            yield _named(mode, kind, body), make(kind, body), refused(400, why)
        for kind in FORMS if mode != "call" else ():
            yield _named(mode, kind), make(kind, b"a=1"), refused(400, "content type")


def _packed() -> Iterator[Compared]:
    for encoding, pack, refusal in ENCODINGS:
        head = {"content-encoding": encoding}
        for kind, body, data in ((JSON, b'{"a": 1}', {"a": 1}), ("text/csv", b"tea;2", "tea;2")):
            document = pack(json.dumps(STRUCTURED | {"datacontenttype": kind, "data": data}).encode())
            wanted = refusal or gets(data)
            yield _named(encoding, kind), _event(kind, pack(body), **head), wanted
            yield _named(encoding, "call", kind), _direct(kind, pack(body), **head), wanted
            yield _named(encoding, "whole", kind), _direct(AS_STRUCTURED, document, **head), wanted
        tea = pack(b"tea")
        yield _named(encoding, "bytes"), _event("x/y", tea, **head), gets({"bytes": tea.hex()})


def _attributes() -> Iterator[Compared]:
    for name in ("subject", "ext"):
        for text in TEXTS:
            yield _named("ce-", name, text), _event(JSON, b"1", **{f"ce-{name}": text}), same
            yield _named(name, text), structured(f'"{name}": {json.dumps(text)}'), same
    for text in ("1", "-1", "true", "null"):
        yield _named("ext", text), structured(f'"ext": {text}'), same
    for text in ("1.5", "[1]", "{}"):
        yield _named("ext", text), structured(f'"ext": {text}'), refused(400, "'ext'")
    for name in NAMES:
        yield _named("the name ce-", name), _event(JSON, b"1", **{f"ce-{name}": "1"}), same
        yield _named("the name", name), structured(f'"{name}": "1"'), same
    yield from ODD


def _invocations() -> Iterator[Compared]:
    for data, wanted in INVOCATIONS:
        yield data, _event(JSON, data.encode(), **CALL), wanted
    for text, wanted in DEADLINES:
        data = json.dumps({"payload": 1, "metadata": {"deadlineAt": text}})
        yield _named("deadlineAt", text), _event(JSON, data.encode(), **CALL), wanted


def _ids() -> Iterator[Compared]:
    for name, text, repeated in IDS:
        said = ({"traceparent": f"00-{TRACE}-01"} if name == "tracestate" else {}) | {name: text}
        headers = {"X-Correlation-ID": text} if name == "correlationid" else said
        attributes = {f"ce-{each}": value for each, value in said.items()}
        for place in (headers, attributes):
            yield _named(*place, text), _event(JSON, b"1", **place), attribute(name, repeated)
        yield _named(name, text), structured(json.dumps(said)[1:-1]), attribute(name, repeated)
    parent, both = f"traceparent: 00-{TRACE}-01", "x-correlation-id: c-1\r\nce-correlationid: c-2"
    pieces = f"{parent}\r\ntracestate: a=1\r\ntracestate: b=2"
    unfit = structured(r'"id": "a\r\nSet-Cookie: x"')
    yield "a state in pieces", _beside(pieces), attribute("tracestate", "a=1,%20b=2")
    yield "two parents", _beside(f"{parent}\r\n{parent}"), attribute("traceparent", None)
    yield "two correlation ids", _beside(both), attribute("correlationid", "c-1")
    yield "an id unfit for a header", unfit, attribute("causationid", "a%0D%0ASet-Cookie:%20x")
    yield "is no correlation id", unfit, attribute("correlationid", "NEW")


def _results() -> Iterator[Compared]:
    for value, wanted in RESULTS:
        body = json.dumps({"return": value}).encode()
        yield _named("returns", value), _event(JSON, body), wanted


def _http() -> Iterator[Compared]:
    for name, sent, status in HTTP:
        yield name, sent, gets([1]) if status == 200 else refused(status)


TABLES = (_data, _packed, _attributes, _invocations, _ids, _results, _http)
