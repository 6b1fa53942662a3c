"""SQS queues. terraform: internal/service/sqs/queue.go."""

from collections.abc import Mapping

from engine.aws import policy_comparison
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
    tagged,
    text,
)
from engine.provider import ProviderError

_NOT_FOUND = ("QueueDoesNotExist", "NonExistentQueue")
_FIFO = ".fifo"
_REUSE_SECONDS = 70.0
"""Seconds to wait for the name of a deleted queue. It is free after 60 s (CreateQueue, API reference)."""
_VISIBLE_SECONDS = 60.0

_ATTRIBUTES: dict[str, Prop] = {
    "contentBasedDeduplication": flag(default=False, api="ContentBasedDeduplication"),
    "deduplicationScope": text(computed=True, choices=("messageGroup", "queue"), api="DeduplicationScope"),
    "delaySeconds": number(default=0, api="DelaySeconds"),
    "fifoQueue": flag(default=False, force_new=True, api="FifoQueue"),
    "fifoThroughputLimit": text(
        computed=True, choices=("perQueue", "perMessageGroupId"), api="FifoThroughputLimit"
    ),
    "kmsDataKeyReusePeriodSeconds": number(computed=True, api="KmsDataKeyReusePeriodSeconds"),
    "kmsMasterKeyId": text(api="KmsMasterKeyId"),
    "maxMessageSize": number(computed=True, api="MaximumMessageSize"),
    "messageRetentionSeconds": number(default=345600, api="MessageRetentionPeriod"),
    "policy": document(policy_comparison.policy, computed=True, api="Policy"),
    "receiveWaitTimeSeconds": number(default=0, api="ReceiveMessageWaitTimeSeconds"),
    "redriveAllowPolicy": document(policy_comparison.plain, computed=True, api="RedriveAllowPolicy"),
    "redrivePolicy": document(policy_comparison.plain, api="RedrivePolicy"),
    "sqsManagedSseEnabled": flag(computed=True, api="SqsManagedSseEnabled"),
    "visibilityTimeoutSeconds": number(default=30, api="VisibilityTimeout"),
}


def _create(aws: Aws, inputs: Json) -> Created:
    attributes = {name: value for name, value in _to_attributes(inputs).items() if value != ""}
    request = {"QueueName": inputs["name"], "Attributes": attributes, "tags": inputs.get("tags") or {}}
    if _find(aws, inputs):
        # CreateQueue would succeed for an existing queue with the same attributes.
        raise ProviderError(f"the queue {inputs['name']} already exists; import it, or choose another name")
    response = aws.retry(lambda: aws.call("sqs", "create_queue", **request), _is_just_deleted, _REUSE_SECONDS)
    return Created(id=response["QueueUrl"])


def _complete(aws: Aws, id_: str, inputs: Json) -> None:
    aws.wait(lambda: _attributes(aws, id_), _VISIBLE_SECONDS)


def _find(aws: Aws, inputs: Json) -> str | None:
    response = aws.find("sqs", "get_queue_url", _NOT_FOUND, QueueName=inputs["name"])
    return str(response["QueueUrl"]) if response else None


def _attributes(aws: Aws, url: str) -> Json | None:
    response = aws.find("sqs", "get_queue_attributes", _NOT_FOUND, QueueUrl=url, AttributeNames=["All"])
    return response and response.get("Attributes", {})


def _read(aws: Aws, id_: str, recorded: Json) -> Json | None:
    attributes = _attributes(aws, id_)
    if attributes is None:
        return None
    tags = aws.find("sqs", "list_queue_tags", _NOT_FOUND, QueueUrl=id_) or {}
    return {
        "fifoQueue": False,
        "contentBasedDeduplication": False,
        **{
            name: _from_attribute(prop, attributes[prop.api])
            for name, prop in _ATTRIBUTES.items()
            if prop.api in attributes
        },
        "name": attributes["QueueArn"].rpartition(":")[2],
        "arn": attributes["QueueArn"],
        "url": id_,
        "tags": dict(sorted(tags.get("Tags", {}).items())),
    }


def _update(aws: Aws, id_: str, change: Change) -> None:
    desired = _to_attributes(change.new)
    changed = {_ATTRIBUTES[name].api for name in change.names if name in _ATTRIBUTES}
    # Removed properties are set to an empty string, which removes a policy or key.
    attributes = {api: desired.get(api, "") for api in sorted(changed)}
    aws.call("sqs", "set_queue_attributes", QueueUrl=id_, Attributes=attributes)


def _tag(aws: Aws, id_: str, recorded: Json, added: Mapping[str, str], removed: list[str]) -> None:
    if removed:
        aws.call("sqs", "untag_queue", QueueUrl=id_, TagKeys=removed)
    if added:
        aws.call("sqs", "tag_queue", QueueUrl=id_, Tags=dict(added))


def _delete(aws: Aws, id_: str, recorded: Json) -> None:
    aws.find("sqs", "delete_queue", _NOT_FOUND, QueueUrl=id_)


def _is_just_deleted(error: ServiceError) -> bool:
    return error.code == "QueueDeletedRecently"


def _to_attributes(inputs: Json) -> dict[str, str]:
    """Return attributes as strings. Standard queues get none of the FIFO attributes."""
    attributes = {
        prop.api: str(inputs[name]).lower() if prop.kind is Kind.BOOL else str(inputs[name])
        for name, prop in _ATTRIBUTES.items()
        if inputs.get(name) is not None
    }
    if not inputs.get("fifoQueue"):
        for api in ("FifoQueue", "ContentBasedDeduplication"):
            attributes.pop(api, None)
    return attributes


def _from_attribute(prop: Prop, value: str) -> str | int | bool:
    if prop.kind is Kind.BOOL:
        return value == "true"
    return int(value) if prop.kind is Kind.INT else value


def _name(name: str, inputs: Json) -> str:
    return name + _FIFO if inputs.get("fifoQueue") and not name.endswith(_FIFO) else name


QUEUE = ResourceType(
    type="aws:sqs/queue:Queue",
    props=tagged(regional({"name": text(force_new=True), **_ATTRIBUTES, "arn": OUTPUT, "url": OUTPUT})),
    unsupported={"namePrefix": "use name, or remove both to get a unique name"},
    autoname=Autoname(length=80, form=_name),
    create=_create,
    complete=_complete,
    find=_find,
    read=_read,
    update=_update,
    tag=_tag,
    delete=_delete,
)

TYPES = (QUEUE,)
