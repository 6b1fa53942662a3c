"""Takes the values of named fields out of a call before it is kept. Pure.

A value keeps its type, so that code can still be tried on the call. A text that was masked at one place is
masked wherever else the call has it: in a greeting, an address or an error.
"""

import json
import re
from collections.abc import Collection, Iterable
from typing import Any
from urllib.parse import quote

MASKED = "masked"
"""Stands for a text. In a trial the variables from Secrets have it, too."""
_SHORTEST = 4
"""Shorter texts are parts of too many others to be looked for."""
_PARAMETER = re.compile(r"(^|[?&])([\w.-]+)=([^&]*)")
_ENCODED = "data_base64"


def masked(call: dict[str, Any], names: Collection[str], secrets: Iterable[str]) -> dict[str, Any]:
    """Return a call without these fields' values and these texts. With names, only JSON is kept of bodies."""
    mask = _Mask(names, secrets)
    for _ in range(2):  # the first time finds the texts
        call["subject"] = call["subject"] and mask.of(call["subject"], "subject")
        call["headers"] = {
            name: mask.of(text, name.removeprefix("ce-")) for name, text in call["headers"].items()
        }
        if "error" in call:
            call["error"]["message"] = mask.of(call["error"]["message"])
        for request in call.get("requests", ()):
            request["url"], request["body"] = mask.of(request["url"]), mask.of(request["body"])
            mask.bodies(request, "answer")
        mask.bodies(call, "body", "answer")
    return call


class _Mask:
    def __init__(self, names: Collection[str], secrets: Iterable[str]) -> None:
        self._names = {*names, _ENCODED} if names else set[str]()
        self._texts = set(secrets)

    def bodies(self, holder: dict[str, Any], *keys: str) -> None:
        """Mask bodies in their place; one in which no field can be found goes."""
        for key in holder.keys() & keys:
            try:
                value = self.of(json.loads(holder[key] or "null"))
                holder[key] = holder[key] and json.dumps(value, ensure_ascii=False)
            except (ValueError, TypeError, RecursionError):
                if self._names:
                    del holder[key]
                elif isinstance(holder[key], str):
                    holder[key] = self._text(holder[key])

    def of(self, value: Any, name: str = "", *, hides: bool = False) -> Any:
        """Return a value that has this name, masked."""
        hides = hides or name.lower() in self._names
        if isinstance(value, dict):
            return {key: self.of(each, key, hides=hides) for key, each in value.items()}
        if isinstance(value, list):
            return [self.of(each, hides=hides) for each in value]
        if isinstance(value, str):
            self._texts.update([value] * hides)
            return MASKED if hides else self._text(value)
        return 0 if hides and type(value) in (int, float) else value

    def _text(self, text: str) -> str:
        if text.startswith(("{", "[")):  # JSON in a text, as the `body` of answers for a gateway is
            try:
                inner = json.loads(text)
                return text if (hidden := self.of(inner)) == inner else json.dumps(hidden, ensure_ascii=False)
            except (ValueError, RecursionError):
                pass
        for each in sorted(self._texts - {MASKED}, key=len, reverse=True):
            if len(each) >= _SHORTEST:
                text = text.replace(each, MASKED).replace(quote(each, safe="", errors="replace"), MASKED)
        return _PARAMETER.sub(
            lambda found: f"{found[1]}{found[2]}={MASKED}" if found[2].lower() in self._names else found[0],
            text,
        )
