"""Rejects settings that an older replica would lose or fail to read during a rolling update."""

import datetime
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from packaging.version import InvalidVersion, Version

from automation.errors import ReplicaOutdated
from automation.events.function_spec.aliases import DOCUMENTED_NAMES
from automation.events.model import FunctionDeploy
from automation.source import protocols
from components.manifests.service import BROKER_PORT_NAME, DURABLE_PORT_NAME


@dataclass(frozen=True, kw_only=True)
class Replica:
    """A running pod of the control plane."""

    pod: str
    version: str
    """The pod's version label. Pods of 0.2.0 and earlier have none."""
    port_names: frozenset[str]
    template_hash: str = ""
    """Identifies the pod's template, which has its image and its settings."""
    stops_at: datetime.datetime | None = None
    """The end of the grace period, if the pod is terminating."""


class ReplicaLister(Protocol):
    """Lists the pods of the control plane."""

    def list_replicas(self) -> list[Replica]:
        """Return the replicas that have not terminated. Raises PlatformError."""


@dataclass(frozen=True)
class Feature:
    """Identifies the replicas that support a setting."""

    since: Version
    marker_port: str = ""
    """A container port added with the feature. It identifies replicas without a version label."""

    def is_supported_by(self, replica: Replica) -> bool:
        """Return whether a replica supports the feature."""
        try:
            return Version(replica.version) >= self.since
        except InvalidVersion:
            return bool(self.marker_port) and self.marker_port in replica.port_names


_SINCE_DURABLE_PORT: Final = Feature(Version("0.2.0"), DURABLE_PORT_NAME)
_SINCE_BROKER_PORT: Final = Feature(Version("0.2.0"), BROKER_PORT_NAME)
_FALLBACK_NAMES: Final = Feature(Version("0.3.0"))
_KEEP_WARM: Final = "scaling.keepWarmSeconds"
_PROTOCOL: Final = "runtime.protocol"
_SECTION_LIST: Final = "source.useFunctionYaml with a list"
_SPEC_FIELDS: Final = {
    **dict.fromkeys(("on", "answers", "durable", "jobs"), _SINCE_DURABLE_PORT),
    **dict.fromkeys(("connections", "http", "public", "calls", "try"), _SINCE_BROKER_PORT),
    **dict.fromkeys((_KEEP_WARM, _PROTOCOL), Feature(Version("0.3.0"))),
    **dict.fromkeys(("retries", "build.noCache"), Feature(Version("0.4.0"))),
    _SECTION_LIST: Feature(Version("0.5.0")),
}


def is_rolling_update(cluster: ReplicaLister, now: datetime.datetime) -> bool:
    """Return whether the replicas may differ in their release or settings. Raises PlatformError."""
    # The pod of an unreachable node is listed long after the deadline of its deletion.
    running = (one for one in cluster.list_replicas() if not one.stops_at or one.stops_at > now)
    return len({replica.template_hash for replica in running}) > 1


def require_spec_support(event: FunctionDeploy, cluster: ReplicaLister) -> None:
    """Raise ReplicaOutdated if a running replica does not support a field that the event sets."""
    values = {"jobs": event.jobs, "try": event.tries, **vars(event.configuration)}
    values[_KEEP_WARM] = event.configuration.keep_warm_seconds is not None
    values[_PROTOCOL] = event.handler and protocols.parse_setting(event.handler)[0]
    values[_SECTION_LIST] = event.manifest_sections is not None
    values["build.noCache"] = event.no_cache
    values["retries"] = event.configuration.retry_attempts or event.configuration.retry_errors
    used = (name for name in _SPEC_FIELDS if values[name])
    _require([(f"spec.{DOCUMENTED_NAMES.get(name, name)}", _SPEC_FIELDS[name]) for name in used], cluster)


def require_web_application_support(cluster: ReplicaLister) -> None:
    """Raise ReplicaOutdated if a running replica would probe a web application's own `/health` route."""
    _require([("a web application", _SINCE_BROKER_PORT)], cluster)


def require_fallback_name_support(cluster: ReplicaLister) -> None:
    """Raise ReplicaOutdated if a running replica would look for a function under its default name."""
    _require([("a function whose default name is taken or reserved", _FALLBACK_NAMES)], cluster)


def require_tenant_support(cluster: ReplicaLister) -> None:
    """Raise ReplicaOutdated if a running replica would ignore the records of tenants."""
    _require([("a change of a tenant", Feature(Version("0.4.0")))], cluster)


def _require(features: Sequence[tuple[str, Feature]], cluster: ReplicaLister) -> None:
    replicas = cluster.list_replicas() if features else []
    for description, feature in features:
        if outdated := next((replica for replica in replicas if not feature.is_supported_by(replica)), None):
            raise ReplicaOutdated(
                f"{description}: control plane pod {outdated.pod} runs an earlier release that does not "
                "support this setting; retry after the upgrade has finished"
            )
