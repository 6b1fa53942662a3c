"""The cluster in which functions run: a class for each thing that is asked of it."""

import contextlib
import datetime
import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from urllib3 import BaseHTTPResponse
from urllib3.exceptions import HTTPError
from urllib3.exceptions import TimeoutError as ReadTimeout

from automation.calls.subscribers import Said
from automation.compat.replicas import Replica
from automation.errors import DependencyUnavailable
from automation.events.model import IDENTIFIED, FunctionId
from automation.functions.pods import condition, event_lines, refusals_of, refused, waits
from automation.outbox.outbox import Breaker, BreakerPolicy
from automation.periodic_tasks import Place
from automation.ports import Admissions, BuildObjects, ByteStream, Json, LiveLog, Reservation
from automation.settings import AutomationSettings
from components.manifests import job_run, kaniko, public_address, scan, trial
from components.manifests.function import ANSWERS, CONTAINER, MIN_SCALE, NUMBER, ON, PENDING, ROLLOUT
from components.manifests.metadata import platform_labels
from components.manifests.rabbitmq_topology import KINDS
from components.manifests.service import VERSION_LABEL
from kubernetes_client.kubeconfig import ConfigError, Source, connect
from kubernetes_client.rest import AlreadyExists, ApiError, Client, Conflict, Gone, NotFound, Unreachable
from kubernetes_client.selectors import selector_text
from monitor import event_sender
from monitor.build_log import MAX_LINES
from monitor.caller import ANSWERED
from monitor.events import Message
from monitor.trial.caller import REPORTED

NAME: Final = "knative-lambda-{task}"
"""ConfigMap with what all replicas know of a task. The API server compares its version."""
DRIFT: Final = "drift"
_JOB_OF_POD: Final = "batch.kubernetes.io/job-name"


class InCluster:
    """A client for the namespace that functions are deployed to, with the paths of its collections."""

    _WHAT = "cannot read functions from the cluster"
    """What errors begin with."""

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
        with translated(self._WHAT), contextlib.suppress(NotFound):
            return self._client.get(path)
        return None

    def _patch(self, path: str, change: Json) -> bool:
        """Change an object; return False if there is none."""
        with translated(self._WHAT), contextlib.suppress(NotFound):
            self._client.patch(path, change, "merge")
            return True
        return False

    def _pods_of(self, job: str) -> list[dict[str, Any]]:
        return self._all(self._pods, f"{_JOB_OF_POD}={job}")

    def _all(self, path: str, labels: str, **query: Any) -> list[dict[str, Any]]:
        with translated(self._WHAT):
            return list(self._client.pages(path, labels=labels, **query))

    def refusal(self, job: str) -> str:
        """Return why the cluster last refused a Job's pod; empty if it did not."""
        return refused(self._all(self._events, "", fields=refusals_of(job)))

    def _read_shared(self, task: str) -> tuple[Mapping[str, str], str]:
        """Return what all replicas know of a task, and the version of its ConfigMap; empty: there is none."""
        found = self._find(self._path("/api/v1", f"configmaps/{NAME.format(task=task)}"))
        return (found.get("data") or {}, found["metadata"]["resourceVersion"]) if found else ({}, "")

    def _write_shared(self, task: str, data: Mapping[str, str], version: str) -> str:
        """Replace that version, and return the new one; empty: another replica has changed it."""
        name, path = NAME.format(task=task), self._path("/api/v1", "configmaps")
        labels = {"app.kubernetes.io/name": "knative-lambda", "app.kubernetes.io/component": task}
        metadata = {"name": name, "namespace": self._namespace, "labels": labels}
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
        with translated(self._WHAT), contextlib.suppress(Conflict, NotFound):
            if version:
                metadata["resourceVersion"] = version
                written = self._client.patch(f"{path}/{name}", body, "merge")
            else:
                written = self._client.create(path, body)
            return str(written["metadata"]["resourceVersion"])
        return ""


class KubernetesRollouts(InCluster):
    """See ServiceObserver and AddressReader."""

    def pending(self) -> list[dict[str, Any]]:
        return self._all(self._services, f"{ROLLOUT}={PENDING},{IDENTIFIED}")

    def functions(self) -> list[FunctionId]:
        # Services of people's own programs have no number of a deployment.
        with translated(self._WHAT):
            return [
                FunctionId.labelled(one)
                for one in self._client.pages(self._services, labels=IDENTIFIED, limit=_PAGE)
                if NUMBER in (one["metadata"].get("annotations") or {})
            ]

    def service(self, function: FunctionId) -> dict[str, Any] | None:
        return self._find(f"{self._services}/{function.name}")

    def pods(self, revision: str) -> list[dict[str, Any]]:
        return self._all(self._pods, f"serving.knative.dev/revision={revision}")

    def rest(self, function: FunctionId, revisions: Collection[str]) -> None:
        path = self._path("/apis/serving.knative.dev/v1", "revisions")
        for one in self._all(path, function.selector):
            name, notes = one["metadata"]["name"], one["metadata"].get("annotations") or {}
            if name in revisions and notes.get(MIN_SCALE, "0") != "0":
                self._patch(f"{path}/{name}", {"metadata": {"annotations": {MIN_SCALE: "0"}}})

    def trigger(self, name: str) -> dict[str, Any] | None:
        return self._find(self._path("/apis/eventing.knative.dev/v1", f"triggers/{name}"))

    def list_domain_mappings(self, functions: Collection[FunctionId]) -> list[dict[str, Any]]:
        path = self._path(f"/apis/{public_address.API_VERSION}", "domainmappings")
        # A selector cannot express pairs of labels, so it may match functions of other tenants, too.
        names = ",".join(sorted({function.parser_id for function in functions}))
        mappings = self._all(path, f"{IDENTIFIED},parser-id in ({names})", limit=_PAGE)
        return [mapping for mapping in mappings if FunctionId.labelled(mapping) in functions]

    def list_objects(self, api_version: str, kind: str) -> list[dict[str, Any]]:
        return self._all(self._path(f"/apis/{api_version}", f"{kind.lower()}s"), "", limit=_PAGE)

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
            for pod in self._all(self._pods, selector_text(platform_labels("service")))
            if pod.get("status", {}).get("phase") not in ("Succeeded", "Failed")
        ]


@contextlib.contextmanager
def translated(what: str) -> Iterator[None]:
    """Raise DependencyUnavailable for errors of the cluster; `what` cannot be done meanwhile."""
    try:
        yield
    except (ApiError, Unreachable, ConfigError, HTTPError) as error:
        raise DependencyUnavailable(f"{what}: {error}") from error


# Reads builds from the cluster for reconciliation, and posts its events to the Broker.

_PAGE: Final = 100
"""Objects in one response of the API server: parsing it, some 1 MB, blocks all other threads."""

_TURNS: Final = "build-turns"
TURNS: Final = NAME.format(task=_TURNS)
"""ConfigMap with the builds that were admitted last."""

_UNFINISHED: Final = "status.successful=0"
"""Selects Jobs that have not succeeded. Failed Jobs are deleted at once, successful ones after an hour."""
_JOBS: Final = "jobs"
_RESERVED: Final = "reserved"
"""Keys of that ConfigMap. Each reservation is a line: the Job's name, the third party's id and the time."""
_BUILDS: Final = "app.kubernetes.io/name=knative-lambda,app.kubernetes.io/component=build"

_BROKER_PATIENCE: Final = BreakerPolicy(failures=1, open_seconds=20)
"""A request takes 10 s if the Broker hangs. The next reconciliation, 30 s later, tries again."""


class KubernetesBuilds(InCluster):
    """See BuildObserver."""

    _WHAT = "cannot read builds from the cluster"

    def __init__(self, settings: AutomationSettings) -> None:
        super().__init__(settings)
        self._broker_url = settings.delivery.broker_uri
        self._breaker = Breaker(_BROKER_PATIENCE)

    def builds(self) -> list[BuildObjects]:
        pods: dict[str, list[dict[str, Any]]] = defaultdict(list)
        for pod in self._of_builds(self._pods):
            labels = pod["metadata"].get("labels") or {}
            pods[labels.get(_JOB_OF_POD) or labels.get("job-name", "")].append(pod)
        # Jobs are read after pods, so that a Job's state is never older than that of its pods. The next
        # reconciliation sees a pod's end that this one missed.
        return [
            BuildObjects(job, tuple(pods.get(job["metadata"]["name"], ())))
            for job in self._of_builds(self._jobs)
        ]

    def log(self, pod: str) -> str:
        with translated(self._WHAT):
            return self._client.text(
                f"{self._pods}/{pod}/log", container=kaniko.EXECUTOR, tailLines=str(MAX_LINES)
            )

    def pod_events(self, pod: str) -> tuple[str, ...]:
        about = f"involvedObject.kind=Pod,involvedObject.name={pod}"
        with translated(self._WHAT):
            found = self._client.list(self._events, fields=about, limit=str(_PAGE))
        return event_lines(found["items"])

    def report(self, event: Message) -> None:
        if not self._breaker.allows():
            raise DependencyUnavailable("the Broker did not accept the previous report")
        answer = event_sender.post(self._broker_url, event)
        if answer.taken or answer.refused:  # a refusal is about this event alone
            self._breaker.succeeded()
        else:
            self._breaker.failed()
        if not answer.taken:
            raise DependencyUnavailable(
                f"the Broker did not accept the report: {answer.status or ''} {answer.detail}"
            )

    def jobs(self) -> list[dict[str, Any]]:
        return list(self._of_builds(self._jobs, fields=_UNFINISHED))

    def job_names(self) -> frozenset[str]:
        return frozenset(job["metadata"]["name"] for job in self._of_builds(self._jobs))

    def lacks_nodes(self) -> bool:
        return any(
            condition.get("reason") == "Unschedulable"
            for pod in self._of_builds(self._pods, fields="status.phase=Pending")
            for condition in pod["status"].get("conditions") or ()
        )

    def admissions(self) -> Admissions:
        data, version = self._read_shared(_TURNS)
        return Admissions(
            jobs=frozenset(data.get(_JOBS, "").split()),
            version=version,
            reserved=tuple(map(_reservation, data.get(_RESERVED, "").splitlines())),
        )

    def record_admissions(self, turns: Admissions) -> str:
        lines = (f"{one.job_name} {one.third_party_id} {one.at.isoformat()}" for one in turns.reserved)
        data = {_JOBS: " ".join(sorted(turns.jobs)), _RESERVED: "\n".join(lines)}
        return self._write_shared(_TURNS, data, turns.version)

    def _of_builds(self, path: str, fields: str = "") -> Iterator[dict[str, Any]]:
        """Yield a collection page by page."""
        with translated(self._WHAT):
            yield from self._client.pages(path, fields=fields, labels=_BUILDS, limit=_PAGE)


def _reservation(line: str) -> Reservation:
    job_name, third_party_id, at = line.split()
    return Reservation(job_name, third_party_id, datetime.datetime.fromisoformat(at))


# Reads the logs of builds from the cluster: those of the containers in a build Job's pod.

QUIET_SECONDS: Final = 300.0
"""Read timeout of a followed log. It is then opened again, as its connection may be dead."""
COPY_SECONDS: Final = 10.0
"""Read timeout of a log that is read up to its current end."""

_PIECE_BYTES: Final = 64 * 1024


@contextlib.contextmanager
def _if_there_is_a_log() -> Iterator[None]:
    """Pass over a container that has not started, whatever its pod says, and a pod that was just deleted."""
    try:
        yield
    except ApiError as error:
        if error.code not in (400, 404):
            raise


class KubernetesBuildLogs(InCluster):
    """See LiveLogs."""

    _WHAT = "cannot read the build log"

    def open(self, job_name: str, *, follow: bool) -> LiveLog | None:
        return self._open(job_name, kaniko.EXECUTOR, follow=follow)

    def obstacle(self, job_name: str) -> str:
        pod = self._pod(job_name)
        return waits(pod) if pod else self.refusal(job_name)

    def scanned(self, job_name: str) -> ByteStream | None:
        found = self._open(job_name, scan.SCANNER, follow=False)
        return found.stream if found else None

    def _open(self, job_name: str, container: str, *, follow: bool) -> LiveLog | None:
        pod = self._pod(job_name)
        state = _state(pod, container)
        if state.keys() & {"running", "terminated"}:
            path = f"{self._pods}/{pod['metadata']['name']}/log"
            seconds = QUIET_SECONDS if follow else COPY_SECONDS
            with translated(self._WHAT), _if_there_is_a_log():
                stream = self._client.stream(path, seconds, container=container, follow=str(follow).lower())
                return LiveLog(_Response(stream), ended="terminated" in state)
        return None

    def _pod(self, job_name: str) -> dict[str, Any]:
        """Return the latest pod of a Job; an empty one if there is none."""
        return max(self._pods_of(job_name), key=_created, default={})


class _Response:
    """See ByteStream."""

    def __init__(self, response: BaseHTTPResponse) -> None:
        self._response = response
        self._pieces = response.stream(_PIECE_BYTES)

    def read(self) -> bytes:
        """See ByteStream. A log without new lines ends at the timeout; a follower then opens it again."""
        try:
            return next(self._pieces, b"")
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


def _created(pod: dict[str, Any]) -> str:
    return str(pod["metadata"]["creationTimestamp"])


def _state(pod: dict[str, Any], container: str) -> dict[str, Any]:
    """Return the state of a container; an empty one before there is any."""
    statuses = pod.get("status", {}).get("containerStatuses") or ()
    states = (one.get("state") or {} for one in statuses if one["name"] == container)
    return next(states, {})


# Reads the logs of functions' pods from the cluster.


class KubernetesFunctionLogs(InCluster):
    """See PodLogs."""

    _WHAT = "cannot read the function's log"

    def pods(self, function: FunctionId | None, address: str = "") -> list[dict[str, Any]]:
        labels = f"app.kubernetes.io/component=function,{function.selector if function else IDENTIFIED}"
        # Pods that have ended keep their address in their status, and others may have it by now.
        fields = f"status.podIP={address},status.phase=Running" if address else ""
        return self._all(self._pods, labels, fields=fields)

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
        with translated(self._WHAT), _if_there_is_a_log():
            response = self._client.stream(f"{self._pods}/{pod}/log", COPY_SECONDS, **query)
            try:
                log = response.read()
            finally:
                response.release_conn()
        return log


# Creates and reads the Jobs of runs and of trials.

SETTLED: Final = "build.notifi.network/settled"
"""Label of Jobs whose end is recorded."""


class KubernetesJobRuns(InCluster):
    """See RunCluster."""

    _WHAT = "cannot read or update the Jobs of runs and replay tests"

    def create(self, job: Json) -> bool:
        with translated(self._WHAT), contextlib.suppress(AlreadyExists):
            self._client.create(self._jobs, dict(job))
            return True
        return False

    def jobs(self) -> Sequence[Json]:
        labels = f"app.kubernetes.io/component={job_run.COMPONENT},{job_run.RUN},!{SETTLED},{IDENTIFIED}"
        found = self._all(self._jobs, labels, limit=_PAGE)
        return [job for job in found if job_run.ASKED_AT in (job["metadata"].get("annotations") or {})]

    def pod(self, job: str) -> Json | None:
        return next(iter(self._pods_of(job)), None)

    def begin(self, job: str) -> bool:
        return self._patch(f"{self._jobs}/{job}", {"spec": {"suspend": False}})

    def settle(self, job: str) -> None:
        lifetime = {"ttlSecondsAfterFinished": job_run.SETTLED_SECONDS}
        self._patch(f"{self._jobs}/{job}", {"metadata": {"labels": {SETTLED: "true"}}, "spec": lifetime})

    def delete(self, job: str) -> None:
        with translated(self._WHAT), contextlib.suppress(NotFound):
            self._client.delete(f"{self._jobs}/{job}", {"propagationPolicy": "Background"})

    def trials(self) -> Sequence[Json]:
        labels = f"app.kubernetes.io/component={trial.COMPONENT},{IDENTIFIED}"
        return self._all(self._jobs, labels, limit=_PAGE)

    def provide(self, config_map: Json) -> None:
        with translated(self._WHAT), contextlib.suppress(AlreadyExists):
            self._client.create(self._path("/api/v1", "configmaps"), dict(config_map))

    def answer(self, pod: str) -> Json | None:
        return self._logged(pod, job_run.CALLER, ANSWERED)

    def report(self, pod: str) -> Json | None:
        return self._logged(pod, trial.CALLER, REPORTED)

    def _logged(self, pod: str, container: str, message: str) -> Json | None:
        text = ""
        with translated(self._WHAT), _if_there_is_a_log():
            text = self._client.text(f"{self._pods}/{pod}/log", container=container)
        lines = (json.loads(line) for line in text.splitlines() if message in line and line.startswith("{"))
        return next((line for line in lines if line.get("msg") == message), None)


# Follows what functions say of events in the cluster, which has it as annotations of Knative Services.

_SELECTED: Final = f"{ON},{IDENTIFIED}"


class KubernetesSubscriptions(InCluster):
    """See SubscriptionSource."""

    def all(self) -> tuple[dict[FunctionId, Said], str]:
        with translated(self._WHAT):
            found = self._client.list(self._services, labels=_SELECTED)
        return dict(map(_read, found["items"])), found["metadata"]["resourceVersion"]

    def changes(self, version: str, seconds: float) -> Iterator[tuple[FunctionId, Said]]:
        with translated(self._WHAT), contextlib.suppress(Gone):
            for kind, one in self._client.watch(self._services, version, seconds=seconds, labels=_SELECTED):
                function, said = _read(one)
                yield function, Said() if kind == "DELETED" else said


def _read(service: Mapping[str, Any]) -> tuple[FunctionId, Said]:
    annotations = service["metadata"].get("annotations") or {}
    return FunctionId.labelled(service), Said(annotations.get(ON, ""), annotations.get(ANSWERS, ""))


class KubernetesTaskTurns(InCluster):
    """See ScanCursor."""

    def __init__(self, settings: AutomationSettings, task: str = DRIFT) -> None:
        super().__init__(settings)
        self._task = task
        self._WHAT = f"cannot read or acquire the Lease for {task}"

    def place(self) -> Place:
        data, version = self._read_shared(self._task)
        return Place(last=data.get("last", ""), at=_time(data.get("at", "")), version=version)

    def move(self, place: Place) -> bool:
        data = {"last": place.last, "at": place.at.isoformat() if place.at else ""}
        return bool(self._write_shared(self._task, data, place.version))


def _time(text: str) -> datetime.datetime | None:
    """Return a time; None if it is invalid, as after an edit by hand: the checks then continue at once."""
    with contextlib.suppress(ValueError):
        found = datetime.datetime.fromisoformat(text)
        return found if found.tzinfo else None
    return None


# Reads what RabbitMQ's topology operator has declared, and has it try again, as any change does.

_TRIED: Final = "build.notifi.network/tried-again-at"


class KubernetesTopology(InCluster):
    """See Topology."""

    _WHAT = "cannot read the RabbitMQ objects"

    def undeclared(self, *, ours: bool) -> list[str]:
        own = selector_text(platform_labels("rabbitmq"))
        paths = [self._path("/apis/rabbitmq.com/v1beta1", plural) for plural in KINDS]
        with translated(self._WHAT), contextlib.suppress(NotFound):  # as without this operator
            return [
                f"{path}/{one['metadata']['name']}"
                for path in paths
                for one in self._client.pages(path, labels=own if ours else "")
                if condition(one, "Ready").get("status") == "False"
            ]
        return []

    def declare(self, undeclared: str) -> None:
        now = datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds")
        self._patch(undeclared, {"metadata": {"annotations": {_TRIED: now}}})
