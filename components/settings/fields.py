"""Declares options: the stack key, environment variable, allowed values and default in one place.

A group is a frozen dataclass whose fields are made by `kn_common.variables.setting`. A field's key is the
group's PREFIX and the field's name in camelCase: `RabbitmqSettings.cluster` is `rabbitmqCluster`.
`stack_configuration` parses the keys. `service.config.variables` reads the variables in the control plane.

A field's docstring is the key's description in docs/reference/stack-keys.md. It can end with `Type: ...` and
`Default: ...` lines if the generator cannot derive these from the declaration.
"""

import dataclasses
import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, ClassVar, TypeVar

from components.settings.shared_settings import SharedSettings
from kn_common.variables import SECRET, SETTING, Derived, format_variable, setting, with_variable

__all__ = ["SECRET", "setting"]  # re-exported for the groups

A = TypeVar("A")


class BadLine(ValueError):
    """The line is not a valid secret; the message gives the reason without the line's text."""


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
            for field in with_variable(type(self)).values()
        }


def _as_text(value: Any, default: Any) -> str:
    return "" if value is None or (value == default and not default) else str(format_variable(value))


def from_environment_name(name_in: Callable[[str], str]) -> Derived:
    """Return a default that is derived from the environment's name."""
    return lambda environment, _: name_in(environment)


def arguments(kind: type[A], *groups: object, **overrides: Any) -> A:
    """Return a component's arguments. Fields not in `overrides` are copied from `groups` by name."""
    names = {field.name for field in dataclasses.fields(kind)}  # type: ignore[arg-type]
    inherited = {name: value for group in groups for name, value in vars(group).items() if name in names}
    return kind(**inherited | overrides)


def camel(name: str) -> str:
    """Return snake_case as camelCase."""
    return re.sub(r"_([a-z])", lambda match: match[1].upper(), name)
