"""Authenticates requests and authorizes them by route policy and event type.

A request needs the permission that its route requires. An event needs a signature or a permission, which
depends on what the event does and not on its name. Every component that accepts events from users calls this
module: the event routes, the REST API, the console, the dead-letter service and AWS's Invoke.
"""

import contextlib
import hmac
import time
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from starlette.requests import Request
from starlette.types import Scope

from automation.concurrency import requesters
from automation.errors import PlatformError
from automation.events.job_limits import JobChanges
from automation.events.model import (
    BuildCancel,
    BuildFailed,
    BuildStart,
    CustomEvent,
    Event,
    FunctionEvent,
    Invocation,
    JobStart,
    Notice,
    Sender,
)
from components.settings.token_rules import APPROVE, DEPLOY, OPERATE, READ
from kn_common.loopback import BROKER_KEY_HEADER
from service.auth.event_signatures import Signatures
from service.auth.sessions import COOKIE, SCHEME, Sessions, require_same_origin
from service.auth.tenant_scope import enforce_scope
from service.auth.tokens import RIGHTS, Holder, Tokens, is_bearer
from service.http.errors import AccessDenied, InvalidSignature, Unauthorized
from service.http.rate_limits import FairRate
from service.route_policy import BROKER_ONLY, EVENT_SENDER, Port, RoutePolicy, TenantScope
from service.routes.routing import Recheck

INVOKE_PERMISSION: Final = DEPLOY
"""The permission to invoke a function with arbitrary data, by any route."""

if TYPE_CHECKING:
    from service.auth.identity import Identities


def required_permission(event: Event, *, again: bool = False) -> str:
    """Return the permission that is required to send an event.

    `again` marks the replay of a stored event, whose sender chooses neither code nor data. A replayed
    deployment still needs the deploy permission, and an event with a plan ID might approve that plan.
    """
    if again and event.meta.dry_run:
        return READ
    if again and event.meta.plan_id:
        return APPROVE
    if isinstance(event, BuildCancel) or (isinstance(event, BuildStart) and _is_plain_retry(event)):
        return OPERATE
    return OPERATE if again and _leaves_functions_unchanged(event) else DEPLOY


def _is_plain_retry(event: BuildStart) -> bool:
    """Return whether an event only retries the latest build, without changing anything."""
    plain = BuildStart(
        meta=event.meta,
        function=event.function,
        retry=True,
        serving=event.serving,
        build_id=event.build_id,
        context_id=event.context_id,
        force=event.force,
        reason=event.reason,
    )
    return event == plain


def _leaves_functions_unchanged(event: Event) -> bool:
    """Return whether an event leaves every function's code and limits unchanged."""
    if isinstance(event, JobStart):
        return event.changes == JobChanges()
    return isinstance(event, Invocation | Notice | CustomEvent | BuildFailed)


_SEND_PERMISSIONS: Final = frozenset({DEPLOY, APPROVE})
_REPLAY_PERMISSIONS: Final = _SEND_PERMISSIONS | {OPERATE}


def authorize_event(event: Event, sender: Sender | None, *, again: bool = False) -> Event:
    """Return the event with its sender attached. Raises AccessDenied if the sender may not send it.

    `again` marks the replay of a stored event. See `required_permission`.
    """
    if sender is None:
        return event
    permission = required_permission(event, again=again)
    is_allowed = {READ: True, OPERATE: sender.operates, DEPLOY: sender.deploys, APPROVE: sender.approves}[
        permission
    ]
    approves = sender.approves and event.meta.plan_id is not None and isinstance(event, FunctionEvent)
    if not (is_allowed or approves):
        detail = "; it may only send events with a planid" if sender.approves else ""
        if isinstance(event, BuildStart) and event.retry and sender.operates:
            detail = " when it has fields other than IDs, `reason` and `force`"
        raise AccessDenied(
            f"this token lacks the {permission} permission, which {event.meta.type} requires{detail}"
        )
    return replace(event, meta=replace(event.meta, sender=replace(sender, deploys=is_allowed)))


class EventAuthenticator:
    """Checks tokens and signatures of messages."""

    def __init__(
        self, tokens: Tokens, signatures: Signatures, *, allows_anonymous: bool = False, broker_key: str = ""
    ) -> None:
        self._broker_key = broker_key.encode()
        self._allows_anonymous = allows_anonymous
        self._tokens = tokens
        self._signatures = signatures

    def admit(self, request: Request, body: bytes, permission: str = "") -> None:
        """Authenticate a message, and record its sender in the request's context.

        The token must have `permission`. If `permission` is empty, the requirement depends on the event (see
        `authorize_event`). Raises Unauthorized, AccessDenied, or DependencyUnavailable if the signature keys
        cannot be read.
        """
        self._authenticate(request, body, permission)
        enforce_scope(request)

    def _authenticate(self, request: Request, body: bytes, permission: str) -> None:
        holder, context = (
            self._authenticate_token(request.headers.get("authorization")),
            request.state.context,
        )
        context.reads = holder is not None
        # An unnamed token that has no tenant and cannot send events does not identify the sender.
        if holder is None or not (holder.name or holder.tenant or holder.rights & _SEND_PERMISSIONS):
            try:
                paths, headers = _signed_paths(request.scope), request.headers.items()
                context.message_id, context.tenant = self._signatures.check(paths, headers, body)
            except InvalidSignature:
                if holder is None:
                    raise
            else:
                allows_anonymous = self._allows_anonymous and Port.API not in request.scope["ports"]
                if context.message_id or allows_anonymous or self._is_from_broker(request):
                    return
            if holder is None:
                reason = (
                    "this address accepts no anonymous requests"
                    if self._allows_anonymous
                    else "tenants are isolated in this environment"
                )
                raise Unauthorized(
                    f"{reason}, so an event needs a token or a signature; send a token in the header "
                    "`Authorization: Bearer <token>`"
                )
        if permission or not holder.rights & _REPLAY_PERMISSIONS:
            holder.require(permission or DEPLOY)
        context.set_sender(holder.sender, holder.tenant)

    def _is_from_broker(self, request: Request) -> bool:
        return request.scope["route_policy"].requirement == BROKER_ONLY and (
            not self._broker_key
            or hmac.compare_digest(request.headers.get(BROKER_KEY_HEADER, "").encode(), self._broker_key)
        )

    def _authenticate_token(self, authorization: str | None) -> Holder | None:
        """Return the holder of the request's token, or None if there is no token or no token file."""
        if not (self._tokens.is_configured and is_bearer(authorization)):
            return None
        return self._tokens.check(authorization)


def _signed_paths(scope: Scope) -> tuple[str, ...]:
    """Return the SIGNED_PATHS entries that make this route require a signature.

    The Broker cannot sign requests. On the port where Triggers deliver, `/` therefore requires signatures
    only if `/` itself is listed. On a port that only gateways reach, `/` is an alias of `/events`. The
    Broker's other route is treated like `/` if both share a port.
    """
    policy = scope["route_policy"]
    if policy.requirement == BROKER_ONLY:
        return ("/",) if Port.HTTP in scope["ports"] else ()
    return ("/", "/events") if policy.path == "/" else (policy.path,)


class RequestAuthenticator:
    """Authenticates requests and limits their rate. `sessions` and `identities` are for browsers only."""

    def __init__(
        self,
        tokens: Tokens,
        rate: FairRate,
        sessions: Sessions | None = None,
        identities: "Identities | None" = None,
    ) -> None:
        self._tokens = tokens
        self._rate = rate
        self._sessions = sessions
        self._identities = identities
        self._forwarding = sessions or Sessions(tokens, time.time)

    async def admit(self, request: Request, policy: RoutePolicy) -> Recheck | None:
        """Check the permission that a route requires. Raises Unauthorized, AccessDenied or RateLimited."""
        if policy.requirement in (EVENT_SENDER, BROKER_ONLY):
            await self._identify_sender(request.headers.get("authorization"))
        if policy.requirement not in RIGHTS:
            return None
        holder = await self._authenticate(request, policy)
        request.state.holder = holder
        request.state.context.set_sender(holder.sender, holder.tenant)
        if policy.in_browsers or policy.scope is not TenantScope.EVENT:  # Events have limits of their own.
            await self._rate.admit_and_pace(requesters.requester())
        return partial(self._recheck, request, policy)

    async def _identify_sender(self, authorization: str | None) -> None:
        """Let a token's tenant pay for reading its event. `EventAuthenticator` admits it afterwards."""
        await self._tokens.load(authorization)
        if self._tokens.is_configured and is_bearer(authorization):
            with contextlib.suppress(PlatformError):
                requesters.act_as(requesters.of_credential(self._tokens.check(authorization).tenant))

    async def _recheck(self, request: Request, policy: RoutePolicy) -> None:
        if (await self._authenticate(request, policy)).tenant != request.state.holder.tenant:
            raise AccessDenied("the tenant of this token has changed; repeat the request")

    async def _authenticate(self, request: Request, policy: RoutePolicy) -> Holder:
        """Return the sender, and store the credentials for requests that are forwarded to other services."""
        authorization = request.headers.get("authorization")
        if self._sessions and policy.in_browsers:
            cookie = request.cookies.get(COOKIE, "")
            id_token = self._identities.extract_token(authorization) if self._identities else ""
            # The header may also contain a proxy's password.
            if id_token or (cookie and not is_bearer(authorization)):
                if policy.method != "GET":
                    require_same_origin(request.headers)
                holder = await self._authenticate_browser(
                    self._sessions, cookie, id_token, policy.requirement
                )
                request.state.handed_on = self._forward(holder, policy, f"{SCHEME}{cookie}")
                return holder
        await self._tokens.load(authorization)
        holder = self._tokens.check(authorization, policy.requirement)
        request.state.handed_on = self._forward(holder, policy, authorization or "")
        return holder

    def _forward(self, holder: Holder, policy: RoutePolicy, authorization: str) -> str:
        """Return the Authorization header for other services, which know only the token file."""
        if holder.identified or holder.stored:
            return f"{SCHEME}{self._forwarding.for_forwarding(policy.requirement, holder)}"
        return authorization

    async def _authenticate_browser(
        self, sessions: Sessions, cookie: str, id_token: str, permission: str
    ) -> Holder:
        """Return a session's user. A token session takes precedence, as it may have more permissions."""
        await sessions.load(cookie)
        try:
            return sessions.holder(cookie, permission)
        except Unauthorized:
            if not (self._identities and id_token):
                raise
        holder = await self._identities.holder(id_token)
        holder.require(permission)
        return holder
