"""Restores functions after their cluster, namespace or image was lost.

A running function is not changed. A restore can therefore be interrupted and repeated, and any replica can
resume it.
"""

import enum
import logging
from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from automation.builds.revision_code import RevisionCodeStore
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions import revisions
from automation.functions.conditions import Reason
from automation.functions.description import describe
from automation.functions.drift import GONE, DriftedResource, drifted_resources
from automation.functions.failure_kinds import FailureKind
from automation.functions.inputs import DriftHeal, RolloutObserved
from automation.functions.plan_model import Step
from automation.functions.state import Build, BuildStatus, Deployment, FunctionState
from automation.functions.status import Observed, status_of
from automation.functions.trigger_status import DeliveryProblem
from automation.invocations.function_triggers import FunctionTriggers
from automation.invocations.invoker import require_known
from automation.rollouts.rollout_watcher import GetObservation

_LOG: Final = logging.getLogger(__name__)


class Action(enum.StrEnum):
    """The action that restores a function."""

    NONE = "none"
    """The function is intact, or there is nothing to restore."""
    WAIT = "wait"
    """The function is building or starting, or will soon receive events."""
    HEAL = "heal"
    """Recreate its objects. Its image exists."""
    BUILD = "build"
    """Rebuild from the stored code, because its image or build is missing."""
    IMPOSSIBLE = "impossible"
    """It cannot be restored automatically."""


@dataclass(frozen=True, kw_only=True)
class SurvivingResources:
    """What still exists of a function, other than its record."""

    drifted: tuple[DriftedResource, ...] = ()
    """Objects that differ from their applied state."""
    has_image: bool | None = None
    """Whether the registry has the image. None if the registry cannot be queried."""
    is_foreign: bool = False
    """Whether the image is in another environment's registry, such as one in a lost region."""
    code: frozenset[str] = frozenset()
    """Hashes of the code that can be built."""
    has_job: bool = False
    """Whether the Job of its latest build exists, or is not needed."""
    seen: RolloutObserved | None = None
    """Status of the rollout in progress. None if there is no rollout or its status is unknown."""
    undelivered: DeliveryProblem | None = None
    """The reason why events are not delivered to the function."""
    awaited: frozenset[int] = frozenset()
    """The revisions that have unfinished durable runs."""
    stranded: tuple[int, ...] = ()
    """The revisions in use whose image is missing, apart from the newest one."""

    @property
    def gone(self) -> tuple[str, ...]:
        """The missing objects, by kind and name. The drift policy handles modified objects."""
        return tuple(
            f"{resource.kind} {resource.name}" for resource in self.drifted if resource.change == GONE
        )


@dataclass(frozen=True, kw_only=True)
class Restoration:
    """The action that restores a function, and the reason for it."""

    action: Action
    why: str = ""
    revision: int = 0
    """The revision to rebuild. 0 means the code of the latest build, or no rebuild."""
    build_seconds: float | None = None
    """Duration of the revision's last build. None if it is unknown or no build is needed."""
    has_image: bool | None = None
    """Whether the registry has the image. None if unknown until the function starts."""
    objects: tuple[str, ...] = ()
    """Objects to recreate, by kind and name."""
    secrets: tuple[tuple[str, str], ...] = ()
    """The name and key of each required Secret that the platform did not create."""

    def as_json(self) -> dict[str, Any]:
        """Return the user-facing fields."""
        secrets = [{"secret": secret, "key": key} for secret, key in self.secrets]
        return {**asdict(self), "revision": self.revision or None, "secrets": secrets}


def needs_code(state: FunctionState, surviving: SurvivingResources) -> bool:
    """Return whether restoring a deployed function depends on its stored code."""
    if surviving.has_image:
        return False
    is_building = state.build is not None and state.build.is_live
    return is_building or _is_image_missing(state, surviving) or _must_pull_foreign_image(state, surviving)


def plan_restoration(state: FunctionState, surviving: SurvivingResources) -> Restoration:
    """Return the action that restores a function."""
    build, deployment = state.build, state.deployment
    if build and build.is_live:
        if surviving.has_job:
            return Restoration(action=Action.WAIT, why="a build is in progress")
        # The build of another environment names a source in that environment's buckets.
        if build.content_hash in surviving.code or not (build.is_inline or surviving.is_foreign):
            return _with_objects(
                Restoration(action=Action.BUILD, why="its build was interrupted"), state, surviving
            )
    if deployment is None:
        return Restoration(action=Action.NONE, why="it has no deployed revision")
    return _with_objects(_plan_revision(state, deployment, surviving), state, surviving)


def _plan_revision(
    state: FunctionState, deployment: Deployment, surviving: SurvivingResources
) -> Restoration:
    if _is_image_missing(state, surviving):
        return _plan_rebuild(state, deployment, surviving)
    if _must_pull_foreign_image(state, surviving) and deployment.content_hash in surviving.code:
        return _plan_rebuild(state, deployment, surviving, "its image is in another environment's registry")
    if surviving.gone:
        return Restoration(action=Action.HEAL, why="its Kubernetes objects are missing")
    description = describe(state)
    if description["rollout"] and surviving.seen:
        description["rollout"]["waits"] = surviving.seen.message
    status = status_of(description, Observed(undelivered=surviving.undelivered))
    problem = status.first(Reason.REVISION_FAILED, Reason.STARTING) or status.first(Reason.UNDELIVERED)
    if problem is None and surviving.stranded:
        why = (
            f"revision {surviving.stranded[0]} has traffic or unfinished runs, and its image is missing: "
            f"move its runs with `kn-lambda runs move {state.function}`, or rebuild and serve it with "
            f"`kn-lambda rollback {state.function} {surviving.stranded[0]}`"
        )
        return Restoration(action=Action.IMPOSSIBLE, why=why)
    if problem is None:
        return Restoration(action=Action.NONE, why="its tenant is suspended" if state.is_stopped else "")
    is_final = problem.reason is Reason.REVISION_FAILED or (
        problem.reason is Reason.UNDELIVERED and surviving.undelivered and surviving.undelivered.is_cut_off
    )
    return Restoration(action=Action.IMPOSSIBLE if is_final else Action.WAIT, why=problem.line)


def _is_image_missing(state: FunctionState, surviving: SurvivingResources) -> bool:
    if surviving.has_image is not None:
        return not surviving.has_image
    if surviving.seen and surviving.seen.message:
        return surviving.seen.kind is FailureKind.IMAGE_MISSING
    rollout = state.rollout
    return bool(rollout and rollout.failure and rollout.failure_kind is FailureKind.IMAGE_MISSING)


def _must_pull_foreign_image(state: FunctionState, surviving: SurvivingResources) -> bool:
    """Whether a function that is not running has its image in another environment's registry.

    Its objects may exist, because a restore recreates them before it knows whether the build is accepted.
    """
    is_unready = state.rollout is not None and state.rollout.step_at is None
    return surviving.is_foreign and bool(surviving.gone or state.is_stopped or is_unready)


def _plan_rebuild(
    state: FunctionState,
    deployment: Deployment,
    surviving: SurvivingResources,
    why: str = "its image is missing",
) -> Restoration:
    """Plan the rebuild of a revision's missing image. During a canary, use the stable revision."""
    serving, hint = state.serving, ""
    if serving and serving.number != deployment.number and serving.content_hash in surviving.code:
        command = f"kn-lambda rollback {state.function} {deployment.number}"
        hint = (
            f"; revision {serving.number} receives all traffic; run `{command}` to switch to the newer "
            f"revision"
        )
        deployment = serving
    if not deployment.content_hash:
        why = f"its prebuilt image is missing: push {deployment.image} again"
        return Restoration(action=Action.IMPOSSIBLE, why=why)
    if deployment.content_hash not in surviving.code:
        why = "its image is missing and its code is no longer stored: deploy it again"
        return Restoration(action=Action.IMPOSSIBLE, why=why)
    build = state.build
    if build and build.status is BuildStatus.FAILED and build.content_hash == deployment.content_hash:
        why += f", and the rebuild failed: {build.message or build.reason}"
    return Restoration(
        action=Action.BUILD,
        why=why + hint,
        revision=deployment.number,
        build_seconds=_build_seconds(build, deployment),
    )


def _with_objects(
    restoration: Restoration, state: FunctionState, surviving: SurvivingResources
) -> Restoration:
    specs = [each.spec for each in revisions.list_in_use(state, surviving.awaited)] or [state.spec]
    secrets = {(each.secret, each.key) for spec in specs for each in spec.configuration.secrets}
    return replace(
        restoration, has_image=surviving.has_image, objects=surviving.gone, secrets=tuple(sorted(secrets))
    )


def _build_seconds(build: Build | None, deployment: Deployment) -> float | None:
    if build and build.build_id == deployment.build_id and build.started_at and build.completed_at:
        return (build.completed_at - build.started_at).total_seconds()
    return None


@dataclass(frozen=True)
class Restorer:
    """Plans and restores functions. Thread-safe."""

    find: Callable[[FunctionId], FunctionState]
    kept_code: RevisionCodeStore
    differences: Callable[[str], Iterable[Step]]
    """Returns the differences between a stack's objects and their recorded state."""
    apply: Callable[[FunctionId, DriftHeal], object]
    repository: str
    """The repository that builds push to."""
    look: GetObservation
    triggers: FunctionTriggers
    has_image: Callable[[str], bool | None]
    """Returns whether an image exists, or None if that is unknown."""
    jobs: Callable[[], frozenset[str]]
    """Returns the names of the Jobs of all builds."""
    awaited: Callable[[FunctionId], frozenset[int]]
    """Returns the revisions that have unfinished durable runs."""

    def plan(self, function: FunctionId) -> Restoration:
        """Plan a function's restoration without changing anything. Raises PlatformError."""
        return self._inspect_and_plan(function)[0]

    def restore(self, function: FunctionId, *, renew: bool = False) -> Restoration:
        """Recreate a function's objects and return the plan. Raises PlatformError.

        The caller starts any build. `renew` applies the environment's current settings, even to a running
        function.
        """
        restoration, surviving = self._inspect_and_plan(function)
        if renew or (restoration.objects and restoration.action in (Action.HEAL, Action.BUILD)):
            self.apply(function, DriftHeal(resources=surviving.drifted, renew=renew))
        return restoration

    def _inspect_and_plan(self, function: FunctionId) -> tuple[Restoration, SurvivingResources]:
        state = self.find(function)
        require_known(state)
        surviving = self._inspect(state)
        return plan_restoration(state, surviving), surviving

    def _inspect(self, state: FunctionState) -> SurvivingResources:
        build, deployment = state.build, state.deployment
        if build and build.is_live and (not state.has_job or build.job_name in self.jobs()):
            return SurvivingResources(has_job=True)
        if deployment is None:
            is_foreign = build is not None and self._is_foreign(build.image)
            return SurvivingResources(is_foreign=is_foreign, code=self.kept_code.available(state.function))
        observation = self.look(state.function) if state.rollout else None
        # If a revision is starting without errors, its objects are checked once it is ready.
        is_starting = observation is not None and not observation.message
        awaited = self.awaited(state.function) if state.may_have_runs else frozenset()
        surviving = SurvivingResources(
            awaited=awaited,
            stranded=tuple(
                earlier.number
                for earlier in revisions.list_in_use(state, awaited)[:-1]
                # Without a Knative revision, its runs continue on the one that serves.
                if earlier.revision and self._check_image(revisions.find_substitute(state, earlier)) is False
            ),
            drifted=() if is_starting else drifted_resources(self.differences(state.function.stack)),
            has_image=self._check_image(deployment),
            is_foreign=self._is_foreign(deployment.image),
            seen=observation,
        )
        if not is_starting and not surviving.drifted:  # new Triggers take a long time to deliver events
            problem = self.triggers.check_delivery(
                state.function, takes_others=bool(deployment.configuration.on)
            )
            surviving = replace(surviving, undelivered=problem)
            # The stack may never have had the Trigger, as after a change from `amqp` to `triggers`.
            if problem and problem.is_missing and self.triggers.check_delivery(state.function):
                missing = DriftedResource(kind="Trigger", name=state.function.name, change=GONE)
                surviving = replace(surviving, drifted=(missing,))
        if not needs_code(state, surviving):
            return surviving
        return replace(surviving, code=self.kept_code.available(state.function))

    def _is_foreign(self, image: str) -> bool:
        return not image.startswith((f"{self.repository}:", f"{self.repository}@"))

    def _check_image(self, deployment: Deployment) -> bool | None:
        try:
            return self.has_image(deployment.image)
        except PlatformError as error:
            extra = {"kl_image": deployment.image, "kl_error": error.message}
            _LOG.info("cannot check whether an image exists in the registry", extra=extra)
            return None
