"""The defaults that the stack key `defaults` selects.

A field's own default never changes, because existing stacks rely on it. A release puts better defaults into
a row of this table instead. A row has no name, region, volume or RabbitMQ version, so that an existing stack
can adopt it without losing data. A released row never changes. Stricter behavior that has no key of its own
depends on `includes_release`.
"""

import json
from collections.abc import Mapping
from typing import Any, Final

TENANT_QUOTAS: Final = {
    "functions": 40,
    "instances": 500,
    "cpuMillicores": 52_000,
    "memoryMib": 69_632,
    "storageMib": 4096,
    "stages": 10,
    "secrets": 60,
    "eventsPerSecond": 200,
}
"""Room for 15 functions in production and in staging, and for 10 in previews.

Instances, CPU and memory fit 50 default functions and a Job, so that `functions` is the first limit that a
tenant meets. Storage is 40% of the in-cluster volume.
"""

_V0_4: Final = {
    "eventingSharedTriggers": "true",  # saves 20 dispatcher pods
    "functionKeepWarmSeconds": "300",  # web functions have fewer cold starts
    "functionLimitsMillicores": "1000",  # instances start without CPU throttling
    "functionLoopDetection": "true",
    "functionOwnershipCheck": "true",
    "functionSafeToEvict": "true",
    "functionTmpMib": "2048",  # one function cannot fill a shared node's disk
    "knativeEventingMinimal": "true",  # saves 7 pods that the platform does not use
    "knativeProbeMilliseconds": "50",  # requests reach a new instance sooner
    "parserStartReply": "false",  # saves deliveries for each invocation
    "registryUnusedImageMinutes": "1440",
    "serviceConsole": "true",
    "serviceDeployManagesTokens": "false",
    "serviceImageBuild": "true",  # pins the image by its digest
    "servicePriority": "1000000",
    "storageExpiry": "true",
    "tenantFailoverSeconds": "20",
    "tenantIsolation": "true",
    "tenantLogsMib": "102400",
    "tenantQuotas": json.dumps({"*": TENANT_QUOTAS}),
    "waitForReady": "true",
}

_DEV_REQUESTS: Final = {"buildRequestsMillicores": "100", "operatorsRequestsMillicores": "50"}
"""Only for `dev`, which then fits two nodes with two CPUs each, together with one build."""

RELEASE_DEFAULTS: Final[Mapping[str, Mapping[str, str]]] = {
    "v0.4": _V0_4,
    "v0.5": _V0_4 | _DEV_REQUESTS | {"knativeInactiveRevisions": "0"},
}
"""Values by release and key, oldest release first. The `v` keeps YAML from reading 0.10 as 0.1."""

CURRENT_DEFAULTS: Final = [*RELEASE_DEFAULTS][-1]


def includes_release(defaults: str, release: str) -> bool:
    """Return whether a value of the key `defaults` selects this release, or a later one."""
    releases = [*RELEASE_DEFAULTS]
    return defaults in releases[releases.index(release) :]


def select_defaults(texts: Mapping[str, Any]) -> dict[str, str]:
    """Return the row that a stack's configuration selects. It is empty without the key `defaults`."""
    row = dict(RELEASE_DEFAULTS.get(texts.get("defaults", "").lower(), {}))
    if texts.get("serviceImageBuild") == "false" and not texts.get("serviceImage"):
        row.pop("waitForReady", None)  # The image is pushed after the update that creates its repository.
    if texts.get("environment", "").lower() == "local":
        row.pop("eventingSharedTriggers", None)  # They need RabbitMQ.
    if texts.get("knativeManaged") == "false" or texts.get("environment", "").lower() == "local":
        row.pop("tenantFailoverSeconds", None)  # By default, Knative rejects tolerations.
    if texts.get("environment", "").lower() != "dev":
        row = {key: value for key, value in row.items() if key not in _DEV_REQUESTS}
    return row
