"""What the guides promise about the lifecycle of functions. This module imports nothing from the platform.

Each rule names its page in docs/. The model knows nothing about events, records or Kubernetes objects.
It omits the steps of durable runs, Job runs, the expiry of approvals and stages, a restart that fails, and
images that are missing from the registry. Its functions are Python handlers without `minReplicas`.
"""

import copy
from dataclasses import dataclass, field, replace

from tests.lifecycle.commands import Command

CANARY_STEPS = (10, 50)
"""The steps of `--canary`."""
TIMED_STEPS = (20, 60)
"""The steps of `file:rollout=timed`."""
CLOSED, AUTHENTICATED, ANONYMOUS = range(3)
"""Who may use a public address, from nobody to everybody."""

_DEFAULTS = {"runtime": "3.14", "handler": "handler", "max": "10"}
_FUNCTION_WIDE = ("cron", "jobs", "rollout", "test")
"""Settings that apply without a new revision (schedules.md, approvals.md)."""
_HISTORY_LIMIT = 10
_REJECTED_IF_SUSPENDED = ("deploy", "configure", "retry", "rebuild", "rollback", "discard", "restore")
"""The deployments and rollbacks (tenants.md)."""


# A pod is what an instance runs: a dictionary of its code and its settings.


def has(pod, effect):
    return effect in pod.values()


def access_of(pod):
    return {"public": ANONYMOUS, "token": AUTHENTICATED}.get(pod.get("http"), CLOSED)


def judge(old, new):
    """Return the verdict of a replay test of two pods."""
    if has(new, "crash") or has(old, "wrong") != has(new, "wrong"):
        return "differs"
    return "unjudged" if has(new, "db") else "same"


def _fails_to_start(pod):
    """public-functions.md: a public image without the wrapper fails the probe."""
    return has(pod, "crash") or (has(pod, "bare") and access_of(pod) != CLOSED)


def _select_tested(pod):
    """replay-tests.md: a test compares code and variables."""
    return {name: value for name, value in pod.items() if name not in ("max", "secret", "http")}


@dataclass(frozen=True)
class Spec:
    """Everything that determines a revision."""

    code: str = ""
    is_prebuilt: bool = False
    settings: dict = field(default_factory=lambda: _DEFAULTS)
    by_flag: frozenset = frozenset()
    by_file: frozenset = field(default=frozenset(), compare=False)

    def after(self, command):
        """deployments.md: a flag outlives its deployment; a setting that leaves function.yaml is reset."""
        if command.is_prebuilt:  # builds.md: a prebuilt image has no runtime to select.
            command = Command(command.name, tuple(word for word in command.words if "runtime=" not in word))
        by_flag = self.by_flag - command.unset
        kept = {name: value for name, value in self.settings.items() if name in by_flag}
        if command.name == "configure":
            spec = self
            file = {name: value for name, value in self.settings.items() if name not in command.unset}
        else:
            spec = Spec(command.argument, command.is_prebuilt)
            # builds.md: a function keeps its language version until something names another one.
            file = {"runtime": self.settings["runtime"], **command.file}
        if command.target == "preview":  # stages.md: a temporary stage runs no schedules.
            file.pop("cron", None)
        settings = {**_DEFAULTS, **file, **kept, **command.flags}
        by_flag |= command.flags.keys()
        by_file = self.by_file - command.unset if command.name == "configure" else file.keys() & command.file
        return replace(spec, settings=settings, by_flag=by_flag, by_file=frozenset(by_file - by_flag))

    def limited_to(self, access):
        """Return the spec with a public address that admits no more callers than this."""
        if self.access <= access:
            return self
        return replace(self, settings=self.settings | {"http": "token" if access else "internal"})

    @property
    def pod(self):
        settings = {name: value for name, value in self.settings.items() if name not in _FUNCTION_WIDE}
        return {"code": self.code, **settings, **({"runtime": "prebuilt"} if self.is_prebuilt else {})}

    @property
    def image(self):
        return self.code, self.pod["runtime"], self.settings["handler"]

    @property
    def access(self):
        return access_of(self.settings)


@dataclass(frozen=True)
class Change:
    """A spec on its way to a rollout."""

    spec: Spec
    steps: tuple = ()
    needs_test: bool = False
    configuration: Command | None = None
    """The command, if it has no code. It also applies to the unfinished build."""
    tested_against: Spec | None = None
    is_release: bool = False
    is_promoted: bool = False
    is_rebuild: bool = False


@dataclass(eq=False)
class Revision:
    """An entry of the history. A restart and a rollback repeat a deployment under the next number."""

    spec: Spec
    place: int
    """The number under which it was first deployed."""
    has_worked: bool = False
    is_abandoned: bool = False
    is_rollback: bool = False
    was_withdrawn: bool = False
    """Whether a user has closed its address, and has not admitted its callers again."""
    is_release: bool = False
    before_release: "Revision | None" = None
    """For a release, the last revision before it that had worked and was not abandoned."""


@dataclass
class Environment:
    gate: str = ""
    placement: str = ""
    isolates_tenants: bool = True
    quotas: dict = field(default_factory=dict)
    is_suspended: bool = False


class Function:
    """One function. `apply` runs a command, and the methods at the end let the platform's work proceed."""

    def __init__(self, environment):
        self._environment = environment
        self._deleted = None
        """What the function ran when it was deleted."""
        self._has_flaked = False
        self._forget()

    def _forget(self):
        self.history = []
        self.stable = None
        """The last revision that had all traffic."""
        self.steps = ()
        """The percentages that a canary has yet to pass, starting with its current one."""
        self.is_starting = self.is_paused = self._is_timed = self._is_withdrawn = False
        self._watched_against = None
        """The target of a rollback while the stable revision is watched for errors."""
        self._build, self.is_building = None, False
        """The build in progress, or the last one if a retry can complete it."""
        self.testing = self.blocked = None
        self.resumed_at = 0
        """The number of the newest revision at the tenant's resumption, until the function has started."""

    # What a user can observe

    @property
    def newest(self):
        return self.history[-1] if self.history else None

    @property
    def is_idle(self):
        """tenants.md: a paused or suspended function has no invocations, schedules or public address."""
        return self.is_paused or self._environment.is_suspended

    @property
    def traffic(self):
        """The revisions that have traffic when none is starting, with their percentages (rollouts.md)."""
        if self._environment.is_suspended:  # tenants.md: its code stops.
            return []
        if self.steps:
            return [(self.stable, 100 - self.steps[0]), (self.newest, self.steps[0])]
        return [(self.stable, 100)] if self.stable else []

    @property
    def traffic_limits(self):
        """rollouts.md: only these pods may gain traffic, and only up to these percentages."""
        limits = [(self.stable, 100), (self.newest, (*self.steps, 100)[0])]
        if self.resumed_at:  # tenants.md: no stable revision runs yet, and only the internal address is open.
            limits[:0] = [(replaced, 100) for replaced in self.history[self.resumed_at - 1 : -1]]
        return [(revision.spec.pod, percent) for revision, percent in limits if revision]

    @property
    def has_address(self):
        """public-functions.md: the address opens when all revisions that serve it are public."""
        accesses = [revision.spec.access for revision, _ in self.traffic]
        return not (self._is_withdrawn or self.is_idle) and min(accesses, default=CLOSED) != CLOSED

    @property
    def access_limit(self):
        """public-functions.md: removing `public` closes the address before any build or other change."""
        requested = [self._running_spec] if self.newest else []
        requested += [self._build.spec] if self.is_building else []
        if all(spec.access == CLOSED for spec in requested):
            return CLOSED
        return max(access_of(pod) for pod, _ in self.traffic_limits) if self.newest else CLOSED

    @property
    def usage(self):
        """tenants.md: a function counts with the highest `maxReplicas` that it has or is about to get."""
        parts = (self.stable, self.newest, self.testing, self._build if self.is_building else None)
        scales = [int(part.spec.settings["max"]) for part in parts if part]
        if self._build and not self.newest:  # its first build has failed
            scales.append(int(self._build.spec.settings["max"]))
        return {"functions": int(bool(scales)), "instances": max(scales, default=0)}

    @property
    def default_target(self):
        """rollouts.md: the latest revision that worked, differs and is not abandoned.

        The search starts at the deployment's first number, so each further rollback goes further back.
        """
        earlier = reversed(self.history[: self.newest.place - 1])
        good = (revision for revision in earlier if revision.has_worked and not revision.is_abandoned)
        return next((revision for revision in good if revision.spec.pod != self.newest.spec.pod), None)

    @property
    def last_release(self):
        """The last revision that a release has created."""
        return next((revision for revision in reversed(self.history) if revision.is_release), None)

    @property
    def runs_last_release(self):
        """releases.md: a restart continues a release. Any other change, even an unfinished one, does not."""
        is_changing = self.is_building or self.testing or self.blocked
        return self.last_release.place == self.newest.place and not is_changing

    @property
    def requested_code(self):
        """The code that gets the traffic if all that is in progress succeeds."""
        latest = (self.is_building and self._build) or self.testing or self.blocked or self.newest
        return latest.spec.code

    def rejects_unnamed_code(self, command):
        """rollouts.md: a change that names no code cannot give a canary's code more traffic."""
        if command.name == "rebuild":  # builds.md: it needs the code of the only revision that serves.
            return self.stable.place != self.newest.place or self.newest.spec.is_prebuilt
        if command.name != "configure" or not self.steps:
            return False
        change = _request(self._running_spec, command)
        return change.spec.pod != self.newest.spec.pod or self._needs_revision(change)

    def rejects_test_setting(self, command):
        """replay-tests.md: a web function cannot have `replayTest`."""
        if command.name not in ("deploy", "configure"):
            return False
        bases = [self.select_base()] if command.name == "deploy" else [self._running_spec]
        bases += [self._build.spec] if self.is_building and command.name == "configure" else []
        return any({"http", "test"} <= base.after(command).settings.keys() for base in bases)

    @property
    def _running_spec(self):
        """public-functions.md: a withdrawn address stays closed, whatever becomes of the change."""
        return self.newest.spec.limited_to(CLOSED) if self._is_withdrawn else self.newest.spec

    # Commands

    def allows(self, command):
        """Whether the command makes sense now, and the guides say what it does."""
        if command.name == "deploy":
            # Without a stable revision there is no rollback, and Knative may route to any earlier revision.
            pod = self.select_base().after(command).pod
            crashes_alone = has(pod, "crash") and not self.is_starting
            return bool(self.stable) or crashes_alone or not _fails_to_start(pod)
        if command.name == "rollback" and command.has("--release"):
            return bool(self.stable and self.last_release)
        if command.name == "rollback" and command.argument:
            return bool(self.stable) and 0 <= len(self.history) - int(command.argument) <= _HISTORY_LIMIT
        conditions = {
            "promote": self.steps,
            "promote-trial": self.blocked,
            "discard": self.blocked,
            "cancel": self.is_building,
            "retry": self._build and not self.is_building,
            "restore": self._deleted,
            "pause": self.stable and not self.is_paused,
            "resume": self.is_paused,
            "traffic": self.stable
            and not self.is_idle
            and any(has(pod, "errors") for pod, _ in self.traffic_limits),
        }
        return bool(conditions.get(command.name, self.stable))

    def apply(self, command):
        getattr(self, f"_{command.name.replace('-', '_')}")(command)

    def select_base(self):
        """deployments.md: a change builds on what runs, or on a build in progress without a replay test."""
        if not self.newest:
            return self._build.spec if self._build else Spec()
        is_untested = self.is_building and (self._build.needs_test or self._environment.gate == "responses")
        return self._build.spec if self.is_building and not is_untested else self._running_spec

    def _deploy(self, command):
        change, build = _request(self.select_base(), command), self._build
        if self.is_building and change.spec.image == build.spec.image and not change.is_promoted:
            # builds.md: a deployment of the code that is being built joins that build.
            steps, needs_test = change.steps or build.steps, change.needs_test or build.needs_test
            is_release = change.is_release or build.is_release
            change = Change(build.spec.after(command), steps, needs_test, is_release=is_release)
        self._accept(change)

    def _retry(self, _):
        """builds.md: a retry has the settings of the build that it repeats."""
        self._accept(self._build)

    def _rebuild(self, _):
        """builds.md: a rebuild has the code and the settings that serve."""
        spec = self._running_spec
        self._accept(Change(spec, needs_test="test" in spec.settings, is_rebuild=True))

    def _accept(self, change):
        spec = change.spec
        self.testing = self.blocked = self._deleted = None  # replay-tests.md: "or deploy again"
        if self.newest and self.newest.spec.access != CLOSED and spec.access == CLOSED:
            self._is_withdrawn = True
        self._note_access(spec)
        # deployments.md: a change that affects only the configuration needs no build.
        has_image = spec.is_prebuilt or change.is_promoted
        is_built = has_image or (self.newest and spec.image == self.newest.spec.image)
        self.is_building = change.is_rebuild or not is_built
        self._build = change if self.is_building else None
        if not self.is_building:
            self._submit(change)

    def _configure(self, command):
        """deployments.md: settings alone apply to the running code now, and to an unfinished build later."""
        self.testing = self.blocked = None
        self._submit(replace(_request(self._running_spec, command), configuration=command))

    def _cancel(self, _):
        self.is_building = False

    def _promote(self, command):
        """rollouts.md: a promotion of a canary that is starting takes effect when it is ready."""
        percent = int(command.argument or 100)
        self.steps = (percent, *(step for step in self.steps if step > percent)) if percent < 100 else ()
        if not self.is_starting:
            self._route()

    def _promote_trial(self, _):
        change, self.blocked = self.blocked, None
        self._roll_out(change)

    def _discard(self, _):
        """replay-tests.md: a rollback to the current revision discards a blocked change."""
        self._roll_back_to(self.newest)

    def _rollback(self, command):
        number = command.argument
        default = self.last_release.before_release if command.has("--release") else self.default_target
        self._roll_back_to(self.history[int(number) - 1] if number else default)

    def _roll_back_to(self, target):
        """rollouts.md: a rollback redeploys a revision without canary steps, and cancels any build."""
        self._build, self.is_building, self._is_withdrawn = None, False, False
        self.testing = self.blocked = None
        self._note_access(target.spec)
        if target.place == self.newest.place and _configuration(target) == _configuration(self.newest):
            self.newest.spec = target.spec
            return
        self._abandon_for(target)
        self._start(target.spec, place=target.place)

    def _restart(self, _):
        """rollouts.md: a restart takes the next number, and changes nothing else."""
        restarted = replace(self.newest, is_release=False)
        if self.stable is self.newest:
            self.stable = restarted
        self.history.append(restarted)

    _rotate = _restart

    def _delete(self, _):
        self._deleted = self.stable.spec
        self._forget()

    def _restore(self, _):
        """rollouts.md: a deleted function returns as revision 1, with what it was running."""
        spec, self._deleted = self._deleted, None
        self._start(spec)

    # What happens without a command

    def end_build(self):
        if not self.is_building:
            return
        change, self.is_building = self._build, False
        if change.spec.code == "flaky" and not self._has_flaked:
            self._has_flaked = True
        elif change.spec.code != "broken":
            self._build = self.testing = self.blocked = None
            self._submit(change)

    def end_test(self):
        if self._environment.is_suspended:
            return
        change, self.testing = self.testing, None
        if change:
            self._conclude_test(change, judge(change.tested_against.pod, change.spec.pod))

    def end_start(self):
        """rollouts.md: a revision that does not start is rolled back, unless it is the first."""
        while self.is_starting and not self._environment.is_suspended:
            self.is_starting = False
            if not _fails_to_start(self.newest.spec.pod):
                self.newest.has_worked = True
                self._route()
            elif self.stable:
                self._abort(self.stable)
        self.resumed_at = 0

    def invoke(self):
        """rollouts.md: a revision whose invocations fail is rolled back during its canary and its watch."""
        target = self.stable if self.steps else self._watched_against
        if target and has(self.newest.spec.pod, "errors"):
            self._abort(target)

    def wait(self):
        """rollouts.md: a watch for errors ends, and a timed canary goes to its next step."""
        if self.is_idle:
            return
        self._watched_against = None
        if self.steps and self._is_timed:
            self.steps = self.steps[1:]
            self._route()

    # Rules that several of the above share

    def _submit(self, change):
        """replay-tests.md: `--try` and a gate on responses test a change of code or variables."""
        spec, serving = change.spec, self.stable or self.newest
        is_tested = serving and (change.needs_test or self._environment.gate == "responses")
        is_same = self.newest and spec.pod == self.newest.spec.pod and not change.is_rebuild
        if is_same and not self._needs_revision(change):
            self.newest.spec, self._is_withdrawn = spec, False
            self._configure_build(change)
        elif not is_tested or _select_tested(serving.spec.pod) == _select_tested(spec.pod):
            self._roll_out(change)
        elif "http" in spec.settings | serving.spec.settings:  # tests do not support web functions
            self._conclude_test(change, "unjudged")
        else:
            self.testing = replace(change, tested_against=serving.spec)

    def _needs_revision(self, change):
        """releases.md: in a release, and right after one, every change of a setting is a new revision."""
        is_release = change.is_release or self.history[self.newest.place - 1].is_release
        return is_release and change.spec.settings != self.newest.spec.settings

    def _conclude_test(self, change, verdict):
        """replay-tests.md: a change that cannot be tested passes neither a gate nor `--try`."""
        if verdict == "same":
            self._roll_out(change)
        else:
            self.blocked = change

    def _configure_build(self, change):
        if self._build and change.configuration:
            self._build = replace(self._build, spec=self._build.spec.after(change.configuration))

    def _roll_out(self, change):
        spec = change.spec
        self._configure_build(change)
        steps = change.steps or (TIMED_STEPS if "rollout" in spec.settings else ())
        # public-functions.md: a revision that adds authentication has no canary steps.
        is_stricter = self.stable and CLOSED < spec.access < self.stable.spec.access
        # rollouts.md: neither has one that is identical to the stable revision.
        differs = self.stable and spec.pod != self.stable.spec.pod
        self._start(spec, steps if differs and not is_stricter else ())
        if change.is_release:
            good = (past for past in reversed(self.history[:-1]) if past.has_worked and not past.is_abandoned)
            self.newest.is_release, self.newest.before_release = True, next(good, None)

    def _start(self, spec, steps=(), place=None):
        """rollouts.md: a new deployment replaces an unfinished rollout, and ends the previous one's watch."""
        if self.stable:
            self._abandon_for(self.stable)
        self._note_access(spec)
        self.history.append(Revision(spec, place or len(self.history) + 1, is_rollback=bool(place)))
        self.steps, self.is_starting, self._is_timed = steps, True, "rollout" in spec.settings
        self._is_withdrawn, self._watched_against = False, None

    def _note_access(self, requested):
        """public-functions.md: after a withdrawal, stricter access does not reopen the stable revision."""
        if self.stable and not CLOSED < requested.access < self.stable.spec.access:
            self.stable.was_withdrawn = requested.access == CLOSED

    def _abandon_for(self, target):
        """rollouts.md: a deployment that gives way to an earlier one is abandoned."""
        if target.place < self.newest.place:
            for revision in self.history:
                revision.is_abandoned |= revision.place == self.newest.place

    def _abort(self, target):
        """public-functions.md: an automatic rollback never widens access.

        Authentication that never took effect is rolled back too, but a withdrawal is not.
        """
        failed = self.newest
        access = CLOSED if self.stable.was_withdrawn else self._running_spec.access
        if target.is_abandoned and target.place < failed.place:  # a user has already rolled back from it
            target = self.default_target or target
        spec = target.spec.limited_to(access) if failed.has_worked or access == CLOSED else target.spec
        if self.stable is failed and not CLOSED < spec.access < target.spec.access:
            self.stable = target  # it has the traffic until the restored revision is ready
        self._abandon_for(target)
        self._start(spec, place=target.place)

    def _route(self):
        """rollouts.md: a revision that gets all traffic is watched, unless a rollback made it."""
        if self.steps:
            return
        previous, self.stable = self.stable, self.newest
        if previous and previous.place != self.newest.place and not self.newest.is_rollback:
            self._watched_against = previous


def _request(base, command):
    steps = CANARY_STEPS if command.has("--canary") else ()
    options = {"is_release": command.has("--release"), "is_promoted": command.has("--from-stage")}
    spec = base.after(command)
    return Change(spec, steps, command.has("--try") or "test" in spec.settings, **options)


def _configuration(revision):
    """The settings that `history` shows. The limits of Jobs are not among them."""
    return {name: value for name, value in revision.spec.settings.items() if name != "jobs"}


class Model:
    """The functions of one tenant, in all its stages. They share nothing but the environment (stages.md)."""

    def __init__(self):
        self.environment = Environment()
        self.functions = {}

    def function(self, target):
        if target not in self.functions:
            self.functions[target] = Function(self.environment)
        return self.functions[target]

    def change_environment(self, command):
        environment = self.environment
        match command.name:
            case "gate":
                environment.gate = command.argument
            case "quota":
                name, limit = command.argument.split("=")
                environment.quotas[name] = int(limit)
            case "placement":
                environment.placement = "kata" if environment.placement == "gvisor" else "gvisor"
            case "isolation":
                environment.isolates_tenants = not environment.isolates_tenants

    def accepts(self, command):
        """Whether the platform must accept a command that its function allows."""
        function = self.functions[command.target]
        if self.environment.is_suspended and command.name in _REJECTED_IF_SUSPENDED:
            return False
        if function.rejects_unnamed_code(command) or function.rejects_test_setting(command):
            return False
        if command.name == "rollback" and command.has("--release"):
            if not (function.runs_last_release and function.last_release.before_release):
                return False
        elif command.name == "rollback" and not (command.argument or function.default_target):
            return False
        if command.has("--from-stage") and (
            not self._has_run_in_source(command) or self._lacks_file(command)
        ):
            return False
        return not self._exceeds_quota(function, command)

    def allows_promotion(self, command):
        """Whether the source has a revision to promote. Handlers and runtimes are left at their defaults."""
        source, target = self.function(command.source), self.function(command.target)
        specs = [*(revision.spec for revision in source.history), target.select_base().after(command)]
        is_plain = all(spec.image[1:] == Spec().image[1:] for spec in specs if not spec.is_prebuilt)
        has_worked = any(revision.has_worked and not revision.is_abandoned for revision in source.history)
        return is_plain and has_worked and not command.is_prebuilt and command.target != "other"

    def _has_run_in_source(self, command):
        """releases.md: only an image that was built from the same code is promoted."""
        selected = self.function(command.source).history[command.source_revision - 1 :][:1]
        return any(
            revision.spec.code == command.argument
            and not (revision.spec.is_prebuilt or revision.is_abandoned)
            for revision in selected
        )

    def _lacks_file(self, command):
        """A promotion without function.yaml is rejected if both stages have settings from that file."""
        target = self.function(command.target).select_base()
        source = self.function(command.source).history[command.source_revision - 1].spec
        kept = target.after(command).by_flag | {"runtime"}
        return not command.file and bool(target.by_file - kept - command.unset and source.by_file - kept)

    def _exceeds_quota(self, function, command):
        """tenants.md: only a change that increases the usage of a quota can be rejected."""
        for name, limit in self.environment.quotas.items():
            changed = copy.deepcopy(function)
            changed.apply(command)
            increase = changed.usage[name] - function.usage[name]
            # tenants.md: a temporary stage counts only for changes of temporary stages.
            counted = (
                target for target in self.functions if target != "preview" or command.target == "preview"
            )
            used = sum(self.functions[target].usage[name] for target in counted)
            if increase > 0 and used + increase > limit:
                return True
        return False
