"""Decides how a function comes back whose objects have changed or are gone."""

import enum
import re
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from automation.functions import rollouts
from automation.functions.description import describe
from automation.functions.drift import GONE, Drift, Drifted
from automation.functions.replies import Decision
from automation.functions.state import (
    ApplyStack,
    Build,
    BuildStatus,
    Deployment,
    DriftHeal,
    DriftSeen,
    FunctionState,
    RolloutObserved,
)
from automation.functions.status import Observed, Reason, status_of
from automation.functions.transition import Transition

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


def plan(state: FunctionState, left: Remains) -> Restoration:
    """Return what brings a function back."""
    build, deployment = state.build, state.deployment
    if build and build.is_live:
        if left.has_job:
            return Restoration(action=Action.WAIT, why="it is being built")
        if build.content_hash in left.code or not build.is_inline:
            return _with_objects(Restoration(action=Action.BUILD, why="its build was cut off"), state, left)
    if deployment is None:
        return Restoration(action=Action.NONE, why="nothing of it was rolled out")
    return _with_objects(_revision(state, deployment, left), state, left)


def _revision(state: FunctionState, deployment: Deployment, left: Remains) -> Restoration:
    rollout = state.rollout
    if _is_imageless(state, left):
        return _image(state, deployment, left)
    if left.gone and left.is_foreign and deployment.content_hash in left.code:
        return _image(state, deployment, left, "its image is in the registry of another place")
    if left.gone:
        return Restoration(action=Action.HEAL, why="its objects are gone")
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
    state: FunctionState, deployment: Deployment, left: Remains, why: str = "its image is gone"
) -> Restoration:
    """Return what brings back a revision without its image; of two that share the traffic the proven one."""
    proven, newer = state.serving, ""
    if proven and proven.number != deployment.number and proven.content_hash in left.code:
        back = f"kn-lambda rollback {state.function} {deployment.number}"
        newer = f"; revision {proven.number} gets all of the traffic, and `{back}` leads to the newer one"
        deployment = proven
    if not deployment.content_hash:
        why = f"its image was built elsewhere, and is gone: push {deployment.image} again"
        return Restoration(action=Action.IMPOSSIBLE, why=why)
    if deployment.content_hash not in left.code:
        why = "its image is gone, and its code is not kept: deploy it again"
        return Restoration(action=Action.IMPOSSIBLE, why=why)
    build = state.build
    if build and build.status is BuildStatus.FAILED and build.content_hash == deployment.content_hash:
        why += f", and could not be built again: {build.message or build.reason}"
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
    if (
        build is None
        or build.build_id != deployment.build_id
        or not (build.started_at and build.completed_at)
    ):
        return None
    return (build.completed_at - build.started_at).total_seconds()


# Transitions after a drift check.

_CAUSE: Final = "drift"


def see_drift(transition: Transition) -> Decision:
    """Record which objects have drifted; the objects are not changed."""
    state, seen = transition.state, transition.stimulus
    assert isinstance(seen, DriftSeen)
    known = state.drift or Drift(found_at=transition.now, resources=())
    if state.deployment is None or seen.resources == known.resources:
        return state, ()
    drift = replace(known, resources=seen.resources) if seen.resources else None
    message = f"drift was found: {drift.names}" if drift else "what had drifted is in order again"
    return replace(state, drift=drift), (ApplyStack(cause=_CAUSE, message=message),)


def heal_drift(transition: Transition) -> Decision:
    """Restore the objects that have drifted."""
    state, stimulus = transition.state, transition.stimulus
    assert isinstance(stimulus, DriftHeal)
    drift = state.drift or Drift(found_at=transition.now, resources=stimulus.resources)
    if state.deployment is None or not (drift.resources or stimulus.renew):
        return state, ()
    message = f"drift is healed: {drift.names}" if drift.resources else "present settings are applied"
    apply = ApplyStack(cause=_CAUSE, message=message, restore=True)
    if not drift.resources:
        return state, (apply,)
    if any(one.kind == "Service" and one.change == GONE for one in (*drift.resources, *stimulus.resources)):
        state = rollouts.remade(transition)
    return replace(state, drift=None, healed_at=transition.now), (apply,)
