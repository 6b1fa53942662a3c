"""Defaults for functions: rollouts, architecture, and allowed image sources."""

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar, Final

from components.manifests.function_connections import Connection
from components.manifests.kept_calls import Keeping, masks
from components.manifests.network_policies import EVERYWHERE, INTERNET
from components.settings import function_connections, values
from components.settings.fields import SECRET, Group, setting

if TYPE_CHECKING:
    import pulumi

ARCHITECTURES: Final = ("amd64", "arm64")
"""Values of `kubernetes.io/arch`. Kaniko builds images for the architecture of its node."""


SERVICE: Final = "service"
FUNCTION: Final = "function"

SHORTEN: Final = "shorten"
KEEP: Final = "keep"

_NONE: Final = "none"
_OTHERS: Final = "*"
_PUBLIC_INSTANCES: Final = 100
_LABEL: Final = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_LONGEST_DOMAIN: Final = 200
"""Leaves room for a function's name in the 253 characters of a host."""


def _domain(value: str) -> str:
    """Validate a domain, below which functions get their names."""
    is_inside = f".{value}".endswith((".svc", ".cluster.local"))
    if is_inside or len(value) > _LONGEST_DOMAIN or not re.fullmatch(rf"(?:{_LABEL}\.)*{_LABEL}", value):
        raise ValueError("give a domain of the internet in lower case, such as fn.example.com, without `*.`")
    return value


def _instances(value: str) -> dict[str, int]:
    """Parse numbers by third party, such as `20,acme=200`; the one without a name is for all others."""
    found = [re.fullmatch(r"(?:([^\s=]+)=)?([0-9]{1,6})", part.strip()) for part in value.split(",")]
    limits = {each[1] or _OTHERS: int(each[2]) for each in found if each}
    if len(limits) != len(found):
        raise ValueError("give a number for all third parties, and others by name, such as 20,acme=200,eve=0")
    return limits


def _masks(value: str) -> tuple[str, ...]:
    """Parse names of fields, separated by commas."""
    return masks([name.strip() for name in value.split(",")])


def _networks(value: str) -> tuple[str, ...]:
    """Parse networks in CIDR notation, separated by commas, or one of the words for some."""
    if value in (INTERNET, _NONE):
        return (INTERNET,) if value == INTERNET else ()
    try:
        return tuple(values.cidr(part.strip()) for part in value.split(","))
    except ValueError as error:
        raise ValueError(f"{error}; or several, separated by commas, {INTERNET}, or {_NONE}") from error


@dataclass(frozen=True, kw_only=True)
class FunctionSettings(Group):
    """Defaults for fields that a function's specification leaves out, as far as an environment sets them.

    Those of memory, CPU and scale are in `components/manifests/function_defaults.py`.

    None and empty: the service's default.
    """

    PREFIX: ClassVar[str] = "function"

    architecture: str = setting(values.choice(*ARCHITECTURES), "", variable="FUNCTION_ARCHITECTURE")
    """Node architecture for builds and functions. Empty: any."""
    rollout_steps: tuple[int, ...] = setting(values.percents, (), variable="ROLLOUT_STEPS")
    """Traffic percentages of a new revision, step by step."""
    rollout_pause_seconds: int | None = setting(
        values.within(0, 86_400), None, variable="ROLLOUT_PAUSE_SECONDS"
    )
    """Duration of each step, in seconds. 0: until the revision is promoted."""
    rollout_ready_seconds: int | None = setting(
        values.within(10, 3600), None, variable="ROLLOUT_READY_SECONDS"
    )
    """Time limit for a new revision to become ready, in seconds; then the previous revision is restored."""
    prometheus_uri: str = setting(values.url, "", variable="PROMETHEUS_URL")
    """URL of Prometheus, for the error rate of new revisions. Empty: the error rate is not checked."""
    loki_uri: str = setting(values.url, "", variable="LOKI_URL")
    """URL of Loki, where it has the logs of functions' pods. Empty: the platform keeps them itself."""
    loki_tenant: str = setting(values.tenant, "", variable="LOKI_TENANT")
    """Loki's tenant with these logs; several as `one|two`. Empty: it has none."""
    loki_login: "pulumi.Output[str] | None" = setting(SECRET, None)
    """`user:password` or a bearer token for Loki. None: it takes requests without."""
    rollout_failure_percent: int | None = setting(
        values.within(0, 99), None, variable="ROLLOUT_FAILURE_PERCENT"
    )
    """Maximum percentage of failed calls; above it the previous revision is restored. 0, None: no maximum."""
    rollout_min_calls: int | None = setting(values.within(1, 100_000), None, variable="ROLLOUT_MIN_CALLS")
    """Minimum number of calls before the error rate counts."""
    rollout_watch_seconds: int | None = setting(
        values.within(0, 3600), None, variable="ROLLOUT_WATCH_SECONDS"
    )
    """Seconds for which the error rate is checked after a revision has received all traffic."""
    image_sources: tuple[str, ...] = setting(values.registries, (), variable="FUNCTION_IMAGE_SOURCES")
    """Additional registries for images that specifications name."""

    job_seconds: int = setting(values.within(1, 7 * 86_400), 86_400, variable="FUNCTION_JOB_SECONDS")
    """Maximum duration of a function's run as a Job, in seconds."""
    job_limit: int = setting(values.within(0, 10_000), 20, variable="FUNCTION_JOB_LIMIT")
    """Maximum number of runs as Jobs at one time. Further ones wait. 0: no limit."""
    job_priority_class: str = setting(values.label, "", variable="FUNCTION_JOB_PRIORITY_CLASS")
    """PriorityClass of runs as Jobs. Empty: that of functions."""
    third_party_job_limit: int = setting(
        values.within(0, 10_000), 10, variable="FUNCTION_THIRD_PARTY_JOB_LIMIT"
    )
    """Maximum number of runs of one third party at one time. 0: no limit."""
    shared_sources: tuple[str, ...] = setting(values.sources, (), variable="FUNCTION_SHARED_SOURCES")
    """Sources whose events functions of all third parties may take."""
    durable_events: str = setting(
        values.choice(SERVICE, FUNCTION), SERVICE, variable="FUNCTION_DURABLE_EVENTS"
    )
    """Where durable functions' events go first. `function`, before you go back to 0.1.0."""
    own_secrets: bool = setting(values.flag, False, variable="FUNCTION_OWN_SECRETS")
    """Whether specifications may name only Secrets of their own third party."""
    connections: str = setting(
        values.checked(function_connections.parse), "", variable="FUNCTION_CONNECTIONS"
    )
    """JSON object of what functions may reach beside port 443. Empty: nothing more."""
    https: tuple[str, ...] = setting(_networks, EVERYWHERE)
    """Networks that functions reach on port 443, or INTERNET. Empty: none."""
    calls: bool = setting(values.flag, True, variable="FUNCTION_CALLS")
    """Whether the last calls of functions are kept, some with event and answer. Failed calls always are."""
    calls_mask: tuple[str, ...] = setting(_masks, (), variable="FUNCTION_CALLS_MASK")
    """Names of fields whose values are kept of no function."""
    domain: str = setting(_domain, "", variable="FUNCTION_DOMAIN")
    """Domain below which public functions have their addresses. Empty: none may be public."""
    long_hosts: str = setting(values.choice(SHORTEN, KEEP), "", variable="FUNCTION_LONG_HOSTS")
    """What happens to a host that is too long for a certificate. Empty: new ones are rejected."""
    public_instances: str = setting(values.checked(_instances), "", variable="FUNCTION_PUBLIC_INSTANCES")
    """Most instances of all public functions of a third party, see `public_instances_of`."""

    @property
    def needs_certificates(self) -> bool:
        """Whether functions can have public addresses with TLS. The local platform uses plain HTTP."""
        return self.domain not in ("", "localhost")

    @property
    def keeping(self) -> Keeping:
        """What is kept of calls at most."""
        return Keeping(off=not self.calls, mask=self.calls_mask)

    def public_instances_of(self, third_party_id: str) -> int:
        """Return how many instances the public functions of a third party may have together."""
        limits = _instances(self.public_instances) if self.public_instances else {}
        return limits.get(third_party_id, limits.get(_OTHERS, _PUBLIC_INSTANCES))

    @property
    def places(self) -> tuple[Connection, ...]:
        """The connections that specifications may name."""
        return function_connections.parse(self.connections or "{}")

    def problems(self, environment: str) -> list[str]:
        """Reject a pause without steps, and what is for Prometheus or Loki without these."""
        if self.rollout_pause_seconds and not self.rollout_steps:
            return [
                f"functionRolloutPauseSeconds is '{self.rollout_pause_seconds}', but functionRolloutSteps "
                "is not set: set it, or remove the pause"
            ]
        if self.rollout_failure_percent and not self.prometheus_uri:
            return [
                f"functionRolloutFailurePercent is '{self.rollout_failure_percent}', but "
                "functionPrometheusUri is not set: set it, or remove the percentage"
            ]
        if (self.loki_tenant or self.loki_login is not None) and not self.loki_uri:
            key = "functionLokiTenant" if self.loki_tenant else "functionLokiLogin"
            return [f"{key} is set, but functionLokiUri is not: set it, or remove {key}"]
        return []
