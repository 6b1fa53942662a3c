"""What is wrong with the parts that all functions depend on, as conditions like those of a function. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from automation.functions import texts
from automation.functions.status import Condition, Level, Reason, Remedy

_PARTS: Final = {
    "storage": "The storage of code",
    "state": "The storage of functions' states",
    "rabbitmq": "The server of RabbitMQ",
    "dead letters": "The program that keeps dead letters",
}


@dataclass(frozen=True, kw_only=True)
class Surroundings:
    """What is seen of the parts that all functions depend on."""

    away: Mapping[str, str] = field(default_factory=dict)
    """Why parts do not answer, by their names."""
    broker: str = ""
    """Why the Broker takes no events."""
    backlog: Mapping[str, int] = field(default_factory=dict)
    """Events that wait, where they are many: by function, or by Trigger if that is no function's."""
    unknown: Sequence[str] = ()
    """Functions that are in the cluster, and not in the state."""
    dead_letters: int = 0
    poison: int = 0
    """Dead letters that are not sent again by themselves."""


def conditions_of(seen: Surroundings) -> tuple[Condition, ...]:
    """Return what is wrong with an environment: causes first, then what follows from them."""
    doctor = (Remedy(label="Look for the cause", command="doctor"),)
    found = [
        Condition(
            reason=Reason.DEPENDENCY,
            title=f"{_PARTS.get(name, name)} does not answer",
            cause=why,
            remedies=doctor,
        )
        for name, why in seen.away.items()
    ]
    if seen.broker:
        title, note = "The Broker takes no events", "No function gets any, and no build is rolled out."
        found += [
            Condition(reason=Reason.DEPENDENCY, title=title, cause=seen.broker, note=note, remedies=doctor)
        ]
    if seen.unknown:
        title = f"The state has lost {texts.counted(len(seen.unknown), 'function')}"
        found += [
            Condition(reason=Reason.UNKNOWN, title=title, cause=", ".join(seen.unknown), remedies=doctor)
        ]
    for name, count in sorted(seen.backlog.items(), key=lambda one: -one[1]):
        get = (Remedy(label="See the function", command=f"get {name}", page=f"functions/{name}"),)
        title = f"{texts.counted(count, 'event')} wait for {name}"
        found += [Condition(reason=Reason.BACKLOG, title=title, remedies=get if "/" in name else doctor)]
    for count, title, flag, query in (
        (seen.dead_letters, "could not be delivered", "", ""),
        (seen.poison, "came back too often", " --poison", "?place=poison"),
    ):
        see = Remedy(label="See what has failed", command=f"dead ls{flag}", page=f"dead-letters{query}")
        said = f"{texts.counted(count, 'event')} {title}"
        if count:
            found += [Condition(reason=Reason.DEAD_LETTERS, level=Level.ASKS, title=said, remedies=(see,))]
    return tuple(found)
