"""The interface of providers that implement component types (`remote` ones in the SDK).

In Pulumi these components run in a provider plugin, which registers the component and its children with the
engine. Here the provider gets a function for that. Its registrations are treated like those of the program:
they inherit options from the parent, and use transforms, aliases and default providers.
"""

from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from engine.deployment.resource_options import Goal
from engine.provider import Properties, Provider


@dataclass(frozen=True, kw_only=True)
class Registered:
    """A registered resource. `id` is empty for components, and in previews for new resources."""

    urn: str
    id: str
    outputs: Properties


Register = Callable[[Goal], "Future[Registered]"]
"""Registers a resource without waiting. Thread-safe.

The future resolves when the resource is deployed, or raises the error that stopped the run. To pass an output
of one resource to another, wait for the first. Then add its URN to the other's `dependencies`, and to its
`property_dependencies` for each input. Register a parent before its children.
"""


@dataclass(frozen=True, kw_only=True)
class Constructed:
    """A finished component: its URN, its outputs, and the URNs that each output depends on."""

    urn: str
    outputs: Properties = field(default_factory=dict)
    dependencies: dict[str, tuple[str, ...]] = field(default_factory=dict)


@runtime_checkable
class Constructs(Provider, Protocol):
    """A provider that implements component types."""

    def construct(self, component: Goal, register: Register, *, preview: bool) -> Constructed:
        """Register the component and its children, and return when they are deployed.

        `component` is the program's registration: type, name, inputs and options. The provider registers it
        unchanged or with other inputs (`dataclasses.replace`), and its children with its URN as `parent`, so
        that they inherit providers, protection and other options. The outputs are recorded with the
        component. Raises ProviderError for invalid inputs, and the errors of `register`.
        """
