"""Masks secrets in messages. Services quote rejected values, and programs quote their configuration."""

import contextlib
import json
from collections.abc import Iterable, Iterator
from typing import Any, Final

from engine.provider import PartialFailure
from engine.values.model import Secret, unwrap

MASK: Final = "[secret]"
"""The placeholder that is shown instead of a secret."""
_MIN_SECRET_LENGTH: Final = 4
"""Shorter secrets are not masked, because they would match ordinary words."""


def masked(text: str, secrets: Iterable[str]) -> str:
    """Return the text with the secrets masked, also in their JSON form."""
    patterns = {secret for secret in secrets if len(secret) >= _MIN_SECRET_LENGTH}
    patterns |= {json.dumps(secret, ensure_ascii=False)[1:-1] for secret in patterns}
    for secret in sorted(patterns, key=len, reverse=True):
        text = text.replace(secret, MASK)
    return text


def secret_strings(value: Any, *, hidden: bool = False) -> Iterator[str]:
    """Yield the strings inside secrets, at any depth of a property value. `hidden` yields all strings."""
    if isinstance(value, Secret):
        yield from secret_strings(unwrap(value), hidden=True)
    elif isinstance(value, dict):
        for item in value.values():
            yield from secret_strings(item, hidden=hidden)
    elif isinstance(value, list | tuple):
        for item in value:
            yield from secret_strings(item, hidden=hidden)
    elif hidden and isinstance(value, str):
        yield value


def config_secret_strings(values: Iterable[str]) -> frozenset[str]:
    """Return the secret configuration strings, including those inside JSON lists and maps."""
    return frozenset(text for value in values for text in (value, *_json_strings(value)))


def _json_strings(value: str) -> Iterator[str]:
    if value[:1] in ("{", "["):
        with contextlib.suppress(ValueError):
            yield from secret_strings(json.loads(value), hidden=True)


@contextlib.contextmanager
def masking(values: Any) -> Iterator[None]:
    """Mask the secrets of the values in any exception that the block raises, and in its causes."""
    try:
        yield
    except Exception as error:
        if secrets := frozenset(secret_strings(values)):
            if isinstance(error, PartialFailure):
                error.reasons = masked_reasons(error.reasons, values)
            for link in chain(error):
                link.args = tuple(
                    masked(item, secrets) if isinstance(item, str) else item for item in link.args
                )
        raise


def masked_reasons(reasons: Iterable[str], values: Any) -> tuple[str, ...]:
    """Return a provider's reasons with the secrets of the values masked."""
    return tuple(masked(reason, secret_strings(values)) for reason in reasons)


def chain(error: BaseException) -> Iterator[BaseException]:
    """Yield the error and all its causes, each once."""
    seen: set[int] = set()
    to_visit: list[BaseException | None] = [error]
    while to_visit:
        link = to_visit.pop()
        if link is not None and id(link) not in seen:
            seen.add(id(link))
            to_visit += [link.__cause__, link.__context__]
            yield link
