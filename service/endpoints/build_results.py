"""The endpoint to which build monitors send their results if `tenantIsolation` is set.

A result counts only with the credential of its build's pod, see `monitor.credential`. Once it is recorded, a
copy goes to the Broker for other subscribers. The control plane receives that copy as a duplicate.
"""

import asyncio
import logging
import time
from collections import OrderedDict
from collections.abc import Callable, Mapping
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import DependencyUnavailable, PlatformError, Saturated
from automation.events.field_readers import format_value
from automation.events.model import BuildComplete, BuildFailed, FunctionId
from automation.functions.state import FunctionState
from automation.ports import BuildObserver
from components.manifests import kaniko
from components.naming.event_paths import BUILD_RESULTS_PATH
from monitor import credential
from monitor.events import Message
from monitor.pod_status import Pod
from service.dependencies import ServiceDependencies
from service.http import cloudevents
from service.http.client_address import client_address
from service.http.errors import AccessDenied
from service.http.rate_limits import Bucket, Rate, touch
from service.http.request_context import RequestContext, create_request_context
from service.observability.logs import fields
from service.routes.routing import Endpoint

_ATTEMPT_RATE: Final = Rate(1, 20)
"""Rejected requests per address. Each costs a request to the API server."""
_REPORT_SECONDS: Final = 60.0

logger = logging.getLogger(__name__)


class BuildResultEndpoint:
    """Authenticates build results, and processes them."""

    def __init__(
        self,
        service: ServiceDependencies,
        builds: BuildObserver,
        find_state: Callable[[FunctionId], FunctionState],
    ) -> None:
        self._service = service
        self._builds = builds
        self._find_state = find_state
        self._attempts = OrderedDict[str, Bucket]()

    def endpoints(self) -> list[Endpoint]:
        """Return the endpoints."""
        return [Endpoint("POST", BUILD_RESULTS_PATH, self._receive)]

    def report_from_thread(self, loop: asyncio.AbstractEventLoop, result: Message) -> None:
        """Process a result that the control plane has read from the cluster. Raises PlatformError."""
        processing = self._process(result, create_request_context(result.headers))
        try:
            asyncio.run_coroutine_threadsafe(processing, loop).result(_REPORT_SECONDS)
        except TimeoutError as error:
            raise DependencyUnavailable("the build result was not processed in time") from error

    async def _receive(self, request: Request) -> Response:
        pod = await self._authenticate(request)
        # The Broker's subscribers must not see the credential.
        result = Message(_select_event_headers(request.headers), await self._service.read(request))
        await self._process(result, request.state.context, pod)
        return Response(status_code=202)

    async def _authenticate(self, request: Request) -> Pod:
        """Return the build pod whose credential the request has. Raises PlatformError."""
        attempts = touch(self._attempts, client_address(request), Bucket())
        if attempts.take(_ATTEMPT_RATE, time.monotonic()):
            raise Saturated("too many build results from this address were rejected; retry later")
        name = request.headers.get(credential.POD_HEADER, "")
        token = request.headers.get("authorization", "").removeprefix("Bearer ")
        pod = await self._service.readers.call(self._builds.find_pod, name) if token else None
        if pod is None or not credential.is_credential_of(token, pod, kaniko.FETCHER):
            raise AccessDenied(
                f"the request does not have the credential of the build pod {format_value(name)}; only a "
                "build's monitor can report its result"
            )
        attempts.level = max(0.0, attempts.level - 1)
        return pod

    async def _process(self, result: Message, context: RequestContext, pod: Pod | None = None) -> None:
        """Record a result and publish it. With `pod`, it must be that pod's result. Raises PlatformError."""
        event = cloudevents.read(result.headers.items(), result.body, context).event
        if isinstance(event, PlatformError):
            raise event
        if not isinstance(event, BuildComplete | BuildFailed) or (pod and not _is_result_of(event, pod)):
            raise AccessDenied("a build's credential can report only the result of that build")
        context.is_verified_result = True
        await self._service.cloud_events.handle(result.headers.items(), result.body, context)
        try:
            await self._service.readers.call(self._publish, event, result)
        except PlatformError as error:
            logger.warning("failed to publish a recorded build result", extra=fields(error=error.message))

    def _publish(self, event: BuildComplete | BuildFailed, result: Message) -> None:
        """Send the Broker a result if it is recorded. The control plane would reject the copy of another."""
        if self._find_state(event.function).has_handled(event.meta):
            self._builds.report(result)


def _select_event_headers(headers: Mapping[str, str]) -> dict[str, str]:
    names = ("content-type", "traceparent", "tracestate")
    return {name: value for name, value in headers.items() if name in names or name.startswith("ce-")}


def _is_result_of(event: BuildComplete | BuildFailed, pod: Pod) -> bool:
    owners = [owner["name"] for owner in pod["metadata"].get("ownerReferences", ()) if owner["kind"] == "Job"]
    return event.function == FunctionId.from_labels(pod) and event.job_name in owners
