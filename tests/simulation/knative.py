"""An API server with Knative Serving. What a revision does follows from its code and its variables."""

import copy
import datetime
import math
from collections import Counter
from typing import NamedTuple

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.ports import Admissions
from components.manifests.function import CANARY_TAG, ROLLOUT
from kn_common.kubernetes_client.rest import Unreachable
from tests.automation import fakes
from tests.automation.fake_cluster import Cluster
from tests.lifecycle.events import FUNCTIONS
from tests.lifecycle.model import has
from tests.simulation.images import Images

FUNCTION = FUNCTIONS[""]


def container_of(template):
    return template["spec"]["containers"][0]


class Revision(NamedTuple):
    template: dict
    started_at: float
    """The time at which it has started or failed."""
    pod: dict
    """What it runs, in the terms of the model's `Spec.pod`."""
    variables: dict
    """The variables that its instances have read from the ConfigMap."""
    secret_version: int
    """The version of the function's Secret that its instances have read."""


class KnativeCluster(Cluster):
    """The objects of all functions, their images and their controllers."""

    def __init__(self, process):
        super().__init__(process)
        self.images = Images()
        self.controllers = {}
        """The Knative of each function, by the name of its Service."""

    def all(self, kind):
        return [resource for (resource_kind, _), resource in self.objects.items() if resource_kind == kind]

    def reconcile(self):
        for controller in self.controllers.values():
            controller.reconcile()


class Knative:
    """The controller that makes revisions of one function's Service, and routes to them."""

    def __init__(self, process, function=FUNCTION, cluster=None):
        self._process, self.function = process, function
        self.cluster = cluster or KnativeCluster(process)
        self.cluster.controllers[function.name] = self
        self.starts_revisions = True
        """Whether revisions start by themselves after a few seconds. Otherwise, call `start_revisions`."""
        self.secret_version = 0
        self.on_change = lambda: None
        self._forget_service()

    def _forget_service(self):
        self.revisions = {}
        self.traffic = {}
        """Percentage by revision, oldest revision first."""
        self.tagged = {}
        self.deleted = set()
        """Revisions that no longer exist. Each is deleted as soon as the Route does not name it."""
        self.invoked = set()
        """Revisions that have handled invocations."""
        self._seen = None, None, 0

    def all(self, kind):
        """Return the function's objects of a kind."""
        return [item for item in self.cluster.all(kind) if FunctionId.from_labels(item) == self.function]

    def template(self, revision):
        return self.revisions[revision][0]

    @property
    def serving(self):
        """The revisions that get traffic."""
        return [self.revisions[name] for name in self.traffic]

    def start_revisions(self):
        """Let each revision that is starting become ready or fail now."""
        now = self._process.time()
        starting = {name: revision for name, revision in self.revisions.items() if revision.started_at > now}
        if starting:
            self.revisions |= {name: revision._replace(started_at=now) for name, revision in starting.items()}
            self.reconcile()

    def reconcile(self):
        service = next(iter(self.all("Service")), None)
        if service is None or service["metadata"]["uid"] != self._seen[0]:
            self._forget_service()
        if service:
            self._make_revision(service)
            self._route(service)
        self.on_change()

    def _make_revision(self, service):
        _, previous_spec, generation = self._seen
        if previous_spec == service["spec"]:
            return
        template = service["spec"]["template"]
        if previous_spec is None or previous_spec["template"] != template:
            seconds = self._process.random.uniform(2, 8) if self.starts_revisions else math.inf
            scale = template["metadata"]["annotations"]["autoscaling.knative.dev/max-scale"]
            self.revisions[f"{self.function.name}-{len(self.revisions) + 1:05}"] = Revision(
                template=template,
                started_at=self._process.time() + seconds,
                pod=self.cluster.images.inspect(container_of(template)) | {"max": scale},
                variables=next((config["data"] for config in self.all("ConfigMap")), {}),
                secret_version=self.secret_version,
            )
            if self.starts_revisions:
                self._process.spawn(lambda: (self._process.sleep(seconds + 0.001), self.reconcile()))
        self._seen = service["metadata"]["uid"], service["spec"], generation + 1

    def _route(self, service):
        now, newest = self._process.time(), list(self.revisions)[-1]
        is_ready = {
            name: not has(revision.pod, "crash")
            for name, revision in self.revisions.items()
            if revision.started_at <= now and name not in self.deleted
        }
        latest = max((name for name in is_ready if is_ready[name]), default="")
        traffic = service["spec"].get("traffic", [{"percent": 100}])
        targets = [(target.get("revisionName", latest), target) for target in traffic]
        # Knative leaves a Route as it is while any revision that it names is not ready.
        is_routed = all(is_ready.get(name) for name, _ in targets)
        if is_routed:
            percentages = Counter()
            for name, target in targets:
                percentages[name] += target.get("percent", 0)
            self.traffic = {name: percent for name, percent in sorted(percentages.items()) if percent}
            self.tagged = {target["tag"]: name for name, target in targets if "tag" in target}
        self.deleted |= is_ready.keys() - {latest, newest, *self.traffic, *(name for name, _ in targets)}
        missing = next((name for name, _ in targets if name in self.deleted), "")
        message = f'Revision "{missing}" referenced in traffic not found.'
        created = {True: "True", False: "False", None: "Unknown"}[is_ready.get(newest)]
        condition = {"type": "ConfigurationsReady", "status": created}
        if newest in is_ready:
            since = datetime.datetime.fromtimestamp(self.revisions[newest].started_at, datetime.UTC)
            condition["lastTransitionTime"] = since.isoformat()
        status = {
            "observedGeneration": self._seen[2],
            "latestCreatedRevisionName": newest,
            **({"latestReadyRevisionName": latest} if latest else {}),
            "conditions": [
                condition,
                {"type": "Ready", "status": created if is_routed or created != "True" else "False"},
                *([{"type": "RoutesReady", "status": "False", "message": message}] if missing else []),
            ],
        }
        if service.get("status") != status:
            metadata = service["metadata"]
            metadata |= {
                "generation": self._seen[2],
                "resourceVersion": str(int(metadata["resourceVersion"]) + 1),
            }
            service["status"] = status


class ApiClient(fakes.Services):
    """A replica's client of the API server: for its stacks, and as ServiceObserver and BuildObserver."""

    def __init__(self, cluster, network):
        super().__init__()
        self._cluster, self._network = cluster, network

    def _write(self, name, change):
        def effect():
            result = change()
            self._cluster.reconcile()
            return result

        return self._network.request(name, effect, Unreachable("the connection broke off"))

    def _read(self, name, read):
        error = DependencyUnavailable("the API server is unavailable")
        return self._network.request(name, lambda: copy.deepcopy(read()), error)

    def get(self, path):
        return self._network.request("GET object", lambda: self._cluster.get(path), Unreachable("timed out"))

    def create(self, path, body, **query):
        return self._write(f"POST {body['kind']}", lambda: self._cluster.create(path, body, **query))

    def patch(self, path, body, kind, **query):
        return self._write(
            f"PATCH {path.split('/')[-2]}", lambda: self._cluster.patch(path, body, kind, **query)
        )

    def delete(self, path, options):
        return self._write(f"DELETE {path.split('/')[-2]}", lambda: self._cluster.delete(path, options))

    def list_pending_rollouts(self):
        services = self._cluster.all
        return self._read(
            "LIST services",
            lambda: [service for service in services("Service") if ROLLOUT in service["metadata"]["labels"]],
        )

    def service(self, function):
        knative = self._cluster.controllers[function.name]
        return self._read("GET service", lambda: next(iter(knative.all("Service")), None))

    def list_ping_sources(self, function):
        return []

    def delete_pods(self, function, revisions):
        """The model has no pods."""

    def allow_scale_to_zero(self, function, revisions):
        pass

    def jobs(self):
        return self._read("LIST jobs", lambda: self._cluster.all("Job"))

    def job_names(self):
        return frozenset(job["metadata"]["name"] for job in self.jobs())

    def admissions(self):
        return Admissions()

    def record_admissions(self, turns):
        return "1"


class Gateway(fakes.Functions):
    """Responds to probes like the routed revision. The code `bare` has no wrapper."""

    def __init__(self, cluster):
        super().__init__()
        self._cluster = cluster

    def probe(self, name, headers):
        knative = self._cluster.controllers[name.removeprefix(f"{CANARY_TAG}-")]
        is_tagged = name.startswith(CANARY_TAG)
        revision = knative.tagged.get(CANARY_TAG) if is_tagged else next(iter(knative.traffic), None)
        if revision is None:
            raise DependencyUnavailable("its gateway says 404")
        pod = knative.revisions[revision].pod
        if has(pod, "bare"):
            return 200
        return 403 if "ce-type" in headers else 401 if has(pod, "token") else 200
