"""Creates and reads the Jobs of runs and replay tests."""

import contextlib
import json
from collections.abc import Iterable, Sequence
from typing import Final

from automation.adapters.kubernetes.client import (
    PAGE_SIZE,
    NamespaceClient,
    ignore_missing_log,
    translate_errors,
)
from automation.events.model import HAS_FUNCTION_LABELS
from automation.ports import Json
from components.manifests import job_run, replay_test
from components.manifests.network_policies import REPLAY_TEST_LOADER
from kn_common.kubernetes_client.rest import AlreadyExists, NotFound
from monitor.caller import RESPONSE_LOG_MESSAGE
from monitor.trial import loader
from monitor.trial.caller import REPORT_LOG_MESSAGE

RESULT_RECORDED_LABEL: Final = "build.notifi.network/settled"
"""Label of Jobs whose result is recorded."""


class KubernetesJobRuns(NamespaceClient):
    """See JobCluster."""

    _ERROR_PREFIX = "cannot read or update the Jobs of runs and replay tests"

    def create(self, job: Json) -> bool:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(AlreadyExists):
            self._client.create(self._jobs, dict(job))
            return True
        return False

    def jobs(self) -> Sequence[Json]:
        labels = (
            f"app.kubernetes.io/component={job_run.COMPONENT},{job_run.RUN},!{RESULT_RECORDED_LABEL},"
            f"{HAS_FUNCTION_LABELS}"
        )
        jobs = self._list(self._jobs, labels, limit=PAGE_SIZE)
        return [job for job in jobs if job_run.REQUESTED_AT in (job["metadata"].get("annotations") or {})]

    def list_all(self) -> Sequence[Json]:
        return self._list(self._jobs, HAS_FUNCTION_LABELS)

    def pod(self, job: str) -> Json | None:
        return next(iter(self._list_job_pods(job)), None)

    def resume(self, job: str) -> bool:
        return self._patch(f"{self._jobs}/{job}", {"spec": {"suspend": False}})

    def evict(self, job: str) -> None:
        for pod in self._list_job_pods(job):
            has_ended = pod.get("status", {}).get("phase") in ("Succeeded", "Failed")
            if not (has_ended or "deletionTimestamp" in pod["metadata"]):
                with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
                    options = {"preconditions": {"uid": pod["metadata"]["uid"]}}
                    self._client.delete(f"{self._pods}/{pod['metadata']['name']}", options)

    def mark_recorded(self, job: str) -> None:
        lifetime = {"ttlSecondsAfterFinished": job_run.RECORDED_TTL_SECONDS}
        self._patch(
            f"{self._jobs}/{job}", {"metadata": {"labels": {RESULT_RECORDED_LABEL: "true"}}, "spec": lifetime}
        )

    def delete(self, job: str) -> None:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
            self._client.delete(f"{self._jobs}/{job}", {"propagationPolicy": "Background"})

    def replay_test_jobs(self) -> Sequence[Json]:
        labels = f"app.kubernetes.io/component={replay_test.COMPONENT},{HAS_FUNCTION_LABELS}"
        return self._list(self._jobs, labels, limit=PAGE_SIZE)

    def ensure_config_map(self, config_map: Json) -> None:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(AlreadyExists):
            self._client.create(self._path("/api/v1", "configmaps"), dict(config_map))

    def read_config_map(self, name: str) -> Json | None:
        return self._find(self._path("/api/v1", f"configmaps/{name}"))

    def send_to_loader(self, pod: Json, bodies: Iterable[bytes]) -> str:
        try:
            loader.send(pod["status"]["podIP"], REPLAY_TEST_LOADER, bodies)
        except OSError as error:
            return f"the control plane cannot reach its pod on port {REPLAY_TEST_LOADER} ({error})"
        return ""

    def read_response(self, pod: str) -> Json | None:
        return self._find_log_entry(pod, job_run.CALLER, RESPONSE_LOG_MESSAGE)

    def report(self, pod: str) -> Json | None:
        return self._find_log_entry(pod, replay_test.CALLER, REPORT_LOG_MESSAGE)

    def _find_log_entry(self, pod: str, container: str, message: str) -> Json | None:
        text = ""
        with translate_errors(self._ERROR_PREFIX), ignore_missing_log():
            text = self._client.text(f"{self._pods}/{pod}/log", container=container)
        lines = (json.loads(line) for line in text.splitlines() if message in line and line.startswith("{"))
        return next((line for line in lines if line.get("msg") == message), None)
