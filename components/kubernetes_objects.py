"""Converts a manifest to a Pulumi resource. No other module depends on the SDK's naming."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import pulumi

from components.declarations import (
    Component,
    Program,
    kubernetes_resource,  # noqa: F401 - programs of others import it here
    sdk_version,
    type_token,
)
from components.immutable_fields import immutability
from components.manifests.metadata import Manifest

_SECRET_FIELDS: Final = ("data", "stringData")
"""Fields of a Secret that Pulumi encrypts as a whole."""


class KubernetesObject(pulumi.CustomResource):
    """A Kubernetes object of any kind, created from its manifest.

    The SDK's classes register the same types and inputs, but are slower. Importing `core/v1` alone takes 0.5
    s. They also convert every value, which takes 2 ms for the Job of each build.start event.
    """

    metadata: pulumi.Output[Any]
    """The object's metadata, known after it is created."""

    def __init__(self, name: str, manifest: Manifest, opts: pulumi.ResourceOptions) -> None:
        kind = (manifest["apiVersion"], manifest["kind"])
        secret_fields = _SECRET_FIELDS if kind == ("v1", "Secret") else ()
        props = {
            key: pulumi.Output.secret(value) if key in secret_fields else value
            for key, value in manifest.items()
        }
        defaults = pulumi.ResourceOptions(
            version=sdk_version(), additional_secret_outputs=[*secret_fields] or None
        )
        opts = pulumi.ResourceOptions.merge(opts, defaults)
        if immutable_options := immutability(name, manifest):
            opts = pulumi.ResourceOptions.merge(opts, immutable_options)
        super().__init__(type_token(*kind), name, props, opts)


class ExistingService(pulumi.CustomResource):
    """A Service outside the stack, identified by `{namespace}/{name}`. Each update reads it again."""

    spec: pulumi.Output[Any]

    def __init__(self, name: str, service_id: str, opts: pulumi.ResourceOptions) -> None:
        read = pulumi.ResourceOptions(id=service_id, version=sdk_version())
        opts = pulumi.ResourceOptions.merge(opts, read)
        super().__init__(type_token("v1", "Service"), name, {"spec": None}, opts)


def kubernetes_object(name: str, manifest: Manifest, opts: pulumi.ResourceOptions) -> KubernetesObject:
    """Create a Kubernetes object of any kind, built-in or custom."""
    return KubernetesObject(name, manifest, opts)


def within(component: pulumi.Resource, opts: pulumi.ResourceOptions | None) -> pulumi.ResourceOptions:
    """Return options for a child that inherits its component's dependencies. For external use."""
    dependencies: Any = opts.depends_on if opts and opts.depends_on else []
    return pulumi.ResourceOptions(parent=component, depends_on=dependencies)


class BaseComponent(pulumi.ComponentResource):
    """A component whose children are named `{name}-{part}`."""

    def __init__(self, kind: str, name: str, opts: pulumi.ResourceOptions | None) -> None:
        super().__init__(f"knative-lambda:components:{kind}", name, None, opts)
        self._prefix = f"{name}-"
        self._awaited: Any = opts.depends_on if opts else None
        """The component's dependencies. Pulumi does not propagate them to its children."""

    def _child(self, after: Any = None) -> pulumi.ResourceOptions:
        """Return the options of a child that waits for the resources in `after`."""
        return pulumi.ResourceOptions(parent=self, depends_on=after)

    def _add(
        self, part: str, manifest: Manifest, after: Any = None, **hooks: list[pulumi.ResourceHook]
    ) -> KubernetesObject:
        """Create a Kubernetes object that waits for the resources in `after`."""
        bound = pulumi.ResourceHookBinding(**hooks) if hooks else None  # type: ignore[arg-type]
        opts = pulumi.ResourceOptions(parent=self, depends_on=after, hooks=bound)
        return KubernetesObject(self._prefix + part, manifest, opts)

    def _add_all(self, parts: Mapping[str, Manifest], after: Any = None) -> list[KubernetesObject]:
        return [self._add(part, manifest, after) for part, manifest in parts.items()]

    def _finish(self, **values: pulumi.Input[Any]) -> None:
        """Set and register the outputs."""
        outputs = {key: pulumi.Output.from_input(value) for key, value in values.items()}
        self.__dict__.update(outputs)
        self.register_outputs(outputs)


class DeclaredComponent(pulumi.ComponentResource):
    """A component that is declared as data."""

    def __init__(self, declared: Component, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(declared.type, declared.name, None, opts)
        created: dict[str, KubernetesObject] = {}
        for resource in declared.resources:
            options = pulumi.ResourceOptions(
                parent=self,
                depends_on=[created[name] for name in resource.depends_on],
                ignore_changes=[*resource.ignore_changes] or None,
                delete_before_replace=resource.delete_before_replace,
            )
            created[resource.name] = KubernetesObject(resource.name, {**resource.inputs}, options)
        self.created = pulumi.Output.all(*(resource.id for resource in created.values()))
        """Resolves after all resources exist."""
        outputs = _known_after(self.created, declared.outputs)
        self.__dict__.update(outputs)
        self.register_outputs(outputs)


def declare(program: Program) -> None:
    """Register the resources of a declared stack. This is the program for Pulumi's own engine."""
    created = pulumi.Output.all(*(DeclaredComponent(component).created for component in program.components))
    for name, value in _known_after(created, program.outputs).items():
        pulumi.export(name, value)


def declared_program(components: Sequence[Component], outputs: Mapping[str, str]) -> Callable[[], None]:
    """Return `declare` as an inline program. For external use."""
    return lambda: declare(Program(components=tuple(components), outputs=outputs))


def _known_after(created: pulumi.Output[Any], values: Mapping[str, str]) -> dict[str, pulumi.Output[str]]:
    """Return outputs with these values that resolve after `created` does."""
    return {name: known_after(created, value) for name, value in values.items()}


def known_after(earlier: pulumi.Output[Any], value: str) -> pulumi.Output[str]:
    """Return an output with `value` that resolves after `earlier` does."""
    return earlier.apply(lambda _: value)


def version(resource: KubernetesObject) -> pulumi.Output[str]:
    """Return a string that changes with the object and reveals nothing about its content.

    It is the API server's `resourceVersion`, which is unknown in a preview.
    """
    return resource.metadata.apply(lambda metadata: str(metadata.get("resourceVersion", "unknown")))


def annotation(inputs: Any, name: str) -> str:
    """Return an annotation from the inputs that a hook receives, or "" if it is not set."""
    return str((inputs["metadata"].get("annotations") or {}).get(name, ""))
