"""The provenance of a build as an in-toto Statement v1 with a SLSA Provenance v1 predicate. Pure.

Formats: in-toto/attestation, spec/v1/statement.md and spec/v1/resource_descriptor.md; slsa.dev,
spec/v1.0/provenance, with slsa-framework/slsa, docs/spec/v1.1/schema/provenance.proto: buildDefinition has
buildType, externalParameters, internalParameters and resolvedDependencies; runDetails has builder, metadata.
service/openapi.yaml explains our parameters.
"""

import base64
import datetime
import hashlib
import json
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.functions.state import Build, Reuse

STATEMENT: Final = "https://in-toto.io/Statement/v1"
PREDICATE: Final = "https://slsa.dev/provenance/v1"
BUILD_TYPE: Final = "https://build.notifi.network/kaniko-job/v1"
REUSE_TYPE: Final = "https://build.notifi.network/code-layer/v1"
"""These identify the meaning of the parameters; there is no page at these URLs."""
BUILDER: Final = "https://build.notifi.network/builder"

CONTEXT_DIGEST: Final = "contextHash"
"""Our own digest: SHA-256 of all paths and contents of a context, not of its archive's bytes."""


@dataclass(frozen=True, kw_only=True)
class Builder:
    """Fields of a statement that are the same for all builds of an environment."""

    environment: str
    namespace: str
    executor_image: str
    context_bucket: str

    @property
    def id(self) -> str:
        """URI of the builder: the automation service of an environment."""
        return f"{BUILDER}/{self.environment}/{self.namespace}"


def of(
    function: FunctionId, build: Build, builder: Builder, reuse: Reuse | None = None
) -> dict[str, Any] | None:
    """Return the statement about a build's image; None if its digest is unknown.

    `reuse` says how an earlier image was reused; None: it was built.
    """
    if not build.digest:
        return None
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
            "buildDefinition": _definition(function, build, builder, reuse),
            "runDetails": {"builder": {"id": builder.id}, "metadata": _metadata(build)},
        },
    }


def dumps(statement: dict[str, Any]) -> bytes:
    """Return the statement as JSON text; equal statements give equal texts."""
    return json.dumps(statement, separators=(",", ":"), sort_keys=True).encode()


def _definition(function: FunctionId, build: Build, builder: Builder, reuse: Reuse | None) -> dict[str, Any]:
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
        "namespace": builder.namespace,
        "build_id": build.build_id,
        "handler": build.handler,
        "executor_image": "" if reuse else builder.executor_image,
    }
    return {
        "buildType": REUSE_TYPE if reuse else BUILD_TYPE,
        "externalParameters": {name: value for name, value in asked.items() if value},
        "internalParameters": {name: value for name, value in made_by.items() if value},
        "resolvedDependencies": [
            {
                "name": "context",
                "uri": f"s3://{builder.context_bucket}/{build.context_key}",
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


if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey


# Signed statements: DSSE envelopes with one Ed25519 signature.
#
# Format: secure-systems-lab/dsse, protocol.md and envelope.md, v1.0.2. The signature covers `DSSEv1 {length
# of type} {type} {length of body} {body}`, so that it is not valid for another type of payload.

PAYLOAD_TYPE: Final = "application/vnd.in-toto+json"
"""Payload type of in-toto statements (in-toto/attestation, spec/v1/envelope.md)."""


def sealed(body: bytes, signer: "FileSigner") -> bytes:
    """Return a statement in a signed envelope, as JSON text."""
    signature = signer.sign(pre_authentication(PAYLOAD_TYPE, body))
    envelope = {
        "payloadType": PAYLOAD_TYPE,
        "payload": base64.b64encode(body).decode(),
        "signatures": [{"keyid": signer.key_id, "sig": base64.b64encode(signature).decode()}],
    }
    return json.dumps(envelope, separators=(",", ":")).encode()


def pre_authentication(payload_type: str, body: bytes) -> bytes:
    """Return the bytes that a signature covers; lengths are in bytes."""
    kind = payload_type.encode()
    return b"DSSEv1 %d %s %d %s" % (len(kind), kind, len(body), body)


class FileSigner:
    """An Ed25519 key in a PEM file, as unencrypted PKCS #8.

    The file is read for each signature, so that it can be replaced. `sign` raises DependencyUnavailable if
    the file is missing or holds anything else.
    """

    def __init__(self, path: Path) -> None:
        self._path = path

    @property
    def key_id(self) -> str:
        """An unsigned hint for verifiers: SHA-256 of the public key's 32 bytes, in hex."""
        return hashlib.sha256(self._key().public_key().public_bytes_raw()).hexdigest()

    def sign(self, data: bytes) -> bytes:
        """Return the signature."""
        return self._key().sign(data)

    def _key(self) -> "Ed25519PrivateKey":
        # Imported here because loading it takes time, and only signing needs it.
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
        from cryptography.hazmat.primitives.serialization import load_pem_private_key

        try:
            key = load_pem_private_key(self._path.read_bytes(), password=None)
        except (OSError, ValueError, TypeError) as error:
            raise DependencyUnavailable(
                f"{self._path} cannot be read as a PEM private key: {error}"
            ) from error
        if not isinstance(key, Ed25519PrivateKey):
            raise DependencyUnavailable(
                f"{self._path} holds a key of another kind; make one by `openssl genpkey -algorithm ed25519`"
            )
        return key
