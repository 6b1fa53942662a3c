"""The Job controller, which creates and counts pods and finishes Jobs using `job_rules.py`.

Unlike Kubernetes, it does not support completionMode Indexed, success policies, or the Ignore and FailIndex
actions of pod failure policies.
"""

import asyncio
import contextlib
import datetime

from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.etcd import Event
from local.emulator.apiserver.kinds import JOB, POD
from local.emulator.apiserver.store import Store
from local.emulator.node.job_rules import DeletedPods, Plan, plan
from local.emulator.node.kubernetes_events import Recorder
from local.emulator.objects import (
    Json,
    condition,
    controller_of,
    is_terminating,
    is_true,
    key,
    now,
    owner_reference,
)
from local.emulator.tasks import Tasks

_RETRY_SECONDS = 1.0


class _Job:
    """The controller's state of one Job.

    `gone` counts deleted pods, including the pods of an earlier platform process.
    """

    def __init__(self, gone: DeletedPods) -> None:
        self.pods: dict[str, Json] = {}
        self.gone = gone
        self.dismissed: set[str] = set()
        """Pods whose deletion by the controller does not count as a failure."""
        self.timer: asyncio.TimerHandle | None = None

    def observe(self, event: Event) -> None:
        """Process a change of one of the Job's pods."""
        uid = event.object["metadata"]["uid"]
        if event.type != "DELETED":
            self.pods[uid] = event.object
            return
        self.pods.pop(uid, None)
        if uid not in self.dismissed:
            self.gone = self.gone.with_pod(event.object)

    def cancel_timer(self) -> None:
        if self.timer is not None:
            self.timer.cancel()
            self.timer = None


class JobController:
    """Controls all Jobs of the store between `start` and `stop`.

    `backoff_seconds` are the initial and maximum delay before a failed pod is replaced.
    """

    def __init__(self, store: Store, *, backoff_seconds: tuple[float, float] = (10.0, 600.0)) -> None:
        self._store = store
        self._backoff_seconds = backoff_seconds
        self._recorder = Recorder(store, "job-controller")
        self._jobs: dict[str, _Job] = {}
        self._tasks = Tasks()

    async def start(self) -> None:
        """Start watching Jobs and pods, including existing ones."""
        self._tasks.follow(self._store.watch(POD), self._on_pod)
        self._tasks.follow(self._store.watch(JOB), self._on_job)

    async def stop(self) -> None:
        """Stop the controller. Jobs and pods are unchanged."""
        await self._tasks.stop()
        for entry in self._jobs.values():
            entry.cancel_timer()

    def _on_job(self, event: Event) -> None:
        uid = event.object["metadata"]["uid"]
        if event.type != "DELETED":
            self._reconcile(*key(event.object), uid)
        else:
            self._forget(uid)

    def _on_pod(self, event: Event) -> None:
        owner = controller_of(event.object)
        if owner.get("kind") == JOB.kind:
            self._jobs.setdefault(owner["uid"], _Job(DeletedPods())).observe(event)
            self._reconcile(event.object["metadata"]["namespace"], owner["name"], owner["uid"])

    def _forget(self, uid: str) -> None:
        if uid in self._jobs:
            self._jobs.pop(uid).cancel_timer()

    def _reconcile(self, namespace: str, name: str, uid: str) -> None:
        """Reconcile one Job. A Job that was deleted or replaced is forgotten."""
        job = self._store.find(JOB, namespace, name)
        if job is None or job["metadata"]["uid"] != uid:
            self._forget(uid)
            return
        if is_terminating(job):
            return
        entry = self._jobs.setdefault(uid, _Job(DeletedPods.from_status(job)))
        job_plan = plan(
            job, list(entry.pods.values()), entry.gone, now(), backoff_seconds=self._backoff_seconds
        )
        try:
            self._apply_plan(job, entry, job_plan)
        except ApiError as error:
            self._recorder.record(job, "FailedCreate", f"Error creating: {error}", warning=True)
            self._schedule_reconcile(job, entry, now() + datetime.timedelta(seconds=_RETRY_SECONDS))

    def _apply_plan(self, job: Json, entry: _Job, job_plan: Plan) -> None:
        namespace, name = key(job)
        self._schedule_reconcile(job, entry, job_plan.wake_at)
        if job_plan.remove:
            self._store.delete(JOB, namespace, name, uid=job["metadata"]["uid"])
            return
        for pod in job_plan.delete:
            if not job_plan.deleted_count_as_failed:
                entry.dismissed.add(pod["metadata"]["uid"])
            with contextlib.suppress(ApiError):
                self._store.delete(POD, namespace, pod["metadata"]["name"], uid=pod["metadata"]["uid"])
                self._recorder.record(job, "SuccessfulDelete", f"Deleted pod: {pod['metadata']['name']}")
        for _ in range(job_plan.create):
            pod = self._store.create(POD, pod_of(job))
            # Recorded here as well as by the watch, so that the next plan does not create the pod again.
            entry.pods[pod["metadata"]["uid"]] = pod
            self._recorder.record(job, "SuccessfulCreate", f"Created pod: {pod['metadata']['name']}")
        self._record_outcome(job, self._store.update_status(JOB, namespace, name, job_plan.status))

    def _record_outcome(self, before: Json, after: Json) -> None:
        if is_true(after, "Complete") and not is_true(before, "Complete"):
            self._recorder.record(after, "Completed", "Job completed")
        if is_true(after, "Failed") and not is_true(before, "Failed"):
            entry = condition(after, "Failed")
            self._recorder.record(after, entry["reason"], entry["message"], warning=True)

    def _schedule_reconcile(self, job: Json, entry: _Job, wake_at: datetime.datetime | None) -> None:
        entry.cancel_timer()
        if wake_at is not None:
            delay = max(0.0, (wake_at - now()).total_seconds())
            arguments = (*key(job), job["metadata"]["uid"])
            entry.timer = asyncio.get_running_loop().call_later(delay, self._reconcile, *arguments)


def pod_of(job: Json) -> Json:
    """Return a new pod from the Job's template."""
    (namespace, name), template = key(job), job["spec"]["template"]
    identity = {"generateName": f"{name}-", "namespace": namespace, "ownerReferences": [owner_reference(job)]}
    inherited = {part: template["metadata"].get(part) for part in ("labels", "annotations")}
    return {"metadata": identity | inherited, "spec": template["spec"]}
