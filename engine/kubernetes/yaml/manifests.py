"""Reads objects from YAML manifests in strings, files and URLs, as Kubernetes tools do."""

import glob
import json
import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from engine.kubernetes.objects.kinds import is_list
from engine.provider import ProviderError
from kn_common import textfiles
from kn_common.textfiles.yaml import loader

Json = dict[str, Any]

FETCH_SECONDS = 30.0
_URL = re.compile(r"https?://", re.IGNORECASE)
_PATTERN = re.compile(r"(?:^|[^\\])[*?\[]")


def decode(text: str) -> list[Json]:
    """Return the objects of a YAML stream or JSON string, without empty documents.

    Dates and base 60 numbers stay strings, as in Kubernetes. Raises ProviderError.
    """
    import yaml  # takes 20 ms, and only YAML components need it

    try:
        parsed = [json.loads(text)]
    except ValueError:
        try:
            parsed = list(yaml.load_all(text, Loader=loader()))
        except yaml.YAMLError as error:
            raise ProviderError(f"the manifest is not valid YAML: {error}") from error
    documents = [_with_string_keys(document) for document in parsed if document]
    for document in documents:
        if not isinstance(document, dict):
            raise ProviderError(f"the manifest has {_abbreviate(document)}, which is not an object")
    return documents


def read(files: Sequence[str], *, patterns: bool) -> Iterator[str]:
    """Yield the contents of files and HTTP(S) URLs. `patterns` allows wildcards in paths.

    Raises ProviderError if one cannot be read.
    """
    for name in files:
        if _URL.match(name):
            yield _fetch(name)
        elif patterns and _PATTERN.search(name):
            yield from map(_read_file, sorted(glob.glob(name)))
        else:
            yield _read_file(name)


def expand_lists(documents: Sequence[Json]) -> list[Json]:
    """Return the objects with lists replaced by their items, and `core/v1` by `v1`.

    Raises ProviderError for documents that are not Kubernetes objects.
    """
    result: list[Json] = []
    for document in documents:
        api_version, kind = document.get("apiVersion"), document.get("kind")
        if not api_version or not kind:
            raise ProviderError(
                f"Kubernetes resources require a kind and apiVersion: {_abbreviate(document)}"
            )
        if is_list(str(kind), document):
            result += expand_lists(document.get("items") or [])
            continue
        if not (document.get("metadata") or {}).get("name"):
            raise ProviderError(f"Kubernetes resources require a .metadata.name: {_abbreviate(document)}")
        result.append({**document, "apiVersion": str(api_version).removeprefix("core/")})
    return result


def with_default_namespace(
    documents: Sequence[Json], namespace: str, is_namespaced: Callable[[str, str], bool]
) -> list[Json]:
    """Return the objects, with `namespace` set on namespaced objects that have none."""
    return [
        document
        if not namespace or document["metadata"].get("namespace") or not is_namespaced(*_identity(document))
        else {**document, "metadata": {**document["metadata"], "namespace": namespace}}
        for document in documents
    ]


def _identity(document: Json) -> tuple[str, str]:
    return str(document["apiVersion"]), str(document["kind"])


def _read_file(name: str) -> str:
    try:
        return textfiles.read(Path(name))
    except (OSError, textfiles.UnreadableText) as error:
        raise ProviderError(f"the manifest {name!r} cannot be read: {error}") from error


def _fetch(url: str) -> str:
    import urllib3

    try:
        response = urllib3.request("GET", url, timeout=FETCH_SECONDS, retries=urllib3.Retry(3, redirect=5))
    except urllib3.exceptions.HTTPError as error:
        raise ProviderError(f"the manifest {url} cannot be fetched: {error}") from error
    if response.status != 200:
        raise ProviderError(f"the manifest {url} cannot be fetched: HTTP status {response.status}")
    try:
        return textfiles.decode(response.data, url)
    except textfiles.UnreadableText as error:
        raise ProviderError(f"the manifest {url} is not text: {error}") from error


def _with_string_keys(value: Any) -> Any:
    """Return the value with all keys as strings (`80:`, `true:`), as in JSON."""
    if isinstance(value, dict):
        return {_key(key): _with_string_keys(item) for key, item in value.items()}
    return [_with_string_keys(item) for item in value] if isinstance(value, list) else value


def _key(key: Any) -> str:
    return key if isinstance(key, str) else json.dumps(key)


def _abbreviate(document: Any) -> str:
    text = json.dumps(document, default=str)
    return text if len(text) <= 100 else f"{text[:97]}..."
