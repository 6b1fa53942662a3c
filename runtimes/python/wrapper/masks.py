"""Masks the values of named fields in an invocation before it is stored.

A value keeps its type, so that the invocation can still be replayed. A string that is masked in one place is
also masked wherever else it appears in the invocation, such as in a message, a URL, an error or a key.
Masking runs in linear time.
"""

import contextlib
import functools
import json
import re
from collections.abc import Collection, Iterable
from typing import Any
from urllib.parse import quote

from .text_search import Replacer

MASKED = "masked"
"""Replaces a masked string. In a replay test, variables from Secrets also have this value."""
_MIN_SEARCH_LENGTH = 4
"""Shorter strings are too common as substrings to be searched for."""
_MAX_NESTING = 4
"""Maximum depth of JSON nested in strings.

Each level doubles the escapes, so deeper strings are masked entirely.
"""
_PARAMETER = re.compile(r"(^|[?&])([\w.-]+)=([^&]*)")
_ENCODED = "data_base64"


def mask_invocation(
    invocation: dict[str, Any], names: Collection[str], secrets: Iterable[str]
) -> dict[str, Any]:
    """Mask these fields and strings in an invocation. With `names`, only JSON bodies are kept."""
    requests = invocation.get("requests", ())
    texts = [(invocation, "subject", "subject")] if invocation["subject"] else []
    texts += [(invocation["headers"], name, name.removeprefix("ce-")) for name in invocation["headers"]]
    texts += [(invocation["error"], "message", "")] if "error" in invocation else []
    texts += [(request, key, "") for request in requests for key in ("url", "body")]
    bodies = [(invocation, "body"), (invocation, "answer"), *((request, "answer") for request in requests)]
    bodies = [(container, key) for container, key in bodies if container.get(key)]

    mask = _Mask(names, secrets)
    for container, key, name in texts:
        mask.collect(container[key], hides=mask.hides(name))
    for container, key in bodies:
        with contextlib.suppress(ValueError, TypeError, RecursionError):
            mask.collect(json.loads(container[key]))
    for container, key, name in texts:
        container[key] = mask.apply(container[key], hides=mask.hides(name))
    for container, key in bodies:
        mask.apply_to_body(container, key)
    return invocation


class _Mask:
    """Masks an invocation in two passes: call `collect` on every part, then call `apply`."""

    def __init__(self, names: Collection[str], secrets: Iterable[str]) -> None:
        self._names = {*names, _ENCODED} if names else set[str]()
        self._values = set(secrets)
        self._masked_keys: dict[tuple[str, ...], list[str]] = {}
        """Cache of masked keys, because the same keys repeat in every row of a list."""

    def hides(self, name: str) -> bool:
        """Return whether the values of a field are masked."""
        return name.lower() in self._names

    def collect(self, value: Any, *, hides: bool = False, nesting: int = 0) -> None:
        """Collect the string values of masked fields."""
        if isinstance(value, str):
            if hides:
                self._values.add(value)
            elif value.startswith(("{", "[")) and nesting < _MAX_NESTING:
                with contextlib.suppress(ValueError, RecursionError):
                    self.collect(json.loads(value), nesting=nesting + 1)
        elif isinstance(value, dict):
            for key, item in value.items():
                if hides or key.lower() in self._names:
                    self.collect(item, hides=True)
                elif type(item) is not str or item[:1] in "{[":  # Skip the recursive call for most strings.
                    self.collect(item, nesting=nesting)
        elif isinstance(value, list):
            for item in value:
                self.collect(item, hides=hides, nesting=nesting)

    def apply_to_body(self, container: dict[str, Any], key: str) -> None:
        """Mask a body in place. Remove it if its fields cannot be parsed."""
        try:
            container[key] = json.dumps(self.apply(json.loads(container[key])), ensure_ascii=False)
        except (ValueError, TypeError, RecursionError):
            if self._names:
                del container[key]
            elif isinstance(container[key], str):
                container[key] = self._replace(container[key])

    def apply(self, value: Any, *, hides: bool = False, nesting: int = 0) -> Any:
        """Return a masked copy of a value."""
        if isinstance(value, str):
            if hides:
                return MASKED
            return (
                self._apply_to_json(value, nesting) if value.startswith(("{", "[")) else self._replace(value)
            )
        if isinstance(value, dict):
            keys, names = tuple(value), self._names
            masked_keys = self._masked_keys.get(keys) or self._masked_keys.setdefault(
                keys, self._mask_keys(keys)
            )
            return {
                masked_key: self.apply(value[key], hides=hides or key.lower() in names, nesting=nesting)
                for key, masked_key in zip(keys, masked_keys, strict=True)
            }
        if isinstance(value, list):
            return [self.apply(item, hides=hides, nesting=nesting) for item in value]
        return 0 if hides and type(value) in (int, float) else value

    def _apply_to_json(self, text: str, nesting: int) -> str:
        """Mask a string that may contain JSON, such as the `body` of a gateway response."""
        if nesting == _MAX_NESTING or (len(text) >= _MIN_SEARCH_LENGTH and text in self._values):
            return MASKED
        try:
            inner = json.loads(text)
            masked_value = self.apply(inner, nesting=nesting + 1)
            return text if masked_value == inner else json.dumps(masked_value, ensure_ascii=False)
        except ValueError:
            return self._replace(text)
        except RecursionError:
            return MASKED

    def _mask_keys(self, keys: tuple[str, ...]) -> list[str]:
        """Mask an object's keys. Keys that would collide are numbered: masked, masked-2."""
        renamed = {key: new for key in keys if (new := self._replace(key)) != key and not self.hides(key)}
        used, counts = set(keys) - renamed.keys(), dict[str, int]()
        for key, base in renamed.items():
            while renamed[key] in used:
                counts[base] = counts.get(base, 1) + 1
                renamed[key] = f"{base}-{counts[base]}"
            used.add(renamed[key])
        return [renamed.get(key, key) for key in keys]

    def _replace(self, text: str) -> str:
        """Mask the collected values and the values of masked query parameters in a string."""
        if len(text) >= self._shortest:
            text = self._replacer.replace(text)
        return _PARAMETER.sub(self._mask_parameter, text) if "=" in text else text

    def _mask_parameter(self, match: re.Match[str]) -> str:
        return f"{match[1]}{match[2]}={MASKED}" if self.hides(match[2]) else match[0]

    @functools.cached_property
    def _searched(self) -> set[str]:
        return {value for value in self._values - {MASKED} if len(value) >= _MIN_SEARCH_LENGTH}

    @functools.cached_property
    def _shortest(self) -> float:
        return min(map(len, self._searched), default=float("inf"))

    @functools.cached_property
    def _replacer(self) -> Replacer:
        in_urls = {quote(value, safe="", errors="replace") for value in self._searched}
        in_forms = {value.replace("%20", "+") for value in in_urls}
        return Replacer(self._searched | in_urls | in_forms, MASKED)
