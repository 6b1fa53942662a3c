"""An API server with Knative Serving, for one function. Images named `crashes` never become ready."""

import copy
import datetime

from automation.errors import DependencyUnavailable
from automation.ports import Admissions
from components.manifests.function import CANARY_TAG, ROLLOUT
from kn_common.kubernetes_client.rest import Unreachable
from tests.automation import fakes
from tests.automation.fake_cluster import Cluster


def container_of(template):
    return template["spec"]["containers"][0]


def variables_of(template):
    return {variable["name"]: variable.get("value") for variable in container_of(template).get("env", ())}


class Knative:
    """The objects, and the controller that makes revisions of the Service and routes to them."""

    def __init__(self, process):
        self._process = process
        self.cluster = Cluster(process)
        self.revisions = {}
        """Template of each revision, and the time at which it has started or failed."""
        self.routed = []
        """Revisions that get traffic."""
        self.tagged = {}
        self.on_change = lambda: None
        self._seen = None, None, 0

    def all(self, kind):
        return [
            resource for (resource_kind, _), resource in self.cluster.objects.items() if resource_kind == kind
        ]

    def template(self, revision):
        return self.revisions[revision][0]

    def reconcile(self):
        service = next(iter(self.all("Service")), None)
        if service is None:
            self.revisions, self.routed, self.tagged, self._seen = {}, [], {}, (None, None, 0)
        else:
            self._make_revision(service)
            self._route(service)
        self.on_change()

    def _make_revision(self, service):
        uid, previous_spec, generation = self._seen
        if uid != service["metadata"]["uid"]:
            self.revisions, self.routed, self.tagged, previous_spec, generation = {}, [], {}, None, 0
        if previous_spec == service["spec"]:
            return
        if previous_spec is None or previous_spec["template"] != service["spec"]["template"]:
            seconds = self._process.random.uniform(2, 8)
            name = f"revision-{len(self.revisions) + 1:05}"
            self.revisions[name] = service["spec"]["template"], self._process.time() + seconds
            self._process.spawn(lambda: (self._process.sleep(seconds + 0.001), self.reconcile()))
        self._seen = service["metadata"]["uid"], service["spec"], generation + 1

    def _route(self, service):
        now, newest = self._process.time(), list(self.revisions)[-1]
        is_ready = {
            name: "crashes" not in container_of(template)["image"]
            for name, (template, at) in self.revisions.items()
            if at <= now
        }
        latest = max((name for name in is_ready if is_ready[name]), default="")
        traffic = service["spec"].get("traffic", [{"percent": 100}])
        targets = [(target.get("revisionName", latest), target) for target in traffic]
        # Knative leaves a Route as it is while any revision that it names is not ready.
        is_routed = all(is_ready.get(name) for name, _ in targets)
        if is_routed:
            self.routed = [name for name, target in targets if target.get("percent")]
            self.tagged = {target["tag"]: name for name, target in targets if "tag" in target}
        created = {True: "True", False: "False", None: "Unknown"}[is_ready.get(newest)]
        since = datetime.datetime.fromtimestamp(self.revisions[newest][1], datetime.UTC).isoformat()
        status = {
            "observedGeneration": self._seen[2],
            "latestCreatedRevisionName": newest,
            **({"latestReadyRevisionName": latest} if latest else {}),
            "conditions": [
                {"type": "ConfigurationsReady", "status": created, "lastTransitionTime": since},
                {"type": "Ready", "status": created if is_routed or created != "True" else "False"},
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

    def __init__(self, knative, network):
        super().__init__()
        self._knative, self._network = knative, network

    def _write(self, name, change):
        def effect():
            result = change()
            self._knative.reconcile()
            return result

        return self._network.request(name, effect, Unreachable("the connection broke off"))

    def _read(self, name, read):
        error = DependencyUnavailable("the API server is unavailable")
        return self._network.request(name, lambda: copy.deepcopy(read()), error)

    def get(self, path):
        cluster = self._knative.cluster
        return self._network.request("GET object", lambda: cluster.get(path), Unreachable("timed out"))

    def create(self, path, body, **query):
        return self._write(f"POST {body['kind']}", lambda: self._knative.cluster.create(path, body, **query))

    def patch(self, path, body, kind, **query):
        return self._write(
            f"PATCH {path.split('/')[-2]}", lambda: self._knative.cluster.patch(path, body, kind, **query)
        )

    def delete(self, path, options):
        return self._write(
            f"DELETE {path.split('/')[-2]}", lambda: self._knative.cluster.delete(path, options)
        )

    def list_pending_rollouts(self):
        services = self._knative.all
        return self._read(
            "LIST services",
            lambda: [service for service in services("Service") if ROLLOUT in service["metadata"]["labels"]],
        )

    def service(self, function):
        return self._read("GET service", lambda: next(iter(self._knative.all("Service")), None))

    def list_ping_sources(self, function):
        return []

    def allow_scale_to_zero(self, function, revisions):
        pass

    def jobs(self):
        return self._read("LIST jobs", lambda: self._knative.all("Job"))

    def job_names(self):
        return frozenset(job["metadata"]["name"] for job in self.jobs())

    def admissions(self):
        return Admissions()

    def record_admissions(self, turns):
        return "1"


class Gateway(fakes.Functions):
    """Responds to probes like the routed revision. Images with `bare` in their name have no wrapper."""

    def __init__(self, knative):
        super().__init__()
        self._knative = knative

    def probe(self, name, headers):
        knative = self._knative
        revision = (
            knative.tagged.get(CANARY_TAG)
            if name.startswith(CANARY_TAG)
            else next(iter(knative.routed), None)
        )
        if revision is None:
            raise DependencyUnavailable("its gateway says 404")
        template = knative.template(revision)
        if "bare" in container_of(template)["image"]:
            return 200
        return (
            403 if "ce-type" in headers else 401 if variables_of(template).get("FUNCTION_TOKEN_FROM") else 200
        )
