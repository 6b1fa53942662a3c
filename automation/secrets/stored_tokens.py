"""API tokens that users create at run time. All replicas share one document with their hashes.

The document has one record for each token ID. Every release rejects a token whose record has an unknown
field, and preserves the entries that it cannot read. So a restriction is a field of the record, where an
earlier release cannot ignore it. The creators are in an entry of their own, so that such a release still
accepts these tokens.
"""

import asyncio
import contextlib
import datetime
import json
import math
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, Protocol, TypeVar

from automation.concurrency.requesters import PLATFORM, acting_as, requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import DependencyUnavailable, InvalidEvent, PlatformError, StackBusy
from components.naming import stages
from kn_common.system import REAL, System

CACHE_SECONDS: Final = 2.0
"""How long a replica may accept a token that another replica has revoked."""
MIN_READ_INTERVAL_SECONDS: Final = 0.25
"""Minimum time between reads, because anyone can cause one by sending an unknown token."""
MAX_TOKENS: Final = 1500
"""The largest tokens without an expiry take 690 bytes each."""
MAX_DOCUMENT_BYTES: Final = 1023 * 1024
"""A ConfigMap holds 1 MiB."""
_RESTRICTIONS: Final = ("temporary_only", "expires_at", "user_names")
"""Fields that are stored only if they are set, because earlier releases reject a token that has them."""
_MAX_WRITE_ATTEMPTS: Final = 5
_CREATORS: Final = "creators"
"""The document's entry with the creator of each token, by the token's ID."""

T = TypeVar("T")


class TokenStorage(Protocol):
    """Stores the document. Every method except `close` raises DependencyUnavailable."""

    def read(self) -> tuple[str, str]:
        """Return the document and its version. Both are empty if it does not exist."""

    def write(self, document: str, version: str) -> bool:
        """Replace the document if it is still at `version`, and return whether it was."""

    def close(self) -> None:
        """Release connections."""


@dataclass(frozen=True, kw_only=True)
class StoredToken:
    """The record of a token. The token itself is not stored."""

    id: str
    hash: str
    """See `service.auth.token_proofs.stored_hash`. In hex."""
    name: str
    issuer: str
    """Name of the stack's token that created this one, directly or through other tokens."""
    rights: list[str]
    tenant: str
    created_by: str
    created_at: str
    temporary_only: bool = False
    """Whether the token may change only temporary stages."""
    expires_at: str = ""
    """Empty if the token does not expire. It is never later than the creator's."""
    user_names: Sequence[str] = ()
    """All names of the SSO user who created the token, if one did."""
    creator: str = ""
    """The ID of the stored token that created this one, or the fingerprint of the stack's token.

    It is empty if an SSO user or an earlier release created the token.
    """

    @property
    def has_stored_creator(self) -> bool:
        """Whether another stored token created this one. No name in the stack contains a slash."""
        return "/" in self.created_by and not self.user_names

    @property
    def full_name(self) -> str:
        """The name with the issuer's, so that nobody can create a token with the name of someone else."""
        return f"{self.issuer}/{self.name}"

    def has_expired(self, now: datetime.datetime) -> bool:
        """Return whether the token has expired. An unreadable time must not affect other tokens."""
        try:
            return self.expires_at != "" and datetime.datetime.fromisoformat(self.expires_at) <= now
        except (TypeError, ValueError):
            return True

    def replaces(self, other: "StoredToken") -> bool:
        """Return whether both tokens belong to one SSO user, who could otherwise use up the limit."""
        return bool(self.user_names and other.user_names) and (self.issuer, self.tenant) == (
            other.issuer,
            other.tenant,
        )

    def to_record(self) -> dict[str, Any]:
        """Return the token's entry in the document."""
        fields = vars(self).items()
        return {
            name: value
            for name, value in fields
            if name != "creator" and (value or name not in _RESTRICTIONS)
        }


def parse_tokens(document: str) -> dict[str, StoredToken]:
    """Return the tokens of a document by ID. Raises DependencyUnavailable."""
    return _to_tokens(*_parse_document(document))


def find_descendants(tokens: Mapping[str, StoredToken], token_id: str) -> list[StoredToken]:
    """Return the tokens that a token has created, directly or through other tokens."""
    children = defaultdict[str, list[StoredToken]](list)
    for token in tokens.values():
        children[token.creator].append(token)
    descendants = children.pop(token_id, [])
    for token in descendants:  # The list grows while it is read.
        descendants += children.pop(token.id, [])
    return descendants


class StoredTokens:
    """Caches and changes the tokens. Use it from one event loop, except for `cached`."""

    def __init__(
        self, storage: TokenStorage, require_quota: Callable[[str, int], None], system: System = REAL
    ) -> None:
        """`require_quota` gets a tenant and its number of tokens, and raises if it may not have another."""
        self._require_quota = require_quota
        self._storage = storage
        self._system = system
        self._threads = BoundedExecutor(2, 16, "token requests are in progress", system)
        self._tokens: Mapping[str, StoredToken] = {}
        self._read_at = self._next_read_at = -math.inf
        self._reading: asyncio.Task[PlatformError | None] | None = None
        """The read in progress. A lock would release its waiters one per turn of the event loop."""

    @property
    def cached(self) -> Mapping[str, StoredToken]:
        """The tokens by ID, as last read. Call `load` first."""
        return self._tokens

    def now(self) -> datetime.datetime:
        """Return the time by which tokens expire."""
        return self._system.now()

    async def load(self, token_id: str) -> None:
        """Update the cache if it is old or lacks a token. Raises PlatformError, and never uses old data."""
        now = self._system.monotonic()

        def is_current() -> bool:
            return self._read_at > now or (token_id in self._tokens and now - self._read_at < CACHE_SECONDS)

        if is_current():
            if now - self._read_at > CACHE_SECONDS / 2:  # Steady requests then never wait for a read.
                self._start_reading()
            return
        if self._reading:  # It may have started before the token was created.
            await self._wait_for(self._reading)
        if not is_current():
            await self._wait_for(self._start_reading())

    async def read_all(self) -> Mapping[str, StoredToken]:
        """Return the tokens that have not expired, by ID. Raises PlatformError."""
        tokens = await self._threads.run(lambda: parse_tokens(self._storage.read()[0]), requester())
        return {key: token for key, token in tokens.items() if not token.has_expired(self.now())}

    async def add(self, token: StoredToken, *, dry_run: bool = False) -> None:
        """Store a token, and delete expired ones. Raises PlatformError, also if a limit is reached."""

        def add_record(records: dict[str, Any], creators: dict[str, str]) -> None:
            for other in _to_tokens(records, creators).values():
                if other.has_expired(self.now()) or token.replaces(other):
                    del records[other.id]
            if token.has_stored_creator and token.creator not in records:
                raise InvalidEvent(f"{token.created_by} has been revoked, so it cannot create a token")
            if tenant := stages.owner_of(token.tenant):
                others = sum(
                    stages.includes(tenant, str(record.get("tenant"))) for record in records.values()
                )
                self._require_quota(tenant, others)
            if len(records) >= MAX_TOKENS:
                raise InvalidEvent(
                    f"the limit of {MAX_TOKENS} tokens per environment is reached; revoke unused tokens"
                )
            records[token.id], creators[token.id] = token.to_record(), token.creator
            if len(_format_document(records, creators)) > MAX_DOCUMENT_BYTES:
                raise InvalidEvent("the environment's token store is full; revoke unused tokens")

        await self._update(add_record, dry_run=dry_run)

    async def remove(self, token_id: str) -> list[StoredToken]:
        """Delete a token and its descendants, and return the latter. Raises PlatformError."""

        def remove_records(records: dict[str, Any], creators: dict[str, str]) -> list[StoredToken]:
            descendants = find_descendants(_to_tokens(records, creators), token_id)
            for removed_id in (token_id, *(token.id for token in descendants)):
                records.pop(removed_id, None)
            return descendants

        descendants = await self._update(remove_records, dry_run=False)
        removed = {token_id, *(token.id for token in descendants)}
        if self._reading:  # It may still return the tokens.
            await asyncio.shield(self._reading)
        self._tokens = {key: token for key, token in self._tokens.items() if key not in removed}
        return descendants

    def close(self) -> None:
        """Release threads. The storage stays open."""
        self._threads.close()

    def _start_reading(self) -> asyncio.Task[PlatformError | None]:
        with acting_as(PLATFORM):  # All tenants wait for this read.
            self._reading = self._reading or asyncio.create_task(self._read())
        return self._reading

    async def _read(self) -> PlatformError | None:
        """Update the cache. An error is returned, because nobody may be waiting for it."""
        try:
            await asyncio.sleep(max(0.0, self._next_read_at - self._system.monotonic()))
            started_at = self._system.monotonic()
            self._next_read_at = started_at + MIN_READ_INTERVAL_SECONDS
            self._tokens, self._read_at = await self.read_all(), started_at
        except PlatformError as error:
            self._next_read_at = self._system.monotonic() + MIN_READ_INTERVAL_SECONDS
            return error
        finally:
            self._reading = None
        return None

    @staticmethod
    async def _wait_for(reading: asyncio.Task[PlatformError | None]) -> None:
        if error := await asyncio.shield(reading):
            # The sender is not authenticated yet, so only the log gets the cause.
            raise DependencyUnavailable("cannot read the stored tokens; retry shortly") from error

    async def _update(self, change: Callable[[dict[str, Any], dict[str, str]], T], *, dry_run: bool) -> T:
        def update() -> T:
            for _ in range(_MAX_WRITE_ATTEMPTS):
                document, version = self._storage.read()
                records, creators = _parse_document(document)
                result = change(records, creators)
                if dry_run or self._storage.write(_format_document(records, creators), version):
                    return result
            raise StackBusy("other requests are changing the tokens; retry shortly")

        return await self._threads.run(update, requester())


def _parse_document(document: str) -> tuple[dict[str, Any], dict[str, str]]:
    """Return the records and the creators, both by token ID."""
    try:
        records = dict(json.loads(document or "{}"))
        return records, dict(records.pop(_CREATORS, {}))
    except (ValueError, TypeError) as error:
        raise DependencyUnavailable("the stored tokens are not a valid JSON object") from error


def _format_document(records: Mapping[str, Any], creators: Mapping[str, str]) -> str:
    current = {token_id: creator for token_id, creator in creators.items() if token_id in records}
    return json.dumps({**records, _CREATORS: current}, separators=(",", ":"))


def _to_tokens(records: Mapping[str, Any], creators: Mapping[str, str]) -> dict[str, StoredToken]:
    tokens = {}
    for token_id, record in records.items():
        # An unknown field may be a restriction of a later release, so such a token is not accepted.
        with contextlib.suppress(TypeError):
            tokens[token_id] = StoredToken(**record, creator=creators.get(token_id, ""))
    return tokens
