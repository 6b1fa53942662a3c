"""Proves that the context bucket is this environment's, before anything in it is deleted by its prefix.

An existing bucket may hold a user's own files below `logs/`, or the objects of another environment. The proof
is one object that names the environment's state bucket, which no two environments share.
"""

import contextlib
from collections.abc import Iterable
from typing import Final
from urllib.parse import urlsplit

from automation.errors import PlatformError
from automation.periodic import task_failures
from automation.ports import ObjectStore
from automation.provenance.chain import CHAINS_PREFIX
from automation.settings import AutomationSettings
from components import naming
from components.manifests.control_plane_variables import CLAIMED
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import System

OWNER_KEY: Final = f"{CHAINS_PREFIX}owner"
"""No lifecycle rule covers this prefix, and existing IAM roles can write to it."""
_SUFFIX: Final = ".env-"
_CACHE_SECONDS: Final = 60.0


class BucketOwnership:
    """Thread-safe."""

    def __init__(self, objects: ObjectStore, settings: AutomationSettings, system: System) -> None:
        self._objects = objects
        self._settings = settings
        self.identity = identify_environment(settings.backend_url)
        self.key_suffix = _SUFFIX + naming.digest(self.identity)
        """Ends the keys of objects that are read and deleted by their prefix even without the proof."""
        self._owner = ExpiringCache[None, str](_CACHE_SECONDS, system)
        self._has_tried = False

    def claim(self) -> None:
        """Write the owner object if that is allowed. Call it before the first request fills the bucket."""
        if not self._has_tried:
            with contextlib.suppress(PlatformError):  # A full volume must not make the replica unready.
                self._owner.get_or_load(None, self._read_or_claim)
                self._has_tried = True

    def is_proven(self) -> bool:
        """Return whether the bucket is this environment's. Raises DependencyUnavailable."""
        return not self.find_problem()

    def is_foreign(self, key: str) -> bool:
        """Return whether a key has another environment's suffix. Raises DependencyUnavailable.

        Nothing is foreign to the owner, so that it keeps its objects after a move to another state bucket.
        """
        is_marked = _SUFFIX in key.rpartition("/")[2]
        return is_marked and not key.endswith(self.key_suffix) and not self.is_proven()

    def find_problem(self) -> str:
        """Return why the proof is missing, with the remedy, or "". Raises DependencyUnavailable."""
        if self._settings.has_created_buckets:  # Expiry must work on a volume that is too full to write.
            return ""
        owner = self._owner.get_or_load(None, self._read_or_claim)
        return (
            "" if owner == self.identity else "; ".join(explain_owner(self._settings.context_bucket, owner))
        )

    def _read_or_claim(self) -> str:
        may_claim = self._settings.has_created_buckets or self._settings.storage_ownership == CLAIMED

        def claim(owner: bytes | None) -> bytes | None:
            is_free = owner is None and (may_claim or is_empty(self._objects.keys("")))
            return self.identity.encode() if is_free else None

        self._objects.update(OWNER_KEY, claim)
        return parse_owner(self._objects.get(OWNER_KEY))


def identify_environment(backend_url: str) -> str:
    """Return the content of an environment's owner object. It survives a change of the storage's address."""
    return urlsplit(backend_url)._replace(query="").geturl().rstrip("/")


def parse_owner(body: bytes | None) -> str:
    """Return the environment that an owner object names, or "" if there is no such object."""
    return "" if body is None else body.decode(errors="replace").strip() or "unknown"


def is_empty(keys: Iterable[str]) -> bool:
    """Return whether a bucket has nothing but what a control plane may write before it is ready."""
    return all(key == task_failures.KEY or key.startswith(naming.CONDITION_TESTS) for key in keys)


def explain_owner(bucket: str, owner: str) -> tuple[str, str]:
    """Return the problem and the remedy for a bucket that has another owner, or none."""
    if owner:
        return (
            f"the bucket {bucket} belongs to the environment with the state {owner!r}",
            "set storageContextBucket to an empty bucket or, if that environment is gone, delete the object "
            f"{OWNER_KEY} and set storageExpiry to true",
        )
    return (
        f"the bucket {bucket} has no owner object, because it was not empty",
        "if only this environment uses it, set storageExpiry to true",
    )
