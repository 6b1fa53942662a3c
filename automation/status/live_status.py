"""Adds live observations to a function's record, for `automation.functions.status`."""

import asyncio
import contextlib
import datetime
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import Final, TypeVar

from automation.api_types.functions import FailureCountsJson, FunctionJson, FunctionSummaryJson
from automation.api_types.runs import RunJson
from automation.builds.queue import BuildQueueReader
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.durable.runs import DurableRuns
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.function_stacks import records
from automation.function_stacks.function_list import FunctionList, Page, Query
from automation.functions import approval_policy, public_access, quota_usage
from automation.functions.address_status import AddressProblem
from automation.functions.backlog import LARGE_EVENTS, Backlog
from automation.functions.conditions import Reason
from automation.functions.deployment_status import describe_deployment
from automation.functions.description import describe
from automation.functions.failure_groups import is_inherited, was_rejected
from automation.functions.missed_work import DeadLetterReport
from automation.functions.program import replay_test_job_name
from automation.functions.rollouts import TYPICAL_START_TIME
from automation.functions.shortages import Shortage
from automation.functions.state import BuildStatus, FunctionState, Phase
from automation.functions.status import Observed, Status, add_address_problem, may_advise_rollback, status_of
from automation.functions.trigger_status import DeliveryProblem
from automation.functions.waiting_outcomes import WaitingOutcomes
from automation.invocations.capacity_monitor import CapacityMonitor
from automation.invocations.function_triggers import FunctionTriggers
from automation.invocations.process_exits import ProcessExits
from automation.invocations.subscribers import Subscribers
from automation.jobs.job_runs import JobRuns
from automation.ports import DeploymentEngine
from automation.quotas.tenant_records import TenantRecords
from automation.rollouts.public_addresses import PublicAddresses
from automation.rollouts.rollout_watcher import InvocationMetrics, RolloutObserver
from automation.runs.failure_summary import Failures
from automation.runs.outcomes import OutcomeQuery, RecentOutcomes
from automation.runs.record import CANCELLED, DURABLE, JOB, RUNNING, SUCCEEDED, WAITING, Run
from automation.runs.store import MAX_LIMIT, Runs
from automation.settings import AutomationSettings
from automation.status.backlogs import Backlogs
from automation.status.crash_loops import CrashLoops
from automation.status.schedules import ScheduleMonitor
from components import naming
from components.manifests.rabbitmq_topology import TENANT_OUTCOMES
from components.settings.delivery import EVENT_TYPES, group_by_trigger
from kn_common.system import System

_T = TypeVar("_T")

MAX_INSPECTED: Final = 50
"""Maximum number of functions per page that are inspected live. Others use only their records."""
_INSPECT_CONCURRENCY: Final = 4
_MAX_BACKLOGS: Final = 5
_TRIGGER_REFRESH_TIMEOUT_SECONDS: Final = 1.0
"""How long a list waits for its functions' Triggers to be read. Later results show in the next list."""
_IN_PROGRESS_PHASES: Final = (Phase.BUILDING, Phase.UPDATING)


class LiveStatus:
    """Combines records with live data, and omits what cannot be observed.

    Use it from one event loop only.
    """

    def __init__(
        self,
        *,
        settings: AutomationSettings,
        tenants: TenantRecords,
        stacks: DeploymentEngine,
        function_list: FunctionList,
        build_queue: BuildQueueReader,
        addresses: PublicAddresses,
        rollouts: RolloutObserver,
        triggers: FunctionTriggers,
        backlogs: Backlogs,
        subscribers: Subscribers,
        schedules: ScheduleMonitor,
        call_counts: InvocationMetrics | None,
        clock: Callable[[], datetime.datetime],
        system: System,
        runs: Runs,
        outcomes: RecentOutcomes,
        durable: DurableRuns,
        job_runs: JobRuns,
        process_exits: ProcessExits,
        crash_loops: CrashLoops,
        capacity: CapacityMonitor,
    ) -> None:
        self._settings = settings
        self._tenants = tenants
        self._stacks = stacks
        self._function_list = function_list
        self._build_queue = build_queue
        self._addresses = addresses
        self._rollouts = rollouts
        self._triggers = triggers
        self._backlogs = backlogs
        self._subscribers = subscribers
        self._schedules = schedules
        self._call_counts = call_counts
        self._clock = clock
        self._system = system
        self._runs = runs
        self._outcomes = outcomes
        self._durable = durable
        self._job_runs = job_runs
        self._process_exits = process_exits
        self._crash_loops = crash_loops
        self._capacity = capacity
        self._readers = BoundedExecutor(system=system)

    async def describe(self, function: FunctionId, event_id: str = "") -> FunctionJson | None:
        """Return a function's record as JSON with what it waits for, or None. Raises PlatformError.

        `event_id` adds the outcome of that event's deployment.
        """
        return await self._readers.run(lambda: self.describe_blocking(function, event_id), requester())

    def describe_blocking(self, function: FunctionId, event_id: str = "") -> FunctionJson | None:
        """Like `describe`, but block the calling thread."""
        description = self._describe_without_address(function, event_id)
        if description is None or "public_url" not in description:
            return description
        with contextlib.suppress(PlatformError):
            problems = self._addresses.find_problems({function}, self._clock())
            if function in problems:
                problem = problems[function]
                description["address_problem"] = problem.as_json() if problem else None
        return description

    def _describe_without_address(self, function: FunctionId, event_id: str = "") -> FunctionJson | None:
        record, now = records.read(self._stacks, function), self._clock()
        if not record.is_known:
            return None
        state = approval_policy.with_expiry(record.state, now)
        name = state.function.name
        description = describe(state)
        description["url"] = self._settings.url_of(name) if state.deployment else None
        if address := public_access.public_url(state, self._settings):
            description["public_url"] = address
        if state.suspended:
            description["suspension"] = self.explain_suspension(function) or "the function is being resumed"
        build = description["build"]
        if build and build["status"] == BuildStatus.QUEUED and (queue := self._build_queue.read_if_limited()):
            build["queue"] = queue.position(build["job_name"])
        with contextlib.suppress(PlatformError):
            self._add_waits(description, state, now)
        # If a replaced revision never started, Knative keeps its pods for several minutes.
        newest = None if description["rollout"] else next(iter(description["revisions"]), None)
        last_exit = self._process_exits.last_before(
            name, self._system.now(), (newest["knative_revision"] or "") if newest else ""
        )
        # A later change may have fixed the cause of the exit.
        if last_exit and last_exit.at.isoformat() > (description["desired_at"] or ""):
            description["ended"] = {"at": last_exit.at.isoformat(), "why": last_exit.why}
        if event_id and (deployment := describe_deployment(state, description, event_id)):
            description["deployment"] = deployment
        return description

    def explain_suspension(self, function: FunctionId) -> str:
        """Return why a function must not run, or an empty string. Does not block."""
        return self._tenants.get(function.owner).explain_suspension(function)

    async def status(self, description: FunctionJson) -> Status:
        """Return a function's current status from its description."""
        function = FunctionId.from_json(description)
        (failures, error), awaiting_callback, backlog, dead_letters, waiting = await asyncio.gather(
            self._read_failures(function),
            _or_default(self._durable.awaiting_callback(function), {}),
            self._backlogs.observe(function) if description["revision"] else asyncio.sleep(0),
            self._backlogs.observe_dead_letters(),
            self._backlogs.observe_outcomes(),
        )
        return await self._compute_status(
            description,
            _omit_inherited(failures, description),
            awaiting_callback.get(function, ()),
            check_triggers=True,
            fresh=True,
            failures_error=error,
            backlog=backlog,
            dead_letters=dead_letters,
            waiting=waiting,
        )

    async def _read_failures(self, function: FunctionId) -> tuple[Failures | None, str]:
        """Return a function's failures and their latest runs, or why they cannot be read."""
        try:
            return (await self._runs.failures([function])).get(function), ""
        except PlatformError as error:
            return None, error.message

    async def page(self, query: Query) -> Page:
        """Return one page of the list of functions, each with its status. Raises PlatformError."""
        query = replace(query, skip_unreadable=True)
        page = await self._readers.run(lambda: self._function_list.page(query), requester())
        summaries = {FunctionId.from_json(summary): summary for summary in page.functions}
        failures, awaiting_callback, blocked, dead_letters, waiting = await asyncio.gather(
            _or_default(self._runs.failures(list(summaries)), {}),
            _or_default(self._durable.awaiting_callback(query.third_party_id), {}),
            self.find_blocked(),
            self._backlogs.observe_dead_letters(),
            self._backlogs.observe_outcomes(),
        )
        rows: dict[FunctionId, FunctionSummaryJson] = {
            name: {**summary, **_failure_counts(failures.get(name))} for name, summary in summaries.items()
        }
        ready = [name for name, summary in summaries.items() if summary["phase"] == Phase.READY]
        with contextlib.suppress(PlatformError, TimeoutError):
            trigger_refresh = self._readers.run(
                partial(self._triggers.refresh, ready, MAX_INSPECTED), requester()
            )
            await asyncio.wait_for(trigger_refresh, _TRIGGER_REFRESH_TIMEOUT_SECONDS)
        suspect, semaphore = self._triggers.unreachable, asyncio.Semaphore(_INSPECT_CONCURRENCY)

        async def inspect(name: FunctionId) -> None:
            async with semaphore:
                if description := await _or_default(
                    self._readers.run(partial(self._describe_without_address, name), requester()), None
                ):
                    own_failures = _omit_inherited(failures.get(name), description)
                    status = await self._compute_status(
                        description,
                        own_failures,
                        awaiting_callback.get(name, ()),
                        name in suspect,
                        backlog=blocked.get(name),
                        dead_letters=dead_letters,
                        waiting=waiting,
                    )
                    rows[name] = {**rows[name], **_failure_counts(own_failures), "status": status.as_json()}

        to_inspect = [name for name in summaries if name in blocked]
        to_inspect += [
            name for name in summaries if name in failures or name in awaiting_callback or name in suspect
        ]
        to_inspect += [
            name
            for name in summaries
            if str(name) in dead_letters.functions
            or dead_letters.is_filling_queue(str(name))
            or name in self._schedules.missed
            or not waiting.room.admits(name.owner)
        ]
        to_inspect += [name for name in self._process_exits.node_failures.outages if name in summaries]
        to_inspect += [name for name in self._crash_loops.last_exits if name in summaries]
        to_inspect += [name for name in self._capacity.shortages if name in summaries]
        to_inspect += [name for name, summary in summaries.items() if summary["phase"] in _IN_PROGRESS_PHASES]
        to_inspect += [name for name in summaries if self.explain_suspension(name)]
        await asyncio.gather(*map(inspect, islice(dict.fromkeys(to_inspect), MAX_INSPECTED)))
        for name, problem in (await self._find_address_problems(summaries)).items():
            if problem:
                rows[name]["status"] = add_address_problem(rows[name]["status"], str(name), problem.as_json())
        return replace(page, functions=tuple(rows.values()))

    async def _find_address_problems(
        self, summaries: Mapping[FunctionId, FunctionSummaryJson]
    ) -> Mapping[FunctionId, AddressProblem | None]:
        """Return the problems of a page's public addresses, with one request for all of them."""
        functions = {
            function
            for function, summary in summaries.items()
            if quota_usage.PUBLIC_INSTANCES_FIELD in summary
        }
        find = partial(self._addresses.find_problems, functions, self._clock())
        return await _or_default(self._readers.run(find, requester()), {}) if functions else {}

    async def runs(self, runs: Sequence[Run], max_inspected: int = MAX_LIMIT) -> list[RunJson]:
        """Return runs as JSON. The first `max_inspected` running ones include what they wait for."""
        running = [run for run in runs if run.state == RUNNING][:max_inspected]
        progress = dict(
            await self._durable.progress_by_run([run.id for run in running if run.kind == DURABLE])
        )
        for run in (run for run in running if run.kind == JOB):
            if reason := await _or_default(
                self._readers.run(partial(self._job_runs.pending_reason, run.entry.pod), requester()), ""
            ):
                progress[run.id] = {"state": WAITING, "obstacle": reason}
        return [{**run.as_json(), **progress.get(run.id, {})} for run in runs]

    async def backlog(self) -> Mapping[str, int]:
        """Return the large event backlogs, by function or else by Trigger."""
        report = await _or_default(self._backlogs.report(), None)

        def count() -> dict[str, int]:
            counts, find_by_name = self._call_counts, self._function_list.find_by_name
            if report:
                sizes = Counter(
                    {
                        name: backlog.events or 0
                        for name, backlog in report.backlogs.items()
                        if not name.startswith(TENANT_OUTCOMES)
                    }
                )
                depths = {
                    name: size for name, size in sizes.most_common(_MAX_BACKLOGS) if size > LARGE_EVENTS
                }
            else:
                depths = dict(counts.backlog()) if counts else {}
            return {str(find_by_name(trigger) or trigger): events for trigger, events in depths.items()}

        return await _or_default(self._readers.run(count, requester()), {})

    async def find_blocked(self) -> Mapping[FunctionId, Backlog]:
        """Return the backlogs of the ordered functions that have stopped."""
        ordered = self._subscribers.ordered
        backlogs = await self._backlogs.observe_blocked() if ordered else {}
        return {function: backlogs[function.name] for function in ordered if function.name in backlogs}

    @property
    def suspended_ordered(self) -> Sequence[FunctionId]:
        """The ordered functions that must not run. Their events wait in a queue instead of being held."""
        return sorted(filter(self.explain_suspension, self._subscribers.ordered))

    async def find_unready_triggers(self) -> list[DeliveryProblem]:
        """Return what is wrong with each of the platform's own Triggers that is missing or not ready."""
        # Triggers for responses are optional, because a scheduler may be configured outside the stack.
        own = group_by_trigger(EVENT_TYPES, is_shared=self._settings.environment != "local")
        names = [naming.CUSTOM_EVENTS_TRIGGER, *own]
        return await _or_default(
            self._readers.run(partial(self._triggers.find_unready, names), requester()), []
        )

    @property
    def failed_nodes(self) -> Sequence[str]:
        """The nodes that are not ready, and have pods of functions."""
        return self._process_exits.node_failures.nodes

    @property
    def shortages(self) -> Mapping[str, Shortage]:
        """The functions that wait for capacity, by name."""
        return {str(function): shortage for function, shortage in self._capacity.shortages.items()}

    def close(self) -> None:
        """Stop accepting requests."""
        self._readers.close()
        self._outcomes.close()

    async def _compute_status(
        self,
        description: FunctionJson,
        failures: Failures | None,
        awaiting_callback: Sequence[str],
        check_triggers: bool,
        *,
        fresh: bool = False,
        failures_error: str = "",
        backlog: Backlog | None = None,
        dead_letters: DeadLetterReport,
        waiting: WaitingOutcomes,
    ) -> Status:
        """Return a function's status, optionally after checking its Triggers."""
        function = FunctionId.from_json(description)
        failed = failures.runs if failures else ()
        observed = Observed(
            now=self._system.now(),
            failed=[run.as_json() for run in failed],
            has_more=failures is not None and failures.has_more,
            failures_error=failures_error,
            failed_node=self._process_exits.node_failures.outages.get(function, ""),
            crash_loop=self._crash_loops.last_exits.get(function),
            shortage=self._capacity.find(function),
            backlog=backlog,
            dead_letters=dead_letters,
            waiting_outcomes=waiting,
            missed_schedules=self._schedules.missed.get(function, {}),
            asking=await self._durable.pending_callbacks(function, awaiting_callback),
            undelivered=await _or_default(
                self._readers.run(lambda: self._delivery_problem(description), requester()), None
            )
            if check_triggers
            else None,
        )
        if observed.undelivered and observed.undelivered.is_missing:  # The Service may be gone, too.
            is_missing = self._readers.run(
                lambda: self._rollouts.services.service(function) is None, requester()
            )
            observed = replace(observed, is_missing=await _or_default(is_missing, False))
        status, revision = status_of(description, observed), description["revision"]
        if revision is None or not may_advise_rollback(description, status.first(Reason.CALLS_FAILED)):
            return status
        query = OutcomeQuery(function, revision, frozenset(run.kind for run in failed))
        outcomes = await _or_default(self._outcomes.count(query, fresh=fresh), {})
        return status_of(description, replace(observed, outcomes=outcomes))

    def _delivery_problem(self, description: FunctionJson) -> DeliveryProblem | None:
        """Return why a ready function receives no events. During a rollout, the rollout watcher checks."""
        if description["phase"] != Phase.READY:
            return None
        function = FunctionId.from_json(description)
        has_subscriptions = bool(description["revisions"][0]["configuration"].get("on"))
        return self._triggers.check_delivery(function, takes_others=has_subscriptions)

    def _add_waits(self, description: FunctionJson, state: FunctionState, now: datetime.datetime) -> None:
        """Add what a slow revision or build is waiting for, such as a node."""
        rollout, build = state.rollout, state.build
        if rollout and rollout.is_starting and now - rollout.began_at >= TYPICAL_START_TIME:
            observation = self._rollouts.observe_function(state.function)
            if (
                description["rollout"]
                and observation
                and observation.message
                and state.deployment
                and observation.number == state.deployment.number
            ):
                description["rollout"].update({"waits": observation.message, "waits_kind": observation.kind})
        is_slow = (
            build
            and build.status is BuildStatus.RUNNING
            and now - (build.started_at or now) >= TYPICAL_START_TIME
        )
        if (
            build
            and description["build"]
            and is_slow
            and state.has_job
            and (reason := self._job_runs.pending_reason(build.job_name))
        ):
            description["build"]["waits"] = reason
        is_waiting = (
            state.replay_test
            and state.replay_test.is_running
            and now - state.replay_test.began_at >= TYPICAL_START_TIME
        )
        if (
            description["trial"]
            and is_waiting
            and (reason := self._job_runs.pending_reason(replay_test_job_name(state)))
        ):
            description["trial"]["waits"] = reason


def _omit_inherited(failures: Failures | None, description: FunctionJson) -> Failures | None:
    """Return a function's failures without those of a deleted function that had the same name."""
    if failures is None:
        return None
    own = tuple(run for run in failures.runs if not is_inherited(run.as_json(), description))
    if len(own) == len(failures.runs):
        return failures
    return Failures(count=sum(1 + run.more for run in own), runs=own, has_more=False)


def _failure_counts(failures: Failures | None) -> FailureCountsJson:
    """Return the last day's failed invocations, except those that succeeded, were dismissed or rejected."""
    if failures is None:
        return {"failed_calls": 0, "last_failure": None}
    failed = failures.runs
    resolved = sum(run.state in (SUCCEEDED, CANCELLED) or was_rejected(run.as_json()) for run in failed)
    return {
        "failed_calls": max(0, failures.count - resolved),
        "last_failure": failed[0].id if failed else None,
    }


async def _or_default(awaitable: Awaitable[_T], default: _T) -> _T:
    try:
        return await awaitable
    except PlatformError:
        return default
