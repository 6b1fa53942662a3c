"""Looks up a function's name, pods and settings for a request, without blocking the event loop."""

import datetime

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.events.model import FunctionId
from automation.function_stacks.names import FunctionNames
from automation.functions import program, revisions
from automation.functions.state import FunctionState
from automation.invocations.capacity_monitor import CapacityMonitor
from automation.invocations.invoker import require_deployment
from automation.invocations.state_cache import FunctionStateCache
from automation.invocations.subscribers import Subscribers
from automation.runs.pods import Peer, PodIdentity
from automation.settings import AutomationSettings


class FunctionLookups:
    """Call its coroutines from one event loop."""

    def __init__(
        self,
        settings: AutomationSettings,
        names: FunctionNames,
        states: FunctionStateCache,
        subscribers: Subscribers,
        identity: PodIdentity,
        readers: BoundedExecutor,
        capacity: CapacityMonitor,
    ) -> None:
        self._settings = settings
        self._names = names
        self._states = states
        self._subscribers = subscribers
        self._identity = identity
        self._readers = readers
        self.find_shortage = capacity.find

    async def resolve(self, function: FunctionId) -> FunctionId:
        """Return the ID with the name of the function's objects. Raises PlatformError."""
        if resolved := self._names.find_cached(function):
            return resolved
        return await self._readers.run(lambda: self._names.resolve(function), requester(function.owner))

    async def may_invoke(self, address: str, third_party_id: str) -> bool:
        """Return whether a pod is a function that may invoke a tenant's functions. Raises PlatformError."""
        return await self._identity.may_invoke(address, third_party_id)

    async def is_pod_of(self, peer: Peer, function: FunctionId) -> bool:
        """Return whether a request comes from one of a function's pods. Raises PlatformError."""
        return await self._identity.is_pod_of(
            peer, await self.resolve(function) if peer.service_account else function
        )

    async def find_revision(
        self, function: FunctionId, knative_revision: str, ran_at: datetime.datetime
    ) -> int | None:
        """Return the number of the revision that has run, if it is known. Raises PlatformError."""
        state = await self._states.get_async(function)
        if state.rollout and all(each.revision != knative_revision for each in state.deployments):
            state = await self._read_rollout(function)
        return revisions.find_number(state, knative_revision, ran_at)

    def is_ordered(self, state: FunctionState) -> bool:
        """A function's Service changes before its record, and its record outlasts a lost Service."""
        is_recorded = state.deployment and state.deployment.configuration.ordered
        return bool(is_recorded or self._subscribers.find_ordered(state.function))

    async def delivers_in_order(self, function: FunctionId) -> bool:
        """Return whether a function's events wait in its queue until they succeed. Raises PlatformError."""
        return self._settings.keeps_order and self.is_ordered(await self._states.get_async(function))

    async def delivery_settings(self, function: FunctionId) -> dict[str, object]:
        """Return how the consumer delivers a function's events. Raises PlatformError."""
        state = await self._states.get_async(function)
        if state.rollout and state.rollout.is_starting:
            state = await self._read_rollout(function)
        deployment = require_deployment(state)
        settings = program.delivery_settings(state, deployment, self._settings)
        if self.is_ordered(state):
            settings["ordered"] = True
        if not (state.rollout and state.rollout.is_starting):  # Until then, events reach the revision before.
            settings |= {"revision": deployment.number, "knative_revision": deployment.revision}
        if not settings["durable"] and (shortage := self.find_shortage(function)):
            # One request makes Knative keep asking for an instance. The other events wait in the backlog.
            settings |= {"waits_for_capacity": True} | ({} if shortage.has_instance else {"concurrency": 1})
        return settings

    async def _read_rollout(self, function: FunctionId) -> FunctionState:
        return await self._readers.run(
            lambda: self._states.get_with_rollout(function), requester(function.owner)
        )
