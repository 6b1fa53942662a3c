"""The cluster interface, queue and cost of Job runs."""

import datetime
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Protocol

from automation.events.job_limits import JobLimits
from automation.events.model import FunctionId
from automation.functions.build_queue import BuildJob, BuildQueue
from automation.functions.job_status import job_end
from automation.functions.quota_usage import usage_of_requests
from automation.settings import BuildLimits
from components.constants.prices import CORE_HOUR, GIB_HOUR
from components.manifests import job_run
from components.manifests.function import CONTAINER
from kn_common.kubernetes_client.pod_resources import parse_quantity

Json = Mapping[str, Any]


class JobCluster(Protocol):
    """Creates, starts and reads Jobs. Every method except `close` raises DependencyUnavailable."""

    def create(self, job: Json) -> bool:
        """Create a Job. Return False if one with this name exists."""

    def jobs(self) -> Sequence[Json]:
        """Return the Jobs of all runs whose result is not recorded."""

    def list_all(self) -> Sequence[Json]:
        """Return all Jobs that belong to a function, including finished ones."""

    def pod(self, job: str) -> Json | None:
        """Return the pod of a Job, or None if it has none."""

    def rejection_reason(self, job: str) -> str:
        """Return why the cluster last rejected a Job's pod, such as a quota, or an empty string."""

    def resume(self, job: str) -> bool:
        """Resume a suspended Job. Return False if it no longer exists."""

    def evict(self, job: str) -> None:
        """Delete a Job's pod unless it has ended, so that the Job fails as after an eviction."""

    def mark_recorded(self, job: str) -> None:
        """Mark a Job's result as recorded, so that Kubernetes deletes the Job an hour later."""

    def delete(self, job: str) -> None:
        """Delete a Job and its pod. A missing Job is not an error."""

    def read_response(self, pod: str) -> Json | None:
        """Return the function's response, with `status`, `body` and `cut`, or None if there is none."""

    def replay_test_jobs(self) -> Sequence[Json]:
        """Return the Jobs of all replay tests."""

    def ensure_config_map(self, config_map: Json) -> None:
        """Create a ConfigMap unless one with this name exists."""

    def read_config_map(self, name: str) -> Json | None:
        """Return a ConfigMap, or None if it does not exist."""

    def send_to_loader(self, pod: Json, bodies: Iterable[bytes]) -> str:
        """Send event data to a replay test's pod. Return why the connection failed, or an empty string."""

    def report(self, pod: str) -> Json | None:
        """Return a replay test's report, or None if its pod has none."""

    def close(self) -> None:
        """Release connections."""


def run_queue(jobs: Iterable[Json], limits: BuildLimits) -> BuildQueue:
    """Return the queue of runs whose Jobs have not finished."""
    return BuildQueue(
        jobs=tuple(_to_queue_entry(job) for job in jobs if not job_end(job)), limits=limits, what="runs"
    )


def cost_of(job: Json, end: datetime.datetime) -> float:
    """Return the price of a Job's resources from its start to its end, in US dollars."""
    start_time = job["status"].get("startTime")
    if not start_time:
        return 0.0
    hours = (end - datetime.datetime.fromisoformat(start_time)).total_seconds() / 3600
    cores, memory = _requests_of(job)
    return hours * (cores * CORE_HOUR + memory / 2**30 * GIB_HOUR)


def _requests_of(job: Json) -> tuple[float, float]:
    """Return the cores and bytes that the function's container requests."""
    sidecars = job["spec"]["template"]["spec"]["initContainers"]
    (requests,) = (
        container["resources"]["requests"] for container in sidecars if container["name"] == CONTAINER
    )
    return parse_quantity(requests["cpu"]), parse_quantity(requests["memory"])


def usage_of(limits: JobLimits) -> dict[str, int]:
    """Return what a Job with these limits counts against its tenant's quotas."""
    return usage_of_requests(parse_quantity(limits.cpu), parse_quantity(limits.memory))


def _to_queue_entry(job: Json) -> BuildJob:
    return BuildJob(
        name=job["metadata"]["name"],
        function=FunctionId.from_labels(job),
        since=datetime.datetime.fromisoformat(job["metadata"]["annotations"][job_run.REQUESTED_AT]),
        waits=bool(job["spec"].get("suspend")),
        amounts=usage_of_requests(*_requests_of(job)),
    )
