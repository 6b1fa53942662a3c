"""Stores the chain of every revision, and the attestation and SBOM of every image.

Chains and attestations are stored after the update that records the revision or the image, and before the
event is acknowledged. An unacknowledged event is redelivered, and anything missing is stored then. As for
all build records, a failure is only logged: the function's record contains the chain.
"""

import contextlib
import json
import logging
from collections.abc import Callable, Iterator, Mapping
from itertools import islice
from typing import Any, Final

from automation.builds.archive import Archive
from automation.builds.entries import Entry
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import PlatformError
from automation.events.model import Event, FunctionId
from automation.events.scan_policy import COMPLETE
from automation.functions.state import Build, Deployment, FunctionState
from automation.ports import LiveLogs, ObjectStore
from automation.provenance.chain import (
    chain_keys,
    deployment_chain,
    digest_prefix,
    event_prefix,
    revision_chain,
)
from automation.provenance.sbom import read_scanner_log, validate_sbom
from automation.provenance.signatures import sign_statement
from automation.provenance.statements import build_statement
from automation.settings import AutomationSettings
from components import naming
from components.naming import stages
from kn_common.system import REAL, System

MAX_SEARCH_RESULTS: Final = 100
"""Maximum number of revisions in the result of one search."""

_JSON: Final = "application/json"
_LOG: Final = logging.getLogger(__name__)

Chain = Mapping[str, Any]
"""See `deployment_chain`."""


class ProvenanceRecorder:
    """An UpdateObserver. Without a signing key, attestations are statements without an envelope."""

    def __init__(
        self, archive: Archive, live: LiveLogs, settings: AutomationSettings, system: System = REAL
    ) -> None:
        self._system = system
        self._archive = archive
        self._objects = archive.objects
        self._live_logs = live
        self._settings = settings

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """Store the SBOM. It is in a pod's log, which is deleted with its Job if the image is rejected."""
        build = new.build
        if build and build.scan and build.scan.status == COMPLETE and build != old.build:
            with _log_storage_errors("sbom", new):
                if log := self._live_logs.open_scanner_log(build.job_name):
                    self._objects.put(
                        _artifact_key("sboms", build),
                        validate_sbom(read_scanner_log(log, self._system)),
                        _JSON,
                    )

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver."""
        is_redelivery, previous, current = old == new, old.deployment, new.deployment
        if current and (
            is_redelivery
            or not previous
            or (previous.number, previous.deployed_at) != (current.number, current.deployed_at)
        ):
            with _log_storage_errors("chain", new):
                self._store_chain(deployment_chain(new, current), current, is_redelivery=is_redelivery)
        if new.build and new.build.digest and (is_redelivery or new.build != old.build):
            with _log_storage_errors("attestation", new):
                if not (is_redelivery and self._objects.get(_artifact_key("attestations", new.build))):
                    self._store_attestation(new, new.build)

    def _store_chain(self, chain: dict[str, Any], deployment: Deployment, *, is_redelivery: bool) -> None:
        keys, body = list(chain_keys(chain, deployment)), json.dumps(chain, separators=(",", ":")).encode()
        if not (is_redelivery and all(key in islice(self._objects.keys(key), 1) for key in keys)):
            self._archive.put_objects(*((key, body, _JSON) for key in keys))

    def _store_attestation(self, state: FunctionState, build: Build) -> None:
        statement = build_statement(state.function, build, self._settings, state.reuse)
        # Sort the keys, so that equal statements serialize identically.
        body = json.dumps(statement, separators=(",", ":"), sort_keys=True).encode()
        key_file = self._settings.attestation_key_file
        self._objects.put(
            _artifact_key("attestations", build), sign_statement(body, key_file) if key_file else body, _JSON
        )


@contextlib.contextmanager
def _log_storage_errors(artifact: str, state: FunctionState) -> Iterator[None]:
    try:
        yield
    except (PlatformError, ValueError) as error:
        extra = {"kl_what": artifact, "kl_function": str(state.function), "kl_error": str(error)}
        _LOG.warning("failed to store provenance data", extra=extra)


def _artifact_key(kind: str, build: Build | Entry) -> str:
    """Return the key of a build's attestation or SBOM, which is kept as long as the build's entry."""
    return f"builds/{kind}/{build.build_id}/{build.job_name}.json"


class ProvenanceQueries:
    """Reads provenance from function records and from the bucket. Use it from one event loop.

    Every method except `close` raises DependencyUnavailable or Saturated.
    """

    def __init__(
        self, objects: ObjectStore, get_state: Callable[[FunctionId], FunctionState], system: System = REAL
    ) -> None:
        self._objects = objects
        self._get_state = get_state
        self._readers = BoundedExecutor(system=system)

    async def of_revision(self, function: FunctionId, revision: int) -> Chain | None:
        """Return the chain of a revision, or None if it is not in the function's record."""
        return await self._readers.run(
            lambda: revision_chain(self._get_state(function), revision), requester()
        )

    async def by_digest(self, digest: str, scope: str = "") -> list[Chain]:
        """Return revisions by the digest of their image or source, newest first. Raises ValueError."""
        return await self._readers.run(
            lambda: self._read_chains(scope, digest_prefix("image", digest), digest_prefix("source", digest)),
            requester(),
        )

    async def by_event(self, event_id: str, scope: str = "") -> list[Chain]:
        """Return revisions that an event requested or rolled out, newest first."""
        return await self._readers.run(lambda: self._read_chains(scope, event_prefix(event_id)), requester())

    async def attestation(self, build: Entry) -> bytes | None:
        """Return the stored attestation of a build, or None if there is none."""
        return await self._readers.run(lambda: self._read_artifact("attestations", build), requester())

    async def sbom(self, build: Entry) -> bytes | None:
        """Return the stored SBOM of a build's image, or None if there is none."""
        return await self._readers.run(lambda: self._read_artifact("sboms", build), requester())

    def close(self) -> None:
        """Stop accepting queries."""
        self._readers.close()

    def _read_artifact(self, kind: str, build: Entry) -> bytes | None:
        key = _artifact_key(kind, build)
        return self._objects.get(key) or self._objects.get(naming.retained_build_key(key))

    def _read_chains(self, scope: str, *prefixes: str) -> list[Chain]:
        found = (key for prefix in prefixes for key in self._objects.keys(prefix))
        keys = islice(
            (key for key in found if stages.includes(scope, key.split("/")[-3])), MAX_SEARCH_RESULTS
        )
        chains = [json.loads(body) for body in map(self._objects.get, keys) if body]
        return sorted(chains, key=lambda chain: str(chain["update"]["at"]), reverse=True)
