"""Declares a setting once: its environment variable, allowed values and default.

A setting is a dataclass field that `setting` makes. A manifest writes its variable with `to_variables`, and a
program reads it with a VariableReader. `components.settings.fields` gives such fields a stack key.
"""

import dataclasses
from collections.abc import Callable, Collection, Mapping
from dataclasses import MISSING
from typing import Any, Final, NamedTuple

Reader = Callable[[str], Any]
"""Parses a setting's text. Raises ValueError with the end of the error message."""
Derived = Callable[[str, Mapping[str, Any]], Any]
"""Computes a default from the environment and the group's explicit values, by field name."""

SECRET: Final = None
"""Marks a secret. Its value is not parsed or shown, and that of a stack key stays an Output."""

SETTING: Final = "setting"
"""Key of a field's Setting in its metadata."""


class Setting(NamedTuple):
    """How a field is parsed, and where its value comes from."""

    read: Reader | None
    """Parser of the text, or SECRET."""
    derived: Derived | None = None
    """The default of a stack key, where it follows from other values."""
    variable: str = ""
    """Name of the environment variable. Empty: none."""
    lines: Reader | None = None
    """Validates one line of a secret stack key. Raises BadLine. None: any content is allowed."""


def setting(
    read: Reader | None,
    default: Any = MISSING,
    *,
    derived: Derived | None = None,
    variable: str = "",
    lines: Reader | None = None,
) -> Any:
    """Return a dataclass field for a setting. Without a default, it is required. See Setting for the rest."""
    metadata = {SETTING: Setting(read, derived, variable, lines)}
    return dataclasses.field(default=default, repr=read is not SECRET, metadata=metadata)


def with_variable(owner: type) -> dict[str, dataclasses.Field[Any]]:
    """Return the fields of a dataclass that have an environment variable, by field name."""
    settings = (field for field in dataclasses.fields(owner) if SETTING in field.metadata)
    return {field.name: field for field in settings if field.metadata[SETTING].variable}


def variable_name(owner: type, name: str) -> str:
    """Return the name of a field's environment variable."""
    return str(with_variable(owner)[name].metadata[SETTING].variable)


def to_variables(*owners: type, **values: Any) -> dict[str, Any]:
    """Return the environment variables that give fields of `owners` these values, in the same order.

    None is left out, and so is a boolean that has its default. A Pulumi Output is passed on unchanged.
    """
    declared, variables = [with_variable(owner) for owner in owners], {}
    for name, value in values.items():
        matches = [fields[name] for fields in declared if name in fields]
        if len(matches) != 1:
            raise KeyError(f"exactly one of {owners} must declare a variable for {name}")
        if value is not None and not (isinstance(value, bool) and value is matches[0].default):
            variables[matches[0].metadata[SETTING].variable] = format_variable(value)
    return variables


def format_variable(value: Any) -> Any:
    """Return a boolean, a number or a list as the text of a variable, and any other value unchanged."""
    if isinstance(value, tuple | list):
        return ",".join(map(str, value))
    return str(value).lower() if isinstance(value, int | float) else value


class VariableReader:
    """Reads declared variables, and collects their problems. An empty variable counts as unset."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        self._environ = environ
        self.problems: list[str] = []

    def values(self, owner: type, *names: str, required: Collection[str] | None = None) -> dict[str, Any]:
        """Return the valid values that are set for a dataclass's fields, or only for those in `names`.

        By default, the fields without a default are required. If such a variable is missing or invalid, its
        value is None, so that the remaining variables can still be checked.
        """
        fields, values = with_variable(owner), {}
        for name in names or fields:
            declared = fields[name].metadata[SETTING]
            text = self._environ.get(declared.variable) or ""
            is_required = fields[name].default is MISSING if required is None else name in required
            value = (
                self._parse(declared.variable, declared.read or str, text) if text or is_required else None
            )
            if value is not None or is_required:
                values[name] = value
        return values

    def _parse(self, variable: str, read: Reader, text: str) -> Any:
        """Return a variable's value. If it is invalid, record the problem and return None."""
        try:
            return read(text)
        except ValueError as error:
            self.problems.append(self._describe_problem(variable, text, error))
            return None

    def _describe_problem(self, variable: str, text: str, error: ValueError) -> str:
        return f"{variable} {error}"
