"""Parses the stack key `functionRoles`, and resolves the IAM role of a function.

Grants name IDs, because the names of objects can collide. Unlike quotas and placement, a tenant's grant does
not extend to its stages: a preview may run code that nobody has reviewed.
"""

import functools
import json
import re
from collections.abc import Mapping
from typing import Any, Final

from components.naming import is_label_value, stages

_EXAMPLE_ARN: Final = "arn:aws:iam::123456789012:role/orders"
_ROLE_ARN: Final = re.compile(r"arn:aws[a-z-]*:iam::\d{12}:role/(?:[!-~]+/)?[\w+=,.@-]{1,64}", re.ASCII)


@functools.lru_cache(maxsize=8)
def parse(text: str) -> Mapping[str, str]:
    """Return the role ARNs by grantee. Raises ValueError with the error of each invalid grant."""
    try:
        grants = json.loads(text or "{}")
    except ValueError:
        grants = None
    if not isinstance(grants, dict):
        raise ValueError(
            "expected a JSON object that maps tenants, stages or functions to IAM roles, such as "
            f'{{"acme/orders": "{_EXAMPLE_ARN}"}}'
        )
    problems = [
        f"{name}: {problem}" for name, role in grants.items() if (problem := _find_problem(name, role))
    ]
    if problems:
        raise ValueError("; ".join(problems))
    return grants


def resolve(text: str, tenant_id: str, function: str) -> str:
    """Return the ARN of a function's role, or an empty string. Its own grant overrides its stage's."""
    grants = parse(text)
    return grants.get(f"{tenant_id}/{function}", grants.get(tenant_id, ""))


def _find_problem(grantee: str, role: Any) -> str:
    tenant_id, slash, function = grantee.partition("/")
    tenant, stage = stages.split_tenant(tenant_id)
    if stages.WILDCARD in grantee:
        return "wildcards are not allowed; name each tenant or stage, such as acme or acme..staging"
    if stage == stages.PRODUCTION:
        return f"production has the tenant's own ID; write {tenant}{slash}{function}"
    is_tenant_id = is_label_value(tenant_id) and (tenant == tenant_id or stages.is_stage(stage))
    is_function = is_label_value(function) and stages.SEPARATOR not in function
    if not is_tenant_id or (slash and not is_function):
        return "expected TENANT, TENANT..STAGE, TENANT/FUNCTION or TENANT..STAGE/FUNCTION"
    if not isinstance(role, str) or (role and not _ROLE_ARN.fullmatch(role)):
        return f'the role is {json.dumps(role)}; expected an ARN such as {_EXAMPLE_ARN}, or "" for no role'
    return ""
