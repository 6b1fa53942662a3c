"""Finds what must outlive `storageContextDays`, because a revision, an approval or a run needs it."""

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from automation.builds.built_images import OWN_IMAGES, UNUSED_IMAGES
from automation.builds.revision_code import RevisionCodeStore
from automation.errors import DependencyUnavailable, DeployFailed
from automation.events.model import FunctionId
from automation.functions.serialization import UnreadableRecord
from automation.functions.state import Deployment, FunctionState
from automation.invocations.job_queue import JobCluster
from automation.periodic.periodic_tasks import ShouldStop
from automation.plans.pending_plan_index import PendingPlanIndex
from automation.ports import DeploymentEngine
from automation.runs.invocation_history import report_key
from automation.secrets.secret_changes import SecretChangeStore
from components import naming
from components.manifests import job_run

_SHA256: Final = re.compile(r"[0-9a-f]{64}")
_WORD: Final = re.compile(r"[\w-]+")


@dataclass
class Holds:
    """The objects that do not expire now."""

    names: set[str] = field(default_factory=set)
    """Whole keys, and parts of keys: the IDs of plans and runs, and the hashes of code."""
    builds: set[tuple[str, str]] = field(default_factory=set)
    """The ID and the Job of each retained revision's build. The Job is empty if the record lacks it."""
    unreadable: list[str] = field(default_factory=list)
    """The stacks whose holds are unknown."""
    undecided: set[str] = field(default_factory=set)
    """The keys of those stacks' tenants."""

    def include(self, key: str) -> bool:
        """Return whether an object is needed where it is."""
        is_for_cleanup = key.startswith((OWN_IMAGES, UNUSED_IMAGES))
        return is_for_cleanup or not self.names.isdisjoint((key, *_WORD.findall(key)))

    def include_build(self, key: str) -> bool:
        """Return whether an object is the record, attestation or SBOM of a retained revision, or its copy."""
        match key.removesuffix(".json").split("/"):
            case [_, "entries" | "attestations" | "sboms", build_id, job]:
                return not self.builds.isdisjoint({(build_id, job), (build_id, "")})
        return False


class _SettledStack(NamedTuple):
    mark: str
    holds: Holds


class HoldFinder:
    """Reads the functions that have changed. Methods raise PlatformError."""

    def __init__(
        self,
        *,
        stacks: DeploymentEngine,
        jobs: JobCluster,
        plans: PendingPlanIndex,
        secret_changes: SecretChangeStore,
        revision_code: RevisionCodeStore,
        identify: Callable[[str], FunctionId | None],
        find_tenant_keys: Callable[[str], Iterable[list[str]]],
    ) -> None:
        self._stacks = stacks
        self._jobs = jobs
        self._plans = plans
        self._secret_changes = secret_changes
        self._revision_code = revision_code
        self._identify = identify
        self._find_tenant_keys = find_tenant_keys
        self._settled: dict[str, _SettledStack] = {}

    def find_runs(self) -> Holds:
        """Return the holds of unfinished Jobs. Durable runs have no objects that expire. Thread-safe."""
        return Holds({job["metadata"]["labels"][job_run.RUN] for job in self._jobs.jobs()})

    def find_all(self, should_stop: ShouldStop) -> Holds:
        """Return all holds."""
        total, settled = self.find_runs(), {}
        total.names.update(change.id for change in self._secret_changes.list_open())
        for stack in self._stacks.list_stacks():
            if should_stop():
                raise DependencyUnavailable("the control plane is shutting down")
            known = self._settled.get(stack.name)
            try:
                holds = known.holds if known and known.mark == stack.mark else self._read(stack.name)
            except (UnreadableRecord, DeployFailed):
                total.unreadable.append(stack.name)
                continue
            if stack.mark and not holds.names:
                settled[stack.name] = _SettledStack(stack.mark, holds)
            total.names |= holds.names
            total.builds |= holds.builds
        self._settled = settled
        for tenant in set(map(self._require_tenant, total.unreadable)):
            total.undecided.update(*self._find_tenant_keys(tenant))
        return total

    def _require_tenant(self, stack: str) -> str:
        if function := self._identify(stack):
            return function.owner
        raise DependencyUnavailable(f"only logs expire while the record of stack {stack} is unreadable")

    def _read(self, stack: str) -> Holds:
        if (state := self._stacks.outputs(stack).state()) is None:
            return Holds()
        revisions = [*state.deployments, *([state.removed.deployment] if state.removed else [])]
        if state.replay_test and state.replay_test.is_open:
            revisions.append(state.replay_test.candidate)
        # Until the sweep has copied it, a revision of an earlier release has no code but its build context.
        hashes = {revision.content_hash for revision in revisions} - self._revision_code.hashes(stack)
        return Holds(
            {*hashes, *self._list_pending(state)} - {""},
            {(revision.build_id, find_job_name(state.function, revision)) for revision in revisions},
        )

    def _list_pending(self, state: FunctionState) -> Iterator[str]:
        if state.build and (state.build.is_live or state.pending_approval):  # The plan may retry it.
            yield state.build.content_hash
        if state.replay_test and state.replay_test.is_open:
            yield report_key(state.function)
        if pending := state.pending_approval:
            yield pending.plan_id
            yield from _SHA256.findall(self._plans.read_event_body(pending.plan_id))  # that of its upload


def find_job_name(function: FunctionId, revision: Deployment) -> str:
    """Return the Job in the keys of a revision's build. A build has that name even if it needed no Job."""
    if (origin := revision.origin) is None:
        return ""
    if origin.job_name or revision.promoted_from:
        return origin.job_name
    ids = function.third_party_id, function.parser_id
    return naming.job_name(*ids, revision.build_id, origin.event_source, origin.event_id)
