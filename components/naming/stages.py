"""Names the stages of a tenant, such as `staging` or `pr-12`.

A stage has a tenant ID of its own, `{tenant}..{stage}`. Everything that separates tenants therefore also
separates stages: events, Secrets, addresses and storage keys. No tenant's name contains two dots in a row, so
a stage cannot be mistaken for another tenant. Production is the default stage, and has the plain ID.

Quotas, placement, approval rules and credentials belong to the tenant. They apply to all of its stages.

Limits and fair shares are therefore keyed by `FunctionId.owner`, or each new stage would add to them.
"""

import re
from typing import Final

SEPARATOR: Final = ".."
PRODUCTION: Final = "production"
"""The name of the default stage. It never appears in an ID."""
MAX_STAGE_LENGTH: Final = 30
STAGE_ALLOWED: Final = f"1 to {MAX_STAGE_LENGTH} lower-case letters, digits and inner hyphens"
VARIABLE: Final = "KN_LAMBDA_STAGE"
"""The variable with the stage of a function. Production does not set it."""
WILDCARD: Final = "*"
"""Ends a scope that includes all stages with a prefix, such as `acme..pr-*`."""
MAX_TTL_SECONDS: Final = 90 * 24 * 3600
"""The longest time to live of a temporary stage."""

_STAGE: Final = re.compile(rf"[a-z0-9](?:[a-z0-9-]{{0,{MAX_STAGE_LENGTH - 2}}}[a-z0-9])?")


def is_stage(name: str) -> bool:
    """Return whether a string is a valid stage name."""
    return _STAGE.fullmatch(name) is not None


def join_tenant(tenant: str, stage: str) -> str:
    """Return the tenant ID of a stage. An empty stage means production."""
    return tenant if stage in ("", PRODUCTION) else f"{tenant}{SEPARATOR}{stage}"


def split_tenant(tenant_id: str) -> tuple[str, str]:
    """Return the tenant and the stage of an ID. The stage of production is empty."""
    tenant, _, stage = tenant_id.partition(SEPARATOR)
    return tenant, stage


def owner_of(tenant_id: str) -> str:
    """Return the tenant of an ID, without its stage."""
    return split_tenant(tenant_id)[0]


def stage_of(tenant_id: str) -> str:
    """Return the stage of an ID, or an empty string for production."""
    return split_tenant(tenant_id)[1]


def split_name(full_name: str) -> tuple[str, str]:
    """Return a full name such as `acme..pr-7/api` as `acme/api` and its stage."""
    tenant_id, slash, function = full_name.partition("/")
    tenant, stage = split_tenant(tenant_id)
    return tenant + slash + function, stage


def append_stage(text: str, stage: str) -> str:
    """Return a text with a note on its stage, unless that is production."""
    return f"{text} (stage {stage})" if stage else text


def format_name(full_name: str) -> str:
    """Return a function's full name or a tenant ID for people, such as `acme/api (stage pr-7)`."""
    return append_stage(*split_name(full_name))


def exact_scope(tenant_id: str) -> str:
    """Return the scope of a list that includes one stage. The ID of production would include all stages."""
    tenant, stage = split_tenant(tenant_id)
    return f"{tenant}{SEPARATOR}{stage or PRODUCTION}"


def includes(scope: str, tenant_id: str) -> bool:
    """Return whether the scope of a credential or of a list includes a tenant ID, or a narrower scope.

    An empty scope includes everything, `acme` includes all of its stages, `acme..staging` only that stage,
    and `acme..pr-*` the stages with that prefix.
    """
    if scope.endswith(WILDCARD):
        return tenant_id.startswith(scope.removesuffix(WILDCARD))
    return scope in ("", tenant_id, owner_of(tenant_id)) or scope == exact_scope(tenant_id)
