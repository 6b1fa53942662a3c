"""Operators: installs the operators that a stack owns from their release files."""

from collections.abc import Mapping, Sequence
from typing import Final

import pulumi

from components.checks import operator_checks
from components.checks.cluster_checks import create_check_hook, is_inspection
from components.constants.operator_releases import (
    EVENTING_RABBITMQ,
    INSTALLABLE,
    Operator,
    find_operator,
    list_prerequisites,
)
from components.manifests import operator_objects
from components.manifests.metadata import Manifest
from components.manifests.operator_objects import CRD, OWNER, identify, read_annotation
from components.resources.kubernetes_objects import BaseComponent, kubernetes_object
from components.resources.retained_objects import retained_options
from components.settings import PlatformSettings
from components.sources.operator_files import PROJECT_LOCK, ReleaseFiles

_LAST_KINDS: Final = (*operator_objects.WORKLOAD_KINDS, "Service", *operator_objects.WEBHOOK_KINDS)
"""Kinds that are created together, after all others.

A Service is not ready without its pods. A webhook would reject the operator's own ConfigMaps until it runs.
"""


class Operators(BaseComponent):
    """The operators in the stack key `operators`. Their CRDs and namespaces are retained on removal.

    eventing-rabbitmq needs Knative Eventing, which needs another operator. Therefore the caller creates
    Knative, and then calls `finish`.
    """

    def __init__(self, name: str, args: PlatformSettings, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Operators", name, opts)
        files = ReleaseFiles(
            mirror=args.operators.operators_mirror,
            lock=PROJECT_LOCK,
            warn=lambda message: pulumi.log.warn(message, self),
            read_only=is_inspection(),
        )
        self._owner, mirror = _name_owner(), args.installation.image_mirror
        # All files are verified before the first object is declared.
        self._objects = {
            key: operator_objects.adapt(
                operator,
                files.load_objects(operator),
                owner=self._owner,
                mirror=mirror,
                millicores=args.operators.operators_requests_millicores,
            )
            for key, operator in INSTALLABLE.items()
            if key in args.operators.list_owned(args)
        }
        self._removal_hooks = register_removal_hooks(name, args, self)
        self._retained = retained_options(name, self)
        self._parents = {key: self._create_parent(INSTALLABLE[key]) for key in self._objects}
        self._namespaces = self._create_namespaces()
        self._records: dict[str, pulumi.Resource] = {}
        for key in self._objects:
            if key != EVENTING_RABBITMQ:
                self._install(INSTALLABLE[key], [])

    def finish(self, knative: Sequence[pulumi.Resource]) -> None:
        """Install eventing-rabbitmq, if the stack owns it, after these resources."""
        if EVENTING_RABBITMQ in self._objects:
            # It watches the kinds of all other operators.
            self._install(INSTALLABLE[EVENTING_RABBITMQ], [*knative, *self._records.values()])
        self._finish()

    def find_ready(self, *keys: str) -> list[pulumi.Resource]:
        """Return the resources that exist while these operators run. Unowned operators have none."""
        return [self._records[key] for key in keys if key in self._records]

    def add_dependency(
        self, args: pulumi.ResourceTransformationArgs
    ) -> pulumi.ResourceTransformationResult | None:
        """A transformation that makes each custom resource depend on its operator."""
        operator = find_operator(*split_type(args.type_))
        if not operator or not (ready := self.find_ready(operator.key)):
            return None
        opts = pulumi.ResourceOptions.merge(args.opts, pulumi.ResourceOptions(depends_on=ready))
        return pulumi.ResourceTransformationResult(args.props, opts)

    def _create_parent(self, operator: Operator) -> pulumi.Resource:
        """Create an operator's component. Its creation means that the stack has not installed it yet."""
        name = self._prefix + operator.key
        hook = create_check_hook(
            f"{name} is not installed",
            lambda client, _: operator_checks.check_not_installed(client, operator),
            self,
        )
        opts = pulumi.ResourceOptions(parent=self, hooks=pulumi.ResourceHookBinding(before_create=[hook]))
        parent = pulumi.ComponentResource("knative-lambda:components:Operator", name, None, opts)
        parent.register_outputs({})
        return parent

    def _create_namespaces(self) -> dict[str, pulumi.Resource]:
        """Create each namespace once, after the check of every operator has passed."""
        namespaces = {
            manifest["metadata"]["name"]: manifest
            for objects in self._objects.values()
            for manifest in objects
            if manifest["kind"] == "Namespace"
        }

        async def wait_for_checks() -> list[pulumi.Resource]:
            # A dependency on the components would include their children, which need the namespaces.
            for parent in self._parents.values():
                await parent.urn.future()
            return []

        after = pulumi.ResourceOptions(depends_on=pulumi.Output.from_input(wait_for_checks()))
        opts = pulumi.ResourceOptions.merge(self._retained, after)
        return {
            name: kubernetes_object(self._prefix + identify(manifest), manifest, opts)
            for name, manifest in namespaces.items()
        }

    def _install(self, operator: Operator, after: Sequence[pulumi.Resource]) -> None:
        name, objects = self._prefix + operator.key, self._objects[operator.key]

        def create(manifest: Manifest, *options: pulumi.ResourceOptions) -> pulumi.Resource:
            opts = pulumi.ResourceOptions()
            for more in (*options, pulumi.ResourceOptions(parent=self._parents[operator.key])):
                opts = pulumi.ResourceOptions.merge(opts, more)
            return kubernetes_object(f"{name}-{identify(manifest)}", manifest, opts)

        namespaces = [
            self._namespaces[item["metadata"]["name"]] for item in objects if item["kind"] == "Namespace"
        ]
        definitions = {f"{name}-{identify(item)}": item for item in objects if item["kind"] == CRD}
        guarded = pulumi.ResourceOptions(
            depends_on=namespaces, hooks=self._guard_definitions(operator, definitions)
        )
        created = [create(manifest, self._retained, guarded) for manifest in definitions.values()]
        # The list has all earlier stages, because a stage can be empty.
        earlier = [*namespaces, *created, *self.find_ready(*list_prerequisites(operator)), *after]
        others = [item for item in objects if item["kind"] not in ("Namespace", CRD)]
        for is_last in (False, True):
            stage = pulumi.ResourceOptions(depends_on=[*earlier])
            earlier += [create(item, stage) for item in others if (item["kind"] in _LAST_KINDS) == is_last]
        removal = pulumi.ResourceHookBinding(before_delete=[self._removal_hooks[operator.key]])
        self._records[operator.key] = create(
            operator_objects.installation_record(operator, self._owner),
            pulumi.ResourceOptions(depends_on=earlier, hooks=removal),
        )

    def _guard_definitions(
        self, operator: Operator, definitions: Mapping[str, Manifest]
    ) -> pulumi.ResourceHookBinding:
        """Return the hooks of an operator's CRDs, whose provider would adopt anybody's CRD."""
        name = self._prefix + operator.key
        # Someone may have installed the operator after an update that created only its component.
        unclaimed = create_check_hook(
            f"{name} has no other owner",
            lambda client, _: operator_checks.check_not_installed(client, operator, owner=self._owner),
            self,
        )
        compatible = create_check_hook(
            f"{name} CRD is compatible",
            lambda client, args: operator_checks.check_definition(client, operator, definitions[args.name]),
            self,
        )
        return pulumi.ResourceHookBinding(before_create=[unclaimed, compatible], before_update=[compatible])


def register_removal_hooks(
    name: str, settings: PlatformSettings, parent: pulumi.Resource | None = None
) -> dict[str, pulumi.ResourceHook]:
    """Register the delete hook of every operator, by key.

    A program must do so even if it owns none, because the update may remove the last one.
    """
    owner, namespace = _name_owner(), settings.namespace
    knative = (settings.neighbours.serving_namespace, settings.knative.eventing_namespace)
    namespaces = {
        namespace,
        *([settings.rabbitmq.namespace] if settings.rabbitmq.managed else []),
        *(knative if settings.knative.managed else []),
    }
    authority = settings.tls.authority_namespace
    certificate_authority = {
        (None, namespace),
        (authority, f"{namespace}-root"),
        (authority, f"{namespace}-authority"),
    }
    remains_needed = {*settings.operators.list_needed(settings)} - {*settings.operators.list_owned(settings)}

    def is_own(manifest: Manifest) -> bool:
        metadata = manifest["metadata"]
        return (
            metadata.get("namespace") in namespaces
            or (metadata.get("namespace"), metadata["name"]) in certificate_authority
            or read_annotation(manifest, OWNER) == owner
        )

    def register(operator: Operator) -> pulumi.ResourceHook:
        # If only the key `operators` has changed, the stack's own objects remain and count as users.
        is_removed_too = (lambda _: False) if operator.key in remains_needed else is_own
        return create_check_hook(
            f"{name}-{operator.key} is unused",
            lambda client, _: operator_checks.check_unused(client, operator, is_removed_too),
            parent,
        )

    return {key: register(operator) for key, operator in INSTALLABLE.items()}


def split_type(resource_type: str) -> tuple[str, str]:
    """Return the apiVersion and kind in a type such as `kubernetes:rabbitmq.com/v1beta1:Queue`."""
    api_version, _, kind = resource_type.removeprefix("kubernetes:").rpartition(":")
    return api_version, kind


def _name_owner() -> str:
    return f"{pulumi.get_project()}/{pulumi.get_stack()}"
