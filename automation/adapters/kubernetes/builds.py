"""Reads build Jobs for reconciliation, records build admissions, and posts build events to the Broker."""

import datetime
import re
from collections import defaultdict
from collections.abc import Iterator
from typing import Any, Final

from automation.adapters.kubernetes.client import (
    JOB_NAME_LABEL,
    PAGE_SIZE,
    TASK_CONFIG_MAP_NAME,
    NamespaceClient,
    translate_errors,
)
from automation.errors import DependencyUnavailable
from automation.functions.pod_events import event_lines
from automation.outbox.sinks import BreakerPolicy, CircuitBreaker
from automation.ports import Admissions, BuildObjects, Reservation
from automation.settings import AutomationSettings
from components.manifests import kaniko
from monitor import event_sender
from monitor.build_log import MAX_LINES
from monitor.events import Message

_ADMISSIONS_TASK: Final = "build-turns"
ADMISSIONS_CONFIG_MAP: Final = TASK_CONFIG_MAP_NAME.format(task=_ADMISSIONS_TASK)
"""ConfigMap that lists the most recently admitted builds."""

_UNFINISHED: Final = "status.successful=0"
"""Selects Jobs that have not succeeded.

Failed Jobs are deleted immediately, and successful Jobs after an hour.
"""
_JOBS: Final = "jobs"
_RESERVED: Final = "reserved"
"""Keys of that ConfigMap. Each reservation is one line: Job name, tenant ID and time."""
_POD_NAME: Final = re.compile(r"[a-z0-9-]{1,63}")
_BUILD_SELECTOR: Final = "app.kubernetes.io/name=knative-lambda,app.kubernetes.io/component=build"

_BROKER_BREAKER_POLICY: Final = BreakerPolicy(failures=1, open_seconds=20)
"""A request takes 10 s if the Broker hangs. The next reconciliation retries after 30 s."""


class KubernetesBuilds(NamespaceClient):
    """See BuildObserver."""

    _ERROR_PREFIX = "cannot read builds from the cluster"

    def __init__(self, settings: AutomationSettings) -> None:
        super().__init__(settings)
        self._broker_url = settings.delivery.broker_uri
        self._breaker = CircuitBreaker(_BROKER_BREAKER_POLICY)

    def builds(self) -> list[BuildObjects]:
        pods: dict[str, list[dict[str, Any]]] = defaultdict(list)
        for pod in self._list_build_objects(self._pods):
            labels = pod["metadata"].get("labels") or {}
            pods[labels.get(JOB_NAME_LABEL) or labels.get("job-name", "")].append(pod)
        # Jobs are read after pods, so that a Job's state is never older than the state of its pods. If a pod
        # terminates in between, the next reconciliation detects it.
        return [
            BuildObjects(job, tuple(pods.get(job["metadata"]["name"], ())))
            for job in self._list_build_objects(self._jobs)
        ]

    def find_pod(self, name: str) -> dict[str, Any] | None:
        if not _POD_NAME.fullmatch(name):
            return None
        return next(self._list_build_objects(self._pods, fields=f"metadata.name={name}"), None)

    def log(self, pod: str) -> str:
        with translate_errors(self._ERROR_PREFIX):
            return self._client.text(
                f"{self._pods}/{pod}/log", container=kaniko.EXECUTOR, tailLines=str(MAX_LINES)
            )

    def pod_events(self, pod: str) -> tuple[str, ...]:
        selector = f"involvedObject.kind=Pod,involvedObject.name={pod}"
        with translate_errors(self._ERROR_PREFIX):
            event_list = self._client.list(self._events, fields=selector, limit=str(PAGE_SIZE))
        return event_lines(event_list["items"])

    def report(self, event: Message) -> None:
        if not self._breaker.allows():
            raise DependencyUnavailable("the Broker did not accept the previous report")
        response = event_sender.post(self._broker_url, event)
        if response.is_accepted or response.is_rejected:  # a rejection concerns only this event
            self._breaker.succeeded()
        else:
            self._breaker.failed()
        if not response.is_accepted:
            raise DependencyUnavailable(
                f"the Broker did not accept the report: {response.status or ''} {response.detail}"
            )

    def jobs(self) -> list[dict[str, Any]]:
        return list(self._list_build_objects(self._jobs, fields=_UNFINISHED))

    def job_names(self) -> frozenset[str]:
        return frozenset(job["metadata"]["name"] for job in self._list_build_objects(self._jobs))

    def has_unschedulable_build(self) -> bool:
        return any(
            condition.get("reason") == "Unschedulable"
            for pod in self._list_build_objects(self._pods, fields="status.phase=Pending")
            for condition in pod["status"].get("conditions") or ()
        )

    def admissions(self) -> Admissions:
        data, version = self._read_shared(_ADMISSIONS_TASK)
        return Admissions(
            jobs=frozenset(data.get(_JOBS, "").split()),
            version=version,
            reserved=tuple(map(_parse_reservation, data.get(_RESERVED, "").splitlines())),
        )

    def record_admissions(self, turns: Admissions) -> str:
        lines = (
            f"{reservation.job_name} {reservation.third_party_id} {reservation.at.isoformat()}"
            for reservation in turns.reserved
        )
        data = {_JOBS: " ".join(sorted(turns.jobs)), _RESERVED: "\n".join(lines)}
        return self._write_shared(_ADMISSIONS_TASK, data, turns.version)

    def _list_build_objects(self, path: str, fields: str = "") -> Iterator[dict[str, Any]]:
        """Yield a collection page by page."""
        with translate_errors(self._ERROR_PREFIX):
            yield from self._client.pages(path, fields=fields, labels=_BUILD_SELECTOR, limit=PAGE_SIZE)


def _parse_reservation(line: str) -> Reservation:
    job_name, third_party_id, timestamp = line.split()
    return Reservation(job_name, third_party_id, datetime.datetime.fromisoformat(timestamp))
