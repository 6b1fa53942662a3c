"""Checks the conditional writes of S3-compatible storage, which the control plane needs."""

from base64 import b64decode
from collections.abc import Iterator, Sequence
from typing import Final

import botocore.session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from components import naming
from components.manifests import stores
from components.manifests.service import NAME
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.inspection import require_known
from kn_common.state_storage.s3_client import S3Client
from kn_common.state_storage.s3_conditions import ConditionalWriter, ConditionsUnsupported

_SUBJECT: Final = "storage"
_TIMEOUT_SECONDS: Final = 5


def check_conditional_writes(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Check that exactly one of several concurrent conditional writes succeeds.

    The control plane runs the same test. Only storage with a custom endpoint is tested, because AWS
    guarantees this.
    """
    env = service_environment(manifests)
    if not (endpoint := env.get("S3_ENDPOINT")):
        return
    namespaces = (manifest["metadata"]["name"] for manifest in manifests if manifest["kind"] == "Namespace")
    if endpoint in map(stores.storage_url, namespaces):
        yield Finding(_SUBJECT, State.OK, "this stack runs it inside the cluster")
        return
    try:
        ConditionalWriter(create_client(env), env["S3_TMP_BUCKET"], naming.CONDITION_TESTS).verify()
    except ConditionsUnsupported as error:
        remedy = "upgrade the storage, or move the buckets; the control plane does not start on this storage"
        yield Finding(_SUBJECT, State.MISSING, str(error), remedy)
    except (ClientError, BotoCoreError) as error:
        remedy = "the control plane tests conditional writes when it starts, and stops if they do not work"
        yield Finding(_SUBJECT, State.NOTE, f"cannot test the storage from here: {error}", remedy)
    else:
        found = f"{endpoint} enforces conditional writes: exactly one concurrent writer succeeds"
        yield Finding(_SUBJECT, State.OK, found)


def create_client(env: dict[str, str]) -> S3Client:
    """Return a client for the storage in the control plane's environment. Raises UnknownValue."""
    require_known(
        "the storage's keys", env.get("STORAGE_ACCESS_KEY_ID"), env.get("STORAGE_SECRET_ACCESS_KEY")
    )
    style = "virtual" if env.get("S3_FORCE_PATH_STYLE") == "false" else "path"
    client = botocore.session.get_session().create_client(
        "s3",
        endpoint_url=env.get("S3_ENDPOINT"),
        region_name=env.get("AWS_REGION"),
        aws_access_key_id=env.get("STORAGE_ACCESS_KEY_ID"),
        aws_secret_access_key=env.get("STORAGE_SECRET_ACCESS_KEY"),
        config=Config(
            connect_timeout=_TIMEOUT_SECONDS,
            read_timeout=_TIMEOUT_SECONDS,
            retries={"total_max_attempts": 1},
            s3={"addressing_style": style},
            request_checksum_calculation="when_required",
        ),
    )
    return S3Client(client)


def service_environment(manifests: Sequence[Manifest]) -> dict[str, str]:
    """Return the control plane's environment, including values from the stack's own Secrets.

    A preview does not know generated passwords, so their Secrets have no data.
    """
    secret = {
        manifest["metadata"]["name"]: {
            key: b64decode(text).decode() for key, text in manifest.get("data", {}).items()
        }
        for manifest in manifests
        if manifest["kind"] == "Secret"
    }
    env = dict[str, str]()
    for manifest in manifests:
        if manifest["kind"] == "Deployment" and manifest["metadata"]["name"] == NAME:
            for variable in manifest["spec"]["template"]["spec"]["containers"][0]["env"]:
                reference = variable.get("valueFrom", {}).get("secretKeyRef", {})
                secret_value = secret.get(reference.get("name"), {}).get(reference.get("key"))
                if value := variable.get("value") or secret_value:
                    env[variable["name"]] = value
    return env
