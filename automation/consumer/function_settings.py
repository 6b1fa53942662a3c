"""Asks the control plane how to deliver a function's events, and caches the response."""

import asyncio
import json
from collections import OrderedDict
from http import HTTPStatus
from typing import Final, NamedTuple

from automation.consumer.http_client import HttpClient
from components.manifests.trigger import MAX_PARALLELISM
from kn_common.system import REAL, System

MAX_AGE_SECONDS: Final = 15.0
"""Older settings are still used, while the current ones are read."""
_UNKNOWN_MAX_AGE_SECONDS: Final = 1.0
"""Applies if the settings could not be read. The function may be deployed at any moment."""
_MAX_STALE_SECONDS: Final = 40.0
"""After this idle time, an event waits for the current settings. A suspension applies within a minute."""
_TIMEOUT_SECONDS: Final = 2.0
_MAX_FUNCTIONS: Final = 50_000


class FunctionSettings(NamedTuple):
    """A function's delivery settings. The defaults apply while they are unknown."""

    concurrency: int = MAX_PARALLELISM
    """Maximum number of concurrent deliveries, in all replicas together."""
    durable: bool = False
    """Whether the events go to the control plane, which starts a run."""
    has_default_name: bool | None = None
    """Whether it has its default name, which may otherwise be another function's. None if unknown."""
    has_record: bool | None = None
    """Whether the control plane knows the function. It does not know those that a Pulumi program owns."""
    attempts: int = 0
    """`spec.retries.attempts`, or 0 if it is not set."""
    deleted_at: float = 0.0
    """The Unix time at which this replica noticed that a function of this name was deleted."""
    waits_for_capacity: bool = False
    """Whether the cluster has no room for an instance that the function needs."""
    revision: int = 0
    """The number of its newest revision that has started, or 0 if that is unknown."""
    knative_revision: str = ""
    """The name of that revision in Knative, or empty if it is unknown."""
    ordered: bool = False
    """`spec.ordered`. With `durable`, the function is paused."""
    is_outdated: bool = False
    """Whether the last attempt to read them has failed."""


class FunctionSettingsCache:
    """Deliveries continue with the last known settings while the control plane is unavailable.

    Wrong settings lose no event: a durable function's wrapper forwards its events to the control plane,
    Knative enforces `containerConcurrency`, and a delivery to a missing name is retried. Use it from one
    event loop only.
    """

    def __init__(self, http: HttpClient, system: System = REAL) -> None:
        self._system = system
        self._http = http
        self._entries: OrderedDict[str, tuple[FunctionSettings, float]] = OrderedDict()
        """Settings and their expiry time, by URL."""
        self._reads: dict[str, asyncio.Task[FunctionSettings]] = {}

    async def get(self, url: str) -> FunctionSettings:
        """Return the settings at a URL."""
        settings, expires_at = self._entries.get(url) or (None, 0.0)
        age = self._system.monotonic() - expires_at
        if settings is not None and age < 0:
            return settings
        read = self._start_read(url)
        return settings if settings is not None and age < _MAX_STALE_SECONDS else await asyncio.shield(read)

    async def refresh(self, url: str) -> FunctionSettings:
        """Read the settings at a URL now."""
        return await asyncio.shield(self._start_read(url))

    async def confirm(self, url: str) -> FunctionSettings | None:
        """Like `refresh`, but return None instead of the last known settings."""
        settings = await self.refresh(url)
        return None if settings.is_outdated else settings

    def expire(self, url: str) -> None:
        """Expire a durable function's settings after a failed delivery, which may mean they changed."""
        if (entry := self._entries.get(url)) and entry[0].durable:
            self._entries[url] = entry[0], self._system.monotonic() - _MAX_STALE_SECONDS

    def _start_read(self, url: str) -> asyncio.Task[FunctionSettings]:
        return self._reads.get(url) or self._reads.setdefault(url, asyncio.create_task(self._read(url)))

    async def _read(self, url: str) -> FunctionSettings:
        try:
            response = await self._http.request("GET", url, {}, b"", _TIMEOUT_SECONDS)
        finally:
            del self._reads[url]
        settings, _ = self._entries.pop(url, (FunctionSettings(), 0.0))
        try:
            fields = json.loads(response.body) if response.is_success else {}
            settings = settings._replace(
                concurrency=max(1, int(fields["concurrency"])),
                durable=bool(fields["durable"]),
                has_default_name="renamed_to" not in fields,
                has_record=True,
                attempts=int(fields.get("attempts", 0)),
                waits_for_capacity="waits_for_capacity" in fields,
                revision=int(fields.get("revision", settings.revision)),
                knative_revision=str(fields.get("knative_revision", "")),
                ordered="ordered" in fields,
                is_outdated=False,
            )
            max_age = MAX_AGE_SECONDS
        except (ValueError, TypeError, KeyError):
            max_age = _UNKNOWN_MAX_AGE_SECONDS
            settings = settings._replace(is_outdated=response.status != HTTPStatus.NOT_FOUND)
            if response.status == HTTPStatus.NOT_FOUND:
                settings = settings._replace(
                    has_default_name=bool(settings.has_default_name),
                    has_record=False,
                    waits_for_capacity=False,
                    ordered=False,
                    deleted_at=self._system.time() if settings.has_record else settings.deleted_at,
                )
            elif settings.has_record is False:
                settings = settings._replace(has_record=None)
        self._entries[url] = settings, self._system.monotonic() + max_age
        if len(self._entries) > _MAX_FUNCTIONS:
            self._entries.popitem(last=False)
        return settings
