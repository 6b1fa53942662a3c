"""Earlier names of modules, for programs of others: `from components.backing import Backing` still works.

Our own code uses the present names. A file for each earlier one would be a further place to look in.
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
        "manifests.quota",
        "manifests.containers",
        "manifests.kaniko",
        "manifests.knative",
    ),
    "choices": ("engines", "event_paths", "settings.environment_defaults", *_SETTINGS),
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
        for group in ("external_secrets", "knative", "namespaces", "rabbitmq", "secrets", "tls")
    },
}
"""Modules that now have what an earlier one had."""

NAMES: Final[Mapping[str, str]] = {
    "backing.Backing": "Dependencies",
    "backing.BackingArgs": "DependenciesArgs",
    "capacity.COMPILER_CACHE": "KEEPER_COMPUTE",
    "capacity.EXECUTOR": "EXECUTOR_COMPUTE",
    "drift.ALL": "ALL_KINDS",
    "drift.KINDS": "REPAIRABLE_KINDS",
    "emitted.EMITTED": "EVENT_CATEGORIES",
    "manifests.workload.HTTP_PORT": "PORT_NAME",
    "manifests.bucket.encryption": "encryption_rule",
    "manifests.bucket.lifecycle": "lifecycle_rules",
    "mirrors.PROXY": "GO_PROXY",
    "mirrors.URL": "INDEX_URL",
}
"""Present names of what was called otherwise there."""


class EarlierNames:
    """Finds modules by their earlier names. importlib.abc, whose classes it could have, slows every start."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return how to load a module if it is one of MODULES."""
        package, _, name = fullname.partition(".")
        found = package == "components" and name in MODULES
        return ModuleSpec(fullname, cast("Loader", self)) if found else None

    def create_module(self, spec: ModuleSpec) -> None:
        """Leave that to Python."""

    def exec_module(self, module: ModuleType) -> None:
        """Have the module look its names up when they are asked for."""
        earlier = module.__name__.removeprefix("components.")

        def find(name: str) -> Any:
            for place in MODULES[earlier]:
                found = importlib.import_module(f"components.{place}")
                if hasattr(found, present := NAMES.get(f"{earlier}.{name}", name)):
                    return getattr(found, present)
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

        vars(module)["__getattr__"] = find


def install() -> None:
    """Have Python ask here for modules that it does not find otherwise."""
    # A program that is run again imports this package again.
    sys.meta_path[:] = [each for each in sys.meta_path if type(each).__name__ != EarlierNames.__name__]
    sys.meta_path.append(EarlierNames())
