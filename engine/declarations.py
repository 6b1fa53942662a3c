"""Programs that also describe their resources and outputs as data, known before they run."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from kn_common.declarations import Component, Resource

__all__ = ["Component", "DeclaredProgram", "Resource"]


@dataclass(frozen=True, kw_only=True)
class DeclaredProgram:
    """An inline program together with what it declares."""

    program: Callable[[], object]
    """Declares the same resources with Pulumi's SDK. Engines run this function."""
    components: tuple[Component, ...]
    outputs: Mapping[str, str]
    """The stack's outputs, which resolve after all resources exist."""

    def __call__(self) -> None:
        """Run the program."""
        self.program()
