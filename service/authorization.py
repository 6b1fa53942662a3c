"""Who may do what: requests need the right that their door wants, events a signature or the right for them.

That right goes by what an event does, not by its name. Whoever takes events for people asks here: paths for
events, the REST API, the console, the dead letter service and AWS's Invoke.
"""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from starlette.requests import Request
from starlette.types import Scope

from automation.events.configuration import JobChanges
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
from service.doors import BROKER, Door, Port
from service.errors import AccessDenied, InvalidSignature, Unauthorized
from service.event_signatures import Signatures
from service.rate_limits import ReadRate
from service.routing import StillAdmitted
from service.sessions import COOKIE, SCHEME, Sessions, require_own_page
from service.tokens import RIGHTS, Holder, Tokens, is_bearer

CALL: Final = DEPLOY
"""The right to call a function with data of one's own, in whatever way."""

if TYPE_CHECKING:
    from service.identity import Identities


def needed(event: Event, *, again: bool = False) -> str:
    """Return the right that sending an event needs.

    `again` is for an event that the platform has kept: who sends it again chooses neither code nor data. But
    one that deploys would decide anew, and one with a plan's id might approve that plan.
    """
    if again and event.meta.dry_run:
        return READ
    if again and event.meta.plan_id:
        return APPROVE
    if isinstance(event, BuildCancel) or (isinstance(event, BuildStart) and _is_plain_retry(event)):
        return OPERATE
    return OPERATE if again and _chooses_nothing(event) else DEPLOY


def _is_plain_retry(event: BuildStart) -> bool:
    """Whether an event builds the latest build's code again, and changes nothing about it."""
    plain = BuildStart(
        meta=event.meta,
        function=event.function,
        retry=True,
        build_id=event.build_id,
        context_id=event.context_id,
        force=event.force,
        reason=event.reason,
    )
    return event == plain


def _chooses_nothing(event: Event) -> bool:
    """Whether an event leaves every function's code and limits as they are."""
    if isinstance(event, JobStart):
        return event.changes == JobChanges()
    return isinstance(event, Invocation | Notice | CustomEvent | BuildFailed)


_SENDING: Final = frozenset({DEPLOY, APPROVE})
_REPEATING: Final = _SENDING | {OPERATE}


def admitted(event: Event, sender: Sender | None, *, again: bool = False) -> Event:
    """Return the event with the sender of its token. Raises AccessDenied if that may not send it.

    `again`: the event was kept by the platform, see `needed`.
    """
    if sender is None:
        return event
    right = needed(event, again=again)
    may = {READ: True, OPERATE: sender.operates, DEPLOY: sender.deploys, APPROVE: sender.approves}[right]
    approves = sender.approves and event.meta.plan_id is not None and isinstance(event, FunctionEvent)
    if not (may or approves):
        rest = "; it may only send events with a planid" if sender.approves else ""
        if isinstance(event, BuildStart) and event.retry and sender.operates:
            rest = " when it has fields other than IDs, `reason` and `force`"
        raise AccessDenied(f"this token lacks the {right} permission, which {event.meta.type} requires{rest}")
    return replace(event, meta=replace(event.meta, sender=replace(sender, deploys=may)))


class Gate:
    """Checks tokens and signatures of messages."""

    def __init__(self, tokens: Tokens, signatures: Signatures) -> None:
        self._tokens = tokens
        self._signatures = signatures

    def admit(self, request: Request, body: bytes, right: str = "") -> None:
        """Authenticate a message, and record its sender in the request's context.

        `right` is the one that its token needs; empty: that depends on the event, see `admitted`. Raises
        Unauthorized, AccessDenied, or DependencyUnavailable when the signature keys cannot be read.
        """
        holder, context = self._holder(request.headers.get("authorization")), request.state.context
        context.reads = holder is not None
        # An unnamed token without the right to send events says nothing of who sends them.
        if holder is None or not (holder.name or holder.rights & _SENDING):
            try:
                paths, headers = _signed_paths(request.scope), request.headers.items()
                context.message_id = self._signatures.check(paths, headers, body)
                return
            except InvalidSignature:
                if holder is None:
                    raise
        if right or not holder.rights & _REPEATING:
            holder.require(right or DEPLOY)
        context.set_sender(holder.sender)

    def _holder(self, authorization: str | None) -> Holder | None:
        """Return the holder of the request's token; None without a token or without a file of tokens."""
        if not (self._tokens.are_set and is_bearer(authorization)):
            return None
        return self._tokens.check(authorization)


def _signed_paths(scope: Scope) -> tuple[str, ...]:
    """Return the paths of SIGNED_PATHS of which any has a door want signatures.

    The Broker cannot sign. So `/` wants none where Triggers deliver, unless it is named itself. Where only
    gateways reach it, it is another name of `/events`. The Broker's other door is like `/` where both share a
    port.
    """
    door = scope["door"]
    if door.wants == BROKER:
        return ("/",) if Port.HTTP in scope["ports"] else ()
    return ("/", "/events") if door.path == "/" else (door.path,)


class Guard:
    """Authenticates requests and limits their rate. `sessions` and `identities` are for browsers only."""

    def __init__(
        self,
        tokens: Tokens,
        rate: ReadRate,
        sessions: Sessions | None = None,
        identities: "Identities | None" = None,
    ) -> None:
        self._tokens = tokens
        self._rate = rate
        self._sessions = sessions
        self._identities = identities

    async def admit(self, request: Request, door: Door) -> StillAdmitted | None:
        """Check what a door wants, if that is a right. Raises Unauthorized, AccessDenied or RateLimited."""
        if door.wants not in RIGHTS:
            return None
        holder = await self._holder(request, door)
        request.state.holder = holder
        request.state.context.set_sender(holder.sender)
        self._rate.admit()
        return partial(self._holder, request, door)

    async def _holder(self, request: Request, door: Door) -> Holder:
        """Return the sender, and keep the credentials for requests that are forwarded to other programs."""
        given = request.headers.get("authorization")
        request.state.handed_on = given or ""
        if self._sessions and door.in_browsers:
            cookie = request.cookies.get(COOKIE, "")
            id_token = self._identities.token_of(given) if self._identities else ""
            # The header may also hold the password of a proxy.
            if id_token or (cookie and not is_bearer(given)):
                if door.method != "GET":
                    require_own_page(request.headers)
                holder = await self._in_browser(self._sessions, cookie, id_token, door.wants)
                if holder.identified:
                    cookie = self._sessions.for_forwarding(door.wants, holder.rights)
                request.state.handed_on = f"{SCHEME}{cookie}"
                return holder
        return self._tokens.check(given, door.wants)

    async def _in_browser(self, sessions: Sessions, cookie: str, id_token: str, right: str) -> Holder:
        """Return the user of a session. One by token goes first: its rights may exceed the ID token's."""
        try:
            return sessions.holder(cookie, right)
        except Unauthorized:
            if not (self._identities and id_token):
                raise
        holder = await self._identities.holder(id_token)
        holder.require(right)
        return holder
