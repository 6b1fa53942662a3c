"""Declares options: the stack key, environment variable, allowed values and default in one place.

A group is a frozen dataclass whose fields are made by `setting`. A field's key is the group's PREFIX and
the field's name in camelCase: `RabbitmqSettings.cluster` is `rabbitmqCluster`. `stack_configuration` parses
the keys, and `service.config.variables` the variables.

A field's docstring is the key's description in docs/reference/stack-keys.md. It can end with `Type: ...` and
`Default: ...` lines if the generator cannot derive these from the declaration.
"""

import dataclasses
import re
from collections.abc import Callable, Mapping
from dataclasses import MISSING, dataclass
from typing import Any, ClassVar, Final, TypeVar

from components.settings.shared_settings import SharedSettings

Reader = Callable[[str], Any]
"""Parses a key's text. Raises ValueError with the end of "key is 'text':"."""
Derived = Callable[[str, Mapping[str, Any]], Any]
"""Computes a default from the environment and the group's explicit values, by field name."""

SECRET: Final = None
"""Marks a secret key. Its value is not parsed and stays an Output."""

SETTING: Final = "setting"
"""Key of a field's Setting in its metadata."""
A = TypeVar("A")


class BadLine(ValueError):
    """The line is not a valid secret; the message gives the reason without the line's text."""


@dataclass(frozen=True)
class Setting:
    """A field's parser and computed default."""

    read: Reader | None
    """Parser of the key's text, or SECRET."""
    derived: Derived | None = None
    """The default, where it follows from other values."""
    variable: str = ""
    """Environment variable of the control plane for the value. Empty: none."""
    lines: Reader | None = None
    """Validates one line of a secret. Raises BadLine. None: any content is allowed."""


@dataclass(frozen=True)
class Group:
    """Base class of settings groups."""

    PREFIX: ClassVar[str] = ""
    """Prefix of the group's keys."""

    def problems(self, environment: str) -> list[str]:
        """Return the errors in combinations of valid values. Each message includes the fix."""
        return []

    def conflicts(self, settings: SharedSettings) -> list[str]:
        """Return the errors in combinations with other groups. Each message includes the fix."""
        return []

    def variables(self) -> dict[str, str]:
        """Return the control plane's environment variables. An empty string selects its default."""
        return {
            field.metadata[SETTING].variable: _as_text(getattr(self, field.name), field.default)
            for field in with_variable(self)
        }


def with_variable(group: Group | type[Group]) -> list[dataclasses.Field[Any]]:
    """Return the fields whose values the control plane gets as environment variables."""
    return [
        field
        for field in dataclasses.fields(group)
        if SETTING in field.metadata and field.metadata[SETTING].variable
    ]


def _as_text(value: Any, default: Any) -> str:
    if isinstance(value, bool):
        return "" if value is default else str(value).lower()
    if value is None or (value == default and not default):
        return ""
    return ",".join(map(str, value)) if isinstance(value, tuple) else str(value)


def setting(
    read: Reader | None,
    default: Any = MISSING,
    *,
    derived: Derived | None = None,
    variable: str = "",
    lines: Reader | None = None,
) -> Any:
    """Return a dataclass field for a stack key whose string `read` parses.

    `default` applies if the key or the variable is not set. `derived` replaces it if the key is not set.
    SECRET instead of `read` marks a key that is set with `--secret`. `variable` names the environment
    variable that passes the value to the control plane, which reads it by the same declaration. `lines`
    validates the lines of a secret.
    """
    return dataclasses.field(default=default, metadata={SETTING: Setting(read, derived, variable, lines)})


def from_environment_name(name_in: Callable[[str], str]) -> Derived:
    """Return a default that is derived from the environment's name."""
    return lambda environment, _: name_in(environment)


def declared(group: type[Group], field: str) -> tuple[Setting, Any]:
    """Return how a field of a group is declared, and its default."""
    match = next(candidate for candidate in dataclasses.fields(group) if candidate.name == field)
    return match.metadata[SETTING], match.default


def arguments(kind: type[A], *groups: object, **overrides: Any) -> A:
    """Return a component's arguments. Fields not in `overrides` are copied from `groups` by name."""
    names = {field.name for field in dataclasses.fields(kind)}  # type: ignore[arg-type]
    inherited = {name: value for group in groups for name, value in vars(group).items() if name in names}
    return kind(**inherited | overrides)


def camel(name: str) -> str:
    """Return snake_case as camelCase."""
    return re.sub(r"_([a-z])", lambda match: match[1].upper(), name)
