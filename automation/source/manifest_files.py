"""Reads package managers' files. Each is parsed once, and only within a size limit."""

import json
import posixpath
import re
import tomllib
from collections.abc import Callable, Mapping
from typing import Any, Final, TypeVar, cast

from automation.source.code import Cache, Code
from automation.source.limits import MAX_MANIFEST_BYTES, MAX_PARSED_BYTES, invalid_source_error

_Parsed = TypeVar("_Parsed")

_MAX_KEY_PARTS: Final = 32
_LONG_KEY: Final = re.compile(
    rf"""(?:\.[ \t]*+(?:[\w-]++|"(?:\\.|[^"\\\n])*+"|'[^'\n]*+')[ \t]*+){{{_MAX_KEY_PARTS}}}"""
)
"""tomllib needs quadratic time and memory for the parts of a dotted key."""


class InvalidManifest(Exception):
    """A manifest or its code cannot be built. The message gives the reason."""


def parse_once(
    code: Mapping[str, bytes],
    name: str,
    parse: Callable[[bytes], _Parsed],
    max_bytes: int = MAX_MANIFEST_BYTES,
) -> _Parsed:
    """Return a parsed file, which callers share and must not change. A missing file is empty.

    Raises InvalidManifest with the text of the parser's ValueError. Raises InvalidEvent above a size limit,
    because callers that skip an invalid file would have to guess what this one says.
    """
    if isinstance(code, Code):
        cache, size = code.cache, code.members[name].size if name in code else 0
    else:
        cache, size = Cache(), len(code.get(name, b""))
    if size > max_bytes:
        raise invalid_source_error(
            [f"{name} has {size} bytes; the limit is {max_bytes}: move its data to another file"]
        )
    key = parse, code.get(name, b"")
    if key not in cache.parsed:
        cache.parsed_bytes += size
        if cache.parsed_bytes > MAX_PARSED_BYTES:
            raise invalid_source_error(
                [f"{name} and the other manifests exceed {MAX_PARSED_BYTES} bytes in total; upload fewer"]
            )
        try:
            cache.parsed[key] = parse(key[1])
        except ValueError as error:
            cache.parsed[key] = InvalidManifest(str(error))
    if isinstance(result := cache.parsed[key], InvalidManifest):
        raise InvalidManifest(f"{name} {result}")
    return cast("_Parsed", result)


def read_json(code: Mapping[str, bytes], name: str) -> Any:
    """Return a file's JSON. Raises as `parse_once` does."""
    return parse_once(code, name, _parse_json)


def read_toml(code: Mapping[str, bytes], name: str) -> dict[str, Any]:
    """Return a parsed TOML file, or {} if the file does not exist. Raises as `parse_once` does."""
    return parse_once(code, name, _parse_toml)


def _parse_json(content: bytes) -> Any:
    text = decode_text(content)
    try:
        return json.loads(text)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"is not valid JSON: {str(error)[:200]}") from error


def _parse_toml(content: bytes) -> dict[str, Any]:
    text = decode_text(content)
    if _LONG_KEY.search(text):
        raise ValueError(f"has a dotted name with more than {_MAX_KEY_PARTS} parts; shorten it")
    try:
        return tomllib.loads(text)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"is not valid TOML: {str(error)[:200]}") from error


def decode_text(content: bytes) -> str:
    """Return the text of a file. Raises ValueError, whose message continues the file's name."""
    try:
        return content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        reason = f"{error.reason} at byte {error.start}"
        raise ValueError(f"is not UTF-8 text: {reason}; save it as UTF-8") from error


def read_text(code: Mapping[str, bytes], name: str) -> str:
    """Return a file's text, or "" if the file does not exist. Raises InvalidManifest."""
    try:
        return decode_text(code.get(name, b""))
    except ValueError as error:
        raise InvalidManifest(f"{name} {error}") from error


def resolve_reference(name: str, reference: str, remedy: str = "") -> str:
    """Return the path that a manifest refers to, relative to the project.

    Raises InvalidManifest for a path outside the project. `remedy` is an alternative to moving the file.
    """
    path = posixpath.normpath(posixpath.join(posixpath.dirname(name), reference))
    if path.startswith(("../", "/")) or path == ".." or ":" in path:
        raise InvalidManifest(
            f"{name} refers to {reference}, which is outside the uploaded files; move it into the function "
            f"directory{remedy}"
        )
    return path


def read_package_json(code: Mapping[str, bytes], path: str = "package.json") -> dict[str, Any]:
    """Return a parsed package.json, or {} if it is missing or invalid.

    `nodejs_project` reports invalid files.
    """
    try:
        package = read_json(code, path) if path in code else {}
    except InvalidManifest:
        package = {}
    return package if isinstance(package, dict) else {}
