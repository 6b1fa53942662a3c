"""The components `yaml.v2.ConfigFile`, `yaml.v2.ConfigGroup` and `kustomize.v2.Directory`.

They register one resource per object of a manifest, in an order that the cluster accepts.
"""

from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import replace
from typing import Any

from engine.deployment.construct import Constructed, Register, Registered
from engine.deployment.resource_options import Goal
from engine.kubernetes.objects.addressing import Addressing
from engine.kubernetes.objects.annotations import SKIP_AWAIT
from engine.kubernetes.objects.unsupported import unsupported, unsupported_token_reason
from engine.kubernetes.yaml import kustomize, manifests
from engine.kubernetes.yaml.ordering import Key, dependencies
from engine.provider import Properties, ProviderError
from engine.values.model import UNKNOWN, ResourceReference, Secret, contains_unknown, unwrap

Json = dict[str, Any]


def construct(component: Goal, register: Register, addressing: Addressing) -> Constructed:
    """Register the component and a resource for each object, and return when they are deployed.

    If inputs are unknown, so are the children. Raises ProviderError for unreadable manifests and circular
    dependencies, and the errors of `register`.
    """
    objects_of = _SOURCES.get(component.type)
    if objects_of is None:
        raise ProviderError(unsupported_token_reason(component.type) or unsupported(component.type))
    # Register it without inputs, as in Pulumi's state, because the text of a manifest may contain secrets.
    parent = register(replace(component, inputs={}, property_dependencies={})).result()
    inputs = unwrap(component.inputs)
    if contains_unknown(inputs):
        return Constructed(urn=parent.urn, outputs={"resources": UNKNOWN})
    documents = manifests.expand_lists(objects_of(inputs))
    namespace = inputs.get("namespace") or addressing.default_namespace()
    documents = manifests.with_default_namespace(documents, namespace, addressing.has_namespace)
    prefix = inputs.get("resourcePrefix")
    children = _Children(
        component=component,
        parent=parent.urn,
        prefix=component.name if prefix is None else str(prefix),
        skip_await=inputs.get("skipAwait") is True,
    )
    registered = _register_in_order(documents, children.goal, register)
    return Constructed(
        urn=parent.urn,
        outputs={"resources": [_reference(item) for item in registered]},
        dependencies={"resources": tuple(item.urn for item in registered)},
    )


class _Children:
    """Creates the registrations of a component's children."""

    def __init__(self, *, component: Goal, parent: str, prefix: str, skip_await: bool) -> None:
        self._component = component
        self._parent = parent
        self._prefix = prefix
        self._skip_await = skip_await

    def goal(self, document: Json, dependencies: tuple[str, ...]) -> Goal:
        """Return the registration of one object. Its name is `<prefix>:[<namespace>/]<name>`."""
        metadata = document["metadata"]
        name = "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))
        return Goal(
            type=type_token(str(document["apiVersion"]), str(document["kind"])),
            name=f"{self._prefix}:{name}" if self._prefix else name,
            custom=True,
            inputs=_inputs(document, skip_await=self._skip_await),
            parent=self._parent,
            version=self._component.version,
            download_url=self._component.download_url,
            dependencies=dependencies,
        )


def type_token(api_version: str, kind: str) -> str:
    """Return the type token of a kind: `v1`, `Pod` -> `kubernetes:core/v1:Pod`."""
    return f"kubernetes:{api_version if '/' in api_version else f'core/{api_version}'}:{kind}"


def _inputs(document: Json, *, skip_await: bool) -> Properties:
    inputs: Properties = document
    if skip_await:
        metadata = document["metadata"]
        annotations = {**(metadata.get("annotations") or {}), SKIP_AWAIT: "true"}
        inputs = {**document, "metadata": {**metadata, "annotations": annotations}}
    if (document["apiVersion"], document["kind"]) == ("v1", "Secret"):
        inputs = {
            key: Secret(value) if key in ("data", "stringData") else value for key, value in inputs.items()
        }
    return inputs


def _register_in_order(
    documents: list[Json], goal_of: Callable[[Json, tuple[str, ...]], Goal], register: Register
) -> list[Registered]:
    """Register all objects. Each one waits for its dependencies."""
    by_key = {Key.of(document): document for document in documents}
    pending: dict[Key, Future[Registered]] = {}
    for key, dependency_keys in dependencies(documents).items():
        urns = tuple(sorted(pending[other].result().urn for other in dependency_keys))
        pending[key] = register(goal_of(by_key[key], urns))
    return [future.result() for future in pending.values()]


def _reference(item: Registered) -> ResourceReference:
    return ResourceReference(urn=item.urn, id=item.id or UNKNOWN)


def _file(inputs: Json) -> list[Json]:
    return _decode_all(manifests.read([_require_string(inputs, "file")], patterns=False))


def _load_group(inputs: Json) -> list[Json]:
    """Return the objects of all files, of the text, and of `objs`, in this order."""
    files = inputs.get("files") or []
    texts = [*manifests.read([files] if isinstance(files, str) else files, patterns=True)]
    return [*_decode_all([*texts, inputs.get("yaml") or ""]), *(inputs.get("objs") or [])]


def _load_directory(inputs: Json) -> list[Json]:
    return _decode_all([kustomize.build(_require_string(inputs, "directory"), free=True)])


def _decode_all(texts: Any) -> list[Json]:
    return [document for text in texts for document in manifests.decode(text)]


def _require_string(inputs: Json, name: str) -> str:
    if not isinstance(inputs.get(name), str):
        raise ProviderError(f"the input {name!r} must be a string; it is {inputs.get(name)!r}")
    return str(inputs[name])


_SOURCES: dict[str, Callable[[Json], list[Json]]] = {
    "kubernetes:yaml/v2:ConfigFile": _file,
    "kubernetes:yaml/v2:ConfigGroup": _load_group,
    "kubernetes:kustomize/v2:Directory": _load_directory,
}
"""Functions that return the objects of each component."""
