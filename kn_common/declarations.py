"""Plain-data declarations of resources and components, available before a program runs."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True, kw_only=True)
class Resource:
    """A component's resource with plain inputs. The options match `pulumi.ResourceOptions`."""

    type: str
    name: str
    inputs: Mapping[str, Any]
    version: str = ""
    depends_on: tuple[str, ...] = ()
    """Names of earlier resources of the component."""
    ignore_changes: tuple[str, ...] = ()
    replace_on_changes: tuple[str, ...] = ()
    delete_before_replace: bool | None = None


@dataclass(frozen=True, kw_only=True)
class Component:
    """A component and its resources, in creation order."""

    type: str
    name: str
    resources: tuple[Resource, ...]
    outputs: Mapping[str, str] = field(default_factory=dict)
    """Outputs that are available once the resources exist."""
    args: object = field(default=None, compare=False, repr=False)
    """The arguments with which the component's Pulumi class declares the same resources, if it has one."""
