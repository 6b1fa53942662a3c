"""PlatformSettings: the whole configuration of one environment.

Keys have the project's name as a prefix: `knative-lambda:rabbitmqCluster`.
"""

import dataclasses
import difflib
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

import pulumi
from pulumi.runtime.config import CONFIG, is_config_secret

from components import naming
from components.constants.engines import EMBEDDED, ENGINE_VARIABLE, ENGINES
from components.manifests import stores
from components.manifests.capacity import Capacity
from components.manifests.control_plane_variables import CLAIMED, CREATED, ControlPlaneVariables
from components.manifests.external_secrets import REGISTRY, STORAGE
from components.manifests.image_mirror import mirrored
from components.manifests.mesh import MESHES, Mesh
from components.naming import ENVIRONMENTS
from components.settings import values
from components.settings.approval_rules import GateSettings
from components.settings.aws import EKS_DEFAULTS, AccessSettings, AwsSettings
from components.settings.builds import EXECUTOR_IMAGE, BuildSettings
from components.settings.cluster import KnativeSettings, NeighbourSettings, SecretsSettings, TlsSettings
from components.settings.delivery import DeliverySettings
from components.settings.drift import DriftSettings
from components.settings.fields import SECRET, BadLine, Group, camel, setting
from components.settings.functions import FunctionSettings
from components.settings.gitops import GitopsSettings
from components.settings.identity import IdentitySettings
from components.settings.inputs import OUTPUT_KEYS, SettingsError, encode_values, parse_output
from components.settings.installation import InstallationSettings
from components.settings.observability import ObservabilitySettings
from components.settings.operators import OperatorSettings
from components.settings.quota import QuotaSettings
from components.settings.rabbitmq import RabbitmqSettings
from components.settings.registry import ECR, REGISTRIES, RegistrySettings
from components.settings.scan import DATABASE, SCANNER_IMAGE, ScanSettings
from components.settings.service import ServiceSettings
from components.settings.storage import AWS, StorageSettings
from components.settings.stores import CLUSTER, StoresSettings, derive_store_keys
from components.settings.tenants import FAILOVER_SECONDS, TenantSettings
from kn_common.variables import SETTING, Setting, to_variables


def _join_list(text: str) -> str:
    """Convert a YAML list to comma-separated text. Pulumi passes such a list as JSON."""
    if not text.startswith("["):
        return text
    try:
        items = json.loads(text)
    except ValueError:
        return text
    kinds = {type(item) for item in items}
    return ",".join(map(str, items)) if kinds <= {str} or kinds == {int} else text


@dataclass(frozen=True)
class Key:
    """A stack configuration key and its field."""

    group: str
    """Name of the group in PlatformSettings. Empty: a field of PlatformSettings itself."""
    field: str
    setting: Setting
    """Parser and computed default."""

    @property
    def is_secret(self) -> bool:
        """Whether the value is a secret Output."""
        return self.setting.read is SECRET


def keys(group: str, settings: type) -> dict[str, Key]:
    """Return the keys of a dataclass's fields that are settings, in order."""
    prefix = getattr(settings, "PREFIX", "")
    return {
        camel(f"{prefix}_{field.name}" if prefix else field.name): Key(
            group, field.name, field.metadata[SETTING]
        )
        for field in dataclasses.fields(settings)
        if SETTING in field.metadata
    }


_PROVIDER_KEYS: Final = {"awsRegion": "aws:region"}
"""Keys that may also be set as a provider's configuration, such as `aws:region`."""


@dataclass(frozen=True, kw_only=True)
class PlatformSettings(Group):
    """One environment's configuration."""

    environment: str = setting(values.choice(*ENVIRONMENTS))
    """Kind of environment.

    It determines the defaults of the other keys, and the default names of the namespace, the Broker
    (`knative-lambda-broker-{env}`) and the buckets.

    Default: required.
    """
    namespace: str = setting(values.label, derived=lambda environment, _: naming.namespace(environment))
    """Namespace of the platform and its functions.

    Two environments of the same kind in one cluster need different namespaces.
    """
    engine: str = setting(values.choice(*ENGINES), EMBEDDED, variable=ENGINE_VARIABLE)
    """Engine that applies the stacks of functions.

    Build `serviceImage` from the Dockerfile target of the same name. The target `automation-api` adds
    Pulumi's CLI and its Kubernetes plugin.
    """
    allowed_registries: tuple[str, ...] = setting(values.registries, ())
    """Registries from which function and build pods may pull images.

    Admission policies reject all other images.

    Default: the environment's registry, `ghcr.io/osscontainertools` and `ghcr.io/aquasecurity`.
    """
    mesh: str = setting(values.choice(*MESHES), "")
    """Service mesh that the namespace joins: Istio in ambient mode, or Linkerd with its CNI plugin."""
    access: AccessSettings
    aws: AwsSettings
    builds: BuildSettings
    delivery: DeliverySettings
    drift: DriftSettings
    gates: GateSettings
    functions: FunctionSettings
    gitops: GitopsSettings
    identity: IdentitySettings
    installation: InstallationSettings
    knative: KnativeSettings
    neighbours: NeighbourSettings
    observability: ObservabilitySettings
    operators: OperatorSettings
    quota: QuotaSettings
    rabbitmq: RabbitmqSettings
    registry: RegistrySettings
    service: ServiceSettings
    scan: ScanSettings
    secrets: SecretsSettings
    storage: StorageSettings
    stores: StoresSettings
    tenants: TenantSettings
    tls: TlsSettings
    explicit_keys: frozenset[str] = dataclasses.field(default=frozenset(), compare=False)
    """The keys that the configuration sets."""

    def __post_init__(self) -> None:
        """Set the defaults that depend on several groups."""
        mirror = self.installation.image_mirror
        if not self.allowed_registries:
            registries = (self.registry_address, *(mirrored(prefix, mirror) for prefix in REGISTRIES))
            object.__setattr__(self, "allowed_registries", registries)
        if self.runs_registry and self.registry.unused_image_minutes is None:  # No other environment uses it.
            object.__setattr__(self, "registry", replace(self.registry, unused_image_minutes=1440))
        if mirror:
            self._use_mirror(mirror)
        if self.scan.image == SCANNER_IMAGE and not self.scan.builds and not self._allows(SCANNER_IMAGE):
            # Scans were not requested, and this environment does not allow the scanner's registry.
            object.__setattr__(self, "scan", replace(self.scan, image=""))

    def _use_mirror(self, mirror: str) -> None:
        """Replace the default images of builds and scans with their copies."""
        builds, scan = replace(self.builds, image_mirror=self.builds.image_mirror or mirror), self.scan
        if builds.executor_image == EXECUTOR_IMAGE:
            builds = replace(builds, executor_image=mirrored(EXECUTOR_IMAGE, mirror))
        if scan.image == SCANNER_IMAGE:
            database = scan.database or mirrored(DATABASE, mirror)
            scan = replace(scan, image=mirrored(SCANNER_IMAGE, mirror), database=database)
        object.__setattr__(self, "builds", builds)
        object.__setattr__(self, "scan", scan)

    def variables(self) -> dict[str, str]:
        """Return the control plane's environment variables for the options of all groups."""
        result = super().variables()
        for name in GROUPS:
            result |= getattr(self, name).variables()
        if self.storage.provider == AWS:
            result |= to_variables(StorageSettings, expiry="")
            if self.delivery.eventing_stored_data is None and self.delivery.over_amqp:
                result |= to_variables(DeliverySettings, eventing_stored_data=True)
        result |= to_variables(ControlPlaneVariables, storage_ownership=self.storage_ownership)
        result |= to_variables(StorageSettings, region=self.storage_region)
        return result | to_variables(DriftSettings, checks_per_minute=self.drift.rate(self.engine))

    @property
    def priority_class(self) -> str:
        """Name of the platform's PriorityClass, or "". It contains the value, which is immutable."""
        return f"{self.namespace}-{self.service.priority}" if self.service.priority else ""

    @property
    def registry_address(self) -> str:
        """Host and port of the registry."""
        return self.registry.address or self.aws.cloud.registry

    @property
    def runs_registry(self) -> bool:
        """Whether the stack runs the registry inside the cluster."""
        address = stores.registry_address(stores.namespace_name(self.namespace))
        return self.stores.stores == CLUSTER and self.registry.push_address == address

    @property
    def runs_storage(self) -> bool:
        """Whether the stack runs the object storage inside the cluster."""
        url = stores.storage_url(stores.namespace_name(self.namespace))
        return self.stores.stores == CLUSTER and self.storage.endpoint == url

    @property
    def storage_ownership(self) -> str:
        """Why the control plane may write the owner object into a bucket that is not empty, or ""."""
        if self.storage.provider == AWS or self.runs_storage:
            return CREATED
        return CLAIMED if self.storage.expiry and "storageExpiry" in self.explicit_keys else ""

    @property
    def functions_image(self) -> str:
        """Repository of functions' images, registry included."""
        return f"{self.registry_address}/{self.registry.repository}"

    def problems(self, environment: str) -> list[str]:
        """Reject images that admission policies would block, and conflicts between groups."""
        groups: list[Group] = [getattr(self, name) for name in GROUPS]
        errors = [problem for group in groups for problem in group.conflicts(self)]
        errors += [
            f"secretsStored includes {kind}, but stores is {CLUSTER!r}, which generates the credentials of "
            f"the {kind}; remove {kind} from secretsStored, or configure an external {kind}"
            for kind, is_in_cluster in ((REGISTRY, self.runs_registry), (STORAGE, self.runs_storage))
            if is_in_cluster and self.secrets.holds(kind)
        ]
        if self.tenants.isolation and self.joined_mesh:
            errors.append(
                f"mesh is {self.mesh!r}, but tenants cannot be isolated inside a mesh, because network "
                "policies cannot distinguish its ports; remove mesh or, if all tenants trust each other, set "
                "tenantIsolation to false"
            )
        if not (self.is_local or self.storage_ownership or "storageExpiry" in self.explicit_keys):
            errors.append(
                f"storageExpiry is required, as the stack does not create {self.storage.context_bucket}; "
                "set it to true if only this environment uses that bucket, and the control plane may delete "
                f"its logs, runs and builds after {self.storage.context_days} days; otherwise set it to false"
            )
        if self.registry.provider == ECR and not self.aws.account_id:
            return errors  # The images are checked after the lookup of the cluster's account.
        registry = self.registry_address
        default_remedy = "add its registry, or move the image to an allowed registry"
        image = self.service_image
        remedies = {
            f"the function images in {self.functions_image}": (
                f"add {registry}, or set registryAddress and registryRepository to an allowed location"
            ),
            **({f"serviceImage {image}": default_remedy} if isinstance(image, str) else {}),
            f"buildExecutorImage {self.builds.executor_image}": default_remedy,
            **({f"scanImage {self.scan.image}": default_remedy} if self.scan.image else {}),
            **{f"functionImageSources {source}": "add it" for source in self.functions.image_sources},
        }
        return errors + [
            f"allowedRegistries is {','.join(self.allowed_registries)!r}, which does not include {image}; "
            f"{remedy}"
            for image, remedy in remedies.items()
            if not self.is_local and not self._allows(image.rpartition(" ")[2])
        ]

    def _allows(self, image: str) -> bool:
        return f"{image}/".startswith(tuple(f"{allowed}/" for allowed in self.allowed_registries))

    @property
    def is_local(self) -> bool:
        """Whether this is the local platform, which emulates Knative, RabbitMQ and the stores."""
        return self.environment == "local"

    @property
    def capacity(self) -> Capacity | None:
        """The environment's quota, or None in `local`, which does not enforce one."""
        quota = self.quota.capacity(self.environment, self.functions)
        return self.service.applied(quota) if quota else None

    @property
    def joined_mesh(self) -> Mesh | None:
        """The service mesh. None if there is none, as in `local`."""
        return MESHES[self.mesh] if self.mesh and not self.is_local else None

    @property
    def uses_pod_identity(self) -> bool:
        """Whether the stack creates IAM roles for EKS Pod Identity."""
        if self.aws.pod_identity is not None:
            return self.aws.pod_identity
        has_roles = self.access.service_role_arn or self.access.build_role_arn
        return not (self.aws.knows_pods or self.aws.eks_cluster or has_roles)

    @property
    def storage_region(self) -> str:
        """Region of the object storage."""
        return self.storage.region or self.aws.region

    @property
    def service_image(self) -> pulumi.Input[str]:
        """Image of the control plane and of the build monitor."""
        repository = f"{self.registry_address}/{self.registry.service_repository}"
        return self.service.image or f"{repository}:{self.environment}-latest"

    @classmethod
    def from_config(cls, config: pulumi.Config) -> "PlatformSettings":
        """Read the running program's stack configuration. Raises SettingsError."""
        prefix = f"{config.name}:"
        configured = {key.removeprefix(prefix) for key in CONFIG.get() if key.startswith(prefix)}
        secrets = {name: config.get_secret(name) for name, key in KEYS.items() if key.is_secret}
        plaintext = [name for name in secrets if config.get(name) and not is_config_secret(prefix + name)]
        texts = {name: config.get(name) or "" for name in sorted({*configured, *KEYS} - secrets.keys())}
        if errors := [*_secret_line_errors({name: config.get(name) or "" for name in secrets})]:
            raise SettingsError(errors)
        texts |= {name: CONFIG.get().get(key, "") for name, key in _PROVIDER_KEYS.items() if not texts[name]}
        return cls.parse(
            {name: text for name, text in texts.items() if text or name in configured}
            | dict.fromkeys(plaintext, ""),
            {name: value for name, value in secrets.items() if value is not None},
        )

    @classmethod
    def parse(
        cls, texts: Mapping[str, Any], secrets: Mapping[str, pulumi.Output[str]] | None = None
    ) -> "PlatformSettings":
        """Build settings from values and secrets, by key. Raises SettingsError.

        A value is text, or anything else that a stack file can contain. The keys in OUTPUT_KEYS also accept
        outputs, and secret keys accept nothing else.
        """
        outputs = _parse_outputs(texts)
        problems = [
            f"unknown key {key}{_suggestion(key)}; see docs/reference/stack-keys.md or, after an upgrade, "
            "CHANGELOG.md"
            for key in sorted(texts.keys() - KEYS.keys())
            if texts[key] != ""  # Pulumi.yaml gives each of its keys an empty default.
        ]
        problems += [
            f"{key} is stored in plain text; rotate the value and set it with `pulumi config set --secret "
            f"{key}`, or with `kn-lambda env config set --secret {key}`"
            for key in texts
            if key in KEYS and KEYS[key].is_secret and key not in outputs
        ]
        texts = encode_values({key: value for key, value in texts.items() if key not in outputs}, problems)
        outputs |= secrets or {}
        explicit_keys = frozenset((*filter(texts.get, texts), *outputs))
        if not texts.get("environment"):  # the only key without a default
            problems.append(f"environment is not set; set it to one of {', '.join(ENVIRONMENTS)}")
        implied = derive_store_keys(texts) | (EKS_DEFAULTS if texts.get("awsEksCluster") else {})
        texts = {**texts, **{key: text for key, text in implied.items() if not texts.get(key)}}
        parsed, invalid_groups = _read(texts, outputs, problems)
        # Without a valid environment, groups are still checked for errors that do not depend on it.
        environment = parsed[""].get("environment", "")
        explicit = {group: dict(fields) for group, fields in parsed.items()}
        for key in KEYS.values():
            if key.setting.derived and key.field not in explicit[key.group]:
                parsed[key.group][key.field] = key.setting.derived(environment, explicit[key.group])
        _derive_across_groups(parsed)
        top_level = parsed[""] | {"explicit_keys": explicit_keys}
        groups: dict[str, Any] = {name: kind(**parsed[name]) for name, kind in GROUPS.items()}
        if not {"quota", "functions"} & invalid_groups:
            problems += groups["quota"].compare_requests(environment, groups["functions"])
        for name, group in groups.items():
            problems += [] if name in invalid_groups else group.problems(environment)
        if groups["tenants"].isolation and not groups["functions"].own_secrets:
            problems.append(
                "functionOwnSecrets is false, but isolated tenants cannot share Secrets; remove it or, if "
                "all tenants trust each other, set tenantIsolation to false"
            )
        missing = groups["aws"].without_account(groups["registry"].provider)
        problems += [] if not environment or {"aws", "registry"} & invalid_groups else missing
        if environment and not invalid_groups and not missing:
            problems += cls(**top_level, **groups).problems(environment)
        if problems:
            raise SettingsError(problems)
        return cls(**top_level, **groups)


GROUPS: Final[Mapping[str, type[Group]]] = {
    field.name: field.type
    for field in dataclasses.fields(PlatformSettings)
    if isinstance(field.type, type) and issubclass(field.type, Group)
}
"""Groups by field name."""

KEYS: Final[Mapping[str, Key]] = {
    **keys("", PlatformSettings),
    **{name: key for group, kind in GROUPS.items() for name, key in keys(group, kind).items()},
}
"""All stack configuration keys."""


def _parse_outputs(values: Mapping[str, Any]) -> dict[str, pulumi.Output[str]]:
    """Return the outputs among the values, for the keys that accept them."""
    return {
        name: parse_output(name, value, key.setting.read) if key.setting.read else pulumi.Output.secret(value)
        for name, key in KEYS.items()
        if isinstance(value := values.get(name), pulumi.Output) and (key.is_secret or name in OUTPUT_KEYS)
    }


def _read(
    texts: Mapping[str, str], outputs: Mapping[str, pulumi.Output[str]], problems: list[str]
) -> tuple[dict[str, dict[str, Any]], set[str]]:
    """Return the parsed values by group and field, and the groups that have invalid values.

    Empty strings are skipped.
    """
    parsed: dict[str, dict[str, Any]] = {group: {} for group in ("", *GROUPS)}
    invalid_groups = set()
    for name, text in texts.items():
        if (key := KEYS.get(name)) and text and key.setting.read:
            try:
                parsed[key.group][key.field] = key.setting.read(_join_list(text))
            except ValueError as error:
                problems.append(f"{name} is {text!r}: {error}")
                invalid_groups.add(key.group)
    for name, value in outputs.items():
        parsed[KEYS[name].group][KEYS[name].field] = value
    return parsed, invalid_groups


def _derive_across_groups(parsed: Mapping[str, dict[str, Any]]) -> None:
    """Add the defaults that depend on another group's keys."""
    if parsed["service"].get("image_build") is False and "image" not in parsed["service"]:
        # The image is pushed after the update that creates its repository.
        parsed["installation"].setdefault("wait_for_ready", False)
    if parsed["knative"]["managed"]:
        # Knative rejects tolerations, unless the stack enables them.
        parsed["tenants"].setdefault("failover_seconds", FAILOVER_SECONDS)


def _secret_line_errors(secrets: Mapping[str, str]) -> Iterator[str]:
    """Yield errors for secret lines that the control plane would reject, without their content."""
    for name, text in secrets.items():
        if read := KEYS[name].setting.lines:
            for number, line in enumerate(text.splitlines(), 1):
                try:
                    read(line.strip())
                except BadLine as error:
                    yield f"{name}, line {number}: {error}"


def _suggestion(key: str) -> str:
    matches = difflib.get_close_matches(key, KEYS, n=3)
    return f" (did you mean {' or '.join(matches)}?)" if matches else ""
