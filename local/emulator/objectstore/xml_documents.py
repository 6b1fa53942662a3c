"""The XML documents of S3's REST API."""

import datetime
import re
from collections.abc import Callable, Iterable, Sequence
from urllib.parse import quote
from xml.etree import ElementTree
from xml.etree.ElementTree import Element
from xml.sax.saxutils import escape

from aiohttp import web

from local.emulator.objectstore.errors import S3Error
from local.emulator.objectstore.listing import Page, encode_token
from local.emulator.objectstore.storage import StoredObject

_DECLARATION = '<?xml version="1.0" encoding="UTF-8"?>\n'
_NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
_MAX_DELETES = 1000
# Characters that XML 1.0 does not allow. S3 clients that list such keys use encoding-type=url.
_INVALID_XML_CHARACTERS = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff\ud800-\udfff]")
Fields = Sequence[tuple[str, object]]


def response(root: str, fields: Fields = ()) -> web.Response:
    """Return a response with a document. A value that is a sequence of pairs becomes a nested element."""
    text = f'{_DECLARATION}<{root} xmlns="{_NAMESPACE}">{_render(fields)}</{root}>'
    return web.Response(body=text.encode(), content_type="application/xml")


def error_response(error: S3Error, resource: str) -> web.Response:
    """Return an error response. Unlike the other documents it has no namespace."""
    fields = [("Code", error.code), ("Message", error.message), ("Resource", resource)]
    text = _DECLARATION + _render([("Error", fields)])
    return web.Response(body=text.encode(), status=error.status, content_type="application/xml")


def listing(bucket: str, query: dict[str, str], page: Page, objects: Iterable[StoredObject]) -> web.Response:
    """Return a page of ListObjects (V1) or ListObjectsV2, depending on the query."""
    encode: Callable[[str], str] = _url_encode if query.get("encoding-type") == "url" else str
    fields: list[tuple[str, object]] = [
        ("Name", bucket),
        ("Prefix", encode(query.get("prefix", ""))),
        ("MaxKeys", query.get("max-keys") or "1000"),
        ("IsTruncated", "true" if page.truncated else "false"),
    ]
    if query.get("delimiter"):
        fields.append(("Delimiter", encode(query["delimiter"])))
    if "encoding-type" in query:
        fields.append(("EncodingType", "url"))
    fields += (
        _position_v2(query, page) if query.get("list-type") == "2" else _position_v1(query, page, encode)
    )
    fields += [("Contents", _contents(stored, encode(stored.key))) for stored in objects]
    fields += [("CommonPrefixes", [("Prefix", encode(prefix))]) for prefix in page.prefixes]
    return response("ListBucketResult", fields)


def parse_deletes(body: bytes) -> tuple[list[str], bool]:
    """Return the keys of a DeleteObjects request and its Quiet flag. Raises MalformedXML."""
    root = parse(body, "Delete")
    keys = [child_text(item, "Key") for item in root.findall("Object")]
    if not 0 < len(keys) <= _MAX_DELETES:
        raise S3Error(
            "MalformedXML", f"cannot delete {len(keys)} keys; a request must list 1 to {_MAX_DELETES}"
        )
    return keys, (root.findtext("Quiet") or "").lower() == "true"


def timestamp(seconds: float) -> str:
    """Format a time as S3 does in XML."""
    utc_time = datetime.datetime.fromtimestamp(seconds, datetime.UTC)
    return utc_time.strftime("%Y-%m-%dT%H:%M:%S.") + f"{utc_time.microsecond // 1000:03d}Z"


def _url_encode(text: str) -> str:
    return quote(text, safe="/-_.~*")


def _contents(stored: StoredObject, key: str) -> Fields:
    return [
        ("Key", key),
        ("LastModified", timestamp(stored.modified)),
        ("ETag", f'"{stored.meta.etag}"'),
        ("Size", stored.size),
        ("StorageClass", "STANDARD"),
    ]


def _position_v2(query: dict[str, str], page: Page) -> list[tuple[str, object]]:
    fields: list[tuple[str, object]] = [("KeyCount", len(page.keys) + len(page.prefixes))]
    fields += [(tag, query[name]) for tag, name in _ECHOED_V2.items() if query.get(name)]
    if page.truncated:
        fields.append(("NextContinuationToken", encode_token(page.last)))
    return fields


_ECHOED_V2 = {"ContinuationToken": "continuation-token", "StartAfter": "start-after"}


def _position_v1(query: dict[str, str], page: Page, encode: Callable[[str], str]) -> list[tuple[str, object]]:
    fields: list[tuple[str, object]] = [("Marker", encode(query.get("marker", "")))]
    if page.truncated:
        fields.append(("NextMarker", encode(page.last)))
    return fields


def _render(fields: Fields) -> str:
    # Render strings directly: a listing page has 5,000 elements, and ElementTree would be slower than the
    # disk reads.
    return "".join(f"<{name}>{_render_value(value)}</{name}>" for name, value in fields)


def _render_value(value: object) -> str:
    if isinstance(value, (list, tuple)):
        return _render(value)
    return escape(_INVALID_XML_CHARACTERS.sub("\ufffd", str(value)))


def parse(body: bytes, root: str) -> Element:
    """Return the root element of a request's document; raises MalformedXML."""
    # expat itself limits entity expansion, and nothing external is ever loaded.
    try:
        element = ElementTree.fromstring(body)  # noqa: S314
    except ElementTree.ParseError as error:
        raise S3Error("MalformedXML", f"the body is not valid XML: {error}") from None
    for item in element.iter():
        item.tag = item.tag.rpartition("}")[2]
    if element.tag != root:
        raise S3Error("MalformedXML", f"the document is <{element.tag}>; expected <{root}>")
    return element


def child_text(element: Element, name: str) -> str:
    """Return the text of a child element. Raises MalformedXML if it is missing or empty."""
    text = element.findtext(name)
    if not text:
        raise S3Error("MalformedXML", f"<{element.tag}> has no <{name}>")
    return text
