"""Reads the text and JSON of package managers' files."""

import json
import posixpath
from collections.abc import Mapping
from typing import Any


class InvalidManifest(Exception):
    """A manifest or its code cannot be built. The message gives the reason."""


def read_json(code: Mapping[str, bytes], name: str) -> Any:
    """Return a file's JSON. Raises InvalidManifest."""
    try:
        return json.loads(read_text(code, name))
    except (ValueError, RecursionError) as error:
        raise InvalidManifest(f"{name} is not valid JSON: {str(error)[:200]}") from error


def read_text(code: Mapping[str, bytes], name: str) -> str:
    """Return a file's text, or "" if the file does not exist. Raises InvalidManifest."""
    try:
        return code.get(name, b"").decode("utf-8-sig")
    except UnicodeDecodeError as error:
        reason = f"{error.reason} at byte {error.start}"
        raise InvalidManifest(f"{name} is not UTF-8 text: {reason}; save it as UTF-8") from error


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
