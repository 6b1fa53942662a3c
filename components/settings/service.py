"""The control plane: image, size, credentials and request limits."""

import dataclasses
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar, Final

from components.manifests.capacity import Capacity
from components.manifests.containers import Compute
from components.manifests.server_variables import LOG_LEVELS, ProgramVariables, RateVariables
from components.naming import MAX_CERTIFICATE_HOST
from components.naming.event_paths import EVENT_PATHS
from components.settings import values
from components.settings.environment_defaults import CAPACITIES
from components.settings.event_signature_keys import parse_key_line
from components.settings.fields import SECRET, Group, setting
from components.settings.shared_settings import SharedSettings
from components.settings.token_rules import token
from kn_common.variables import to_variables

if TYPE_CHECKING:
    import pulumi

_DEFAULT_LOG_LEVELS: Final = {"dev": "debug", "stg": "info", "prd": "warn"}
"""Default log levels by environment."""


@dataclass(frozen=True, kw_only=True)
class ServiceSettings(Group):
    """Settings of the control plane's Deployment. None selects the default from CAPACITIES."""

    PREFIX: ClassVar[str] = "service"

    image: "pulumi.Input[str]" = setting(values.image, "")
    """Image of the control plane and the build monitor, built from `Dockerfile`.

    Pin it by digest.

    Default: the result of `serviceImageBuild`, or the tag `{env}-latest` in `registryServiceRepository`.
    """
    image_build: bool = setting(values.flag, True)
    """Whether a Kaniko Job builds the control plane's image in the cluster, unless `serviceImage` is set.

    The Job builds the sources of this program, and runs again when they change. It uses the executor, package
    index, resources and deadline of functions' builds.
    """
    image_base: str = setting(values.image, "")
    """Base image for `serviceImageBuild`. It needs Python 3.11 or newer, pip and libstdc++.

    Default: `public.ecr.aws/docker/library/python:3.13-slim`.
    """
    replicas: int | None = setting(values.count, None)
    """Minimum number of replicas.

    With two or more, a PodDisruptionBudget allows only one to be unavailable.
    """
    max_replicas: int | None = setting(values.count, None)
    """Maximum number of replicas.

    If it exceeds `serviceReplicas`, a HorizontalPodAutoscaler is created, which requires metrics-server. Its
    targets are 70% of the CPU request (60% in `prd`) and 100% of the memory request.
    """
    priority: int = setting(values.within(0, 1_000_000_000), 1_000_000)
    """Pod priority of the control plane, the consumer, the dead-letter service and RabbitMQ.

    On a full cluster, they preempt pods with a lower priority, such as functions. With 0, the stack creates
    no PriorityClass. A change restarts these pods.
    """
    requests_millicores: int | None = setting(values.count, None)
    """CPU request of each replica in millicores."""
    requests_mib: int | None = setting(values.count, None)
    """Memory request of each replica in MiB."""
    limits_millicores: int | None = setting(values.count, None)
    """CPU limit of each replica in millicores."""
    limits_mib: int | None = setting(values.count, None)
    """Memory limit of each replica in MiB."""
    log_level: str = setting(
        values.choice(*LOG_LEVELS),
        "info",
        derived=lambda environment, _: _DEFAULT_LOG_LEVELS.get(environment, "info"),
    )
    """Log level of the control plane."""
    passphrase: "pulumi.Output[str] | None" = setting(SECRET, None)
    """Passphrase that encrypts secrets in the stacks of functions.

    These stacks currently contain no secrets. Creates the Secret `knative-lambda-state`.
    """
    api_tokens: "pulumi.Output[str] | None" = setting(SECRET, None, lines=token)
    """API tokens, one per line, with permissions such as `read`, `deploy` and `approve`.

    `tenant=` restricts a token to one tenant. Creates the Secret `knative-lambda-api-tokens`.

    Default: the administrator's token in the stack output `api_token`.
    """
    console: bool = setting(values.flag, True, variable="CONSOLE")
    """Whether the web console is enabled."""
    host: str = setting(values.public_domain, "")
    """Host name at which Knative's gateway publishes the API and the console, with TLS.

    Every request there needs a credential. The certificate comes from `knativeIssuer`.

    Type: domain name.
    Default: none; the CLI connects through port forwarding.
    """
    signature_keys: "pulumi.Output[str] | None" = setting(SECRET, None, lines=parse_key_line)
    """Keys that verify the signatures of events from external senders.

    Each line is `whsec_` followed by a key in base64, and optionally by `tenant=`. Creates the Secret
    `knative-lambda-signature-keys`.

    Default: none; senders need a token, unless `tenantIsolation` is `false`.
    """
    attestation_key: "pulumi.Output[str] | None" = setting(SECRET, None)
    """Ed25519 private key in PEM format that signs build attestations.

    Generate it with `openssl genpkey -algorithm ed25519`. Creates the Secret
    `knative-lambda-attestation-key`.

    Default: none; attestations are unsigned.
    """
    signed_paths: tuple[str, ...] = setting(values.choices(*EVENT_PATHS), (), variable="SIGNED_PATHS")
    """Paths that accept only signed events when `serviceSignatureKeys` is set.

    Over TLS, `/` is treated like `/events`.

    Default: all event paths except `/`, which Triggers use.
    """
    webhook_origins: tuple[str, ...] = setting(values.origins, (), variable="WEBHOOK_ORIGINS")
    """Origins whose CloudEvents webhook handshake is accepted, such as `eventgrid.azure.net`."""
    source_rate: int | None = setting(values.count, None)
    """Rate limit per event `source` and replica, in events per second.

    Build results do not count.

    Default: no limit.
    """
    source_burst: int | None = setting(values.count, None)
    """Burst size of `serviceSourceRate`, in events.

    Default: `100`.
    """

    @property
    def builds_image(self) -> bool:
        """Whether the stack builds the control plane's image."""
        return self.image_build and not self.image

    def variables(self) -> dict[str, str]:
        """Return the control plane's environment variables. Some accept more values than their keys."""
        return {
            **super().variables(),
            **to_variables(ProgramVariables, log_level=self.log_level),
            **to_variables(
                RateVariables, source_rate=self.source_rate or "", source_burst=self.source_burst or ""
            ),
        }

    def applied(self, capacity: Capacity) -> Capacity:
        """Return the environment's capacity with these settings applied."""
        min_pods = self.replicas or min(capacity.service_min_pods, self.max_replicas or capacity.service_pods)
        return dataclasses.replace(
            capacity,
            service_min_pods=min_pods,
            service_pods=self.max_replicas or max(capacity.service_pods, min_pods),
            service=Compute(
                cpu_requests=self.requests_millicores or capacity.service.cpu_requests,
                memory_requests=self.requests_mib or capacity.service.memory_requests,
                cpu_limits=self.limits_millicores or capacity.service.cpu_limits,
                memory_limits=self.limits_mib or capacity.service.memory_limits,
            ),
        )

    def problems(self, environment: str) -> list[str]:
        """Reject minimums above their maximums, defaults included."""
        if environment not in CAPACITIES:
            return []
        effective = self.applied(CAPACITIES[environment])
        pairs = (
            ("Replicas", effective.service_min_pods, "MaxReplicas", effective.service_pods),
            (
                "RequestsMillicores",
                effective.service.cpu_requests,
                "LimitsMillicores",
                effective.service.cpu_limits,
            ),
            ("RequestsMib", effective.service.memory_requests, "LimitsMib", effective.service.memory_limits),
        )
        return [
            f"service{low} is {minimum} and service{high} is {maximum}: the first cannot exceed the second; "
            "raise the second or lower the first"
            for low, minimum, high, maximum in pairs
            if minimum > maximum
        ]

    def conflicts(self, settings: SharedSettings) -> list[str]:
        """Reject a host that would have no certificate, or that a tenant could claim."""
        if not self.host:
            return []
        domain = settings.functions.domain
        checks = (
            (
                settings.knative.managed and not settings.knative.issuer,
                "knativeIssuer is not set; set it to a cert-manager ClusterIssuer for that host, or remove "
                "serviceHost",
            ),
            (
                len(self.host) > MAX_CERTIFICATE_HOST,
                f"Knative issues certificates for at most {MAX_CERTIFICATE_HOST} characters; choose a "
                "shorter host name",
            ),
            (
                domain and self.host.endswith(f".{domain}"),
                f"the host names below functionDomain belong to functions; choose one outside {domain}",
            ),
        )
        return [f"serviceHost is '{self.host}', but {problem}" for applies, problem in checks if applies]
