"""`why`: the event, code and build that a revision is from."""

from argparse import Namespace
from collections.abc import Iterator
from typing import Any

from kn_lambda.client import path_of, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import named
from kn_lambda.output import Output, pairs


def why(given: Namespace, output: Output) -> None:
    """Print the origin of a revision."""
    said, _, revision = given.name.partition("@")
    with service_of(given) as service:
        name = named(said, service.settings)
        function = service.get(path_of("functions", *name))
        number = revision or function["revision"]
        if not number:
            raise CommandError(f"{'/'.join(name)} has no revision yet", Exit.UNKNOWN, f"get {'/'.join(name)}")
        found = service.get(path_of("functions", *name, "revisions", number, "provenance"))
    own: dict[str, Any] = next(
        (one for one in function["revisions"] if str(one["revision"]) == str(number)), {}
    )
    people = {key: own.get(key) for key in ("by", "approved_by", "reason", "commit")}
    output.result(found, pairs(dict(_flat("", {**people, **found}))))


def _flat(prefix: str, value: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        for key, one in value.items():
            yield from _flat(f"{prefix}.{key}" if prefix else key, one)
    elif value not in (None, "", []):
        yield prefix, value
