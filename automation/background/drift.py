"""Finds functions whose objects are not as they were applied, and brings back what is gone."""

import datetime
import enum
import logging
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict, dataclass, replace
from itertools import islice, takewhile
from typing import Any, Final

from automation.builds.kept_code import KeptCode
from automation.calls.calls import require_known
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.description import describe
from automation.functions.drift import GONE, Drifted, drifted
from automation.functions.plans import Step
from automation.functions.state import (
    Build,
    BuildStatus,
    Deployment,
    DriftHeal,
    DriftSeen,
    FunctionState,
    RolloutObserved,
)
from automation.functions.status import Observed, Reason, is_trigger_missing, status_of
from automation.parts import Parts
from automation.periodic_tasks import Isolated, Place, ScanCursor
from automation.rollout_watcher import FunctionTriggers, Look
from automation.threads import Counts
from components.settings.drift import ALL_KINDS

# Checks functions' objects for drift, at one rate for the whole environment, and heals them by policy.
#
# A check previews a refresh and changes nothing. Drift is recorded by an update of the function's stack, only
# if the stack still has the checked version: so an update in progress never counts as drift.

DRIFT_SECONDS: Final = 20.0
"""Interval of the drift checks. After a pause at most one minute of missed checks is made up for."""

MINUTE: Final = datetime.timedelta(minutes=1)
OUTCOMES: Final = ("clean", "drifted", "healed", "failed")
_LOG: Final = logging.getLogger(__name__)


Apply = Callable[[FunctionId, DriftSeen | DriftHeal, str], bool]
"""Applies the drift seen at a stack's version; returns whether the state has changed.

Raises PlatformError.
"""


class DriftChecker:
    """Checks for drift. One run at a time, in one thread; `check` may be called by any.

    A function is healed if the settings name the kinds of all its drifted objects.
    """

    def __init__(self, parts: Parts, cursor: ScanCursor, apply: Apply) -> None:
        self._parts = parts
        self._cursor = cursor
        self._apply = apply
        self.counts = Counts(OUTCOMES, parts.system)
        """Number of checks of this process by outcome."""

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Check the stacks that are due; return how many have drifted.

        One that cannot be checked waits for the next pass, and so do the others once `ended` is true. Raises
        DependencyUnavailable if the position cannot be read.
        """
        if not (per_minute := self._parts.settings.drift.checks_per_minute):
            return 0
        after, due = taken(self._cursor.place(), self._names, per_minute, self._parts.clock())
        if not due or not self._cursor.move(after):
            return 0
        return sum(self._looked_at(stack) for stack in due if not ended())

    def _names(self, after: str) -> Iterator[str]:
        return (stack.name for stack in self._parts.stacks.listed(after=after))

    def check(self, function: FunctionId) -> None:
        """Check one function now, and heal it by policy. Raises PlatformError."""
        self._look(function.stack)

    def _looked_at(self, stack: str) -> bool:
        with Isolated("failed to detect or repair drift", kl_stack=stack):
            return self._look(stack)
        self.counts.add("failed")
        return False

    def _look(self, stack: str) -> bool:
        """Check one stack; return whether it has drifted."""
        snapshot = self._parts.stacks.outputs(stack)
        state = snapshot.state()
        if state is None or state.deployment is None:
            return False
        found = drifted(self._parts.stacks.drift(stack))
        if not found and state.drift and self._may_heal(state.drift.resources):
            # An earlier healing was interrupted: complete it.
            self._heal(state.function)
            return True
        # Without drift before and now there is nothing to record.
        changed = found or state.drift
        news = changed and self._apply(state.function, DriftSeen(resources=found), snapshot.version)
        self.counts.add("drifted" if found else "clean")
        if found and news:
            names = ", ".join(f"{one.kind} {one.name} {one.change}" for one in found)
            extra = {"kl_function": str(state.function), "kl_drift": names}
            _LOG.warning("function has drifted", extra=extra)
        if found and self._may_heal(found):
            self._heal(state.function)
        return bool(found)

    def _may_heal(self, found: tuple[Drifted, ...]) -> bool:
        heals = self._parts.settings.drift.heal
        return ALL_KINDS in heals or all(one.kind in heals for one in found)

    def _heal(self, function: FunctionId) -> None:
        if self._apply(function, DriftHeal(), ""):
            self.counts.add("healed")
            _LOG.info("repaired function drift", extra={"kl_function": str(function)})


def taken(
    place: Place, stacks: Callable[[str], Iterable[str]], per_minute: int, now: datetime.datetime
) -> tuple[Place, tuple[str, ...]]:
    """Return the next position, and the stacks to check.

    `stacks` returns the sorted names after a given one, and is read only as far as needed.

    After a pause, the stacks of one minute are selected at most, and none twice. Stacks that a replica
    selected and did not check follow in the next pass.
    """
    pace = MINUTE / per_minute
    since = max(place.at, now - MINUTE) if place.at else now - MINUTE
    count = max(0, int((now - since) / pace))
    if not count:
        return place, ()
    due = list(islice(stacks(place.last), count))
    if len(due) < count and place.last:
        due += takewhile(lambda name: name <= place.last, islice(stacks(""), count - len(due)))
    if not due:
        return place, ()
    return replace(place, last=due[-1], at=since + len(due) * pace), tuple(due)


# Decides what brings a function back after its cluster, its namespace or its image was lost.

_UNPULLED: Final = re.compile(
    r"(cannot be pulled|Unable to fetch image).*(not found|manifest.unknown|does not exist|no image)",
    re.DOTALL | re.IGNORECASE,
)
"""What a revision without its image is reported with: by its pods, and by Knative.

A registry that is away is reported otherwise.
"""


class Action(enum.StrEnum):
    """What a restoration does with a function."""

    NONE = "none"
    """Nothing: it is there, or there is nothing to bring back."""
    WAIT = "wait"
    """Nothing more: it is being built, it starts, or its events will reach it soon."""
    HEAL = "heal"
    """Its objects are put back. Its image is there."""
    BUILD = "build"
    """Its image is gone, or its build: the kept code is built again."""
    IMPOSSIBLE = "impossible"
    """It cannot come back by itself."""


@dataclass(frozen=True, kw_only=True)
class Remains:
    """What is left of a function beside its record."""

    drifted: tuple[Drifted, ...] = ()
    """Objects that differ from their applied state."""
    has_image: bool | None = None
    """Whether the registry has the image; None: it cannot be asked."""
    is_foreign: bool = False
    """Whether the image is in a registry that builds here do not push to, such as that of a lost region."""
    code: frozenset[str] = frozenset()
    """Hashes of the code that can be built."""
    has_job: bool = False
    """Whether the Job of its latest build exists, or is not needed."""
    seen: RolloutObserved | None = None
    """Status of a rollout in progress; None: there is none, or it is not known."""
    undelivered: str = ""
    """Why events do not reach it."""
    is_cut_off: bool = False
    """Whether they have not for so long that waiting does not help."""

    @property
    def gone(self) -> tuple[str, ...]:
        """Objects that do not exist, by kind and name. Changed ones are the policy's of drift."""
        return tuple(f"{one.kind} {one.name}" for one in self.drifted if one.change == GONE)


@dataclass(frozen=True, kw_only=True)
class Restoration:
    """What brings a function back, and why."""

    action: Action
    why: str = ""
    revision: int = 0
    """Revision whose code is built again; 0: that of the latest build, or none is built."""
    build_seconds: float | None = None
    """Duration of the last such build; None: not known, or none is needed."""
    has_image: bool | None = None
    """Whether the registry has the image; None: it cannot be asked, so the start of the function shows it."""
    objects: tuple[str, ...] = ()
    """Objects that are put back, by kind and name."""
    secrets: tuple[tuple[str, str], ...] = ()
    """Secrets that it needs and that the platform did not make, each with a key."""

    def as_json(self) -> dict[str, Any]:
        """Return the fields for users."""
        secrets = [{"secret": secret, "key": key} for secret, key in self.secrets]
        return {**asdict(self), "revision": self.revision or None, "secrets": secrets}


def needs_code(state: FunctionState, left: Remains) -> bool:
    """Return whether the plan for a function that was rolled out depends on the code that is kept."""
    if left.has_image:
        return False
    is_cut_off = state.build is not None and state.build.is_live
    return is_cut_off or _is_imageless(state, left) or bool(left.gone and left.is_foreign)


def restoration_of(state: FunctionState, left: Remains) -> Restoration:
    """Return what brings a function back."""
    build, deployment = state.build, state.deployment
    if build and build.is_live:
        if left.has_job:
            return Restoration(action=Action.WAIT, why="a build is in progress")
        if build.content_hash in left.code or not build.is_inline:
            return _with_objects(
                Restoration(action=Action.BUILD, why="its build was interrupted"), state, left
            )
    if deployment is None:
        return Restoration(action=Action.NONE, why="it has no deployed revision")
    return _with_objects(_revision(state, deployment, left), state, left)


def _revision(state: FunctionState, deployment: Deployment, left: Remains) -> Restoration:
    rollout = state.rollout
    if _is_imageless(state, left):
        return _image(state, deployment, left)
    if left.gone and left.is_foreign and deployment.content_hash in left.code:
        return _image(state, deployment, left, "its image is in another environment's registry")
    if left.gone:
        return Restoration(action=Action.HEAL, why="its Kubernetes objects are missing")
    found = describe(state)
    if rollout and left.seen:
        found["rollout"]["waits"] = left.seen.message
    status = status_of(found, Observed(undelivered=left.undelivered))
    stands = status.first(Reason.REVISION_FAILED, Reason.STARTING) or status.first(Reason.UNDELIVERED)
    if stands is None:
        return Restoration(action=Action.NONE)
    is_final = stands.reason is Reason.REVISION_FAILED or (
        stands.reason is Reason.UNDELIVERED and left.is_cut_off
    )
    return Restoration(action=Action.IMPOSSIBLE if is_final else Action.WAIT, why=stands.line)


def _is_imageless(state: FunctionState, left: Remains) -> bool:
    return left.has_image is False or (
        left.has_image is None and _UNPULLED.search(_told(state, left)) is not None
    )


def _told(state: FunctionState, left: Remains) -> str:
    """Return why the revision does not run yet."""
    return (left.seen.message if left.seen else "") or (state.rollout.failure if state.rollout else "")


def _image(
    state: FunctionState, deployment: Deployment, left: Remains, why: str = "its image is missing"
) -> Restoration:
    """Return what brings back a revision without its image; of two that share the traffic the proven one."""
    proven, newer = state.serving, ""
    if proven and proven.number != deployment.number and proven.content_hash in left.code:
        back = f"kn-lambda rollback {state.function} {deployment.number}"
        newer = (
            f"; revision {proven.number} receives all traffic; run `{back}` to switch to the newer revision"
        )
        deployment = proven
    if not deployment.content_hash:
        why = f"its prebuilt image is missing: push {deployment.image} again"
        return Restoration(action=Action.IMPOSSIBLE, why=why)
    if deployment.content_hash not in left.code:
        why = "its image is missing and its code is no longer stored: deploy it again"
        return Restoration(action=Action.IMPOSSIBLE, why=why)
    build = state.build
    if build and build.status is BuildStatus.FAILED and build.content_hash == deployment.content_hash:
        why += f", and the rebuild failed: {build.message or build.reason}"
    return Restoration(
        action=Action.BUILD,
        why=why + newer,
        revision=deployment.number,
        build_seconds=_seconds(build, deployment),
    )


def _with_objects(found: Restoration, state: FunctionState, left: Remains) -> Restoration:
    configuration = (state.deployment or state).configuration
    secrets = {(each.secret, each.key) for each in configuration.secrets}
    return replace(found, has_image=left.has_image, objects=left.gone, secrets=tuple(sorted(secrets)))


def _seconds(build: Build | None, deployment: Deployment) -> float | None:
    if build and build.build_id == deployment.build_id and build.started_at and build.completed_at:
        return (build.completed_at - build.started_at).total_seconds()
    return None


# Brings functions back whose objects, images or builds are gone, one at a time and in any order.
#
# It changes nothing of a function that runs. So it can be interrupted and repeated, and any replica can go
# on.


@dataclass(frozen=True)
class Restorer:
    """Plans and restores functions. Thread-safe."""

    find: Callable[[FunctionId], FunctionState]
    kept_code: KeptCode
    differences: Callable[[str], Iterable[Step]]
    """Returns those of a stack's objects from their records."""
    apply: Callable[[FunctionId, DriftHeal], object]
    repository: str
    """The one that builds push to."""
    look: Look
    triggers: FunctionTriggers
    has_image: Callable[[str], bool | None]
    """Returns whether an image exists; None: not known."""
    jobs: Callable[[], frozenset[str]]
    """Returns the names of the Jobs of all builds."""

    def plan(self, function: FunctionId) -> Restoration:
        """Return what would bring a function back; nothing is changed. Raises PlatformError."""
        return self._planned(function)[0]

    def restore(self, function: FunctionId, *, renew: bool = False) -> Restoration:
        """Put back a function's objects, and return what was planned. Raises PlatformError.

        A build is the caller's to start, as any other. `renew` applies the environment's present settings,
        also to a function that runs.
        """
        found, left = self._planned(function)
        if renew or (found.objects and found.action in (Action.HEAL, Action.BUILD)):
            self.apply(function, DriftHeal(resources=left.drifted, renew=renew))
        return found

    def _planned(self, function: FunctionId) -> tuple[Restoration, Remains]:
        state = self.find(function)
        require_known(state)
        left = self._remains(state)
        return restoration_of(state, left), left

    def _remains(self, state: FunctionState) -> Remains:
        build, deployment = state.build, state.deployment
        if build and build.is_live and (not state.has_job or build.job_name in self.jobs()):
            return Remains(has_job=True)
        if deployment is None:
            return Remains(code=self.kept_code.available(state.function))
        has_image, own = self._image(deployment), self.repository
        seen = self.look(state.function) if state.rollout else None
        # Objects of a revision that starts without a complaint are looked at when it is ready.
        starts = seen is not None and not seen.message
        left = Remains(
            drifted=() if starts else drifted(self.differences(state.function.stack)),
            has_image=has_image,
            is_foreign=not deployment.image.startswith((f"{own}:", f"{own}@")),
            seen=seen,
        )
        if not starts and not left.drifted:  # events reach it only long after its Triggers are made
            found = self.triggers.undelivered(state.function, takes_others=bool(deployment.configuration.on))
            left = replace(left, undelivered=found.why, is_cut_off=found.is_cut_off) if found else left
            # The stack may never have had the Trigger, as after a change from `amqp` to `triggers`.
            if is_trigger_missing(left.undelivered) and self.triggers.undelivered(state.function):
                missing = Drifted(kind="Trigger", name=state.function.name, change=GONE)
                left = replace(left, drifted=(missing,))
        if not needs_code(state, left):
            return left
        return replace(left, code=self.kept_code.available(state.function))

    def _image(self, deployment: Deployment) -> bool | None:
        try:
            return self.has_image(deployment.image)
        except PlatformError as error:
            extra = {"kl_image": deployment.image, "kl_error": error.message}
            _LOG.info("cannot check whether an image exists in the registry", extra=extra)
            return None
