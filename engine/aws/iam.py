"""IAM roles, managed policies, and their attachments.

Terraform: internal/service/iam/{role,policy,role_policy_attachment}.go. IAM is eventually consistent, so
calls that refer to new resources are retried.
"""

import contextlib
import json
from collections.abc import Iterator, Mapping

from engine.aws import policy_comparison
from engine.aws.api_parameters import format_time, omit_empty, tags_from_list, tags_to_list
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
    tagged,
    text,
)
from engine.provider import ProviderError

NOT_FOUND = ("NoSuchEntity",)
_MAX_POLICY_VERSIONS = 5
"""Maximum number of versions of a managed policy (IAM quota)."""


def is_not_propagated(error: ServiceError) -> bool:
    """Return whether the error may be caused by a new resource that has not propagated yet."""
    return error.code in ("NoSuchEntity", "ConcurrentModification") or is_new_principal(error)


def is_new_principal(error: ServiceError) -> bool:
    """Return whether the error may come from a policy with a new principal."""
    return error.code == "MalformedPolicyDocument" and "rincipal" in error.message


def _create_role(aws: Aws, inputs: Json) -> Created:
    optional = omit_empty(
        Description=inputs.get("description"),
        PermissionsBoundary=inputs.get("permissionsBoundary"),
        Tags=tags_to_list(inputs.get("tags") or {}),
    )
    aws.retry(
        lambda: aws.call(
            "iam",
            "create_role",
            RoleName=inputs["name"],
            Path=inputs["path"],
            AssumeRolePolicyDocument=inputs["assumeRolePolicy"],
            MaxSessionDuration=inputs["maxSessionDuration"],
            **optional,
        ),
        is_new_principal,
    )
    return Created(id=inputs["name"])


def _find_role(aws: Aws, inputs: Json) -> str | None:
    return inputs["name"] if aws.find("iam", "get_role", NOT_FOUND, RoleName=inputs["name"]) else None


def _read_role(aws: Aws, id_: str, recorded: Json) -> Json | None:
    response = aws.find("iam", "get_role", NOT_FOUND, RoleName=id_)
    if response is None:
        return None
    role = response["Role"]
    return {
        "name": role["RoleName"],
        "path": role["Path"],
        "arn": role["Arn"],
        "uniqueId": role["RoleId"],
        "createDate": format_time(role["CreateDate"]),
        "assumeRolePolicy": document_text(role["AssumeRolePolicyDocument"]),
        "description": role.get("Description", ""),
        "maxSessionDuration": role.get("MaxSessionDuration", 3600),
        "permissionsBoundary": role.get("PermissionsBoundary", {}).get("PermissionsBoundaryArn", ""),
        "tags": tags_from_list(role.get("Tags", ())),
    }


def _update_role(aws: Aws, id_: str, change: Change) -> None:
    new = change.new
    if change.touches("assumeRolePolicy"):
        aws.retry(
            lambda: aws.call(
                "iam", "update_assume_role_policy", RoleName=id_, PolicyDocument=new["assumeRolePolicy"]
            ),
            is_new_principal,
        )
    if change.touches("description", "maxSessionDuration"):
        aws.call("iam", "update_role", RoleName=id_, Description=new.get("description", ""),
                 MaxSessionDuration=new["maxSessionDuration"])  # fmt: skip
    if change.touches("permissionsBoundary"):
        put_boundary(aws, "role", {"RoleName": id_}, new.get("permissionsBoundary"))


def put_boundary(aws: Aws, entity: str, target: Json, boundary: str | None) -> None:
    """Set or remove the permissions boundary of a role or user."""
    if boundary:
        aws.call("iam", f"put_{entity}_permissions_boundary", PermissionsBoundary=boundary, **target)
    else:
        aws.find("iam", f"delete_{entity}_permissions_boundary", NOT_FOUND, **target)


def _tag_role(aws: Aws, id_: str, recorded: Json, added: Mapping[str, str], removed: list[str]) -> None:
    retag(aws, "role", {"RoleName": id_}, added, removed)


def retag(aws: Aws, entity: str, target: Json, added: Mapping[str, str], removed: list[str]) -> None:
    """Set and remove tags of an IAM resource."""
    if removed:
        aws.call("iam", f"untag_{entity}", TagKeys=removed, **target)
    if added:
        aws.call("iam", f"tag_{entity}", Tags=tags_to_list(added), **target)


def _delete_role(aws: Aws, id_: str, recorded: Json) -> None:
    if recorded.get("forceDetachPolicies"):
        remove_policies(aws, "role", {"RoleName": id_})
    with explain_delete_conflict(f"the role {id_}", "set forceDetachPolicies to true and update the stack"):
        aws.find("iam", "delete_role", NOT_FOUND, RoleName=id_)


def remove_policies(aws: Aws, entity: str, target: Json) -> None:
    """Detach the managed policies of a role or user, and delete its inline ones."""
    try:
        attached = list(aws.pages("iam", f"list_attached_{entity}_policies", "AttachedPolicies", **target))
        inline = list(aws.pages("iam", f"list_{entity}_policies", "PolicyNames", **target))
    except ServiceError as error:
        if error.code in NOT_FOUND:
            return
        raise
    for policy in attached:
        aws.find("iam", f"detach_{entity}_policy", NOT_FOUND, PolicyArn=policy["PolicyArn"], **target)
    for name in inline:
        aws.find("iam", f"delete_{entity}_policy", NOT_FOUND, PolicyName=name, **target)


@contextlib.contextmanager
def explain_delete_conflict(subject: str, remedy: str) -> Iterator[None]:
    """Explain why something cannot be deleted while it is in use."""
    try:
        yield
    except ServiceError as error:
        if error.code != "DeleteConflict":
            raise
        raise ProviderError(
            f"{subject} is in use outside of this stack ({error.message}): remove that use first, or {remedy}"
        ) from error


def _create_policy(aws: Aws, inputs: Json) -> Created:
    optional = omit_empty(Description=inputs.get("description"), Tags=tags_to_list(inputs.get("tags") or {}))
    required = {"PolicyName": inputs["name"], "Path": inputs["path"], "PolicyDocument": inputs["policy"]}
    response = aws.call("iam", "create_policy", **required, **optional)
    return Created(id=response["Policy"]["Arn"])


def _find_policy(aws: Aws, inputs: Json) -> str | None:
    name, path = inputs["name"], inputs["path"]
    policies = aws.pages("iam", "list_policies", "Policies", Scope="Local", PathPrefix=path)
    return next(
        (item["Arn"] for item in policies if item["PolicyName"] == name and item["Path"] == path), None
    )


def _read_policy(aws: Aws, id_: str, recorded: Json) -> Json | None:
    response = aws.find("iam", "get_policy", NOT_FOUND, PolicyArn=id_)
    if response is None:
        return None
    policy = response["Policy"]
    version = aws.find(
        "iam", "get_policy_version", NOT_FOUND, PolicyArn=id_, VersionId=policy["DefaultVersionId"]
    )
    return version and {
        "name": policy["PolicyName"],
        "path": policy["Path"],
        "arn": policy["Arn"],
        "policyId": policy["PolicyId"],
        "attachmentCount": policy.get("AttachmentCount", 0),
        "description": policy.get("Description", ""),
        "policy": document_text(version["PolicyVersion"]["Document"]),
        "tags": tags_from_list(policy.get("Tags", ())),
    }


def _update_policy(aws: Aws, id_: str, change: Change) -> None:
    if not change.touches("policy"):
        return
    versions = _list_non_default_versions(aws, id_)
    if len(versions) + 1 >= _MAX_POLICY_VERSIONS:
        aws.find("iam", "delete_policy_version", NOT_FOUND, PolicyArn=id_, VersionId=versions[0])
    aws.call(
        "iam", "create_policy_version", PolicyArn=id_, PolicyDocument=change.new["policy"], SetAsDefault=True
    )


def _list_non_default_versions(aws: Aws, arn: str) -> list[str]:
    """Return the ids of all versions except the default one, oldest first."""
    versions = [item for item in aws.pages("iam", "list_policy_versions", "Versions", PolicyArn=arn)
             if not item["IsDefaultVersion"]]  # fmt: skip
    return [item["VersionId"] for item in sorted(versions, key=lambda item: item["CreateDate"])]


def _tag_policy(aws: Aws, id_: str, recorded: Json, added: Mapping[str, str], removed: list[str]) -> None:
    retag(aws, "policy", {"PolicyArn": id_}, added, removed)


def _delete_policy(aws: Aws, id_: str, recorded: Json) -> None:
    if aws.find("iam", "get_policy", NOT_FOUND, PolicyArn=id_) is None:
        return
    with explain_delete_conflict(f"the policy {id_}", "detach the policy"):
        for version in _list_non_default_versions(aws, id_):
            aws.find("iam", "delete_policy_version", NOT_FOUND, PolicyArn=id_, VersionId=version)
        aws.find("iam", "delete_policy", NOT_FOUND, PolicyArn=id_)


def _attach(aws: Aws, inputs: Json) -> Created:
    role, arn = inputs["role"], inputs["policyArn"]
    aws.retry(lambda: aws.call("iam", "attach_role_policy", RoleName=role, PolicyArn=arn), is_not_propagated)
    return Created(id=f"{role}/{arn}")


def _find_attachment(aws: Aws, inputs: Json) -> str | None:
    id_ = f"{inputs['role']}/{inputs['policyArn']}"
    return id_ if _read_attachment(aws, id_, inputs) else None


def _read_attachment(aws: Aws, id_: str, recorded: Json) -> Json | None:
    role, arn = _role_and_policy(id_, recorded)
    try:
        policies = list(aws.pages("iam", "list_attached_role_policies", "AttachedPolicies", RoleName=role))
    except ServiceError as error:
        if error.code in NOT_FOUND:
            return None
        raise
    return {"role": role, "policyArn": arn} if any(item["PolicyArn"] == arn for item in policies) else None


def _detach(aws: Aws, id_: str, recorded: Json) -> None:
    role, arn = _role_and_policy(id_, recorded)
    aws.find("iam", "detach_role_policy", NOT_FOUND, RoleName=role, PolicyArn=arn)


def _role_and_policy(id_: str, recorded: Json) -> tuple[str, str]:
    """Return the recorded role and policy, or those of an id `<role>/<policy ARN>`."""
    if recorded.get("role") and recorded.get("policyArn"):
        return recorded["role"], recorded["policyArn"]
    role, _, arn = id_.partition("/")
    if not arn:
        raise ProviderError(f"{id_!r} is not a valid attachment ID: expected <role name>/<policy ARN>")
    return role, arn


def document_text(document: object) -> str:
    """Return a policy from IAM's response as text. botocore may have decoded it."""
    return document if isinstance(document, str) else json.dumps(document, separators=(",", ":"))


NO_PREFIX = {"namePrefix": "use name, or remove both to get a unique name"}

ROLE = ResourceType(
    type="aws:iam/role:Role",
    props=tagged(
        {
            "name": text(force_new=True),
            "path": text(default="/", force_new=True),
            "assumeRolePolicy": document(policy_comparison.policy, required=True),
            "description": text(),
            "forceDetachPolicies": flag(default=False, local=True),
            "maxSessionDuration": number(default=3600),
            "permissionsBoundary": text(),
            "arn": OUTPUT,
            "createDate": OUTPUT,
            "uniqueId": OUTPUT,
        }
    ),
    regional=False,
    unsupported={
        **NO_PREFIX,
        "inlinePolicies": "use aws:iam/rolePolicy:RolePolicy",
        "managedPolicyArns": "use aws:iam/rolePolicyAttachment:RolePolicyAttachment",
    },
    autoname=Autoname(length=64),
    create=_create_role,
    find=_find_role,
    read=_read_role,
    update=_update_role,
    tag=_tag_role,
    delete=_delete_role,
)
POLICY = ResourceType(
    type="aws:iam/policy:Policy",
    props=tagged(
        {
            "name": text(force_new=True),
            "path": text(default="/", force_new=True),
            "description": text(force_new=True),
            "policy": document(policy_comparison.policy, required=True),
            "arn": OUTPUT,
            "policyId": OUTPUT,
            "attachmentCount": Prop(kind=Kind.INT, output=True),
        }
    ),
    regional=False,
    unsupported={**NO_PREFIX, "delayAfterPolicyCreationInMs": "remove it"},
    autoname=Autoname(length=128),
    create=_create_policy,
    find=_find_policy,
    read=_read_policy,
    update=_update_policy,
    tag=_tag_policy,
    delete=_delete_policy,
)
ATTACHMENT = ResourceType(
    type="aws:iam/rolePolicyAttachment:RolePolicyAttachment",
    props={
        "role": text(required=True, force_new=True),
        "policyArn": text(required=True, force_new=True),
    },
    regional=False,
    create=_attach,
    find=_find_attachment,
    read=_read_attachment,
    delete=_detach,
    leaf=True,
)

TYPES = (ROLE, POLICY, ATTACHMENT)
