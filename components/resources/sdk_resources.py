"""Creates a manifest's resource with the class that `pulumi_kubernetes` has for its kind.

The SDK's modules are imported on first use, because `core/v1` alone takes about 0.5 s to import.
"""

import functools
import importlib
import inspect
import re
from collections.abc import Mapping
from typing import Any, Final

import pulumi

from components.manifests.metadata import Manifest

_WORD_START: Final = re.compile(r"(?<=[a-z0-9])(?=[A-Z])")


def create_resource(name: str, manifest: Manifest, opts: pulumi.ResourceOptions) -> pulumi.CustomResource:
    """Create a resource whose inputs are exactly the manifest."""
    resource_class = _find_class(manifest["apiVersion"], manifest["kind"])
    parameters = _list_parameters(resource_class)
    arguments, other_fields = {}, {}
    for field, value in manifest.items():
        if (parameter := _WORD_START.sub("_", field).lower()) in parameters:
            arguments[parameter] = value
        else:
            other_fields[field] = value
    if other_fields:
        opts = pulumi.ResourceOptions.merge(_add_fields(name, other_fields), opts)
    resource: pulumi.CustomResource = resource_class(name, opts=opts, **arguments)
    return resource


def create_patch(name: str, manifest: Manifest, opts: pulumi.ResourceOptions) -> pulumi.CustomResource:
    """Create a resource that manages only the given `spec` fields of somebody else's built-in object."""
    patch_class = _find_class(manifest["apiVersion"], f"{manifest['kind']}Patch")
    patch: pulumi.CustomResource = patch_class(
        name, metadata=manifest["metadata"], spec=manifest["spec"], opts=opts
    )
    return patch


def read_service_spec(name: str, service_id: str, opts: pulumi.ResourceOptions) -> pulumi.Output[Manifest]:
    """Return the selector and ports of the Service `{namespace}/{name}`. Each update reads it again."""
    spec: pulumi.Output[Any] = _find_class("v1", "Service").get(name, service_id, opts).spec
    return spec.apply(_to_manifest_spec)


def _to_manifest_spec(spec: Any) -> Manifest:
    """Convert the SDK's ServiceSpec, whose keys are in snake case."""
    if spec is None:
        return {}
    ports = [{"port": port.port, "targetPort": port.target_port or port.port} for port in spec.ports or ()]
    return {"selector": spec.selector, "ports": ports}


@functools.cache
def _find_class(api_version: str, kind: str) -> Any:
    """Return the SDK's class for a built-in kind, and `apiextensions.CustomResource` for any other."""
    group, _, version = api_version.rpartition("/")
    if "." not in group or group.endswith(".k8s.io"):
        package = group.partition(".")[0] or "core"
        try:
            return getattr(importlib.import_module(f"pulumi_kubernetes.{package}.{version}"), kind)
        except (ModuleNotFoundError, AttributeError):
            pass  # CRDs use these groups too, such as `gateway.networking.k8s.io`.
    return importlib.import_module("pulumi_kubernetes.apiextensions").CustomResource


@functools.cache
def _list_parameters(resource_class: Any) -> frozenset[str]:
    """Return the inputs of a class. Its constructor is overloaded, so it only shows `*args, **kwargs`."""
    return frozenset(inspect.signature(resource_class._internal_init).parameters)


def _add_fields(name: str, fields: Mapping[str, Any]) -> pulumi.ResourceOptions:
    """Return options that add top-level fields for which the class has no parameter.

    For example, `CustomResource` accepts only `metadata` and `spec`, but a CRD can define other fields.
    """

    def add(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        if args.name != name:  # children inherit transformations
            return None
        return pulumi.ResourceTransformationResult({**args.props, **fields}, args.opts)

    return pulumi.ResourceOptions(transformations=[add])
