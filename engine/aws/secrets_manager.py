"""Secrets Manager: secrets and the versions of their values.

terraform: internal/service/secretsmanager/{secret,secret_version}.go.
"""

import base64
from collections.abc import Mapping

from engine.aws import policy_comparison
from engine.aws.api_parameters import omit_empty, tags_from_list, tags_to_list
from engine.aws.client import Aws, ServiceError
from engine.aws.schema import (
    OUTPUT,
    Autoname,
    Change,
    Created,
    Json,
    Kind,
    Prop,
    ResourceType,
    document,
    flag,
    number,
    regional,
    strings,
    tagged,
    text,
)
from engine.provider import ProviderError

_NOT_FOUND = ("ResourceNotFoundException",)
_CURRENT = "AWSCURRENT"
_DELETED = "InvalidRequestException"
"""Error code for a secret that is scheduled for deletion."""


def _create_secret(aws: Aws, inputs: Json) -> Created:
    request = omit_empty(
        Name=inputs["name"],
        Description=inputs.get("description"),
        KmsKeyId=inputs.get("kmsKeyId"),
        Tags=tags_to_list(inputs.get("tags") or {}),
    )
    try:
        return Created(id=aws.call("secretsmanager", "create_secret", **request)["ARN"])
    except ServiceError as error:
        if error.code != _DELETED or "scheduled for deletion" not in error.message:
            raise
        raise ProviderError(
            f"the secret {inputs['name']} is scheduled for deletion and keeps its name until then: restore "
            "and import it, or choose another name; recoveryWindowInDays = 0 deletes immediately"
        ) from error


def _complete_secret(aws: Aws, id_: str, inputs: Json) -> None:
    if inputs.get("policy"):
        _put_policy(aws, id_, inputs["policy"])


def _put_policy(aws: Aws, id_: str, policy: str) -> None:
    def put() -> Json:
        return aws.call("secretsmanager", "put_resource_policy", SecretId=id_, ResourcePolicy=policy)

    aws.retry(put, _is_new_principal)


def _is_new_principal(error: ServiceError) -> bool:
    return error.code == "MalformedPolicyDocumentException"


def _find_secret(aws: Aws, inputs: Json) -> str | None:
    response = aws.find("secretsmanager", "describe_secret", _NOT_FOUND, SecretId=inputs["name"])
    return response["ARN"] if response and "DeletedDate" not in response else None


def _read_secret(aws: Aws, id_: str, recorded: Json) -> Json | None:
    response = aws.find("secretsmanager", "describe_secret", _NOT_FOUND, SecretId=id_)
    if response is None or "DeletedDate" in response:
        return None
    policy = aws.find("secretsmanager", "get_resource_policy", _NOT_FOUND, SecretId=id_) or {}
    return {
        "name": response["Name"],
        "arn": response["ARN"],
        "description": response.get("Description", ""),
        "kmsKeyId": response.get("KmsKeyId", ""),
        "policy": policy.get("ResourcePolicy", ""),
        "tags": tags_from_list(response.get("Tags", ())),
    }


def _update_secret(aws: Aws, id_: str, change: Change) -> None:
    new = change.new
    if change.touches("description", "kmsKeyId"):
        request = {"Description": new.get("description", ""), **omit_empty(KmsKeyId=new.get("kmsKeyId"))}
        aws.call("secretsmanager", "update_secret", SecretId=id_, **request)
    if change.touches("policy"):
        if new.get("policy"):
            _put_policy(aws, id_, new["policy"])
        else:
            aws.call("secretsmanager", "delete_resource_policy", SecretId=id_)


def _tag_secret(aws: Aws, id_: str, recorded: Json, added: Mapping[str, str], removed: list[str]) -> None:
    if removed:
        aws.call("secretsmanager", "untag_resource", SecretId=id_, TagKeys=removed)
    if added:
        aws.call("secretsmanager", "tag_resource", SecretId=id_, Tags=tags_to_list(added))


def _delete_secret(aws: Aws, id_: str, recorded: Json) -> None:
    window = recorded.get("recoveryWindowInDays", 30)
    options = {"RecoveryWindowInDays": window} if window else {"ForceDeleteWithoutRecovery": True}
    aws.find("secretsmanager", "delete_secret", (*_NOT_FOUND, _DELETED), SecretId=id_, **options)


def _create_version(aws: Aws, inputs: Json) -> Created:
    binary = inputs.get("secretBinary")
    value = omit_empty(SecretBinary=base64.b64decode(binary) if binary else None)
    text_value = {} if value else {"SecretString": inputs.get("secretString", "")}
    response = aws.call(
        "secretsmanager", "put_secret_value", SecretId=inputs["secretId"], **value, **text_value
    )
    return Created(id=f"{inputs['secretId']}|{response['VersionId']}")


def _read_version(aws: Aws, id_: str, recorded: Json) -> Json | None:
    secret, _, version = id_.partition("|")
    not_found = (*_NOT_FOUND, _DELETED)
    response = aws.find("secretsmanager", "get_secret_value", not_found, SecretId=secret, VersionId=version)
    if response is None or not response.get("VersionStages"):
        return None
    binary = response.get("SecretBinary")
    return {
        "secretId": secret,
        "arn": response["ARN"],
        "secretArn": response["ARN"],
        "versionId": response["VersionId"],
        "versionStages": sorted(response["VersionStages"]),
        "hasSecretStringWo": False,
        **({"secretBinary": base64.b64encode(binary).decode()} if binary else {}),
        **({"secretString": response["SecretString"]} if "SecretString" in response else {}),
    }


def _delete_version(aws: Aws, id_: str, recorded: Json) -> None:
    """Remove the version's labels, after which AWS deletes it.

    The current version is deleted with its secret.
    """
    secret, _, version = id_.partition("|")
    not_found = (*_NOT_FOUND, _DELETED)
    outputs = _read_version(aws, id_, {})
    for stage in (outputs or {}).get("versionStages", ()):
        if stage != _CURRENT:
            label = {"SecretId": secret, "VersionStage": stage, "RemoveFromVersionId": version}
            aws.find("secretsmanager", "update_secret_version_stage", not_found, **label)


SECRET = ResourceType(
    type="aws:secretsmanager/secret:Secret",
    props=tagged(
        regional(
            {
                "name": text(force_new=True),
                "description": text(),
                "kmsKeyId": text(),
                "policy": document(policy_comparison.policy, computed=True),
                "recoveryWindowInDays": number(default=30, local=True),
                "forceOverwriteReplicaSecret": flag(default=False, local=True),
                "arn": OUTPUT,
            }
        )
    ),
    unsupported={
        "namePrefix": "use name, or remove both to get a unique name",
        "replicas": "remove it: replication to other regions is not supported",
        "type": "remove it",
    },
    autoname=Autoname(length=512),
    create=_create_secret,
    complete=_complete_secret,
    find=_find_secret,
    read=_read_secret,
    update=_update_secret,
    tag=_tag_secret,
    delete=_delete_secret,
)
SECRET_VERSION = ResourceType(
    type="aws:secretsmanager/secretVersion:SecretVersion",
    props=regional(
        {
            "secretId": text(required=True, force_new=True),
            "secretString": text(force_new=True, secret=True),
            "secretBinary": text(force_new=True, secret=True),
            "arn": OUTPUT,
            "secretArn": OUTPUT,
            "versionId": OUTPUT,
            "versionStages": strings(output=True),
            "hasSecretStringWo": Prop(kind=Kind.BOOL, output=True),
        }
    ),
    unsupported={
        "secretStringWo": "use secretString, which is encrypted in the state",
        "secretStringWoVersion": "use secretString, which is encrypted in the state",
        "versionStages": "remove it: the newest version is the current one",
    },
    exclusive=(("secretString", "secretBinary"),),
    create=_create_version,
    read=_read_version,
    delete=_delete_version,
)

TYPES = (SECRET, SECRET_VERSION)
