"""Keeps old module names importable, such as `from components.backing import Backing`.

Only external programs use the old names. One import hook replaces a stub file for each of them.
"""

import importlib
import sys
from collections.abc import Mapping, Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import TYPE_CHECKING, Any, Final, cast

if TYPE_CHECKING:
    from importlib.abc import Loader

_SETTINGS: Final = tuple(
    f"settings.{group}" for group in ("builds", "delivery", "drift", "registry", "scan", "service", "storage")
)
MODULES: Final[Mapping[str, tuple[str, ...]]] = {
    "backing": ("dependencies",),
    "capacity": (
        "settings.environment_defaults",
        "manifests.capacity",
        "manifests.quota",
        "manifests.build_args",
        "manifests.containers",
        "manifests.kaniko",
        "manifests.knative",
    ),
    "choices": ("engines", "event_paths", "settings.environment_defaults", *_SETTINGS, "naming"),
    "composition": ("component_args",),
    "declare": ("kubernetes_objects",),
    "drift": ("settings.drift",),
    "emitted": ("settings.delivery",),
    "gate_rules": ("settings.approval_rules",),
    "identity": ("settings.identity",),
    "immutability": ("immutable_fields",),
    "mirrors": ("settings.builds",),
    "providers": ("settings.registry", "settings.storage"),
    "manifests.access": ("manifests.rbac",),
    "manifests.admission": ("manifests.admission_policies",),
    "manifests.bucket": ("bucket",),
    "manifests.cloud": ("manifests.aws_regions",),
    "manifests.gitops": ("manifests.flux", "settings.gitops"),
    "manifests.immutable": ("immutable_fields",),
    "manifests.network": ("manifests.network_policies",),
    "manifests.rabbitmq": ("manifests.rabbitmq_cluster",),
    "manifests.repository": ("manifests.ecr_lifecycle",),
    "manifests.topology": ("manifests.rabbitmq_topology",),
    "manifests.variables": ("manifests.containers",),
    "manifests.workload": ("manifests.metadata", "manifests.service"),
    "manifests.observability.config_maps": ("manifests.observability.dashboards.config_maps",),
    "manifests.observability.dashboards.common": ("manifests.observability.dashboards.pod_panels",),
    "manifests.observability.dashboards.cost": ("manifests.observability.dashboards.cost_and_quota",),
    "manifests.observability.dashboards.slo": ("manifests.observability.dashboards.objectives",),
    "manifests.observability.panels": ("manifests.observability.dashboards.panels",),
    "manifests.observability.rules": ("manifests.observability.prometheus_rules",),
    "manifests.observability.scope": ("manifests.observability.promql",),
    "settings.access": ("settings.aws",),
    "settings.gates": ("settings.approval_rules",),
    "settings.neighbours": ("settings.cluster",),
    "settings.platform": ("settings.stack_configuration", "settings.delivery"),
    "settings.reading": ("settings.stack_configuration",),
    **{
        f"settings.{group}": ("settings.cluster",)
        for group in ("external_secrets", "knative", "namespaces", "secrets", "tls")
    },
}
"""Maps each old module to the modules that now define its names."""

NAMES: Final[Mapping[str, str]] = {
    "backing.Backing": "Dependencies",
    "backing.BackingArgs": "DependenciesArgs",
    "capacity.COMPILER_CACHE": "KEEPER_COMPUTE",
    "capacity.EXECUTOR": "EXECUTOR_COMPUTE",
    "declare.custom": "kubernetes_object",
    "drift.ALL": "ALL_KINDS",
    "drift.KINDS": "REPAIRABLE_KINDS",
    "emitted.EMITTED": "EVENT_CATEGORIES",
    "manifests.workload.HTTP_PORT": "PORT_NAME",
    "manifests.bucket.encryption": "encryption_rule",
    "manifests.bucket.lifecycle": "lifecycle_rules",
    "manifests.observability.scope.increase_since_birth": "increase_from_zero",
    "manifests.topology.DESK": "LOCK_QUEUE",
    "mirrors.PROXY": "GO_PROXY",
    "mirrors.URL": "INDEX_URL",
}
"""The current names of renamed attributes."""


class OldModuleFinder:
    """An import hook for old module names. It does not use importlib.abc, which slows startup."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return a module spec if the module is in MODULES."""
        package, _, name = fullname.partition(".")
        is_old_name = package == "components" and name in MODULES
        return ModuleSpec(fullname, cast("Loader", self)) if is_old_name else None

    def create_module(self, spec: ModuleSpec) -> None:
        """Use Python's default module creation."""

    def exec_module(self, module: ModuleType) -> None:
        """Make the module resolve its attributes lazily."""
        old_name = module.__name__.removeprefix("components.")

        def resolve(name: str) -> Any:
            for target in MODULES[old_name]:
                target_module = importlib.import_module(f"components.{target}")
                if hasattr(target_module, current_name := NAMES.get(f"{old_name}.{name}", name)):
                    return getattr(target_module, current_name)
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

        vars(module)["__getattr__"] = resolve


def install() -> None:
    """Register the import hook, after Python's own finders."""
    # The hook may already be registered, because rerunning a program imports this package again.
    sys.meta_path[:] = [
        finder for finder in sys.meta_path if type(finder).__name__ != OldModuleFinder.__name__
    ]
    sys.meta_path.append(OldModuleFinder())
