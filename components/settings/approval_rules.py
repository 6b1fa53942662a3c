"""Approval rules, which select the function changes that require approval.

Rules are JSON such as `[{"name": "replacing", "when": {"steps": ["replace"], "kinds": ["Service"]}}]`. The
stack configuration and the control plane both use this parser.
"""

import json
import math
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Final

from components.settings import values
from components.settings.fields import Group, setting

STEPS: Final = ("create", "update", "replace", "delete")
"""Operations of a plan on a resource."""

WIDENED: Final = "widened"
"""Value of `rights`: the plan grants a permission that the function's objects did not grant before."""

MAX_RULES: Final = 32
MAX_RUNS: Final = 10_000
"""Maximum number of durable runs of one function that have not ended."""
REPLAY_TEST_INVOCATIONS: Final = 100
"""The number of recorded invocations that a replay test uses."""
_MAX_RESOURCES: Final = 1000
_NAME: Final = re.compile(r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?")
_FUNCTION: Final = re.compile(r"[\w.-]+/[\w.-]+", re.ASCII)
_KIND: Final = re.compile(r"[A-Z][A-Za-z0-9]{0,62}")


class InvalidRules(ValueError):
    """Invalid approval rules. `problems` lists all validation errors."""

    def __init__(self, problems: list[str]) -> None:
        super().__init__("; ".join(problems))
        self.problems = tuple(problems)


@dataclass(frozen=True, kw_only=True)
class Rule:
    """An approval rule. A plan matches if all conditions are true."""

    name: str
    functions: frozenset[str] = frozenset()
    """Functions that the rule applies to, as `tenant/name`. Empty: all."""
    steps: frozenset[str] = frozenset(STEPS)
    """Operations that count, from STEPS."""
    kinds: frozenset[str] = frozenset()
    """Kinds of objects that count, such as `Service`. Empty: all."""
    more_than: int = 0
    """Number of operations that the plan must exceed."""
    rights_widened: bool = False
    """Whether the plan must grant a new permission."""
    cores_above: float | None = None
    """Number of CPUs that the limits of the function's pods must exceed. They must also increase."""
    gib_above: float | None = None
    """GiB of memory that the limits of the function's pods must exceed. They must also increase."""
    monthly_usd_above: float | None = None
    """Monthly cost in US dollars that the function's pods must exceed. It must also increase."""
    runs_above: int | None = None
    """The number of unfinished durable runs that the function must exceed."""
    calls_differ_above: int | None = None
    """The number of replayed invocations that differ or fail, which must be exceeded.

    Setting it replay-tests all new code.
    """

    def is_for(self, function: object) -> bool:
        """Return whether the rule applies to a function."""
        return not self.functions or str(function) in self.functions

    @property
    def limits_demand(self) -> bool:
        """Whether the rule checks the pods' resource limits or cost."""
        return (self.cores_above, self.gib_above, self.monthly_usd_above) != (None, None, None)


def parse(text: str) -> tuple[Rule, ...]:
    """Parse rules from a JSON string. Raises InvalidRules with all validation errors."""
    try:
        items = json.loads(text)
    except ValueError as error:
        raise InvalidRules([f"invalid JSON ({error}); expected a list of rules"]) from None
    if not isinstance(items, list) or not 0 < len(items) <= MAX_RULES:
        raise InvalidRules([f"expected a JSON list of 1 to {MAX_RULES} rules"])
    problems: list[str] = []
    rules = [_rule(f"rule {number}", item, problems) for number, item in enumerate(items, 1)]
    names = [rule.name for rule in rules if rule.name]
    duplicates = sorted({name for name in names if names.count(name) > 1})
    problems += [f"{name!r} is used by several rules; rule names must be unique" for name in duplicates]
    if problems:
        raise InvalidRules(problems)
    return tuple(rules)


def _rule(location: str, item: Any, problems: list[str]) -> Rule:
    if not isinstance(item, dict):
        problems.append(f'{location}: expected an object such as {{"name": "...", "when": {{...}}}}')
        return Rule(name="")
    _reject_unknown_fields(location, item, ("name", "when"), problems)
    name, when = item.get("name"), item.get("when")
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        problems.append(
            f"{location}: name is {name!r}: expected 1 to 63 lowercase letters, digits and inner hyphens"
        )
        name = ""
    if not isinstance(when, dict) or not when:
        problems.append(f"{location}: when is {when!r}: expected one or more of {', '.join(_CONDITIONS)}")
        return Rule(name=name)
    _reject_unknown_fields(location, when, tuple(_CONDITIONS), problems)
    conditions: dict[str, Any] = {}
    for key, condition in _CONDITIONS.items():
        if key in when and condition.accepts(when[key]):
            conditions[condition.field] = condition.value(when[key])
        elif key in when:
            problems.append(f"{location}: {key} is {when[key]!r}: expected {condition.allowed}")
    return Rule(name=name, **conditions)


def _reject_unknown_fields(
    location: str, item: Mapping[str, Any], allowed: tuple[str, ...], problems: list[str]
) -> None:
    problems += [
        f"{location}: unknown field {key!r}; allowed: {', '.join(allowed)}"
        for key in item
        if key not in allowed
    ]


@dataclass(frozen=True)
class _Condition:
    """A condition in `when`."""

    field: str
    accepts: Callable[[Any], bool]
    value: Callable[[Any], Any]
    allowed: str


def _string_list(accepts: Callable[[str], object]) -> Callable[[Any], bool]:
    return lambda value: (
        isinstance(value, list)
        and bool(value)
        and all(isinstance(word, str) and accepts(word) for word in value)
    )


def _count(field: str, maximum: int) -> _Condition:
    allowed = f"an integer from 0 to {maximum}"
    return _Condition(field, lambda n: type(n) in (int, float) and n in range(maximum + 1), int, allowed)


def _amount(field: str) -> _Condition:
    return _Condition(
        field, lambda n: type(n) in (int, float) and 0 <= n < math.inf, float, "a non-negative number"
    )


_CONDITIONS: Final[Mapping[str, _Condition]] = {
    "steps": _Condition(
        "steps", _string_list(STEPS.__contains__), frozenset, f"a list of {', '.join(STEPS)}"
    ),
    "kinds": _Condition(
        "kinds", _string_list(_KIND.fullmatch), frozenset, 'a list of kinds such as "Service"'
    ),
    "functions": _Condition(
        "functions", _string_list(_FUNCTION.fullmatch), frozenset, 'a list of names such as "shop/prices"'
    ),
    "more_than": _count("more_than", _MAX_RESOURCES),
    "runs_above": _count("runs_above", MAX_RUNS),
    "calls_differ_above": _count("calls_differ_above", REPLAY_TEST_INVOCATIONS),
    "rights": _Condition("rights_widened", lambda value: value == WIDENED, lambda _: True, f'"{WIDENED}"'),
    **{field: _amount(field) for field in ("cores_above", "gib_above", "monthly_usd_above")},
}


@dataclass(frozen=True, kw_only=True)
class GateSettings(Group):
    """Approval rules. Without rules no change needs approval."""

    PREFIX: ClassVar[str] = "gate"

    rules: str = setting(values.checked(parse), "", variable="GATE_RULES")
    """Approval gates: rules that select the function changes that require approval.

    Without rules, no change requires approval.

    Type: JSON list of 1 to 32 rules.
    """
    expiry_seconds: int = setting(values.within(1, 30 * 24 * 3600), 24 * 3600, variable="GATE_EXPIRY_SECONDS")
    """Seconds until a pending approval expires. An expired change counts as rejected."""
