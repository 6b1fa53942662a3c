"""Pulumi's checkpoint files as JSON documents: their versions, features and members.

Unknown versions and features are rejected, so that a file that cannot be read completely is never
overwritten. `codec` decodes the values.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from engine.errors import CheckpointRefused, Unsupported
from engine.values.signatures import SIGNATURE, UNKNOWN_TEXTS
from kn_common.state_storage.stack_files import is_placeholder

UNMANAGED_FEATURES: Final = frozenset(
    {"views", "refreshBeforeUpdate", "extensionParameterization", "snippets-prototype"}
)
"""Features that are read and kept, but whose resources this engine cannot deploy."""

FEATURES: Final = UNMANAGED_FEATURES | {"hooks", "replaceWith", "taint", "byteString"}
"""Supported features of version 4. A state with any other feature is rejected."""

_SPECIAL_MARKERS: Final = tuple(word.encode() for word in (SIGNATURE, *UNKNOWN_TEXTS))
"""A file with special values contains at least one of these byte strings."""


@dataclass(frozen=True)
class Document:
    """A checkpoint file or an exported deployment: parsed JSON with encoded values.

    `latest` is None if there is no deployment.
    """

    latest: Mapping[str, Any] | None
    special: bool
    """Whether the document may contain special values. If not, values need no decoding."""
    features: frozenset[str] = frozenset()
    """Features of version 4 that the file declares."""

    @property
    def resources(self) -> list[dict[str, Any]]:
        """The resources in their JSON form."""
        return list((self.latest or {}).get("resources") or ())

    @property
    def deployed(self) -> bool:
        """Whether there are resources or pending operations."""
        return bool(self.resources or (self.latest or {}).get("pending_operations"))

    @property
    def salt(self) -> str | None:
        """The salt record of the passphrase provider.

        Raises CheckpointRefused for other secrets providers.
        """
        provider = (self.latest or {}).get("secrets_providers") or {}
        if not isinstance(provider, dict):
            raise CheckpointRefused("the state's secrets provider is not a JSON object")
        if not provider.get("type"):
            return None
        if provider["type"] != "passphrase":
            raise CheckpointRefused(
                f"the state's secrets provider is {provider['type']!r}; only 'passphrase' is supported"
            )
        state = provider.get("state")
        salt = state.get("salt") if isinstance(state, dict) else None
        if not isinstance(salt, str):
            raise CheckpointRefused("the state's secrets provider 'passphrase' has no salt")
        return salt


EMPTY: Final = Document(latest=None, special=False)
"""The document of a stack that does not exist."""


def loads(data: bytes) -> Any:
    """Parse a checkpoint file. Raises CheckpointRefused if it is not JSON."""
    try:
        text = data.decode()
        document = json.loads(text, parse_float=number)
        if "\\ud" in text or "\\uD" in text:
            document = json.loads(_without_lone_surrogates(text), parse_float=number)
    except (ValueError, RecursionError) as error:
        raise CheckpointRefused(f"the state is not valid JSON: {error}") from error
    return document


def parse(data: bytes) -> Document:
    """Parse a checkpoint file or an export without decoding its values.

    Raises CheckpointRefused for unsupported versions and features.
    """
    return parse_document(loads(data), special=any(word in data for word in _SPECIAL_MARKERS))


def parse_document(document: Any, *, special: bool = True) -> Document:
    """Like `parse`, but for JSON that is already parsed."""
    if not isinstance(document, dict):
        raise CheckpointRefused("the state is not a JSON object")
    if document.get("version") not in (3, 4) and not is_placeholder(document):
        raise CheckpointRefused(
            f"the state has version {document.get('version')!r}; this engine reads versions 3 and 4"
        )
    features = frozenset(map(str, document.get("features") or ()))
    if unknown := sorted(features - FEATURES):
        raise CheckpointRefused(
            f"the state uses {', '.join(unknown)}; this engine supports only these version 4 features: "
            f"{', '.join(sorted(FEATURES))}"
        )
    checkpoint_body = document.get("checkpoint")
    latest = (
        checkpoint_body.get("latest") if isinstance(checkpoint_body, dict) else document.get("deployment")
    )
    if latest is not None and not isinstance(latest, dict):
        raise CheckpointRefused("the state's deployment is not a JSON object")
    return Document(latest, special, features)


def reject_unmanaged(document: Document) -> None:
    """Raise Unsupported if the state holds resources that this engine cannot deploy."""
    if unmanaged := sorted(document.features & UNMANAGED_FEATURES):
        raise Unsupported(
            f"the state uses {', '.join(unmanaged)}, which the standalone engine does not support; run the "
            "stack with Pulumi's own engine"
        )


def _without_lone_surrogates(text: str) -> str:
    """Return the JSON text with lone UTF-16 surrogates, which cannot be encoded, replaced as Go does."""
    plain = json.dumps(json.loads(text), ensure_ascii=False)
    return plain.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def number(text: str) -> int | float:
    """Parse a JSON number with a fraction or an exponent. Integral ones (`1.0`) become int, as in Pulumi."""
    value = float(text)
    return int(value) if value.is_integer() and abs(value) <= 2.0**53 else value
