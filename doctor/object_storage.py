"""Checks the conditional writes of S3-compatible storage, which durable runs and functions' stacks need."""

from base64 import b64decode
from collections.abc import Iterator, Sequence
from typing import Final

import botocore.session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from components.manifests.service import NAME
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from state_storage.s3_client import S3Client
from state_storage.s3_contention import CREATED, REPLACED, unheeded

_SUBJECT: Final = "storage"
_SECONDS: Final = 5


def creations(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check as the service does that exactly one of several concurrent conditional writes wins.

    AWS does; only storage with an endpoint of its own is tried.
    """
    given = variables(manifests)
    if not (endpoint := given.get("S3_ENDPOINT")):
        return
    try:
        found = unheeded(_client(given), given["S3_TMP_BUCKET"], "durable/doctor-")
    except (ClientError, BotoCoreError) as error:
        remedy = "the control plane tests conditional writes when it starts, and logs the result"
        yield Finding(_SUBJECT, State.NOTE, f"cannot test the storage from here: {error}", remedy)
        return
    if not found:
        yield Finding(
            _SUBJECT,
            State.OK,
            f"{endpoint} enforces conditional writes: exactly one concurrent writer succeeds",
        )
    if CREATED in found:
        yield Finding(
            _SUBJECT,
            State.MISSING,
            f"{endpoint} does not enforce conditional creates: several concurrent writers succeed, or none",
            "upgrade the storage; the control plane rejects new durable functions because their runs "
            "would lose steps",
        )
    if REPLACED in found:
        yield Finding(
            _SUBJECT,
            State.NOTE,
            f"{endpoint} does not enforce conditional updates: several concurrent writers succeed, or none",
            "upgrade the storage; until then the control plane uses locks, and the StateStorageUnsafe "
            "alert fires",
        )


def _client(given: dict[str, str]) -> S3Client:
    style = "virtual" if given.get("S3_FORCE_PATH_STYLE") == "false" else "path"
    session = botocore.session.get_session()
    client = session.create_client(
        "s3",
        endpoint_url=given["S3_ENDPOINT"],
        region_name=given.get("AWS_REGION"),
        aws_access_key_id=given.get("STORAGE_ACCESS_KEY_ID"),
        aws_secret_access_key=given.get("STORAGE_SECRET_ACCESS_KEY"),
        config=Config(
            connect_timeout=_SECONDS,
            read_timeout=_SECONDS,
            retries={"total_max_attempts": 1},
            s3={"addressing_style": style},
            request_checksum_calculation="when_required",
        ),
    )
    return S3Client(client, session, connect=_SECONDS, read=_SECONDS, plain=False)


def variables(manifests: Sequence[Manifest]) -> dict[str, str]:
    """Return the service's environment, with what it takes from the stack's own Secrets."""
    secret = {
        one["metadata"]["name"]: {key: b64decode(text).decode() for key, text in one["data"].items()}
        for one in manifests
        if one["kind"] == "Secret"
    }
    found = dict[str, str]()
    for one in manifests:
        if one["kind"] == "Deployment" and one["metadata"]["name"] == NAME:
            for variable in one["spec"]["template"]["spec"]["containers"][0]["env"]:
                place = variable.get("valueFrom", {}).get("secretKeyRef", {})
                known = secret.get(place.get("name"), {}).get(place.get("key"))
                if value := variable.get("value") or known:
                    found[variable["name"]] = value
    return found
