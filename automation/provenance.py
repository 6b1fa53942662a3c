"""Provenance of revisions: the chain of event, code, Job and update, attestations and SBOMs."""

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
from automation.functions.state import Build, Deployment, FunctionState, ImageReuse
from automation.ports import ByteStream, LiveLogs, ObjectStore
from automation.requesters import requester
from automation.settings import AutomationSettings
from automation.threads import BoundedExecutor
from components import stages
from kn_common.state_storage.system import REAL, System

# The provenance chain of a revision, and its object keys.
#
#     provenance/image/{64 hex digits}/{tenant}/{parser}/{revision}-{milliseconds}.json
#     provenance/source/{64 hex digits}/…
#     provenance/event/{SHA-256 of the event ID}/…
#
# Each object holds the whole chain, so a search needs one list request and one read per revision. The key
# contains the rollout time, because revision numbers restart after a function and its record are deleted.

CHAINS_PREFIX: Final = "provenance/"
"""Key prefix of the chains. Unlike objects under `builds/`, they outlive build contexts."""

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


# The provenance of a build as an in-toto Statement v1 with a SLSA Provenance v1 predicate.
#
# Formats: in-toto/attestation, spec/v1/statement.md and spec/v1/resource_descriptor.md; slsa.dev,
# spec/v1.0/provenance, with slsa-framework/slsa, docs/spec/v1.1/schema/provenance.proto: buildDefinition has
# buildType, externalParameters, internalParameters and resolvedDependencies; runDetails has builder,
# metadata. service/openapi.yaml explains our parameters.

STATEMENT_TYPE: Final = "https://in-toto.io/Statement/v1"
PREDICATE_TYPE: Final = "https://slsa.dev/provenance/v1"
BUILD_TYPE: Final = "https://build.notifi.network/kaniko-job/v1"
REUSE_TYPE: Final = "https://build.notifi.network/code-layer/v1"
"""These URLs identify the meaning of the parameters. They do not resolve to pages."""
BUILDER_ID_PREFIX: Final = "https://build.notifi.network/builder"

CONTEXT_DIGEST: Final = "contextHash"
"""A platform-specific digest: the SHA-256 of a context's paths and contents, not of its archive."""


def build_statement(
    function: FunctionId, build: Build, settings: AutomationSettings, reuse: ImageReuse | None
) -> dict[str, Any]:
    """Return the statement for a build's image. `reuse` is set if an earlier image was reused."""
    builder = f"{BUILDER_ID_PREFIX}/{settings.environment}/{settings.namespace}"
    return {
        "_type": STATEMENT_TYPE,
        "subject": [
            {
                "name": build.image.partition("@")[0],
                "digest": {"sha256": build.digest.removeprefix("sha256:")},
            }
        ],
        "predicateType": PREDICATE_TYPE,
        "predicate": {
            "buildDefinition": _definition(function, build, settings, reuse),
            "runDetails": {"builder": {"id": builder}, "metadata": _metadata(build)},
        },
    }


def _definition(
    function: FunctionId, build: Build, settings: AutomationSettings, reuse: ImageReuse | None
) -> dict[str, Any]:
    external_parameters = {
        "event": {"id": build.cause, "source": build.cause_source} if build.cause else None,
        "third_party_id": function.third_party_id,
        "parser_id": function.parser_id,
        "source": build.location,
        "language": build.language,
        "runtime": build.runtime,
    }
    internal_parameters = {
        "job": "" if reuse and reuse.by_service else build.job_name,
        "namespace": settings.namespace,
        "build_id": build.build_id,
        "handler": build.handler,
        "executor_image": "" if reuse else settings.build.executor_image,
    }
    return {
        "buildType": REUSE_TYPE if reuse else BUILD_TYPE,
        "externalParameters": {name: value for name, value in external_parameters.items() if value},
        "internalParameters": {name: value for name, value in internal_parameters.items() if value},
        "resolvedDependencies": [
            {
                "name": "context",
                "uri": f"s3://{settings.context_bucket}/{build.context_key}",
                "digest": {CONTEXT_DIGEST: build.content_hash},
            },
            *([_base_image_descriptor(reuse.image)] if reuse else []),
        ],
    }


def _base_image_descriptor(image: str) -> dict[str, Any]:
    """Return the descriptor of the image that supplied all layers except the code."""
    digest = image.rpartition("@sha256:")[2]
    return {"name": "image", "uri": f"oci://{image}", "digest": {"sha256": digest}}


def _metadata(build: Build) -> dict[str, str]:
    times = {"startedOn": build.started_at, "finishedOn": build.completed_at}
    return {
        "invocationId": build.job_name,
        **{name: _timestamp(timestamp) for name, timestamp in times.items() if timestamp},
    }


def _timestamp(moment: datetime.datetime) -> str:
    return moment.astimezone(datetime.UTC).isoformat(timespec="seconds").replace("+00:00", "Z")


# Signed statements: DSSE envelopes with one Ed25519 signature.
#
# Format: secure-systems-lab/dsse, protocol.md and envelope.md, v1.0.2. The signature covers `DSSEv1 {length
# of type} {type} {length of body} {body}`, so that it is not valid for another type of payload.

PAYLOAD_TYPE: Final = "application/vnd.in-toto+json"
"""Payload type of in-toto statements (in-toto/attestation, spec/v1/envelope.md)."""


def sign_statement(body: bytes, key_file: Path) -> bytes:
    """Return a statement in a signed envelope, as JSON text. Raises DependencyUnavailable.

    The file holds an Ed25519 key as unencrypted PKCS #8 in PEM. It is read on every call, so the key can be
    rotated.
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
    signature = key.sign(pre_authentication_encoding(PAYLOAD_TYPE, body))
    key_id = hashlib.sha256(
        key.public_key().public_bytes_raw()
    ).hexdigest()  # a hint for verifiers, which is not signed
    envelope = {
        "payloadType": PAYLOAD_TYPE,
        "payload": base64.b64encode(body).decode(),
        "signatures": [{"keyid": key_id, "sig": base64.b64encode(signature).decode()}],
    }
    return json.dumps(envelope, separators=(",", ":")).encode()


def pre_authentication_encoding(payload_type: str, body: bytes) -> bytes:
    """Return the bytes that a signature covers. Lengths are in bytes."""
    encoded_type = payload_type.encode()
    return b"DSSEv1 %d %s %d %s" % (len(encoded_type), encoded_type, len(body), body)


# Reads the software bill of materials (SBOM) of an image from the log of its scanner.
#
# The log contains only the SBOM, see components/manifests/scan.py: Trivy's `--format cyclonedx`, a JSON
# object with `bomFormat: CycloneDX` (trivy.dev, docs/supply-chain/sbom; cyclonedx.org, specification).

MAX_SBOM_BYTES: Final = 9 * 1024 * 1024
"""Maximum size of an SBOM. The kubelet rotates container logs at 10 MiB."""
SBOM_TIMEOUT_SECONDS: Final = 15.0
"""Timeout for reading an SBOM, which blocks the function's other events."""


def read_scanner_log(log: ByteStream, system: System = REAL) -> bytes:
    """Read a scanner's log and close it.

    Raises ValueError if it is too long or too slow, and DependencyUnavailable.
    """
    body, deadline = bytearray(), system.monotonic() + SBOM_TIMEOUT_SECONDS
    try:
        while chunk := log.read():
            body += chunk
            if len(body) > MAX_SBOM_BYTES or system.monotonic() > deadline:
                raise ValueError(
                    f"the scanner's log exceeds {MAX_SBOM_BYTES} bytes or could not be read in time"
                )
    finally:
        log.close()
    return bytes(body)


def validate_sbom(body: bytes) -> bytes:
    """Return a scanner's log if it is an SBOM. Raises ValueError."""
    try:
        document = json.loads(body)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"the scanner's log is not valid JSON: {str(error)[:100]}") from error
    if not isinstance(document, dict) or document.get("bomFormat") != "CycloneDX":
        raise ValueError("the scanner's log is not a CycloneDX SBOM")
    return body


# Stores the chain of every revision, and the attestation and SBOM of every image.
#
# Chains and attestations are stored after the update that records the revision or the image, and before the
# event is acknowledged. An unacknowledged event is redelivered, and anything missing is stored then. As for
# all build records, a failure is only logged: the function's record contains the chain.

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
        return await self._readers.run(
            lambda: self._objects.get(_artifact_key("attestations", build)), requester()
        )

    async def sbom(self, build: Entry) -> bytes | None:
        """Return the stored SBOM of a build's image, or None if there is none."""
        return await self._readers.run(lambda: self._objects.get(_artifact_key("sboms", build)), requester())

    def close(self) -> None:
        """Stop accepting queries."""
        self._readers.close()

    def _read_chains(self, scope: str, *prefixes: str) -> list[Chain]:
        found = (key for prefix in prefixes for key in self._objects.keys(prefix))
        keys = islice(
            (key for key in found if stages.includes(scope, key.split("/")[-3])), MAX_SEARCH_RESULTS
        )
        chains = [json.loads(body) for body in map(self._objects.get, keys) if body]
        return sorted(chains, key=lambda chain: str(chain["update"]["at"]), reverse=True)
