"""Kubernetes adapters, one for each interface through which the control plane uses the cluster."""

import contextlib
import datetime
import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from urllib3 import BaseHTTPResponse
from urllib3.exceptions import HTTPError
from urllib3.exceptions import TimeoutError as ReadTimeout

from automation.calls.subscribers import Subscription
from automation.compat.replicas import Replica
from automation.errors import DependencyUnavailable
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from automation.functions.pod_status import (
    condition,
    event_lines,
    rejection_event_selector,
    rejection_message,
    scheduling_wait_message,
)
from automation.outbox.outbox import BreakerPolicy, CircuitBreaker
from automation.periodic_tasks import Position
from automation.ports import Admissions, BuildObjects, ByteStream, Json, LiveLog, Reservation
from automation.settings import AutomationSettings
from components.manifests import job_run, kaniko, public_address, scan, trial
from components.manifests.function import ANSWERS, CONTAINER, MIN_SCALE, NUMBER, ON, PENDING, ROLLOUT
from components.manifests.metadata import platform_labels
from components.manifests.rabbitmq_topology import KINDS
from components.manifests.service import VERSION_LABEL
from kn_common.kubernetes_client.kubeconfig import ConfigError, Source, connect
from kn_common.kubernetes_client.rest import (
    AlreadyExists,
    ApiError,
    Client,
    Conflict,
    Gone,
    NotFound,
    Unreachable,
)
from kn_common.kubernetes_client.selectors import selector_text
from monitor import event_sender
from monitor.build_log import MAX_LINES
from monitor.caller import RESPONSE_LOG_MESSAGE
from monitor.events import Message
from monitor.trial.caller import REPORT_LOG_MESSAGE

TASK_CONFIG_MAP_NAME: Final = "knative-lambda-{task}"
"""ConfigMap with a task's state, shared by all replicas. Writes are conditional on its version."""
DRIFT: Final = "drift"
_JOB_NAME_LABEL: Final = "batch.kubernetes.io/job-name"


class NamespaceClient:
    """A client for the namespace that functions are deployed to, with the paths of its collections."""

    _ERROR_PREFIX = "cannot read functions from the cluster"

    def __init__(self, settings: AutomationSettings) -> None:
        self._client = Client(lambda: connect(Source(kubeconfig=settings.kubeconfig)))
        self._namespace = settings.namespace
        self._pods = self._path("/api/v1", "pods")
        self._events = self._path("/api/v1", "events")
        self._jobs = self._path("/apis/batch/v1", "jobs")
        self._services = self._path("/apis/serving.knative.dev/v1", "services")

    def close(self) -> None:
        """Close its connections. It cannot be used afterwards."""
        self._client.close()

    def _path(self, api: str, below: str) -> str:
        return f"{api}/namespaces/{self._namespace}/{below}"

    def _find(self, path: str) -> dict[str, Any] | None:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
            return self._client.get(path)
        return None

    def _patch(self, path: str, change: Json) -> bool:
        """Change an object; return False if there is none."""
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
            self._client.patch(path, change, "merge")
            return True
        return False

    def _list_job_pods(self, job: str) -> list[dict[str, Any]]:
        return self._list(self._pods, f"{_JOB_NAME_LABEL}={job}")

    def _list(self, path: str, labels: str, **query: Any) -> list[dict[str, Any]]:
        with translate_errors(self._ERROR_PREFIX):
            return list(self._client.pages(path, labels=labels, **query))

    def rejection_reason(self, job: str) -> str:
        """Return why the cluster last rejected a Job's pod, or an empty string."""
        return rejection_message(self._list(self._events, "", fields=rejection_event_selector(job)))

    def _read_shared(self, task: str) -> tuple[Mapping[str, str], str]:
        """Return a task's shared state and its ConfigMap's version. Both are empty if it is missing."""
        config_map = self._find(self._path("/api/v1", f"configmaps/{TASK_CONFIG_MAP_NAME.format(task=task)}"))
        return (
            (config_map.get("data") or {}, config_map["metadata"]["resourceVersion"])
            if config_map
            else ({}, "")
        )

    def _write_shared(self, task: str, data: Mapping[str, str], version: str) -> str:
        """Replace `version` and return the new version, or an empty string on a write conflict."""
        name, path = TASK_CONFIG_MAP_NAME.format(task=task), self._path("/api/v1", "configmaps")
        labels = {"app.kubernetes.io/name": "knative-lambda", "app.kubernetes.io/component": task}
        metadata = {"name": name, "namespace": self._namespace, "labels": labels}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(Conflict, NotFound):
            if version:
                metadata["resourceVersion"] = version
                written = self._client.patch(f"{path}/{name}", body, "merge")
            else:
                written = self._client.create(path, body)
            return str(written["metadata"]["resourceVersion"])
        return ""


class KubernetesRollouts(NamespaceClient):
    """See ServiceObserver and AddressReader."""

    def list_pending_rollouts(self) -> list[dict[str, Any]]:
        return self._list(self._services, f"{ROLLOUT}={PENDING},{HAS_FUNCTION_LABELS}")

    def list_functions(self) -> list[FunctionId]:
        # Services from users' own Pulumi programs have no deployment number.
        with translate_errors(self._ERROR_PREFIX):
            return [
                FunctionId.from_labels(service)
                for service in self._client.pages(
                    self._services, labels=HAS_FUNCTION_LABELS, limit=_PAGE_SIZE
                )
                if NUMBER in (service["metadata"].get("annotations") or {})
            ]

    def service(self, function: FunctionId) -> dict[str, Any] | None:
        return self._find(f"{self._services}/{function.name}")

    def pods(self, revision: str) -> list[dict[str, Any]]:
        return self._list(self._pods, f"serving.knative.dev/revision={revision}")

    def allow_scale_to_zero(self, function: FunctionId, revisions: Collection[str]) -> None:
        path = self._path("/apis/serving.knative.dev/v1", "revisions")
        for revision in self._list(path, function.selector):
            name, annotations = revision["metadata"]["name"], revision["metadata"].get("annotations") or {}
            if name in revisions and annotations.get(MIN_SCALE, "0") != "0":
                self._patch(f"{path}/{name}", {"metadata": {"annotations": {MIN_SCALE: "0"}}})

    def trigger(self, name: str) -> dict[str, Any] | None:
        return self._find(self._path("/apis/eventing.knative.dev/v1", f"triggers/{name}"))

    def list_domain_mappings(self, functions: Collection[FunctionId]) -> list[dict[str, Any]]:
        path = self._path(f"/apis/{public_address.API_VERSION}", "domainmappings")
        # A selector cannot express pairs of labels, so it may match functions of other tenants, too.
        names = ",".join(sorted({function.parser_id for function in functions}))
        mappings = self._list(path, f"{HAS_FUNCTION_LABELS},parser-id in ({names})", limit=_PAGE_SIZE)
        return [mapping for mapping in mappings if FunctionId.from_labels(mapping) in functions]

    def list_objects(self, api_version: str, kind: str) -> list[dict[str, Any]]:
        return self._list(self._path(f"/apis/{api_version}", f"{kind.lower()}s"), "", limit=_PAGE_SIZE)

    def list_replicas(self) -> list[Replica]:
        return [
            Replica(
                pod=pod["metadata"]["name"],
                version=pod["metadata"]["labels"].get(VERSION_LABEL, ""),
                port_names=frozenset(
                    port.get("name", "")
                    for container in pod["spec"]["containers"]
                    for port in container.get("ports", ())
                ),
            )
            for pod in self._list(self._pods, selector_text(platform_labels("service")))
            if pod.get("status", {}).get("phase") not in ("Succeeded", "Failed")
        ]


@contextlib.contextmanager
def translate_errors(error_prefix: str) -> Iterator[None]:
    """Convert cluster errors to DependencyUnavailable, with `error_prefix` before the message."""
    try:
        yield
    except (ApiError, Unreachable, ConfigError, HTTPError) as error:
        raise DependencyUnavailable(f"{error_prefix}: {error}") from error


# Reads builds from the cluster for reconciliation, and posts its events to the Broker.

_PAGE_SIZE: Final = 100
"""Objects per API response. Parsing a page of about 1 MB blocks all other threads."""

_ADMISSIONS_TASK: Final = "build-turns"
ADMISSIONS_CONFIG_MAP: Final = TASK_CONFIG_MAP_NAME.format(task=_ADMISSIONS_TASK)
"""ConfigMap with the builds that were admitted last."""

_UNFINISHED: Final = "status.successful=0"
"""Selects Jobs that have not succeeded. Failed Jobs are deleted at once, successful ones after an hour."""
_JOBS: Final = "jobs"
_RESERVED: Final = "reserved"
"""Keys of that ConfigMap. Each reservation is one line: Job name, tenant ID and time."""
_BUILD_SELECTOR: Final = "app.kubernetes.io/name=knative-lambda,app.kubernetes.io/component=build"

_BROKER_BREAKER_POLICY: Final = BreakerPolicy(failures=1, open_seconds=20)
"""A request takes 10 s if the Broker hangs. The next reconciliation, 30 s later, tries again."""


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
            pods[labels.get(_JOB_NAME_LABEL) or labels.get("job-name", "")].append(pod)
        # Jobs are read after pods, so that a Job's state is never older than that of its pods. The next
        # reconciliation sees a pod's end that this one missed.
        return [
            BuildObjects(job, tuple(pods.get(job["metadata"]["name"], ())))
            for job in self._list_build_objects(self._jobs)
        ]

    def log(self, pod: str) -> str:
        with translate_errors(self._ERROR_PREFIX):
            return self._client.text(
                f"{self._pods}/{pod}/log", container=kaniko.EXECUTOR, tailLines=str(MAX_LINES)
            )

    def pod_events(self, pod: str) -> tuple[str, ...]:
        selector = f"involvedObject.kind=Pod,involvedObject.name={pod}"
        with translate_errors(self._ERROR_PREFIX):
            event_list = self._client.list(self._events, fields=selector, limit=str(_PAGE_SIZE))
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
            yield from self._client.pages(path, fields=fields, labels=_BUILD_SELECTOR, limit=_PAGE_SIZE)


def _parse_reservation(line: str) -> Reservation:
    job_name, third_party_id, at = line.split()
    return Reservation(job_name, third_party_id, datetime.datetime.fromisoformat(at))


# Reads the logs of builds from the cluster: those of the containers in a build Job's pod.

FOLLOW_TIMEOUT_SECONDS: Final = 300.0
"""Read timeout of a followed log. It is then opened again, as its connection may be dead."""
READ_TIMEOUT_SECONDS: Final = 10.0
"""Read timeout of a log that is read up to its current end."""

_CHUNK_BYTES: Final = 64 * 1024


@contextlib.contextmanager
def _ignore_missing_log() -> Iterator[None]:
    """Ignore errors for a container that has not started and for a pod that was just deleted."""
    try:
        yield
    except ApiError as error:
        if error.code not in (400, 404):
            raise


class KubernetesBuildLogs(NamespaceClient):
    """See LiveLogs."""

    _ERROR_PREFIX = "cannot read the build log"

    def open(self, job_name: str, *, follow: bool) -> LiveLog | None:
        return self._open(job_name, kaniko.EXECUTOR, follow=follow)

    def pending_reason(self, job_name: str) -> str:
        pod = self._pod(job_name)
        return scheduling_wait_message(pod) if pod else self.rejection_reason(job_name)

    def open_scanner_log(self, job_name: str) -> ByteStream | None:
        live_log = self._open(job_name, scan.SCANNER, follow=False)
        return live_log.stream if live_log else None

    def _open(self, job_name: str, container: str, *, follow: bool) -> LiveLog | None:
        pod = self._pod(job_name)
        state = _container_state(pod, container)
        if state.keys() & {"running", "terminated"}:
            path = f"{self._pods}/{pod['metadata']['name']}/log"
            seconds = FOLLOW_TIMEOUT_SECONDS if follow else READ_TIMEOUT_SECONDS
            with translate_errors(self._ERROR_PREFIX), _ignore_missing_log():
                stream = self._client.stream(path, seconds, container=container, follow=str(follow).lower())
                return LiveLog(_ResponseStream(stream), ended="terminated" in state)
        return None

    def _pod(self, job_name: str) -> dict[str, Any]:
        """Return the latest pod of a Job; an empty one if there is none."""
        return max(self._list_job_pods(job_name), key=_creation_timestamp, default={})


class _ResponseStream:
    """See ByteStream."""

    def __init__(self, response: BaseHTTPResponse) -> None:
        self._response = response
        self._chunks = response.stream(_CHUNK_BYTES)

    def read(self) -> bytes:
        """See ByteStream. A log without new lines ends at the timeout; a follower then opens it again."""
        try:
            return next(self._chunks, b"")
        except ReadTimeout:
            return b""
        except (HTTPError, OSError, ValueError) as error:
            raise DependencyUnavailable(f"the build log stream was interrupted: {error}") from error

    def close(self) -> None:
        """See ByteStream. Closing alone would not wake a reader in another thread."""
        with contextlib.suppress(HTTPError, OSError, ValueError, RuntimeError):
            self._response.shutdown()
        with contextlib.suppress(HTTPError, OSError, ValueError, RuntimeError):
            self._response.close()


def _creation_timestamp(pod: dict[str, Any]) -> str:
    return str(pod["metadata"]["creationTimestamp"])


def _container_state(pod: dict[str, Any], container: str) -> dict[str, Any]:
    """Return the state of a container; an empty one before there is any."""
    statuses = pod.get("status", {}).get("containerStatuses") or ()
    states = (status.get("state") or {} for status in statuses if status["name"] == container)
    return next(states, {})


# Reads the logs of functions' pods from the cluster.


class KubernetesFunctionLogs(NamespaceClient):
    """See PodLogs."""

    _ERROR_PREFIX = "cannot read the function's log"

    def pods(self, function: FunctionId | None, address: str = "") -> list[dict[str, Any]]:
        labels = (
            f"app.kubernetes.io/component=function,{function.selector if function else HAS_FUNCTION_LABELS}"
        )
        # Terminated pods keep their IP address in their status, although it may have been reassigned.
        fields = f"status.podIP={address},status.phase=Running" if address else ""
        return self._list(self._pods, labels, fields=fields)

    def read(self, pod: str, *, since: int, tail: int, limit: int, previous: bool) -> bytes:
        query = {"container": CONTAINER, "timestamps": "true", "limitBytes": str(limit)}
        if since:
            moment = datetime.datetime.fromtimestamp(since, datetime.UTC)
            query["sinceTime"] = f"{moment:%Y-%m-%dT%H:%M:%SZ}"
        if tail:
            query["tailLines"] = str(tail)
        if previous:
            query["previous"] = "true"
        log = b""
        with translate_errors(self._ERROR_PREFIX), _ignore_missing_log():
            response = self._client.stream(f"{self._pods}/{pod}/log", READ_TIMEOUT_SECONDS, **query)
            try:
                log = response.read()
            finally:
                response.release_conn()
        return log


# Creates and reads the Jobs of runs and replay tests.

SETTLED: Final = "build.notifi.network/settled"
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
            f"app.kubernetes.io/component={job_run.COMPONENT},{job_run.RUN},!{SETTLED},{HAS_FUNCTION_LABELS}"
        )
        jobs = self._list(self._jobs, labels, limit=_PAGE_SIZE)
        return [job for job in jobs if job_run.ASKED_AT in (job["metadata"].get("annotations") or {})]

    def pod(self, job: str) -> Json | None:
        return next(iter(self._list_job_pods(job)), None)

    def resume(self, job: str) -> bool:
        return self._patch(f"{self._jobs}/{job}", {"spec": {"suspend": False}})

    def mark_recorded(self, job: str) -> None:
        lifetime = {"ttlSecondsAfterFinished": job_run.RECORDED_TTL_SECONDS}
        self._patch(f"{self._jobs}/{job}", {"metadata": {"labels": {SETTLED: "true"}}, "spec": lifetime})

    def delete(self, job: str) -> None:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(NotFound):
            self._client.delete(f"{self._jobs}/{job}", {"propagationPolicy": "Background"})

    def replay_test_jobs(self) -> Sequence[Json]:
        labels = f"app.kubernetes.io/component={trial.COMPONENT},{HAS_FUNCTION_LABELS}"
        return self._list(self._jobs, labels, limit=_PAGE_SIZE)

    def ensure_config_map(self, config_map: Json) -> None:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(AlreadyExists):
            self._client.create(self._path("/api/v1", "configmaps"), dict(config_map))

    def read_response(self, pod: str) -> Json | None:
        return self._find_log_entry(pod, job_run.CALLER, RESPONSE_LOG_MESSAGE)

    def report(self, pod: str) -> Json | None:
        return self._find_log_entry(pod, trial.CALLER, REPORT_LOG_MESSAGE)

    def _find_log_entry(self, pod: str, container: str, message: str) -> Json | None:
        text = ""
        with translate_errors(self._ERROR_PREFIX), _ignore_missing_log():
            text = self._client.text(f"{self._pods}/{pod}/log", container=container)
        lines = (json.loads(line) for line in text.splitlines() if message in line and line.startswith("{"))
        return next((line for line in lines if line.get("msg") == message), None)


# Watches functions' subscriptions, which are stored as annotations of their Knative Services.

_SUBSCRIBER_SELECTOR: Final = f"{ON},{HAS_FUNCTION_LABELS}"


class KubernetesSubscriptions(NamespaceClient):
    """See SubscriptionSource."""

    def list_all(self) -> tuple[dict[FunctionId, Subscription], str]:
        with translate_errors(self._ERROR_PREFIX):
            service_list = self._client.list(self._services, labels=_SUBSCRIBER_SELECTOR)
        return dict(map(_parse_subscription, service_list["items"])), service_list["metadata"][
            "resourceVersion"
        ]

    def watch(self, version: str, seconds: float) -> Iterator[tuple[FunctionId, Subscription]]:
        with translate_errors(self._ERROR_PREFIX), contextlib.suppress(Gone):
            for kind, service in self._client.watch(
                self._services, version, seconds=seconds, labels=_SUBSCRIBER_SELECTOR
            ):
                function, subscription = _parse_subscription(service)
                yield function, Subscription() if kind == "DELETED" else subscription


def _parse_subscription(service: Mapping[str, Any]) -> tuple[FunctionId, Subscription]:
    annotations = service["metadata"].get("annotations") or {}
    return FunctionId.from_labels(service), Subscription(
        annotations.get(ON, ""), annotations.get(ANSWERS, "")
    )


class KubernetesTaskCursor(NamespaceClient):
    """See TaskCursor."""

    def __init__(self, settings: AutomationSettings, task: str = DRIFT) -> None:
        super().__init__(settings)
        self._task = task
        self._ERROR_PREFIX = f"cannot read or acquire the Lease for {task}"

    def position(self) -> Position:
        data, version = self._read_shared(self._task)
        return Position(last=data.get("last", ""), at=_parse_time(data.get("at", "")), version=version)

    def advance(self, place: Position) -> bool:
        data = {"last": place.last, "at": place.at.isoformat() if place.at else ""}
        return bool(self._write_shared(self._task, data, place.version))


def _parse_time(text: str) -> datetime.datetime | None:
    """Parse a time. None if it is invalid, as after a manual edit, so that checks resume at once."""
    with contextlib.suppress(ValueError):
        timestamp = datetime.datetime.fromisoformat(text)
        return timestamp if timestamp.tzinfo else None
    return None


# Reads the status of RabbitMQ topology objects. Changing an object makes the operator retry it.

_RETRIED_AT_ANNOTATION: Final = "build.notifi.network/tried-again-at"


class KubernetesTopology(NamespaceClient):
    """See Topology."""

    _ERROR_PREFIX = "cannot read the RabbitMQ objects"

    def undeclared(self, *, ours: bool) -> list[str]:
        platform_selector = selector_text(platform_labels("rabbitmq"))
        paths = [self._path("/apis/rabbitmq.com/v1beta1", plural) for plural in KINDS]
        with (
            translate_errors(self._ERROR_PREFIX),
            contextlib.suppress(NotFound),
        ):  # the operator may not be installed
            return [
                f"{path}/{resource['metadata']['name']}"
                for path in paths
                for resource in self._client.pages(path, labels=platform_selector if ours else "")
                if condition(resource, "Ready").get("status") == "False"
            ]
        return []

    def retry_declaration(self, undeclared: str) -> None:
        now = datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds")
        self._patch(undeclared, {"metadata": {"annotations": {_RETRIED_AT_ANNOTATION: now}}})
