"""Decides whether an invocation was a cold start. Pure.

The record of an instance's first invocation describes the start of its process:

    "start": {"ready_at": 1767225600000, "init_ms": 640, "imports_ms": 520, "imports": {"boto3": 310}}

A runtime cannot see when its caller began to wait, because Knative's activator holds the request. So the
invocation counts as a cold start if it began soon after the instance was ready, and if nothing else explains
why the instance was started.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from automation.functions.state import Deployment
from automation.logs.sources import restarts_of
from automation.runs.pods import Pod, creation_time
from automation.runs.starts import WARM, Start

MAX_IDLE_MS: Final = 5000
"""A waiting request reaches a ready instance within this time, even if the kubelet is slow to report it."""
MAX_IMPORTS: Final = 5

_MAX_MS: Final = 3_600_000
_PACKAGE_NAME: Final = re.compile(r"[\w@][\w@./-]{0,99}", re.ASCII)


def parse_start(record: Mapping[str, Any], pod: Pod) -> Start | None:
    """Return the start of a record from a runtime that reports starts, or None if it is malformed.

    Pass the result to `unless_started_in_advance`.
    """
    if "start" not in record:
        return WARM
    try:
        report, invoked_at = record["start"], int(record["at"] - record["ms"])
        ready_at, init_ms = int(report["ready_at"]), _parse_duration(report["init_ms"])
        if invoked_at - ready_at > MAX_IDLE_MS:
            return WARM
        began_at = ready_at - init_ms
        if not restarts_of(pod):  # After a restart, the pod is much older than its process.
            began_at = min(began_at, int(creation_time(pod) * 1000))
        # The workers of a server import in parallel, so their sum can exceed the initialization.
        imports = [
            (name, min(_parse_duration(ms), init_ms))
            for name, ms in report.get("imports", {}).items()
            if ms and _PACKAGE_NAME.fullmatch(name)
        ]
        return Start(
            is_cold=True,
            began_at=began_at,
            pod_ms=_parse_duration(max(invoked_at, ready_at) - began_at - init_ms),
            init_ms=init_ms,
            imports_ms=min(_parse_duration(report.get("imports_ms", 0)), init_ms),
            imports=tuple(sorted(imports, key=lambda package: -package[1])[:MAX_IMPORTS]),
        )
    except (ValueError, KeyError, TypeError, AttributeError, OverflowError):
        return None


def unless_started_in_advance(start: Start | None, deployment: Deployment | None) -> Start | None:
    """Return WARM instead of a cold start if `minReplicas` or a rollout started the instance."""
    if start is None or not start.is_cold:
        return start
    if deployment is None:
        return None
    # A revision gets traffic only once it is ready.
    is_rollout = deployment.ready_at is None or start.began_at <= deployment.ready_at.timestamp() * 1000
    return WARM if is_rollout or deployment.configuration.min_scale else start


def _parse_duration(ms: Any) -> int:
    if not 0 <= ms <= _MAX_MS:
        raise ValueError("the duration is out of range")
    return int(ms)
