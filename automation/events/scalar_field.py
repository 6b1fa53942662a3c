"""Declares a scalar field of function.yaml on the dataclass attribute that stores its value.

The parser, the JSON Schema, the reference page, plans and the function's manifests all use this declaration.
`automation.events.function_spec.scalars` lists the declared fields and parses them.
"""

import dataclasses
from dataclasses import dataclass
from typing import Any, Final

from automation.events.string_formats import Syntax

Allowed = tuple[int, int] | Syntax | type[bool]
"""The inclusive bounds of an integer, the syntax of a string, or `bool`."""

_METADATA_KEY: Final = "scalar"


@dataclass(frozen=True)
class ScalarField:
    """The name, allowed values and description of a field."""

    path: str
    """Path below `spec`, such as `scaling.minReplicas`."""
    allowed: Allowed
    description: str
    aliases: tuple[str, ...] = ()
    """Other names that the schema lists."""
    label: str = ""
    """What a plan calls the field. Every field of `Configuration` needs one."""
    default: Any = None
    """The attribute's default. In `Configuration` it is None, and that of `FunctionArgs` applies."""
    environment_default: str = ""
    """The attribute of `AutomationSettings` that has the default of a field of `Configuration`, if any."""
    is_default_in_schema: bool = False

    @property
    def section(self) -> str:
        """Path of the object that has the field. It is empty for `spec` itself."""
        return self.path.rpartition(".")[0]

    @property
    def names(self) -> tuple[str, ...]:
        """The documented name, followed by its aliases."""
        return self.path.rpartition(".")[2], *self.aliases


def scalar(path: str, allowed: Allowed, description: str, **options: Any) -> Any:
    """Return a dataclass field for a field of function.yaml. `options` are those of ScalarField."""
    declaration = ScalarField(path, allowed, description, **options)
    return dataclasses.field(default=declaration.default, metadata={_METADATA_KEY: declaration})


def find_scalars(owner: type) -> dict[str, ScalarField]:
    """Return the fields that a dataclass declares, by attribute name."""
    attributes = dataclasses.fields(owner)
    return {item.name: item.metadata[_METADATA_KEY] for item in attributes if _METADATA_KEY in item.metadata}
