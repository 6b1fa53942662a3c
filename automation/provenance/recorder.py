"""Records and returns where revisions come from: chains, attestations and SBOMs."""

import json
import logging
import time
from collections.abc import Callable, Iterator, Mapping
from itertools import islice
from typing import Any, Final

from automation.builds import archive
from automation.builds.archive import Archive, Entry
from automation.errors import PlatformError
from automation.events.model import Event, FunctionId
from automation.events.scan_policy import COMPLETE
from automation.functions.state import Deployment, FunctionState
from automation.ports import ByteStream, LiveLogs
from automation.provenance import attestations, chains
from automation.provenance.attestations import Builder, FileSigner, sealed
from automation.settings import AutomationSettings
from automation.threads import BoundedExecutor

# Stores provenance chains, attestations and SBOMs as objects in a bucket.

MAX_FOUND: Final = 100
"""Maximum number of revisions in the result of one search."""

_JSON: Final = "application/json"


class ProvenanceStore:
    """Provenance in a bucket. Every method raises DependencyUnavailable."""

    def __init__(self, archive: Archive) -> None:
        self._archive = archive
        self._objects = archive.objects

    def put_chain(self, chain: dict[str, Any], deployment: Deployment) -> None:
        """Store a chain under each of its keys."""
        body = chains.dumps(chain)
        self._archive.put_objects(*((key, body, _JSON) for key in chains.keys(chain, deployment)))

    def has_chain(self, chain: dict[str, Any], deployment: Deployment) -> bool:
        """Return whether the chain is stored under each of its keys."""
        return all(key in islice(self._objects.keys(key), 1) for key in chains.keys(chain, deployment))

    def by_digest(self, digest: str) -> list[Mapping[str, Any]]:
        """Return revisions whose image or source has this digest, in any order. Raises ValueError."""
        folders = [chains.by_digest(kind, digest) for kind in ("image", "source")]
        return list(islice((chain for folder in folders for chain in self._in(folder)), MAX_FOUND))

    def by_event(self, event_id: str) -> list[Mapping[str, Any]]:
        """Return revisions that an event requested or rolled out, in any order."""
        return list(islice(self._in(chains.by_event(event_id)), MAX_FOUND))

    def put_attestation(self, entry: Entry, body: bytes) -> None:
        """Store the attestation of a build."""
        self._objects.put(attestation_key(entry), body, _JSON)

    def attestation(self, entry: Entry) -> bytes | None:
        """Return the attestation of a build; None if there is none."""
        return self._objects.get(attestation_key(entry))

    def put_sbom(self, entry: Entry, body: bytes) -> None:
        """Store the SBOM of a build's image."""
        self._objects.put(sbom_key(entry), body, _JSON)

    def sbom(self, entry: Entry) -> bytes | None:
        """Return the SBOM of a build's image; None if there is none."""
        return self._objects.get(sbom_key(entry))

    def _in(self, folder: str) -> Iterator[Mapping[str, Any]]:
        for key in islice(self._objects.keys(folder), MAX_FOUND):
            body = self._objects.get(key)
            if body:
                yield json.loads(body)


def attestation_key(entry: Entry) -> str:
    """Return the key of a build's attestation, which is kept as long as the build's entry."""
    return f"builds/attestations/{entry.build_id}/{entry.job_name}.json"


def sbom_key(entry: Entry) -> str:
    """Return the key of the SBOM of a build's image, which is kept as long as the build's entry."""
    return f"builds/sboms/{entry.build_id}/{entry.job_name}.json"


# Reads the software bill of materials (SBOM) of an image from the log of its scanner.
#
# The log contains only the SBOM, see components/manifests/scan.py: Trivy's `--format cyclonedx`, a JSON
# object with `bomFormat: CycloneDX` (trivy.dev, docs/supply-chain/sbom; cyclonedx.org, specification).

MAX_BYTES: Final = 9 * 1024 * 1024
"""Maximum size of an SBOM: kubelets cut the logs of containers at 10 MiB."""
SECONDS: Final = 15.0
"""Time limit for reading an SBOM: the function's other events wait meanwhile."""


def read_sbom(log: ByteStream | None) -> bytes | None:
    """Return the SBOM in a scanner's log, and close the log; None if there is no log.

    Raises ValueError if the log is no SBOM, too long or too slow, and DependencyUnavailable.
    """
    return None if log is None else _checked(whole(log))


def whole(log: ByteStream) -> bytes:
    """Return a scanner's log, and close it.

    Raises ValueError if it is too long or comes too slowly, and DependencyUnavailable.
    """
    body, deadline = bytearray(), time.monotonic() + SECONDS
    try:
        while piece := log.read():
            body += piece
            if len(body) > MAX_BYTES or time.monotonic() > deadline:
                raise ValueError(f"the scanner's log is longer than {MAX_BYTES} bytes, or comes too slowly")
    finally:
        log.close()
    return bytes(body)


def _checked(body: bytes) -> bytes:
    try:
        found = json.loads(body)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"the scanner's log is no JSON: {str(error)[:100]}") from error
    if not isinstance(found, dict) or found.get("bomFormat") != "CycloneDX":
        raise ValueError("the scanner's log is no SBOM in CycloneDX")
    return body


_LOG: Final = logging.getLogger(__name__)


# Stores the chain of every revision, and the attestation and SBOM of every image.
#
# Chains and attestations are stored after the update that records the revision or the image, and before the
# event is answered. An unanswered event is delivered again, and anything missing is then stored. A failure is
# logged and otherwise ignored, as for all build records: the function's record has the chain.


class ProvenanceRecorder:
    """See UpdateObserver. Without a signer, attestations are statements without an envelope."""

    def __init__(
        self, ledger: ProvenanceStore, live: LiveLogs, builder: Builder, signer: FileSigner | None = None
    ) -> None:
        self._ledger = ledger
        self._live = live
        self._builder = builder
        self._signer = signer

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver. The SBOM is in a pod's log, which goes with its Job if the image is refused."""
        build = new.build
        if build and build.scan and build.scan.status == COMPLETE and build != old.build:
            job = build.job_name
            entry = archive.entry_of(new.function, build)
            self._tried("sbom", new, lambda: self._keep_sbom(entry, read_sbom(self._live.scanned(job))))

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver."""
        repeated = old == new
        deployment = new.deployment if repeated else chains.newest(old, new)
        if deployment:
            made = deployment
            self._tried("chain", new, lambda: self._keep_chain(new, made, repeated=repeated))
        if new.build and new.build.digest and (repeated or new.build != old.build):
            self._tried("attestation", new, lambda: self._attest(new, repeated=repeated))

    def _keep_chain(self, state: FunctionState, deployment: Deployment, *, repeated: bool) -> None:
        chain = chains.of(state, deployment)
        if not (repeated and self._ledger.has_chain(chain, deployment)):
            self._ledger.put_chain(chain, deployment)

    def _keep_sbom(self, entry: Entry, body: bytes | None) -> None:
        if body:
            self._ledger.put_sbom(entry, body)

    def _attest(self, state: FunctionState, *, repeated: bool) -> None:
        build = state.build
        statement = attestations.of(state.function, build, self._builder, state.reuse) if build else None
        if build is None or statement is None:
            return
        entry = archive.entry_of(state.function, build)
        if repeated and self._ledger.attestation(entry):
            return
        body = attestations.dumps(statement)
        self._ledger.put_attestation(entry, sealed(body, self._signer) if self._signer else body)

    def _tried(self, what: str, state: FunctionState, keep: Callable[[], None]) -> None:
        try:
            keep()
        except (PlatformError, ValueError) as error:
            extra = {"kl_what": what, "kl_function": str(state.function), "kl_error": str(error)}
            _LOG.warning("something of a function's provenance is not kept", extra=extra)


def create(ledger: ProvenanceStore, live: LiveLogs, settings: AutomationSettings) -> ProvenanceRecorder:
    """Return the recorder for these settings."""
    builder = Builder(
        environment=settings.environment,
        namespace=settings.namespace,
        executor_image=settings.build.executor_image,
        context_bucket=settings.context_bucket,
    )
    key = settings.attestation_key_file
    return ProvenanceRecorder(ledger, live, builder, FileSigner(key) if key else None)


# Answers the service's queries about provenance, in worker threads. For one event loop.

Chain = Mapping[str, Any]
"""See `chain.of`."""


class ProvenanceQueries:
    """Reads provenance from functions' records and from the bucket.

    `remembered` returns the chain of a revision from the function's record; None if it has none. Every method
    but `close` raises DependencyUnavailable or Saturated.
    """

    def __init__(
        self, ledger: ProvenanceStore, remembered: Callable[[FunctionId, int], Chain | None]
    ) -> None:
        self._ledger = ledger
        self._remembered = remembered
        self._readers = BoundedExecutor()

    async def of_revision(self, function: FunctionId, revision: int) -> Chain | None:
        """Return the chain of a revision; None if the function's record does not have it."""
        return await self._readers.run(lambda: self._remembered(function, revision))

    async def by_digest(self, digest: str) -> list[Chain]:
        """Return revisions by the digest of their image or source, newest first. Raises ValueError."""
        return await self._readers.run(lambda: _newest_first(self._ledger.by_digest(digest)))

    async def by_event(self, event_id: str) -> list[Chain]:
        """Return revisions that an event requested or rolled out, newest first."""
        return await self._readers.run(lambda: _newest_first(self._ledger.by_event(event_id)))

    async def attestation(self, build: Entry) -> bytes | None:
        """Return the stored attestation of a build; None if there is none."""
        return await self._readers.run(lambda: self._ledger.attestation(build))

    async def sbom(self, build: Entry) -> bytes | None:
        """Return the stored SBOM of a build's image; None if there is none."""
        return await self._readers.run(lambda: self._ledger.sbom(build))

    def close(self) -> None:
        """Accept no more queries."""
        self._readers.close()


def _newest_first(found: list[Chain]) -> list[Chain]:
    return sorted(found, key=lambda chain: str(chain["update"]["at"]), reverse=True)
