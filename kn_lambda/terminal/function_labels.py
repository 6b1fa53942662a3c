"""Shows the full name `acme..pr-7/api` as `acme/api` with its stage, in text for people.

Messages also quote logs and errors of functions, in which `main..origin/dev` is not a function. Only the
tenant IDs that the running command has resolved or listed are therefore rewritten.
"""

import re
from collections.abc import Iterable, Sequence
from contextvars import ContextVar
from typing import Final

from components.naming import stages
from kn_lambda.terminal.hints import find_commands

_FULL_NAME: Final = re.compile(
    r"(?<![^\s(])(?P<quote>'?)(?P<tenant_id>[\w.-]+)/(?P<function>[\w-]++(?:\.[\w-]+)*+)(?P=quote)(?![/@])"
)

_tenant_ids: Final[ContextVar[frozenset[str]]] = ContextVar("tenant_ids", default=frozenset())


def remember_tenant(tenant_id: str) -> None:
    """Let the messages in the current `contextvars` context label the functions of a stage."""
    if stages.stage_of(tenant_id) and tenant_id not in _tenant_ids.get():
        _tenant_ids.set(_tenant_ids.get() | {tenant_id})


def label_functions(message: str) -> str:
    """Replace the full names in a message with labels. Suggested commands keep them, so that they work."""
    commands = list(find_commands(message))

    def label(match: re.Match[str]) -> str:
        if match["tenant_id"] not in _tenant_ids.get() or any(match.start() in span for span in commands):
            return match[0]
        tenant, stage = stages.split_tenant(match["tenant_id"])
        return stages.append_stage(f"{match['quote']}{tenant}/{match['function']}{match['quote']}", stage)

    return _FULL_NAME.sub(label, message) if stages.SEPARATOR in message else message


def add_stage_column(
    header: Sequence[str], rows: Iterable[Sequence[object]], title: str = "FUNCTION"
) -> tuple[Sequence[str], list[Sequence[object]]]:
    """Return a table with a STAGE column after its column of full names, unless all are in production."""
    index, original_rows = header.index(title), list(rows)
    names = [stages.split_name(str(row[index] or "")) for row in original_rows]
    if not any(stage for _, stage in names):
        return header, original_rows
    return (*header[: index + 1], "STAGE", *header[index + 1 :]), [
        (*row[:index], name, name and (stage or stages.PRODUCTION), *row[index + 1 :])
        for row, (name, stage) in zip(original_rows, names, strict=True)
    ]


def describe_target(tenant_id: str) -> str:
    """Return the tenant and the stage of a tenant ID in words."""
    tenant, stage = stages.split_tenant(tenant_id)
    return f"{f'tenant {tenant}' if tenant else 'no tenant'}, stage {stage or stages.PRODUCTION}"


def describe_scope(scope: str) -> str:
    """Return the tenants and the stages that a token can access in words."""
    tenant, _, stage = scope.partition(stages.SEPARATOR)
    return f"{f'tenant {tenant}' if tenant else 'all tenants'}, {f'stage {stage}' if stage else 'all stages'}"
