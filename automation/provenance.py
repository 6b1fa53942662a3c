"""Where revisions come from: their chains of event, code, Job and update, attestations and SBOMs."""

import base64
import contextlib
import datetime
import hashlib
import json
import logging
import re
from collections.abc import Callable, Iterator, Mapping
from itertools import islice
from pathlib import Path
from typing import Any, Final

from automation.builds.archive import Archive, Entry
from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import Event, FunctionId
from automation.events.scan_policy import COMPLETE
from automation.functions.state import Build, Deployment, FunctionState, Reuse
from automation.ports import ByteStream, LiveLogs, Objects
from automation.settings import AutomationSettings
from automation.threads import BoundedExecutor
from state_storage.system import REAL, System

# The provenance chain of a revision, and the keys that it is stored under.
#
#     provenance/image/{64 hex digits}/{third party}/{parser}/{revision}-{milliseconds}.json
#     provenance/source/{64 hex digits}/…
#     provenance/event/{SHA-256 of the event's id}/…
#
# Each object holds the whole chain, so that a search needs one list request, and one read per revision. The
# key contains the time of the rollout, because revision numbers start again after a function and its record
# were deleted.

FOLDER: Final = "provenance/"
"""Folder of the chains. They are kept longer than build contexts, unlike objects under `builds/`."""

_HEX: Final = re.compile(r"[0-9a-f]{64}")
_SHA256: Final = "sha256:"


def of_revision(state: FunctionState, number: int) -> dict[str, Any] | None:
    """Return the chain of a revision as JSON; None if the function's record does not have it."""
    present = [state.deployment] if state.deployment else []
    found = (one for one in (*present, *reversed(state.previous)) if one.number == number)
    return next((chain_of(state, one) for one in found), None)


def chain_of(state: FunctionState, deployment: Deployment) -> dict[str, Any]:
    """Return the chain of a deployment as JSON, in the order of events; unknown parts are null.

    `event` requested the image. `update` rolled it out, usually at the end of the build. An image that others
    built has neither source nor job.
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
    moment = int(deployment.deployed_at.timestamp() * 1000)
    names = f"{chain['third_party_id']}/{chain['parser_id']}/{chain['revision']}-{moment}.json"
    digests = {"image": chain["image"]["digest"], "source": (chain["source"] or {}).get("digest")}
    folders = [by_digest(kind, digest) for kind, digest in digests.items() if digest]
    ids = dict.fromkeys(((chain["event"] or {}).get("id"), chain["update"]["event_id"]))
    folders += [by_event(event_id) for event_id in ids if event_id]
    return (folder + names for folder in folders)


def hex_of(digest: str) -> str | None:
    """Return the hex digits of a SHA-256 digest, with or without `sha256:`; None if it is invalid."""
    text = digest.removeprefix(_SHA256)
    return text if _HEX.fullmatch(text) else None


def by_digest(kind: str, digest: str) -> str:
    """Return the folder of chains for the digest of an `image` or a `source`. Raises ValueError."""
    text = hex_of(digest)
    if text is None:
        raise ValueError(f"{digest!r} is not a SHA-256 digest")
    return f"{FOLDER}{kind}/{text}/"


def by_event(event_id: str) -> str:
    """Return the folder of chains for an event. A hash names it, as an event id may have any characters."""
    return f"{FOLDER}event/{hashlib.sha256(event_id.encode()).hexdigest()}/"


# The provenance of a build as an in-toto Statement v1 with a SLSA Provenance v1 predicate.
#
# Formats: in-toto/attestation, spec/v1/statement.md and spec/v1/resource_descriptor.md; slsa.dev,
# spec/v1.0/provenance, with slsa-framework/slsa, docs/spec/v1.1/schema/provenance.proto: buildDefinition has
# buildType, externalParameters, internalParameters and resolvedDependencies; runDetails has builder,
# metadata. service/openapi.yaml explains our parameters.

STATEMENT: Final = "https://in-toto.io/Statement/v1"
PREDICATE: Final = "https://slsa.dev/provenance/v1"
BUILD_TYPE: Final = "https://build.notifi.network/kaniko-job/v1"
REUSE_TYPE: Final = "https://build.notifi.network/code-layer/v1"
"""These identify the meaning of the parameters; there is no page at these URLs."""
BUILDER: Final = "https://build.notifi.network/builder"

CONTEXT_DIGEST: Final = "contextHash"
"""Our own digest: SHA-256 of all paths and contents of a context, not of its archive's bytes."""


def statement_of(
    function: FunctionId, build: Build, settings: AutomationSettings, reuse: Reuse | None
) -> dict[str, Any]:
    """Return the statement about a build's image; `reuse` says how an earlier one was reused, if it was."""
    builder = f"{BUILDER}/{settings.environment}/{settings.namespace}"
    return {
        "_type": STATEMENT,
        "subject": [
            {
                "name": build.image.partition("@")[0],
                "digest": {"sha256": build.digest.removeprefix("sha256:")},
            }
        ],
        "predicateType": PREDICATE,
        "predicate": {
            "buildDefinition": _definition(function, build, settings, reuse),
            "runDetails": {"builder": {"id": builder}, "metadata": _metadata(build)},
        },
    }


def _definition(
    function: FunctionId, build: Build, settings: AutomationSettings, reuse: Reuse | None
) -> dict[str, Any]:
    asked = {
        "event": {"id": build.cause, "source": build.cause_source} if build.cause else None,
        "third_party_id": function.third_party_id,
        "parser_id": function.parser_id,
        "source": build.location,
        "language": build.language,
        "runtime": build.runtime,
    }
    made_by = {
        "job": "" if reuse and reuse.by_service else build.job_name,
        "namespace": settings.namespace,
        "build_id": build.build_id,
        "handler": build.handler,
        "executor_image": "" if reuse else settings.build.executor_image,
    }
    return {
        "buildType": REUSE_TYPE if reuse else BUILD_TYPE,
        "externalParameters": {name: value for name, value in asked.items() if value},
        "internalParameters": {name: value for name, value in made_by.items() if value},
        "resolvedDependencies": [
            {
                "name": "context",
                "uri": f"s3://{settings.context_bucket}/{build.context_key}",
                "digest": {CONTEXT_DIGEST: build.content_hash},
            },
            *([_reused(reuse.image)] if reuse else []),
        ],
    }


def _reused(image: str) -> dict[str, Any]:
    """Return the image that the new one has all but its code from."""
    digest = image.rpartition("@sha256:")[2]
    return {"name": "image", "uri": f"oci://{image}", "digest": {"sha256": digest}}


def _metadata(build: Build) -> dict[str, str]:
    times = {"startedOn": build.started_at, "finishedOn": build.completed_at}
    return {
        "invocationId": build.job_name,
        **{name: _timestamp(moment) for name, moment in times.items() if moment},
    }


def _timestamp(moment: datetime.datetime) -> str:
    return moment.astimezone(datetime.UTC).isoformat(timespec="seconds").replace("+00:00", "Z")


# Signed statements: DSSE envelopes with one Ed25519 signature.
#
# Format: secure-systems-lab/dsse, protocol.md and envelope.md, v1.0.2. The signature covers `DSSEv1 {length
# of type} {type} {length of body} {body}`, so that it is not valid for another type of payload.

PAYLOAD_TYPE: Final = "application/vnd.in-toto+json"
"""Payload type of in-toto statements (in-toto/attestation, spec/v1/envelope.md)."""


def sealed(body: bytes, key_file: Path) -> bytes:
    """Return a statement in a signed envelope, as JSON text. Raises DependencyUnavailable.

    The file has an Ed25519 key, as unencrypted PKCS #8 in PEM. It is read each time, so that it can be
    replaced.
    """
    # Imported here because loading it takes time, and only signing needs it.
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    try:
        key = load_pem_private_key(key_file.read_bytes(), password=None)
    except (OSError, ValueError, TypeError) as error:
        raise DependencyUnavailable(f"cannot read {key_file} as a PEM private key: {error}") from error
    if not isinstance(key, Ed25519PrivateKey):
        raise DependencyUnavailable(
            f"{key_file} is not an Ed25519 key; create one with `openssl genpkey -algorithm ed25519`"
        )
    signature = key.sign(pre_authentication(PAYLOAD_TYPE, body))
    hint = hashlib.sha256(key.public_key().public_bytes_raw()).hexdigest()  # for verifiers; it is not signed
    envelope = {
        "payloadType": PAYLOAD_TYPE,
        "payload": base64.b64encode(body).decode(),
        "signatures": [{"keyid": hint, "sig": base64.b64encode(signature).decode()}],
    }
    return json.dumps(envelope, separators=(",", ":")).encode()


def pre_authentication(payload_type: str, body: bytes) -> bytes:
    """Return the bytes that a signature covers; lengths are in bytes."""
    kind = payload_type.encode()
    return b"DSSEv1 %d %s %d %s" % (len(kind), kind, len(body), body)


# Reads the software bill of materials (SBOM) of an image from the log of its scanner.
#
# The log contains only the SBOM, see components/manifests/scan.py: Trivy's `--format cyclonedx`, a JSON
# object with `bomFormat: CycloneDX` (trivy.dev, docs/supply-chain/sbom; cyclonedx.org, specification).

MAX_BYTES: Final = 9 * 1024 * 1024
"""Maximum size of an SBOM: kubelets cut the logs of containers at 10 MiB."""
SECONDS: Final = 15.0
"""Time limit for reading an SBOM: the function's other events wait meanwhile."""


def whole(log: ByteStream, system: System = REAL) -> bytes:
    """Return a scanner's log, and close it.

    Raises ValueError if it is too long or comes too slowly, and DependencyUnavailable.
    """
    body, deadline = bytearray(), system.monotonic() + SECONDS
    try:
        while piece := log.read():
            body += piece
            if len(body) > MAX_BYTES or system.monotonic() > deadline:
                raise ValueError(f"the scanner's log exceeds {MAX_BYTES} bytes or could not be read in time")
    finally:
        log.close()
    return bytes(body)


def checked_sbom(body: bytes) -> bytes:
    """Return a scanner's log if it is an SBOM. Raises ValueError."""
    try:
        found = json.loads(body)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"the scanner's log is not valid JSON: {str(error)[:100]}") from error
    if not isinstance(found, dict) or found.get("bomFormat") != "CycloneDX":
        raise ValueError("the scanner's log is not a CycloneDX SBOM")
    return body


# Stores the chain of every revision, and the attestation and SBOM of every image.
#
# Chains and attestations are stored after the update that records the revision or the image, and before the
# event is answered. An unanswered event is delivered again, and anything missing is then stored. A failure is
# logged and otherwise ignored, as for all build records: the function's record has the chain.

MAX_FOUND: Final = 100
"""Maximum number of revisions in the result of one search."""

_JSON: Final = "application/json"
_LOG: Final = logging.getLogger(__name__)

Chain = Mapping[str, Any]
"""See `chain_of`."""


class ProvenanceRecorder:
    """An UpdateObserver. Without a key in the settings, attestations are statements without an envelope."""

    def __init__(
        self, archive: Archive, live: LiveLogs, settings: AutomationSettings, system: System = REAL
    ) -> None:
        self._system = system
        self._archive = archive
        self._objects = archive.objects
        self._live = live
        self._settings = settings

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver. The SBOM is in a pod's log, which goes with its Job if the image is refused."""
        build = new.build
        if build and build.scan and build.scan.status == COMPLETE and build != old.build:
            with _tried("sbom", new):
                if log := self._live.scanned(build.job_name):
                    self._objects.put(_key("sboms", build), checked_sbom(whole(log, self._system)), _JSON)

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver."""
        repeated, was, now = old == new, old.deployment, new.deployment
        if now and (repeated or not was or (was.number, was.deployed_at) != (now.number, now.deployed_at)):
            with _tried("chain", new):
                self._keep_chain(chain_of(new, now), now, repeated=repeated)
        if new.build and new.build.digest and (repeated or new.build != old.build):
            with _tried("attestation", new):
                if not (repeated and self._objects.get(_key("attestations", new.build))):
                    self._attest(new, new.build)

    def _keep_chain(self, chain: dict[str, Any], deployment: Deployment, *, repeated: bool) -> None:
        keys, body = list(chain_keys(chain, deployment)), json.dumps(chain, separators=(",", ":")).encode()
        if not (repeated and all(key in islice(self._objects.keys(key), 1) for key in keys)):
            self._archive.put_objects(*((key, body, _JSON) for key in keys))

    def _attest(self, state: FunctionState, build: Build) -> None:
        statement = statement_of(state.function, build, self._settings, state.reuse)
        # Sorted, so that equal statements give equal texts.
        body = json.dumps(statement, separators=(",", ":"), sort_keys=True).encode()
        key_file = self._settings.attestation_key_file
        self._objects.put(_key("attestations", build), sealed(body, key_file) if key_file else body, _JSON)


@contextlib.contextmanager
def _tried(what: str, state: FunctionState) -> Iterator[None]:
    try:
        yield
    except (PlatformError, ValueError) as error:
        extra = {"kl_what": what, "kl_function": str(state.function), "kl_error": str(error)}
        _LOG.warning("failed to store provenance data", extra=extra)


def _key(kind: str, build: Build | Entry) -> str:
    """Return the key of a build's attestation or SBOM, which is kept as long as the build's entry."""
    return f"builds/{kind}/{build.build_id}/{build.job_name}.json"


class ProvenanceQueries:
    """Reads provenance from functions' records and from the bucket. For one event loop.

    Every method but `close` raises DependencyUnavailable or Saturated.
    """

    def __init__(
        self, objects: Objects, state_of: Callable[[FunctionId], FunctionState], system: System = REAL
    ) -> None:
        self._objects = objects
        self._state_of = state_of
        self._readers = BoundedExecutor(system=system)

    async def of_revision(self, function: FunctionId, revision: int) -> Chain | None:
        """Return the chain of a revision; None if the function's record does not have it."""
        return await self._readers.run(lambda: of_revision(self._state_of(function), revision))

    async def by_digest(self, digest: str) -> list[Chain]:
        """Return revisions by the digest of their image or source, newest first. Raises ValueError."""
        return await self._readers.run(
            lambda: self._in(by_digest("image", digest), by_digest("source", digest))
        )

    async def by_event(self, event_id: str) -> list[Chain]:
        """Return revisions that an event requested or rolled out, newest first."""
        return await self._readers.run(lambda: self._in(by_event(event_id)))

    async def attestation(self, build: Entry) -> bytes | None:
        """Return the stored attestation of a build; None if there is none."""
        return await self._readers.run(lambda: self._objects.get(_key("attestations", build)))

    async def sbom(self, build: Entry) -> bytes | None:
        """Return the stored SBOM of a build's image; None if there is none."""
        return await self._readers.run(lambda: self._objects.get(_key("sboms", build)))

    def close(self) -> None:
        """Accept no more queries."""
        self._readers.close()

    def _in(self, *folders: str) -> list[Chain]:
        keys = islice((key for folder in folders for key in self._objects.keys(folder)), MAX_FOUND)
        found = [json.loads(body) for body in map(self._objects.get, keys) if body]
        return sorted(found, key=lambda chain: str(chain["update"]["at"]), reverse=True)
