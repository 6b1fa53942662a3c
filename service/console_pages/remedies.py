"""Decides which remedies a user gets, by the policies that their routes enforce."""

import urllib.parse
from collections.abc import Iterable
from typing import Final

from starlette.routing import compile_path

from automation.functions.conditions import Remedy
from automation.functions.remedies import opens_editor
from service.auth.holders import Holder
from service.route_policy import CONTROL_PLANE_ROUTES, TenantScope

_PAGES: Final = [
    (compile_path(policy.path)[0], policy)
    for policy in CONTROL_PLANE_ROUTES
    if policy.in_browsers and policy.method == "GET"
]


def select_remedies(holder: Holder, remedies: Iterable[Remedy], deploys: bool) -> list[Remedy]:
    """Return the remedies that a user can follow in the console. Only with `deploys` may they deploy."""
    return [remedy for remedy in remedies if _is_offered(remedy, holder, deploys)]


def _is_offered(remedy: Remedy, holder: Holder, deploys: bool) -> bool:
    if remedy.event or opens_editor(remedy.page):
        return deploys
    path = urllib.parse.urlsplit(f"/console/{remedy.page}").path
    return any(
        policy.requirement in holder.rights and not (holder.tenant and policy.scope is TenantScope.DENIED)
        for pattern, policy in _PAGES
        if pattern.match(path)
    )
