"""Builds and reads the first entry of a run's journal, for the control plane and for `kn-lambda dev`."""

from typing import Any, Final

from automation.events.configuration import Durable
from automation.events.model import FunctionId

BINARY_INPUT_ERROR: Final = (
    "the input of a durable function must be JSON or text, but it is binary data; send it as a base64 string"
)
_ACCOUNT: Final = "000000000000"


def describe_function(
    function: FunctionId, name: str, revision: int, limits: Durable | None, region: str
) -> dict[str, Any]:
    """Return the entry's fields about the function. Its runtime accepts only runs whose ARN has `name`."""
    return {
        "function": [function.third_party_id, function.parser_id],
        "function_arn": f"arn:aws:lambda:{region}:{_ACCOUNT}:function:{name}:{revision}",
        "revision": revision,
        "durable": limits is not None,
        "seconds": (limits or Durable()).timeout_seconds,
        "retention_days": (limits or Durable()).retention_days,
    }


def strip_arn(name: str) -> str:
    """Return a function's name without its ARN prefix or version."""
    return name.rpartition(":function:")[2].partition(":")[0]
