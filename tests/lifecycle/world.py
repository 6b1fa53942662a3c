"""The real control plane over the simulation's bucket and cluster. Nothing advances until it is told to."""

import itertools
import json
from collections import defaultdict
from dataclasses import replace
from typing import NamedTuple

from automation.assembly.tasks import create_reconciler, create_replay_test_watcher
from automation.assembly.wiring import create_automation
from automation.errors import PlatformError
from automation.events.configuration import FailureLimit, RolloutPolicy
from automation.function_stacks.function_list import summary
from automation.functions.approval_policy import ApprovalOutcome
from automation.functions.automatic_rollback import FAILURE_GRACE
from automation.functions.description import describe
from automation.functions.releases import list_releases
from automation.quotas.tenant_records import State
from automation.repair.reconciler import RECONCILER_SECONDS
from automation.rollouts.rollout_watcher import InvocationCounts, RolloutWatcher
from automation.secrets.function_secrets import secret_name_of
from automation.tenants.suspension import DRAIN_SECONDS
from components.manifests.function import ROLLOUT
from components.settings.tenants import TenantSettings
from tests.automation.memory_stores import MemorySecretStorage
from tests.lifecycle.events import FUNCTIONS, WAIT_SECONDS, create_build_result, create_event
from tests.lifecycle.model import has
from tests.lifecycle.properties import Violation
from tests.simulation.knative import Knative
from tests.simulation.replicas import Backends, create_settings
from tests.simulation.scheduler import Process

_GATES = {
    "changes": {"steps": ["create", "update", "replace", "delete"]},
    "responses": {"calls_differ_above": 0},
}
_MAX_ROLLOUT_CHECKS = 12


class Route(NamedTuple):
    """What a function's callers reach at one moment."""

    traffic: list
    """Pods and their percentages."""
    has_address: bool


class World(Backends):
    """Methods name a function by its `Command.target`."""

    def __init__(self, scheduler, environment):
        super().__init__(scheduler, _create_settings(environment))
        self.routes = defaultdict(list)
        """Each Route of a function since the checker last removed them."""
        self._controllers, self._ids, self._process = {}, itertools.count(1), None
        self._secrets = MemorySecretStorage()
        self.update_environment(environment)

    def update_environment(self, environment):
        """Replace the control plane with one that has the environment's settings."""
        if self._process:
            self._process.kill()
        self.settings = _create_settings(environment)
        self._process = self.network.background = Process(self.scheduler, "control plane")
        self._deps = deps = self.connect(self._process)
        deps.secret_storage = self._secrets
        deps.outbox = None  # Sending events doubles the writes. The fault simulation covers it.
        self._automation = create_automation(deps)
        observe = self._automation.updates.process_observation
        self._rollouts = RolloutWatcher(deps.rollouts, observe, deps.clock, self, self._process)
        self._tests = create_replay_test_watcher(deps, observe)
        self._reconciler = create_reconciler(deps, observe)

    def controller(self, target):
        if target not in self._controllers:
            knative = Knative(self.outside, FUNCTIONS[target], self.cluster) if target else self.knative
            knative.starts_revisions, knative.on_change = False, lambda: self._log_route(target)
            self._controllers[target] = knative
            secret = secret_name_of(FUNCTIONS[target])
            self._secrets.update(secret, lambda _: {"SECRET": b"1", "TOKEN": b"1"}, dry_run=False)
        return self._controllers[target]

    def _log_route(self, target):
        self.routes[target].append(self.route(target))

    def _call(self, work):
        """Return the result of work in the control plane, or its PlatformError."""
        results = []

        def run():
            try:
                results.append(work())
            except PlatformError as error:
                results.append(error)

        self._process.spawn(run)
        while not results:
            self.scheduler.run(0.05)
        return results[0]

    def _run_task(self, task):
        """Run a background task once, and return how much it has changed."""
        result = self._call(task.run_once)
        if isinstance(result, PlatformError):
            raise Violation("background tasks succeed", result)
        return result

    # What a user does

    def create_event(self, command):
        return create_event(command, self.describe(command.target), f"e{next(self._ids)}", self.outside.now())

    def select_source(self, command):
        """Return a promotion with the revision that the CLI selects."""
        revisions = self.describe(command.source)["revisions"]
        good = (each for each in revisions if each["ready_at"] and not (each["failure"] or each["abandoned"]))
        return command._replace(words=(*command.words, f"source:revision={next(good)['revision']}"))

    def send(self, event, **meta):
        """Return the reply or the error."""
        event = replace(event, meta=replace(event.meta, **meta))
        return self._call(lambda: self._automation.updates.process_event(event))

    def reject(self, target, plan_id):
        self._call(lambda: self._deps.planner.reject(FUNCTIONS[target], plan_id, ApprovalOutcome()))

    def update_tenant(self, *, is_suspended, paused):
        """Write the tenant's record, and let its functions follow."""
        changes = {
            "state": State.SUSPENDED if is_suspended else State.ACTIVE,
            "paused": [str(FUNCTIONS[target]) for target in paused],
            "changed_at": self.outside.time(),
        }
        update = self._deps.tenants.update
        self._call(lambda: update(FUNCTIONS[""].owner, lambda record: replace(record, **changes)))
        self._run_task(self._automation.suspensions)
        if is_suspended:
            self.scheduler.run(DRAIN_SECONDS)
            self._run_task(self._automation.suspensions)

    def invoke(self, target):
        knative = self.controller(target)
        knative.invoked |= knative.traffic.keys()
        self._run_task(self._rollouts)

    def invocation_counts(self, revision):
        """See `InvocationMetrics`."""
        knative = next(knative for knative in self._controllers.values() if revision in knative.revisions)
        total = 100 if revision in knative.invoked else 0
        return InvocationCounts(total=total, failed=total * has(knative.revisions[revision].pod, "errors"))

    # What happens without a user

    def end_starts(self):
        """Let revisions become ready or fail, until each rollout has ended or waits."""
        for _ in range(_MAX_ROLLOUT_CHECKS):
            for knative in self._controllers.values():
                knative.start_revisions()
            pending = [item for item in self.cluster.all("Service") if ROLLOUT in item["metadata"]["labels"]]
            if any(service["status"]["conditions"][0]["status"] == "False" for service in pending):
                self.scheduler.run(FAILURE_GRACE.total_seconds())
            if not (pending and self._run_task(self._rollouts)):
                return
        raise Violation("a rollout comes to rest", f"it still changes after {_MAX_ROLLOUT_CHECKS} checks")

    def end_build(self, target):
        """Run a function's build, and return the reply to its result. Return None if there is no build."""
        function, build = FUNCTIONS[target], self._record(target).build
        if not (build and build.is_live):
            return None
        succeeded = self.run_build(function, build)
        return self.send(create_build_result(function, build.job_name, succeeded, f"e{next(self._ids)}"))

    def end_tests(self):
        """The first run of the watcher starts a test, and the second reads its verdict."""
        for _ in range(2 if self.replay_tests.all else 0):
            self._run_task(self._tests)

    def reconcile(self):
        """The reconciler updates a stack when it has been out of date for two runs."""
        for _ in range(2):
            self._run_task(self._reconciler)
            self.scheduler.run(RECONCILER_SECONDS)

    def wait(self):
        self.scheduler.run(WAIT_SECONDS)
        self._run_task(self._rollouts)

    # What a user can observe

    def _record(self, target):
        return self.read_stack(FUNCTIONS[target])[1]

    def describe(self, target):
        return describe(self._record(target))

    def find_last_release(self, target):
        """Return the function's part of the last release that has given it a revision."""
        changes = (release["functions"][0] for release in list_releases([self._record(target)]))
        return next(change for change in changes if change["revision"])

    def lists_secret(self, target):
        """Whether `secret set` finds the function among those that use its Secret."""
        return "secrets" in summary(self._record(target))

    def route(self, target):
        knative = self.controller(target)
        traffic = [(knative.revisions[name].pod, percent) for name, percent in knative.traffic.items()]
        return Route(traffic, bool(knative.all("DomainMapping")))

    def function_wide_settings(self, target):
        knative, jobs = self.controller(target), self._record(target).jobs
        has_schedule = knative.all("CronJob") or knative.all("PingSource")
        return {"cron": "1" if has_schedule else None, "jobs": jobs and str(jobs.timeout_seconds)}

    def read_objects(self):
        return {key: (item.get("spec"), item.get("data")) for key, item in self.cluster.objects.items()}

    def read_storage(self):
        return dict(self.bucket.objects), dict(self.store.objects)


def _create_settings(environment):
    placement = {"*": {"runtimeClassName": environment.placement}}
    tenants = TenantSettings(
        isolation=environment.isolates_tenants,
        placement=json.dumps(placement) if environment.placement else "",
        quotas=json.dumps({"*": environment.quotas}) if environment.quotas else "",
    )
    rules = [{"name": environment.gate, "when": _GATES[environment.gate]}] if environment.gate else ()
    rollout = RolloutPolicy(failures=FailureLimit(percent=5, watch_seconds=WAIT_SECONDS))
    return create_settings(rules, tenants=tenants, rollout=rollout)
