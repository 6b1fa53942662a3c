"""The provenance of a build as an in-toto Statement v1 with a SLSA Provenance v1 predicate.

Formats: in-toto/attestation, spec/v1/statement.md and spec/v1/resource_descriptor.md; slsa.dev,
spec/v1.0/provenance, with slsa-framework/slsa, docs/spec/v1.1/schema/provenance.proto: buildDefinition has
buildType, externalParameters, internalParameters and resolvedDependencies; runDetails has builder,
metadata. service/openapi.yaml explains our parameters.
"""

import datetime
from typing import Any, Final

from automation.events.model import FunctionId
from automation.functions.state import Build, ImageReuse
from automation.settings import AutomationSettings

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
