"""Reads the declared environment variables of a server, and collects all problems.

A problem names the variable, its value (never a secret), the allowed values and the remedy. An invalid
variable is treated as unset, so that the remaining variables are still checked.
"""

from collections.abc import Mapping
from typing import Any, TypeVar

from automation.events.field_readers import format_value
from components.manifests import variable_formats
from components.settings import values
from kn_common.variables import Reader, VariableReader, variable_name

SettingsT = TypeVar("SettingsT")


class SettingsError(Exception):
    """The settings are invalid. `problems` lists all errors."""

    def __init__(self, problems: tuple[str, ...]) -> None:
        super().__init__("invalid settings:\n" + "\n".join(f"- {problem}" for problem in problems))
        self.problems = problems


class Variables(VariableReader):
    """Environment variables, and the problems found in them so far."""

    def check(self) -> None:
        """Raise SettingsError if problems were found."""
        if self.problems:
            raise SettingsError(tuple(dict.fromkeys(self.problems)))

    def group(self, group: type[SettingsT]) -> SettingsT:
        """Read a dataclass from its variables. Its other fields keep their defaults."""
        return group(**self.values(group))

    def check_pair(self, owner: type, found: Mapping[str, Any], first: str, second: str) -> None:
        """Record a problem if `found` has only one of two fields."""
        if (first in found) != (second in found):
            names = f"{variable_name(owner, first)} and {variable_name(owner, second)}"
            self.problems.append(f"{names}: only one is set; set both or neither")

    def _parse(self, variable: str, read: Reader, text: str) -> Any:
        # A stack key's variable accepts the same spellings of numbers and booleans as other variables.
        if isinstance(read, values.within):
            read = variable_formats.integer(read.least, read.most)
        elif read is values.flag:
            read = variable_formats.FLAG
        ignores_case = isinstance(read, variable_formats.Format) and read.ignores_case
        return super()._parse(variable, read, text.lower() if ignores_case else text)

    def _describe_problem(self, variable: str, text: str, error: ValueError) -> str:
        return f"{variable}: {f'{format_value(text)} is not allowed' if text else 'not set'}; {error}"
