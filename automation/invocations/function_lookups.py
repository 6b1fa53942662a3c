"""Looks up a function's name, pods and settings for a request, without blocking the event loop."""

from collections.abc import Iterable

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.events.model import FunctionId
from automation.function_stacks.names import FunctionNames
from automation.functions import program
from automation.functions.state import FunctionState
from automation.invocations.invoker import require_deployment
from automation.logs.sources import PodLogs
from automation.runs.pods import Peer
from automation.runs.redaction import find_masked
from automation.settings import AutomationSettings
from components.manifests import function_connections
from components.manifests.function_connections import FUNCTIONS
from kn_common.system import System


class FunctionLookups:
    """Call its coroutines from one event loop."""

    def __init__(
        self,
        settings: AutomationSettings,
        names: FunctionNames,
        pod_logs: PodLogs,
        readers: BoundedExecutor,
        system: System,
    ) -> None:
        self._settings = settings
        self._names = names
        self._pod_logs = pod_logs
        self._readers = readers
        self._pod_lookups = BoundedExecutor(what="events of this pod are being published", system=system)

    async def resolve(self, function: FunctionId) -> FunctionId:
        """Return the ID with the name of the function's objects. Raises PlatformError."""
        if resolved := self._names.find_cached(function):
            return resolved
        return await self._readers.run(lambda: self._names.resolve(function), requester(function.owner))

    async def may_invoke(self, address: str, third_party_id: str) -> bool:
        """Return whether a pod is a function that may invoke a tenant's functions.

        The local platform allows all invocations, because its functions share one address. Raises
        PlatformError.
        """
        if self._settings.environment == "local":
            return True
        pods = await self._pod_lookups.run(lambda: self._pod_logs.pods(None, address), address)
        return any(
            FunctionId.from_labels(pod).third_party_id == third_party_id
            and FUNCTIONS in function_connections.names_from_labels(pod["metadata"]["labels"])
            for pod in pods
        )

    async def is_pod_of(self, peer: Peer, function: FunctionId) -> bool:
        """Return whether a request comes from one of a function's pods. Raises PlatformError.

        The local platform trusts every request, because its functions share one address.
        """
        if self._settings.environment == "local":
            return True
        if peer.service_account:
            return peer.service_account == (await self.resolve(function)).name
        return bool(
            await self._pod_lookups.run(lambda: self._pod_logs.pods(function, peer.address), peer.address)
        )

    async def delivery_settings(self, function: FunctionId) -> dict[str, object]:
        """Return how the consumer delivers a function's events. Raises PlatformError."""
        state = await self._readers.run(lambda: self._read_state(function), requester(function.owner))
        return program.delivery_settings(state, require_deployment(state), self._settings)

    async def find_masked(self, functions: Iterable[FunctionId]) -> frozenset[FunctionId]:
        """Return the functions whose data needs the `data` permission everywhere. Raises Saturated."""
        return await self._readers.call(find_masked, functions, self._read_state, self._settings)

    def close(self) -> None:
        """Release threads."""
        self._pod_lookups.close()

    def _read_state(self, function: FunctionId) -> FunctionState:
        return self._names.read(function).state
