"""Defaults for functions: rollouts, architecture, and allowed image sources."""

import re
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar, Final

from components.manifests import function_defaults
from components.manifests.containers import Compute
from components.manifests.function_connections import Connection
from components.manifests.invocation_history import HistorySettings, parse_masks
from components.manifests.knative import QUEUE_PROXY
from components.manifests.network_policies import INTERNET
from components.settings import function_connections, function_roles, values
from components.settings.fields import SECRET, Group, setting
from kn_common.architecture import ARCHITECTURES
from kn_common.quantities import canonical

if TYPE_CHECKING:
    import pulumi


SHORTEN: Final = "shorten"
KEEP: Final = "keep"

_NONE: Final = "none"
_OTHER_TENANTS: Final = "*"
_DEFAULT_PUBLIC_INSTANCES: Final = 100
_MAX_HELPER_MILLICORES: Final = 1000
"""The platform's programs start in one thread, so they cannot use more than one core."""


def _header(value: str) -> str:
    """Validate the name of the header with the client's address."""
    if value.lower() == "x-forwarded-for":
        raise ValueError("Knative appends its own proxies to that header; use one that only the gateway sets")
    if not re.fullmatch(r"[A-Za-z][A-Za-z0-9-]{0,99}", value):
        raise ValueError(f"expected the name of an HTTP header, such as X-Real-IP, or {_NONE}")
    return value


def _instances(value: str) -> dict[str, int]:
    """Parse limits by tenant, such as `20,acme=200`. The unnamed one applies to all other tenants."""
    matches = [re.fullmatch(r"(?:([^\s=]+)=)?([0-9]{1,6})", part.strip()) for part in value.split(",")]
    limits = {match[1] or _OTHER_TENANTS: int(match[2]) for match in matches if match}
    if len(limits) != len(matches):
        raise ValueError("expected a default limit and optional limits by tenant, such as 20,acme=200,eve=0")
    return limits


def _masks(value: str) -> tuple[str, ...]:
    """Parse names of fields, separated by commas."""
    return parse_masks([name.strip() for name in value.split(",")])


def _networks(value: str) -> tuple[str, ...]:
    """Parse `none`, or comma-separated CIDR ranges, of which one can be `internet`."""
    parts = [] if value == _NONE else [part.strip() for part in value.split(",")]
    try:
        return tuple(part if part == INTERNET else values.cidr(part) for part in parts)
    except ValueError as error:
        raise ValueError(
            f"{error}; the value must be a comma-separated list of CIDR ranges, {INTERNET} or {_NONE}"
        ) from error


def _up_to_proxy_limit(limit: int, unit: str) -> values.within:
    allowed = f"an integer from 1 to {limit}, queue-proxy's limit in {unit}"
    return values.within(1, limit, f"{allowed}; set a number in that range, or remove the key")


@dataclass(frozen=True, kw_only=True)
class FunctionSettings(Group):
    """Environment-level defaults for fields that a function's specification omits.

    The other defaults for resources and scale are in `components/manifests/function_defaults.py`. None or an
    empty value selects the control plane's default.
    """

    PREFIX: ClassVar[str] = "function"

    architecture: str = setting(values.choice(*ARCHITECTURES), "", variable="FUNCTION_ARCHITECTURE")
    """CPU architecture for which images are built, including the control plane's if the stack builds it.

    A pod always runs on its image's architecture. After a change, a function's next deployment rebuilds it.

    Default: that of the control plane's image if the stack builds it; otherwise that of each build's node.
    """
    limits_millicores: int = setting(values.within(500, 4000), 1000, variable="FUNCTION_LIMITS_MILLICORES")
    """CPU limit in millicores of functions that do not set their own. A higher limit shortens cold starts.

    Up to 1000, it also raises the limits of the platform's containers in Jobs, schedules, replay tests and
    builds. Requests do not change. The default of `quotaLimitsCores` is adjusted to match.
    """
    queue_proxy_requests_millicores: int | None = setting(
        _up_to_proxy_limit(QUEUE_PROXY.cpu_limits, "millicores"),
        None,
        variable="FUNCTION_QUEUE_PROXY_REQUESTS_MILLICORES",
    )
    """CPU request in millicores of Knative's queue-proxy, which runs in every instance.

    A change applies to a function at its next deployment or restart.

    Default: `25`.
    """
    queue_proxy_requests_mib: int | None = setting(
        _up_to_proxy_limit(QUEUE_PROXY.memory_limits, "MiB"),
        None,
        variable="FUNCTION_QUEUE_PROXY_REQUESTS_MIB",
    )
    """Memory request in MiB of queue-proxy. A change applies to a function at its next deployment or restart.

    Default: `64`.
    """
    keep_warm_seconds: int = setting(
        values.within(0, function_defaults.MAX_KEEP_WARM_SECONDS), 300, variable="FUNCTION_KEEP_WARM_SECONDS"
    )
    """Default of `spec.scaling.keepWarmSeconds` for web functions outside temporary stages.

    Unless it is 0, the defaults of the namespace quota grow by one instance for each of `quotaFunctions`.
    """
    tmp_volume: bool = setting(values.flag, True, variable="FUNCTION_TMP_VOLUME")
    """Whether a function's `/tmp` is a volume, and its root file system is read-only.

    With `false`, instances start about 0.3 seconds sooner. Their root file system is then writable, and
    `/tmp` is emptied when a container restarts.
    """
    tmp_mib: int = setting(
        values.within(0, 1_000_000), function_defaults.TMP_MIB, variable="FUNCTION_TMP_MIB"
    )
    """Size limit of the `/tmp` volume of an instance or a Job, in MiB. 0 means no limit.

    Kubernetes evicts a pod that exceeds it. A change applies to a function at its next deployment or restart.
    """
    safe_to_evict: bool = setting(values.flag, True, variable="FUNCTION_SAFE_TO_EVICT")
    """Whether the Cluster Autoscaler may remove a node with instances, which lose the files in `/tmp`.

    A change applies to a function at its next deployment or restart.
    """
    rollout_steps: tuple[int, ...] = setting(values.percents, (), variable="ROLLOUT_STEPS")
    """Default canary steps: the percentages of traffic that a new revision receives once it is ready.

    They apply to functions that do not configure their own.

    Default: none; all traffic moves at once.
    """
    rollout_pause_seconds: int | None = setting(
        values.within(0, 86_400), None, variable="ROLLOUT_PAUSE_SECONDS"
    )
    """Duration of each canary step in seconds.

    With 0, the revision stays at a step until it is promoted (`command.function.promote`).

    Default: `0`.
    """
    rollout_ready_seconds: int | None = setting(
        values.within(10, 3600), None, variable="ROLLOUT_READY_SECONDS"
    )
    """Seconds that a new revision has to become ready.

    After that, the function is rolled back to the previous revision.

    Default: `600`.
    """
    prometheus_uri: str = setting(values.url, "", variable="PROMETHEUS_URL")
    """URL of Prometheus, such as `http://prometheus-operated.monitoring.svc:9090`.

    It provides the error rate of new revisions and the console's graphs. Without it, error rates are not
    checked.
    """
    loki_uri: str = setting(values.url, "", variable="LOKI_URL")
    """URL of a Loki instance that stores the logs of function pods.

    The logs must have the labels `namespace` and `container`, and `pod` as a label or as structured metadata.
    Without Loki, the platform stores function logs itself, for as long as build logs.
    """
    loki_tenant: str = setting(values.tenant, "", variable="LOKI_TENANT")
    """Loki tenant that holds the function logs.

    Separate several tenants with a vertical bar. Loki's Helm chart requires a tenant unless `auth_enabled` is
    false.
    """
    loki_login: "pulumi.Output[str] | None" = setting(SECRET, None)
    """Credentials for Loki: `user:password` for basic authentication, or a bearer token.

    Creates the Secret `knative-lambda-loki`.
    """
    rollout_failure_percent: int | None = setting(
        values.within(0, 99), None, variable="ROLLOUT_FAILURE_PERCENT"
    )
    """Percentage of failed invocations above which a new revision is rolled back automatically.

    Requires `functionPrometheusUri`. With 0, the error rate is not checked.

    Default: none; the error rate is not checked.
    """
    rollout_min_calls: int | None = setting(values.within(1, 100_000), None, variable="ROLLOUT_MIN_CALLS")
    """Number of invocations that a new revision must receive before its error rate is checked.

    Default: `20`.
    """
    rollout_watch_seconds: int | None = setting(
        values.within(0, 3600), None, variable="ROLLOUT_WATCH_SECONDS"
    )
    """Seconds for which the error rate is still checked after a revision receives all traffic.

    With 0, it is checked only during the canary steps.

    Default: `600`.
    """
    image_sources: tuple[str, ...] = setting(values.registries, (), variable="FUNCTION_IMAGE_SOURCES")
    """Registries, in addition to `registryAddress`, from which a function may deploy a prebuilt image.

    Add them to `allowedRegistries` as well.
    """

    job_seconds: int = setting(values.within(1, 7 * 86_400), 86_400, variable="FUNCTION_JOB_SECONDS")
    """Maximum duration in seconds of a function that runs as a Job."""
    job_limit: int = setting(values.within(0, 10_000), 20, variable="FUNCTION_JOB_LIMIT")
    """Maximum number of concurrent function Jobs. Additional Jobs are queued. 0 means no limit."""
    job_priority_class: str = setting(values.label, "", variable="FUNCTION_JOB_PRIORITY_CLASS")
    """PriorityClass of function Jobs.

    With a low priority, Jobs yield to functions when the cluster is full.

    Default: the same as for functions.
    """
    third_party_job_limit: int = setting(
        values.within(0, 10_000), 10, variable="FUNCTION_THIRD_PARTY_JOB_LIMIT"
    )
    """Maximum number of concurrent function Jobs per tenant, unless `tenantQuotas` sets `jobs`.

    Additional Jobs are queued. 0 means no limit.
    """
    shared_sources: tuple[str, ...] = setting(values.sources, (), variable="FUNCTION_SHARED_SOURCES")
    """Event sources whose events can trigger the functions of all tenants.

    A trailing `*` matches any suffix. `*` alone matches every source that does not belong to a tenant.
    """
    own_secrets: bool = setting(values.flag, True, variable="FUNCTION_OWN_SECRETS")
    """Whether a function may reference only its own tenant's Secrets (`function-{tenant}-*`).

    If `false`, it may reference any Secret named `function-*`. That needs `tenantIsolation: false`.
    """
    connections: str = setting(
        values.checked(function_connections.parse), "", variable="FUNCTION_CONNECTIONS"
    )
    """Named egress destinations in addition to port 443, such as `{"orders-db": "postgres.data.svc:5432"}`.

    A function must request a destination by name, unless the destination has `allFunctions`.

    Type: JSON object.
    """
    https: tuple[str, ...] = setting(_networks, (INTERNET,))
    """Networks that functions can reach on port 443. Builds can reach them too, and always the internet.

    `internet` excludes private networks, and therefore the pods and Services of most clusters. Add those of
    VPC endpoints and package mirrors, as in `internet,10.20.0.0/24`.

    Type: `none`, or a list of CIDR ranges and `internet`.
    Default: `internet`.
    """
    roles: str = setting(values.checked(function_roles.parse), "", variable="FUNCTION_ROLES")
    """IAM roles of functions on EKS, such as `{"acme/orders": "arn:aws:iam::123456789012:role/orders"}`.

    Each key is a tenant's production stage (`acme`), another stage (`acme..staging`), or one function of
    either.

    Type: JSON object.
    """
    calls: bool = setting(values.flag, True, variable="FUNCTION_CALLS")
    """Whether the invocation history is recorded.

    It lists recent invocations, some of them with event data and response. Failed invocations are always
    recorded.
    """
    calls_mask: tuple[str, ...] = setting(_masks, (), variable="FUNCTION_CALLS_MASK")
    """Names of fields whose values are masked in the invocation history of every function.

    Type: list of field names.
    """
    domain: str = setting(values.public_domain, "", variable="FUNCTION_DOMAIN")
    """Domain under which public functions get their host names.

    Point `*.{domain}` at the gateway, and run `python -m doctor` to check the setup. Without a domain,
    functions cannot be public.

    Type: domain name.
    """
    long_hosts: str = setting(values.choice(SHORTEN, KEEP), "", variable="FUNCTION_LONG_HOSTS")
    """How to handle a public host name of more than 63 characters, which is too long for a certificate.

    Default: `shorten` if `knativeIssuer` is set; otherwise new long host names are rejected.
    """
    client_address_header: str = setting(_header, "", variable="FUNCTION_CLIENT_ADDRESS_HEADER")
    """Request header in which the gateway reports the client's IP address to functions.

    The gateway must overwrite this header in every external request. Otherwise clients can forge their
    address.

    Type: header name, or `none`.
    Default: `X-Envoy-External-Address` if `knativeIssuer` is set and the gateway is Kourier; otherwise none.
    """
    public_instances: str = setting(values.checked(_instances), "", variable="FUNCTION_PUBLIC_INSTANCES")
    """Limit on the sum of `maxReplicas` over a tenant's public functions.

    In `20,acme=200,eve=0`, the first number applies to all tenants that are not named. `publicInstances` in
    `tenantQuotas` takes precedence.

    Type: list of `number` or `tenant=number`.
    Default: `100`.
    """

    @property
    def cpu_limit(self) -> str:
        """The default CPU limit of functions, as a Kubernetes quantity in its canonical form."""
        return str(canonical(f"{self.limits_millicores}m"))

    @property
    def queue_proxy(self) -> Compute | None:
        """Resources of queue-proxy, or None without its keys, so that existing revisions stay as they are."""
        cpu, memory = self.queue_proxy_requests_millicores, self.queue_proxy_requests_mib
        requests = {name: size for name, size in (("cpu_requests", cpu), ("memory_requests", memory)) if size}
        return replace(QUEUE_PROXY, **requests) if requests else None

    @property
    def helper_millicores(self) -> int:
        """Minimum CPU limit of the platform's containers in Jobs, schedules, replay tests and builds."""
        return min(self.limits_millicores, _MAX_HELPER_MILLICORES)

    @property
    def needs_certificates(self) -> bool:
        """Whether functions can have public addresses with TLS. The local platform uses plain HTTP."""
        return self.domain not in ("", "localhost")

    @property
    def keeping(self) -> HistorySettings:
        """The environment's upper bound on invocation history."""
        return HistorySettings(off=not self.calls, mask=self.calls_mask)

    @property
    def trusted_address_header(self) -> str:
        """The header with the client's address. Empty if functions must not trust any."""
        return "" if self.client_address_header == _NONE else self.client_address_header

    def public_instances_of(self, third_party_id: str) -> int:
        """Return the maximum total number of instances of a tenant's public functions."""
        limits = _instances(self.public_instances) if self.public_instances else {}
        return limits.get(third_party_id, limits.get(_OTHER_TENANTS, _DEFAULT_PUBLIC_INSTANCES))

    @property
    def places(self) -> tuple[Connection, ...]:
        """The connections that specifications may name."""
        return function_connections.parse(self.connections or "{}")

    def problems(self, environment: str) -> list[str]:
        """Reject options that cannot work without another key."""
        if any(function_roles.parse(self.roles).values()) and not (self.https or self.places):
            return [
                "functionRoles is set, but functionHttps is 'none', so functions cannot reach AWS STS; set "
                "functionHttps to internet, or add your VPC endpoints to functionConnections"
            ]
        if self.rollout_pause_seconds and not self.rollout_steps:
            return [
                f"functionRolloutPauseSeconds is '{self.rollout_pause_seconds}', but functionRolloutSteps "
                "is not set; set it, or remove the pause"
            ]
        if self.rollout_failure_percent and not self.prometheus_uri:
            return [
                f"functionRolloutFailurePercent is '{self.rollout_failure_percent}', but "
                "functionPrometheusUri is not set; set it, or remove the percentage"
            ]
        if (self.loki_tenant or self.loki_login is not None) and not self.loki_uri:
            key = "functionLokiTenant" if self.loki_tenant else "functionLokiLogin"
            return [f"{key} is set, but functionLokiUri is not; set it, or remove {key}"]
        return []
