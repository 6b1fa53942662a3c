"""API tokens that users create at run time. All replicas share one document with their hashes."""

import asyncio
import contextlib
import json
import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final, Protocol

from automation.errors import DependencyUnavailable, InvalidEvent, StackBusy
from automation.requesters import requester
from automation.threads import BoundedExecutor
from components import stages
from kn_common.state_storage.system import REAL, System

CACHE_SECONDS: Final = 2.0
"""How long a replica may accept a token that another replica has revoked."""
MIN_READ_INTERVAL_SECONDS: Final = 0.25
"""Minimum time between reads, because anyone can cause one by sending an unknown token."""
MAX_TOKENS: Final = 1500
"""The largest tokens take 600 bytes each, and a ConfigMap holds 1 MiB."""
_MAX_WRITE_ATTEMPTS: Final = 5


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
    """See `service.token_proofs.stored_hash`. In hex."""
    name: str
    issuer: str
    """Name of the stack's token that created this one, directly or through other tokens."""
    rights: list[str]
    tenant: str
    created_by: str
    created_at: str

    @property
    def full_name(self) -> str:
        """The name with the issuer's, so that nobody can create a token with the name of someone else."""
        return f"{self.issuer}/{self.name}"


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
        self._read_at = self._failed_at = -math.inf
        self._reading = asyncio.Lock()

    @property
    def cached(self) -> Mapping[str, StoredToken]:
        """The tokens by ID, as last read. Call `load` first."""
        return self._tokens

    async def load(self, token_id: str) -> None:
        """Update the cache if it is old or lacks a token. Raises PlatformError, and never uses old data."""
        now = self._system.monotonic()
        if token_id in self._tokens and now - self._read_at < CACHE_SECONDS:
            return
        async with self._reading:
            if self._read_at > now:  # Another request has read them since.
                return
            if self._failed_at > now:
                raise DependencyUnavailable("cannot read the stored tokens; retry shortly")
            next_read_at = max(self._read_at, self._failed_at) + MIN_READ_INTERVAL_SECONDS
            await asyncio.sleep(max(0.0, next_read_at - self._system.monotonic()))
            started_at = self._system.monotonic()
            try:
                self._tokens, self._read_at = await self.read_all(), started_at
            except DependencyUnavailable as error:
                self._failed_at = self._system.monotonic()
                # The sender is not authenticated yet, so only the log gets the cause.
                raise DependencyUnavailable("cannot read the stored tokens; retry shortly") from error

    async def read_all(self) -> Mapping[str, StoredToken]:
        """Return the current tokens by ID. Raises PlatformError."""
        records, _ = await self._threads.run(self._read_records, requester())
        tokens = {}
        for token_id, record in records.items():
            # An unknown field may be a restriction of a later release, so such a token is not accepted.
            with contextlib.suppress(TypeError):
                tokens[token_id] = StoredToken(**record)
        return tokens

    async def add(self, token: StoredToken, *, dry_run: bool = False) -> None:
        """Store a token. Raises InvalidEvent if a limit is reached, or another PlatformError."""

        def add_record(records: dict[str, Any]) -> None:
            if tenant := stages.owner_of(token.tenant):
                others = sum(
                    stages.includes(tenant, str(record.get("tenant"))) for record in records.values()
                )
                self._require_quota(tenant, others)
            if len(records) >= MAX_TOKENS:
                raise InvalidEvent(
                    f"the limit of {MAX_TOKENS} tokens per environment is reached; revoke unused tokens"
                )
            records[token.id] = vars(token)

        await self._update(add_record, dry_run=dry_run)

    async def remove(self, token_id: str) -> None:
        """Delete a token, if it exists. Raises PlatformError."""
        await self._update(lambda records: records.pop(token_id, None), dry_run=False)
        async with self._reading:  # A read in progress may still return the token.
            self._tokens = {key: token for key, token in self._tokens.items() if key != token_id}

    def close(self) -> None:
        """Release threads. The storage stays open."""
        self._threads.close()

    async def _update(self, change: Callable[[dict[str, Any]], object], *, dry_run: bool) -> None:
        def update() -> None:
            for _ in range(_MAX_WRITE_ATTEMPTS):
                records, version = self._read_records()
                change(records)
                if dry_run or self._storage.write(json.dumps(records, separators=(",", ":")), version):
                    return
            raise StackBusy("other requests are changing the tokens; retry shortly")

        await self._threads.run(update, requester())

    def _read_records(self) -> tuple[dict[str, Any], str]:
        document, version = self._storage.read()
        try:
            return dict(json.loads(document or "{}")), version
        except (ValueError, TypeError) as error:
            raise DependencyUnavailable("the stored tokens are not a valid JSON object") from error
