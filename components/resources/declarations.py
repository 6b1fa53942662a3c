"""Describes a function's stack as plain data, before any resource exists."""

import functools
import importlib.metadata
from collections.abc import Mapping
from dataclasses import dataclass, field

from components.manifests.metadata import Manifest
from components.resources.immutable_fields import IMMUTABLE, kind_of
from kn_common.declarations import Component, Resource

__all__ = ["Component", "Program", "Resource", "kubernetes_resource", "sdk_version", "type_token"]


@dataclass(frozen=True, kw_only=True)
class Program:
    """A stack. `components.resources.kubernetes_objects.declare` is the equivalent Pulumi program."""

    components: tuple[Component, ...] = ()
    outputs: Mapping[str, str] = field(default_factory=dict)
    """Stack outputs, which resolve after all resources exist."""
    must_exist: tuple[str, ...] = ()
    """Resource types that the declaration is derived from. Missing ones are not recreated automatically."""
    observed: tuple[str, ...] = ()
    """The types in `must_exist` whose status is in the outputs. They are checked even if unchanged."""


def kubernetes_resource(
    name: str,
    manifest: Manifest,
    *,
    depends_on: tuple[str, ...] = (),
    ignore_changes: tuple[str, ...] = (),
    delete_before_replace: bool | None = None,
) -> Resource:
    """Return a Kubernetes object as data."""
    assert manifest["kind"] != "Secret", "a Secret declared as plain data would be stored unencrypted"
    immutable = IMMUTABLE.get(kind_of(manifest))
    assert not (immutable and immutable.loss), "rejecting a change requires a hook, which requires a program"
    return Resource(
        type=type_token(manifest["apiVersion"], manifest["kind"]),
        name=name,
        inputs=manifest,
        version=sdk_version(),
        depends_on=depends_on,
        ignore_changes=ignore_changes,
        replace_on_changes=immutable.fields if immutable else (),
        delete_before_replace=True if immutable else delete_before_replace,
    )


def type_token(api_version: str, kind: str) -> str:
    """Return the type token with which the SDK registers a kind. Kinds without a group are in `core`."""
    return f"kubernetes:{api_version if '/' in api_version else f'core/{api_version}'}:{kind}"


@functools.cache
def sdk_version() -> str:
    """Return the plugin version that the SDK's own classes request."""
    return importlib.metadata.version("pulumi_kubernetes")
