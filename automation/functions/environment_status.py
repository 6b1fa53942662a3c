"""The status of an environment: problems with the dependencies that all functions share."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from automation.api_types.status import LaggingFunctionJson
from automation.functions import texts, time_texts
from automation.functions.conditions import Condition, Level, Reason, Remedy
from automation.functions.isolation_status import ENFORCEMENT_REMEDY, IGNORED
from automation.functions.missed_work import DeadLetterReport, lost_outcome_conditions, share_conditions
from automation.functions.remedies import trigger_remedies
from automation.functions.shortages import Shortage, fleet_shortage_conditions
from automation.functions.waiting_outcomes import WaitingOutcomes, waiting_outcome_conditions
from components.manifests import ecr_lifecycle, storage_volume

if TYPE_CHECKING:  # The CLI cannot import it.
    from automation.functions.trigger_status import DeliveryProblem

_DEPENDENCY_NAMES: Final = {
    "storage": "The code storage",
    "state": "The state backend",
    "registry": "The image registry",
    "rabbitmq": "The RabbitMQ server",
    "dead letters": "The dead-letter service",
}
_MAX_NAMES: Final = 10
_STALLED_SECONDS: Final = 60
"""The threshold of the alert DeliveryStalled."""


class LaggingFunction(NamedTuple):
    """A function whose serving instances do not have the environment's current settings yet."""

    name: str
    error: str = ""
    """Why it cannot get them. Empty while the control plane proceeds by itself."""

    def as_json(self) -> LaggingFunctionJson:
        """Return the fields for the REST API."""
        return {"function": self.name, "error": self.error or None}


@dataclass(frozen=True, kw_only=True)
class EnvironmentObservations:
    """Observations of the dependencies that all functions share."""

    away: Mapping[str, str] = field(default_factory=dict)
    """Why dependencies are unavailable, by name."""
    failed_nodes: Sequence[str] = ()
    """The nodes that are not ready, and have pods of functions."""
    shortages: Mapping[str, Shortage] = field(default_factory=dict)
    """The functions that wait for capacity, by name."""
    broker: str = ""
    """Why the Broker does not accept events."""
    waiting_outcomes: WaitingOutcomes = field(default_factory=WaitingOutcomes)
    unready_triggers: Sequence["DeliveryProblem"] = ()
    """What is wrong with each of the platform's own Triggers that is missing or not ready."""
    stalled_seconds: float = 0.0
    """For how long the consumer has made no progress while events wait."""
    alarm: str = ""
    """Why RabbitMQ blocks publishers."""
    backlog: Mapping[str, int] = field(default_factory=dict)
    """Large event backlogs, by function, or by Trigger if it belongs to no function."""
    unknown: Sequence[str] = ()
    """Orphaned functions, which exist in the cluster but not in the state."""
    lagging: Sequence[LaggingFunction] | None = ()
    """The functions that lag behind the environment's settings, or None if that is not known yet."""
    failing_tasks: Sequence[Mapping[str, Any]] = ()
    """Background tasks that keep failing, each with `task`, `since` and `error`."""
    volume_shortage: str = ""
    """What is running out on the volume of the in-cluster storage."""
    image_count: int = 0
    """The images in the ECR repository of functions."""
    tenant_isolation: str | None = None
    """One of the states in `isolation_status`. Tenants do not get it."""
    dead_letter_report: DeadLetterReport = field(default_factory=DeadLetterReport)
    lost_outcomes: Mapping[str, float] = field(default_factory=dict)
    """The Unix time at which each tenant last lost an outcome."""
    dead_letters: int = 0
    poison: int = 0
    """Dead letters that are not replayed automatically."""


def environment_conditions(observed: EnvironmentObservations) -> tuple[Condition, ...]:
    """Return an environment's problems, with causes before their consequences."""
    doctor = (Remedy(label="Diagnose the problem", command="doctor"),)
    conditions = [
        Condition(reason=Reason.NODE_FAILED, title=f"The node {node} is not ready", remedies=doctor)
        for node in observed.failed_nodes
    ]
    conditions += fleet_shortage_conditions(observed.shortages)
    conditions += [
        Condition(
            reason=Reason.DEPENDENCY,
            title=f"{_DEPENDENCY_NAMES.get(name, name)} is unavailable",
            cause=reason,
            remedies=doctor,
        )
        for name, reason in observed.away.items()
    ]
    conditions += waiting_outcome_conditions(observed.waiting_outcomes)
    if observed.broker:
        title, note = (
            "The Broker is not accepting events",
            "Functions receive no events, and builds are not rolled out.",
        )
        conditions += [
            Condition(
                reason=Reason.DEPENDENCY, title=title, cause=observed.broker, note=note, remedies=doctor
            )
        ]
    if observed.unready_triggers:
        conditions += [
            Condition(
                reason=Reason.UNDELIVERED,
                title="The Broker is dropping events",
                cause="\n".join(problem.why for problem in observed.unready_triggers),
                remedies=trigger_remedies(doctor[0], is_missing=observed.unready_triggers[0].is_missing),
            )
        ]
    if observed.stalled_seconds > _STALLED_SECONDS:
        duration = time_texts.format_seconds(observed.stalled_seconds)
        conditions += [
            Condition(
                reason=Reason.STALLED,
                title=f"Event delivery has made no progress for {duration}",
                cause=observed.alarm and f"RabbitMQ blocks publishers: {observed.alarm}",
                note="Events are waiting. See the consumer's log for details.",
                remedies=doctor,
            )
        ]
    if observed.unknown:
        title = f"The state backend is missing {texts.pluralize(len(observed.unknown), 'function')}"
        conditions += [
            Condition(reason=Reason.UNKNOWN, title=title, cause=", ".join(observed.unknown), remedies=doctor)
        ]
    if observed.volume_shortage:
        conditions += [
            Condition(
                reason=Reason.VOLUME_FILLING,
                title="The storage's volume is filling up",
                cause=f"{observed.volume_shortage}; an operator should {storage_volume.REMEDY}",
                note="Logs and invocation histories are the first to be dropped.",
                remedies=doctor,
            )
        ]
    if observed.image_count >= ecr_lifecycle.WARNING_IMAGES:
        conditions += [
            Condition(
                reason=Reason.REPOSITORY_FILLING,
                title="The repository of functions' images is filling up",
                cause=ecr_lifecycle.describe_count(observed.image_count),
                note=f"An operator should {ecr_lifecycle.REMEDY}.",
                remedies=doctor,
            )
        ]
    if observed.tenant_isolation == IGNORED:
        conditions += [
            Condition(
                reason=Reason.NOT_ISOLATED,
                level=Level.FAILED,
                title="Tenant isolation is not enforced",
                cause="the cluster ignores NetworkPolicies, at least for IPv4, so tenants' code can reach "
                "private addresses",
                note=f"To enforce it, {ENFORCEMENT_REMEDY}.",
                remedies=doctor,
            )
        ]
    conditions += _lag_conditions(observed.lagging)
    conditions += [
        Condition(
            reason=Reason.TASK_FAILING,
            title=f'The background task "{failure["task"]}" keeps failing',
            cause=failure["error"],
            note="See the control plane's log for details.",
            since=failure["since"],
            remedies=doctor,
        )
        for failure in observed.failing_tasks
    ]
    for name, count in sorted(observed.backlog.items(), key=lambda item: -item[1]):
        view_function = (
            Remedy(label="View the function", command=f"describe {name}", page=f"functions/{name}"),
        )
        title = f"{texts.pluralize(count, 'event')} queued for {name}"
        conditions += [
            Condition(reason=Reason.BACKLOG, title=title, remedies=view_function if "/" in name else doctor)
        ]
    conditions += lost_outcome_conditions(observed.lost_outcomes)
    conditions += share_conditions(observed.dead_letter_report)
    for count, title, flag, query in (
        (observed.dead_letters, "in the dead-letter queue", "", ""),
        (observed.poison, "failed too many replays", " --poison", "?place=poison"),
    ):
        view = Remedy(label="View dead letters", command=f"dlq ls{flag}", page=f"dead-letters{query}")
        full_title = f"{texts.pluralize(count, 'event')} {title}"
        if count:
            conditions += [
                Condition(
                    reason=Reason.DEAD_LETTERS,
                    level=Level.ASKS,
                    title=full_title,
                    note="The count covers all tenants and stages.",
                    remedies=(view,),
                )
            ]
    return tuple(sorted(conditions, key=lambda condition: [*Level].index(condition.level)))


def _lag_conditions(lagging: Sequence[LaggingFunction] | None) -> Iterator[Condition]:
    if lagging is None:
        yield Condition(
            reason=Reason.SETTINGS_PENDING,
            level=Level.WAITS,
            title="It is not known yet whether all functions have the environment's settings",
            note="The control plane has not been able to compare all of them since it started.",
        )
        return
    if failed := [function for function in lagging if function.error]:
        errors = (f"{function.name}: {function.error}" for function in failed[:_MAX_NAMES])
        yield Condition(
            reason=Reason.SETTINGS_PENDING,
            title=f"The environment's settings cannot be applied to {_count_functions(failed)}",
            cause="\n".join((_join_names(failed), *errors)),
            note="The instances with the earlier settings keep serving.",
            remedies=(Remedy(label="Diagnose the problem", command="doctor"),),
        )
    if waiting := [function for function in lagging if not function.error]:
        yield Condition(
            reason=Reason.SETTINGS_PENDING,
            level=Level.WAITS,
            title=f"The environment's settings have not reached {_count_functions(waiting)} yet",
            cause=_join_names(waiting),
            note="The control plane updates a few functions at a time, once its own rollout is complete.",
        )


def _count_functions(functions: Sequence[LaggingFunction]) -> str:
    return texts.pluralize(len(functions), "function")


def _join_names(functions: Sequence[LaggingFunction]) -> str:
    return texts.abbreviate([function.name for function in functions], _MAX_NAMES)
