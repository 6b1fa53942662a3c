"""Inline policies of IAM roles and users. Their IDs are `<role>:<policy>`.

terraform: internal/service/iam/{role_policy,user_policy}.go. `entity` is "role" or "user".
"""

import functools

from engine.aws import policy_comparison
from engine.aws.client import Aws
from engine.aws.iam import NO_PREFIX, NOT_FOUND, document_text, is_not_propagated
from engine.aws.schema import Autoname, Change, Created, Json, ResourceType, document, text


def _put(entity: str, aws: Aws, inputs: Json) -> None:
    target = {_key(entity): inputs[entity], "PolicyName": inputs["name"]}

    def put() -> Json:
        return aws.call("iam", f"put_{entity}_policy", PolicyDocument=inputs["policy"], **target)

    aws.retry(put, is_not_propagated)


def _create(entity: str, aws: Aws, inputs: Json) -> Created:
    _put(entity, aws, inputs)
    return Created(id=_id(entity, inputs))


def _update(entity: str, aws: Aws, id_: str, change: Change) -> None:
    _put(entity, aws, change.new)


def _find(entity: str, aws: Aws, inputs: Json) -> str | None:
    id_ = _id(entity, inputs)
    return id_ if _read(entity, aws, id_, {}) else None


def _read(entity: str, aws: Aws, id_: str, recorded: Json) -> Json | None:
    owner, _, name = id_.partition(":")
    response = aws.find("iam", f"get_{entity}_policy", NOT_FOUND, PolicyName=name, **{_key(entity): owner})
    return response and {entity: owner, "name": name, "policy": document_text(response["PolicyDocument"])}


def _delete(entity: str, aws: Aws, id_: str, recorded: Json) -> None:
    owner, _, name = id_.partition(":")
    aws.find("iam", f"delete_{entity}_policy", NOT_FOUND, PolicyName=name, **{_key(entity): owner})


def _id(entity: str, inputs: Json) -> str:
    return f"{inputs[entity]}:{inputs['name']}"


def _key(entity: str) -> str:
    return f"{entity.capitalize()}Name"


def _inline(entity: str, type_: str) -> ResourceType:
    return ResourceType(
        type=type_,
        props={
            entity: text(required=True, force_new=True),
            "name": text(force_new=True),
            "policy": document(policy_comparison.policy, required=True),
        },
        regional=False,
        unsupported=NO_PREFIX,
        autoname=Autoname(length=128),
        create=functools.partial(_create, entity),
        update=functools.partial(_update, entity),
        find=functools.partial(_find, entity),
        read=functools.partial(_read, entity),
        delete=functools.partial(_delete, entity),
    )


TYPES = (
    _inline("role", "aws:iam/rolePolicy:RolePolicy"),
    _inline("user", "aws:iam/userPolicy:UserPolicy"),
)
