"""The endpoint to which functions' runtimes send invocation records.

A function's code can send requests to it too. That affects only the function's own records, because the
function is taken from the sending pod. Each pod and each tenant has a rate limit, so neither can use up the
time of a replica.
"""

import time
from collections import OrderedDict
from dataclasses import dataclass, field
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.concurrency.requesters import act_as
from automation.errors import Saturated
from automation.events.field_readers import format_value
from automation.events.model import FunctionId
from automation.metering.meter import UsageMeter
from automation.periodic.periodic_tasks import PeriodicTasks
from automation.runs import batches
from automation.runs.pods import Peer, Pod
from automation.runs.receiver import RecordReceiver
from automation.settings import AutomationSettings
from components.manifests import invocation_records
from service.dependencies import ServiceDependencies
from service.http.client_address import client_address, mesh_service_account
from service.http.errors import AccessDenied
from service.http.rate_limits import Bucket, Rate, touch
from service.routes.routing import Endpoint

POD_HEADER: Final = "knative-lambda-pod"
"""Request header with the sender's pod name. A web page cannot make a browser send it."""
INTERVAL_HEADER: Final = "knative-lambda-interval"
"""Response header with the seconds until the next batch. A failed invocation does not wait for that."""
SHORT_INTERVAL_SECONDS, LONG_INTERVAL_SECONDS = 1, 5

POD_RATE: Final = Rate(512 * 1024, 8 * 1024 * 1024)
TENANT_RATE: Final = Rate(2 * 1024 * 1024, 32 * 1024 * 1024)
"""Bytes per second and burst, on each replica."""
REQUEST_BYTES: Final = 8 * 1024
_FAILURE_BYTES: Final = 2 * 1024
_MIN_RECORD_BYTES: Final = 128
"""What a request, a failure and a short record count as, because their size understates their cost."""

_SHORT_INTERVAL_RATE: Final = Rate(0.1, 10)
"""How often a pod with small batches gets the short interval."""
_BUSY_RATE: Final = 100
"""Invocations per second from which a runtime's buffer could overflow in the long interval."""
_UNKNOWN_PEER_RATE: Final = Rate(5, 50)
_POD_CACHE_SECONDS: Final = 60.0


@dataclass
class _Sender:
    """A pod that has sent batches to this replica."""

    pod: Pod
    function: FunctionId
    expires_at: float = 0.0
    last_batch: str | None = None
    interval: int = SHORT_INTERVAL_SECONDS
    usage: Bucket = field(default_factory=Bucket)
    short_intervals: Bucket = field(default_factory=Bucket)


class RecordEndpoint:
    """Identifies the sending pod, enforces the limits, and counts invocations."""

    def __init__(
        self,
        service: ServiceDependencies,
        *,
        records: RecordReceiver,
        meter: UsageMeter | None,
        periodic_tasks: PeriodicTasks,
        settings: AutomationSettings,
    ) -> None:
        self._service = service
        self._records = records
        self._meter = meter
        self._periodic_tasks = periodic_tasks
        self._settings = settings
        self._senders = OrderedDict[Peer, _Sender]()
        self._tenants = OrderedDict[str, Bucket]()
        self._unknown_peers = OrderedDict[tuple[str, str], Bucket]()

    def endpoints(self) -> list[Endpoint]:
        """Return the endpoints."""
        return [Endpoint("POST", invocation_records.PATH, self._receive)]

    async def _receive(self, request: Request) -> Response:
        request.scope["minor"] = True
        sender = await self._identify(request)
        act_as(sender.function.owner)
        tenant = touch(self._tenants, sender.function.owner, Bucket())
        now = time.monotonic()
        if sender.usage.wait(POD_RATE, now) or tenant.wait(TENANT_RATE, now):
            raise Saturated(
                f"{sender.function} exceeds the rate limit for invocation records: "
                f"{POD_RATE.per_second:.0f} bytes per second for a pod, and {TENANT_RATE.per_second:.0f} "
                "for a tenant; retry later"
            )

        def charge(size: int) -> None:
            sender.usage.level += size
            tenant.level += size

        # Charged in advance, so that requests with unfinished bodies cannot exceed the limits together.
        length = request.headers.get("content-length", "")
        declared = min(int(length[:12]), batches.MAX_BYTES) if length.isdecimal() else batches.MAX_BYTES
        charge(REQUEST_BYTES + declared)
        body = await self._service.read(request, limit_bytes=batches.MAX_BYTES)
        charge(max(0, len(body) - declared, _MIN_RECORD_BYTES * body.count(b"\n") - declared))
        batch = batches.parse_batch(body)
        charge(_FAILURE_BYTES * len(batch.failed))
        if batch.id != sender.last_batch:
            await self._accept(sender, batch)
        sender.interval = _next_interval(sender, tenant, batch, now)
        return Response(
            status_code=204,
            headers={INTERVAL_HEADER: str(sender.interval), **self._service.health.connection_headers},
        )

    async def _accept(self, sender: _Sender, batch: batches.Batch) -> None:
        metrics = self._service.metrics
        self._periodic_tasks.start()
        sender.last_batch = batch.id  # a runtime resends a batch if the response takes too long
        try:
            dropped = await self._records.receive(sender.pod, sender.function, batch)
        except BaseException:
            sender.last_batch = None
            raise
        metrics.count_invocations(batch.invocations)
        if self._meter:
            self._meter.count_invocations(sender.function, batch.invocations)
        metrics.count_dropped_records(runtime=batch.dropped, control_plane=dropped)
        if batch.start_events:
            metrics.count_start_events(batch.start_events)

    async def _identify(self, request: Request) -> _Sender:
        """Return the sender of a request. Raises PlatformError."""
        peer, now = self._peer_of(request), time.monotonic()
        sender = self._senders.get(peer)
        if sender and now < sender.expires_at:
            return sender
        attempts = touch(self._unknown_peers, peer[:2], Bucket())
        if attempts.wait(_UNKNOWN_PEER_RATE, now):
            raise Saturated(f"too many requests from {peer.address} named an unknown pod; retry later")
        pod = await self._records.identify(peer) if peer.claimed_pod else None
        if pod is None:
            attempts.level += 1
            raise AccessDenied(
                f"{peer.address} is not the function pod {format_value(peer.claimed_pod)}; only a running "
                f"function can send invocation records, with its pod's name in the header {POD_HEADER}"
            )
        sender = touch(self._senders, peer, _Sender(pod, FunctionId.from_labels(pod)))
        sender.pod, sender.expires_at = pod, now + _POD_CACHE_SECONDS
        while next(iter(self._senders.values())).expires_at < now - _POD_CACHE_SECONDS:
            self._senders.popitem(last=False)
        return sender

    def _peer_of(self, request: Request) -> Peer:
        service_account = mesh_service_account(request, self._settings.namespace)
        return Peer(client_address(request), service_account, request.headers.get(POD_HEADER, ""))


def _next_interval(sender: _Sender, tenant: Bucket, batch: batches.Batch, now: float) -> int:
    """Return the seconds until a pod's next batch. Fewer requests make each invocation cheaper."""
    if tenant.level > TENANT_RATE.burst / 2:
        return LONG_INTERVAL_SECONDS
    is_busy = batch.invocations >= _BUSY_RATE * sender.interval
    if is_busy or not sender.short_intervals.take(_SHORT_INTERVAL_RATE, now):
        return SHORT_INTERVAL_SECONDS
    return LONG_INTERVAL_SECONDS
