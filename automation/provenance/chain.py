"""The provenance chain of a revision, and its object keys.

    provenance/image/{64 hex digits}/{tenant}/{parser}/{revision}-{milliseconds}.json
    provenance/source/{64 hex digits}/…
    provenance/event/{SHA-256 of the event ID}/…

Each object holds the whole chain, so a search needs one list request and one read per revision. The key
contains the rollout time, because revision numbers restart after a function and its record are deleted.
"""

import hashlib
import re
from collections.abc import Iterator
from typing import Any, Final

from automation.concurrency.listings import TenantKeys
from automation.functions.state import Deployment, FunctionState

CHAINS_PREFIX: Final = "provenance/"
"""Key prefix of the chains. Unlike objects under `builds/`, they outlive build contexts."""
TENANT_KEYS: Final = (TenantKeys(CHAINS_PREFIX, -3),)

_HEX: Final = re.compile(r"[0-9a-f]{64}")
_SHA256: Final = "sha256:"


def revision_chain(state: FunctionState, number: int) -> dict[str, Any] | None:
    """Return the chain of a revision as JSON, or None if it is not in the function's record."""
    current = [state.deployment] if state.deployment else []
    matches = (
        deployment for deployment in (*current, *reversed(state.previous)) if deployment.number == number
    )
    return next((deployment_chain(state, deployment) for deployment in matches), None)


def deployment_chain(state: FunctionState, deployment: Deployment) -> dict[str, Any]:
    """Return the chain of a deployment as JSON, in chronological order. Unknown parts are null.

    `event` requested the image. `update` rolled it out, usually at the end of the build. A prebuilt image has
    no source and no job.
    """
    origin, function = deployment.origin, state.function
    image, _, digest = deployment.image.partition("@")
    return {
        "third_party_id": function.third_party_id,
        "parser_id": function.parser_id,
        "revision": deployment.number,
        "event": {"id": origin.event_id, "source": origin.event_source} if origin else None,
        "source": {
            "digest": f"{_SHA256}{deployment.content_hash}",
            "location": (origin and origin.location) or None,
        }
        if deployment.content_hash
        else None,
        "job": {"name": (origin and origin.job_name) or None, "build_id": deployment.build_id}
        if deployment.build_id
        else None,
        "image": {"uri": deployment.image, "repository": image, "digest": digest or None},
        "update": {
            "stack": function.stack,
            "event_id": deployment.cause or None,
            "at": deployment.deployed_at.isoformat(),
            "restored": deployment.restored or None,
            "knative_revision": deployment.revision or None,
        },
    }


def chain_keys(chain: dict[str, Any], deployment: Deployment) -> Iterator[str]:
    """Yield the keys of a chain: one for each known digest and event."""
    deployed_ms = int(deployment.deployed_at.timestamp() * 1000)
    suffix = f"{chain['third_party_id']}/{chain['parser_id']}/{chain['revision']}-{deployed_ms}.json"
    digests = {"image": chain["image"]["digest"], "source": (chain["source"] or {}).get("digest")}
    prefixes = [digest_prefix(kind, digest) for kind, digest in digests.items() if digest]
    ids = dict.fromkeys(((chain["event"] or {}).get("id"), chain["update"]["event_id"]))
    prefixes += [event_prefix(event_id) for event_id in ids if event_id]
    return (prefix + suffix for prefix in prefixes)


def digest_hex(digest: str) -> str | None:
    """Return the hex digits of a SHA-256 digest, or None if it is invalid. `sha256:` is optional."""
    text = digest.removeprefix(_SHA256)
    return text if _HEX.fullmatch(text) else None


def digest_prefix(kind: str, digest: str) -> str:
    """Return the key prefix for the digest of an `image` or a `source`. Raises ValueError."""
    text = digest_hex(digest)
    if text is None:
        raise ValueError(f"{digest!r} is not a SHA-256 digest")
    return f"{CHAINS_PREFIX}{kind}/{text}/"


def event_prefix(event_id: str) -> str:
    """Return the key prefix for an event. It is a hash, because an event ID can have any characters."""
    return f"{CHAINS_PREFIX}event/{hashlib.sha256(event_id.encode()).hexdigest()}/"
