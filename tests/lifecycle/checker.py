"""Runs a sequence on the model and on the control plane, and compares them after every step.

The model takes one decision from the platform's replies: which change is pending approval.
"""

import contextlib
from collections import Counter
from typing import NamedTuple

from automation.errors import PlanOutdated, PlatformError
from components.naming import stages
from tests.lifecycle import applications, properties
from tests.lifecycle.commands import ENVIRONMENT_COMMANDS, Command
from tests.lifecycle.events import FUNCTIONS
from tests.lifecycle.model import CLOSED, Model, access_of
from tests.lifecycle.properties import Violation, expect, expect_settings, select_variables
from tests.lifecycle.world import World
from tests.simulation.knative import container_of
from tests.simulation.logs import collect_logged_errors
from tests.simulation.scheduler import Scheduler


class Result(NamedTuple):
    played: list
    """The commands that ran, up to the first violation."""
    violation: Violation | None


class _Pending(NamedTuple):
    command: Command
    event: object
    plan_id: str


def play(
    sequence, length=None, *, dry_runs=True, after_command=lambda command, world: None, create_world=World
):
    """Run up to `length` commands of a sequence. Those that make no sense at their turn are skipped."""
    played = []
    with collect_logged_errors() as errors:
        try:
            if sequence and sequence[0].name == applications.FIRST_COMMAND:
                applications.run(sequence, length, played)
            else:
                with Scheduler(0) as scheduler:
                    Checker(scheduler, dry_runs, create_world).run_all(
                        sequence, length, played, after_command
                    )
            expect("background tasks succeed", errors, [])
        except Violation as violation:
            return Result(played, violation)
        except Exception as error:  # a defect is a finding too, and its sequence is worth shrinking
            violation = Violation(f"no {type(error).__name__} is raised", error)
            return Result(played, violation.with_traceback(error.__traceback__))
    return Result(played, None)


class Checker:
    def __init__(self, scheduler, dry_runs, create_world):
        self.model, self._dry_runs = Model(), dry_runs
        self.world = create_world(scheduler, self.model.environment)
        self._pending, self._last_event = {}, None
        self._is_reconciled = True
        self._deleted_events = {}
        """The IDs of a deleted function's events, unless a rollback has restored it."""
        self._restarted, self._rotated = Counter(), Counter()
        """The version of each function's Secret at its last restart, and at its last rotation."""

    def allows(self, command):
        functions = self.model.functions.values()
        if command.name == "gate":  # approvals.md: a build that started before the gate needs an approval
            is_busy = any(function.is_building or function.testing for function in functions)
            return not (is_busy or self.model.environment.gate)
        if command.name == "quota":
            return command.argument.partition("=")[0] not in self.model.environment.quotas
        if command.name in (*ENVIRONMENT_COMMANDS, "wait"):
            return True
        if command.name in ("suspend", "unsuspend"):
            return self.model.environment.is_suspended == (command.name == "unsuspend")
        if command.name == "resend":
            return self._last_event is not None
        if command.name in ("approve", "reject"):
            return command.target in self._pending and self.allows(self._pending[command.target].command)
        self.world.controller(command.target)
        if command.has("--from-stage"):
            self.world.controller(command.source)
            if not self.model.allows_promotion(command):
                return False
        return self.model.function(command.target).allows(command)

    def run_all(self, sequence, length, played, after_command):
        for command in sequence:
            if len(played) != length and self.allows(command):
                played.append(command)
                self.run(command)
                after_command(command, self.world)
        if played and played[-1].has("--no-wait"):
            self.settle()

    def run(self, command):
        if command.name in ("traffic", "wait"):
            self._end_starts()
        if command.name == "wait":  # builds and replay tests would time out
            self._end_builds_and_tests()
        with self._step():
            if command.name in ENVIRONMENT_COMMANDS:
                self._change_environment(command)
            else:
                getattr(self, f"_run_{command.name}", self._send)(command)
        if not command.has("--no-wait"):
            self.settle()

    def settle(self):
        """Let everything end that needs no command, and check the result."""
        if not self._is_reconciled:
            self._is_reconciled = True
            with self._step():
                self.world.reconcile()
        self._end_starts()
        self._end_builds_and_tests()
        for target, function in self.model.functions.items():
            self._check_traffic(target, function)
            self._check_instances(target)
            self._check_description(target, function)

    def _end_starts(self):
        with self._step():
            self.world.end_starts()
            for function in self.model.functions.values():
                function.end_start()

    def _end_builds_and_tests(self):
        functions = self.model.functions
        for target, function in functions.items():
            with self._step():
                reply = self.world.end_build(target)
                expect("only new code needs a build", reply is not None, function.is_building)
                function.end_build()
            if reply is not None:
                expect("a build's result is accepted", _error_of(reply), None)
                expect("a build's result needs no approval", reply.status == "parked", False)
                self._end_starts()
        if self.world.replay_tests.all or any(function.testing for function in functions.values()):
            with self._step():
                self.world.end_tests()
                for function in functions.values():
                    function.end_test()
            self._end_starts()

    # Commands

    def _send(self, command):
        """Send a command's event. Tell the model, unless the event is rejected or has to wait."""
        world, target = self.world, command.target
        command = world.select_source(command) if command.has("--from-stage") else command
        event = world.create_event(command)
        plan, reply = self._send_after_dry_run(event) if self._dry_runs else (None, world.send(event))
        if self.model.accepts(command):
            expect(f"{command.name} is accepted", _error_of(reply), None)
        else:
            expect(f"{command.name} is rejected", isinstance(reply, PlatformError), True)
        if isinstance(reply, PlatformError):
            return
        self._last_event = event if reply.decided else None
        if reply.status == "parked":
            self._pending[target] = _Pending(command, event, reply.fields["plan_id"])
            return
        function, is_pending = self.model.functions[target], bool(world.describe(target)["parked"])
        history, revisions = function.history, len(function.history)
        serving = {each.spec.code for each in (function.stable, function.newest) if each}
        self._apply(command)
        if plan and _moves_traffic(command, function, revisions):
            shown = sum(line["about"] == "code" for line in plan.fields["summary"])
            replaced = serving - {function.requested_code}
            expect("a plan compares the code with all that it replaces", shown >= len(replaced), True)
        if self.model.environment.gate == "changes":
            expect("a gate holds every new revision", len(history), revisions)
        if command.name in ("restart", "rotate"):
            expect("a restart keeps a pending approval", is_pending, target in self._pending)
        if not is_pending:
            self._pending.pop(target, None)

    def _send_after_dry_run(self, event):
        """approvals.md: a dry run changes nothing, and predicts what the event does."""
        world = self.world
        objects, storage = world.read_objects(), world.read_storage()
        plan = world.send(event, dry_run=True)
        is_unchanged = (world.read_objects(), world.read_storage()) == (objects, storage)
        expect("a dry run changes nothing", is_unchanged, True)
        reply = world.send(event)
        expect("a dry run fails like the event", _error_of(plan), _error_of(reply))
        if not isinstance(reply, PlatformError):
            predicted = "parked" if plan.fields["gates"] else plan.fields["reply"]["status"]
            expect("a dry run predicts the reply", predicted, reply.status)
            if not plan.fields["changes"] and reply.status != "held":
                expect("a dry run predicts changes", world.read_objects() == objects, True)
        return plan, reply

    def _apply(self, command):
        function = self.model.functions[command.target]
        if command.name == "delete":
            events = self.world.describe(command.target)["events"]
            self._deleted_events[command.target] = {event["id"] for event in events}
        elif command.name == "restore":
            del self._deleted_events[command.target]
        was_paused = function.is_paused
        function.apply(command)
        if was_paused and not function.is_paused:  # The API ends the pause of a deleted function.
            self._update_tenant()
        if command.name in ("restart", "rotate"):
            self._restarted[command.target] = self.world.controller(command.target).secret_version

    def _run_restart(self, command):
        self.world.controller(command.target).secret_version += 1  # to recognize the earlier instances
        self._send(command)

    def _run_rotate(self, command):
        """secrets.md: `secret set` restarts the functions that use the value, which a gate may hold."""
        knative = self.world.controller(command.target)
        knative.secret_version += 1
        if self.world.lists_secret(command.target):
            self._send(command)
        else:
            self._rotated[command.target] = knative.secret_version

    def _run_approve(self, approval):
        command, event, plan_id = self._pending.pop(approval.target)
        reply = self.world.send(event, plan_id=plan_id)
        if isinstance(reply, PlatformError):
            # The function may have changed since the plan was made.
            if self.model.accepts(command) and not isinstance(reply, PlanOutdated):
                expect("an approval is accepted", _error_of(reply), None)
            self.world.reject(approval.target, plan_id)
        elif reply.decided:
            self._apply(command)

    def _run_reject(self, command):
        self.world.reject(command.target, self._pending.pop(command.target).plan_id)

    def _run_resend(self, _):
        """The model is not told, because a duplicate changes nothing."""
        self.world.send(self._last_event)

    def _run_traffic(self, command):
        self.world.invoke(command.target)
        self.model.functions[command.target].invoke()

    def _run_wait(self, _):
        self.world.wait()
        for function in self.model.functions.values():
            function.wait()

    def _run_pause(self, command):
        self.model.functions[command.target].is_paused = command.name == "pause"
        self._update_tenant()

    def _run_suspend(self, command):
        self.model.environment.is_suspended = command.name == "suspend"
        for function in self.model.functions.values():
            function.resumed_at = len(function.history) if command.name == "unsuspend" else 0
        self._update_tenant()

    _run_resume, _run_unsuspend = _run_pause, _run_suspend

    def _update_tenant(self):
        paused = [target for target, function in self.model.functions.items() if function.is_paused]
        self.world.update_tenant(is_suspended=self.model.environment.is_suspended, paused=paused)

    def _change_environment(self, command):
        self.model.change_environment(command)
        self.world.update_environment(self.model.environment)
        self._is_reconciled = False

    # Properties that hold at every moment

    @contextlib.contextmanager
    def _step(self):
        """Check each Route that exists during a step against the model's limits before and after it."""
        world, functions = self.world, self.model.functions
        before = {
            target: (world.route(target), function.traffic_limits, function.access_limit)
            for target, function in functions.items()
        }
        yield
        if self.model.environment.is_suspended:
            expect("a suspended tenant has no Knative Service", len(world.cluster.all("Service")), 0)
        for target, (previous, traffic_limits, access_limit) in before.items():
            function = functions[target]
            for route in world.routes.pop(target, ()):
                _check_gains(previous, route, [*traffic_limits, *function.traffic_limits])
                _check_access(route, max(access_limit, function.access_limit))
                previous = route
            if function.access_limit == CLOSED:
                expect("a withdrawn address is closed", previous.has_address, False)

    # Properties that hold when nothing is in progress

    def _check_traffic(self, target, function):
        route = self.world.route(target)
        percentages = [percent for _, percent in route.traffic]
        expect("the traffic split", percentages, [percent for _, percent in function.traffic])
        for (pod, _), (revision, _) in zip(route.traffic, function.traffic, strict=True):
            expect_settings("what serves", pod, revision.spec.pod)
        expect("the public address", route.has_address and bool(route.traffic), function.has_address)
        settings = function.newest.spec.settings if function.newest else {}
        settings = settings | {"cron": None} if function.is_idle else settings
        applied = self.world.function_wide_settings(target)
        expect_settings("what applies", applied, {name: settings.get(name) for name in applied})

    def _check_instances(self, target):
        knative, environment = self.world.controller(target), self.model.environment
        stage = FUNCTIONS[target].stage
        properties.check_restarted(knative, self._restarted[target])
        for revision in knative.serving:
            if revision.pod.keys() & {"secret", "http"}:
                is_current = revision.secret_version >= self._rotated[target]
                expect("instances have the current secret", is_current, True)
            runtime_class = revision.template["spec"].get("runtimeClassName", "")
            expect("instances have the current placement", runtime_class, environment.placement)
            # tenant-isolation.md, stages.md: these functions cannot reach the Broker.
            is_checked = "/publish/" in revision.variables["BROKER_URL"]
            expect("instances are isolated", is_checked, environment.isolates_tenants or bool(stage))
            variables = {item["name"]: item.get("value") for item in container_of(revision.template)["env"]}
            expect("instances know their stage", variables.get(stages.VARIABLE, ""), stage)

    def _check_description(self, target, function):
        described = self.world.describe(target)
        expect("the revision number", described["revision"] or 0, len(function.history))
        if not function.stable:
            return
        inherited = self._deleted_events.get(target, set()) & {event["id"] for event in described["events"]}
        expect("a new function has no events of a deleted one", inherited, set())
        properties.check_history(self.world.controller(target), described)
        is_blocked = (described["trial"] or {}).get("status") == "waiting"
        expect("the description shows a blocked change", is_blocked, bool(function.blocked))
        variables = select_variables(described["configuration"].get("env", {}))
        expect_settings("the description", variables, select_variables(function.newest.spec.pod))
        if release := function.last_release:
            change = self.world.find_last_release(target)
            expect("the release's revision", change["revision"], release.place)
            expect("a release is live until a change", change["state"] == "live", function.runs_last_release)
        number, default = described["rollback_revision"], function.default_target
        suggested = function.history[number - 1].spec.pod if number else {}
        expect_settings("the suggested rollback", suggested, default.spec.pod if default else {})


def _moves_traffic(command, function, earlier_revisions):
    """Whether a command that has been applied gives its code traffic, now or after its build and its test."""
    if command.name == "promote":
        return not function.steps
    if command.name in ("deploy", "retry", "rebuild") and function.is_building:
        return True
    is_restart = command.name in ("restart", "rotate")
    return len(function.history) > earlier_revisions and not (is_restart or function.is_building)


def _error_of(reply):
    return str(reply) if isinstance(reply, PlatformError) else None


def _check_gains(previous, route, limits):
    for pod, _ in route.traffic:
        before, after = (_share_of(pod, moment) for moment in (previous, route))
        limit = max((percent for limited, percent in limits if limited == pod), default=0)
        if after > before and not limit:
            expected = limits[-1][0] if limits else {}
            expect_settings("only what a user asked for gains traffic", pod, expected)
        if after > max(before, limit):
            raise Violation("no revision exceeds its share", f"{pod} went from {before}% to {after}%")


def _share_of(pod, route):
    return sum(percent for serving, percent in route.traffic if serving == pod)


def _check_access(route, limit):
    if route.has_address:
        pods = [pod for pod, _ in route.traffic]
        properties.check_address_is_guarded(pods)
        expect("only a user widens access", [pod for pod in pods if access_of(pod) > limit], [])
