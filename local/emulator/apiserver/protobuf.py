"""Decodes the protobuf request bodies that kubectl sends, as for `create secret` and `auth can-i`.

Only a few small kinds are supported, using their field numbers in k8s.io/api. `kubectl apply` sends JSON. All
responses are JSON.
"""

import base64
import operator
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from local.emulator.apiserver.errors import ApiError, bad_request

MAGIC = b"k8s\x00"
_VARINT, _BYTES = 0, 2

Reader = Callable[[Any], Any]
Message = Mapping[int, tuple[str, Reader]]
"""Name and reader of each field, by its number. A name ends with `[]` for a list, and with `{}` for a map."""


def decode_object(body: bytes) -> dict[str, Any]:
    """Return the object in a body as JSON values, with apiVersion and kind. Raises ApiError 400, 415."""
    if not body.startswith(MAGIC):
        raise bad_request("the body does not start with the Kubernetes protobuf prefix")
    try:
        envelope = dict(_fields(body.removeprefix(MAGIC)))
        head = _read({1: ("apiVersion", _text), 2: ("kind", _text)}, envelope[1])
        if head["kind"] not in _KINDS:
            raise _unsupported(f"a {head['kind']}")
        return head | _read(_KINDS[head["kind"]], envelope.get(2, b""))
    except (IndexError, KeyError, AttributeError, TypeError, UnicodeDecodeError) as error:
        raise bad_request(f"the body cannot be decoded as protobuf: {error!r}") from None


def _unsupported(subject: str) -> ApiError:
    advice = (
        "send JSON instead, for example with `kubectl create … --dry-run=client -o yaml | kubectl apply -f -`"
    )
    return ApiError(
        415, "UnsupportedMediaType", f"the local platform cannot decode {subject} from protobuf; {advice}"
    )


def _read(message: Message, data: bytes) -> dict[str, Any]:
    result: dict[str, Any] = {}
    for number, value in _fields(data):
        # Go sends a plain field even if it was never set. A field that was set must not be dropped silently.
        if number not in message:
            if value:
                raise _unsupported("all fields of this object")
            continue
        name, read = message[number]
        if name.endswith("[]"):
            result.setdefault(name[:-2], []).append(read(value))
        elif name.endswith("{}"):
            pair = dict(_fields(value))
            result.setdefault(name[:-2], {})[_text(pair.get(1, b""))] = read(pair.get(2, b""))
        elif name and value != b"":
            result[name] = read(value)
    return result


def _fields(data: bytes) -> Iterator[tuple[int, Any]]:
    """Yield (field number, value): integers for varints, else bytes."""
    position = 0
    while position < len(data):
        tag, position = _varint(data, position)
        value, position = _varint(data, position)
        if tag & 7 == _VARINT:
            yield tag >> 3, value
        elif tag & 7 == _BYTES and position + value <= len(data):
            yield tag >> 3, data[position : position + value]
            position += value
        else:
            raise IndexError(f"field {tag >> 3} is truncated or has the unsupported wire type {tag & 7}")


def _varint(data: bytes, position: int) -> tuple[int, int]:
    result = shift = 0
    while True:
        byte = data[position]
        position += 1
        result |= (byte & 0x7F) << shift
        if byte < 0x80:
            return result, position
        shift += 7


def _text(value: bytes) -> str:
    return value.decode()


def _base64(value: bytes) -> str:
    return base64.b64encode(value).decode()


def _struct(message: Message) -> Reader:
    return lambda data: _read(message, data)


def _string_struct(*names: str) -> Reader:
    """Return the reader of a struct of strings whose field numbers start at 1."""
    return _struct({number: (name, _text) for number, name in enumerate(names, 1)})


_NAMES: Message = {1: ("name", _text), 2: ("generateName", _text), 3: ("namespace", _text)}
_METADATA = ("metadata", _struct({**_NAMES, 11: ("labels{}", _text), 12: ("annotations{}", _text)}))
_STATUS = ("", _text)
"""An unnamed field, which is skipped because the server sets the status."""
_RULE = _string_struct("verbs[]", "apiGroups[]", "resources[]", "resourceNames[]", "nonResourceURLs[]")
_ROLE: Message = {1: _METADATA, 2: ("rules[]", _RULE)}
_BINDING: Message = {
    1: _METADATA,
    2: ("subjects[]", _string_struct("kind", "apiGroup", "name", "namespace")),
    3: ("roleRef", _string_struct("apiGroup", "kind", "name")),
}
_TOKEN: Message = {
    1: ("audiences[]", _text),
    3: ("boundObjectRef", _string_struct("kind", "apiVersion", "name", "uid")),
    4: ("expirationSeconds", operator.index),
}
_ACCESS: Message = {
    1: (
        "resourceAttributes",
        _string_struct("namespace", "verb", "group", "version", "resource", "subresource", "name"),
    ),
    2: ("nonResourceAttributes", _string_struct("path", "verb")),
}
_KINDS: Mapping[str, Message] = {
    "Namespace": {1: _METADATA, 2: ("spec", _string_struct("finalizers[]")), 3: _STATUS},
    "ConfigMap": {1: _METADATA, 2: ("data{}", _text), 3: ("binaryData{}", _base64)},
    "Secret": {1: _METADATA, 2: ("data{}", _base64), 3: ("type", _text), 4: ("stringData{}", _text)},
    "ServiceAccount": {1: _METADATA},
    "Role": _ROLE,
    "ClusterRole": _ROLE,
    "RoleBinding": _BINDING,
    "ClusterRoleBinding": _BINDING,
    "TokenRequest": {1: _METADATA, 2: ("spec", _struct(_TOKEN)), 3: _STATUS},
    "SelfSubjectAccessReview": {1: _METADATA, 2: ("spec", _struct(_ACCESS)), 3: _STATUS},
    "DeleteOptions": {
        1: ("gracePeriodSeconds", operator.index),
        2: ("preconditions", _string_struct("uid", "resourceVersion")),
        4: ("propagationPolicy", _text),
        5: ("dryRun[]", _text),
    },
}
