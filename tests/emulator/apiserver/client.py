"""A minimal Kubernetes API client, and factories for test objects."""

import json
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

import urllib3

from tests.support.waiting import eventually

RBAC, UNKNOWN_UID = "rbac.authorization.k8s.io/v1", "00000000-0000-4000-8000-000000000000"
JOBS, DEPLOYMENTS, KSERVICES = "batch/v1/jobs", "apps/v1/deployments", "serving.knative.dev/v1/services"
WEB, SIDE = {"name": "web", "image": "web:1"}, {"name": "side", "image": "side:1"}
KNATIVE = {"spec": {"template": {"spec": {"containers": [{"image": "x:1"}]}}}}


@dataclass
class ApiResponse:
    """A response. `response["spec.containers.0.name"]` is a field of the body, or None."""

    status: int
    body: Any
    headers: Any = None

    def __getitem__(self, path):
        value = self.body
        for step in path.split("."):
            value = value[int(step)] if isinstance(value, list) else (value or {}).get(step)
        return value

    @property
    def version(self):
        return self["metadata.resourceVersion"]

    @property
    def names(self):
        names = (item["metadata"]["name"] for item in self["items"])
        return [name for name in names if name != "kube-root-ca.crt"]

    @property
    def causes(self):
        causes = self["details.causes"] or ()
        return {cause["field"]: cause["reason"].removeprefix("FieldValue") for cause in causes}

    def matches(self, status, text=""):
        return self.status == status and text in f"{self['reason']}: {self['message']}"


@dataclass(frozen=True)
class Api:
    """One server, one credential, one namespace that paths are relative to."""

    url: str
    token: str
    pool: urllib3.PoolManager
    namespace: str = ""

    def _open(self, method, resource, body=None, media="json", headers=None, **query):
        """`configmaps/a` and `batch/v1/jobs/b` are in the namespace; a leading slash is the whole path."""
        if not resource.startswith("/"):
            group, _, rest = resource.rpartition("/v1/")
            resource = f"/{'apis/' + group if group else 'api'}/v1/namespaces/{self.namespace}/{rest}"
        headers = {"Content-Type": f"application/{media}", "User-Agent": "contract/1.0", **(headers or {})}
        headers |= {"Authorization": f"Bearer {self.token}"} if self.token else {}
        body = body if isinstance(body, bytes | None) else json.dumps(body)
        url = f"{self.url}{resource}?{urlencode(query)}"
        return self.pool.request(method, url, body=body, headers=headers, preload_content=False)

    def send(self, *request, **query):
        reply = self._open(*request, **query)
        text = reply.read().decode()
        reply.release_conn()
        return ApiResponse(reply.status, json.loads(text) if text.startswith("{") else text, reply.headers)

    def get(self, resource, **query):
        return self.send("GET", resource, **query)

    def post(self, resource, body, **query):
        return self.send("POST", resource, body, **query)

    def put(self, resource, body):
        return self.send("PUT", resource, body)

    def patch(self, resource, body, how="merge", **query):
        return self.send("PATCH", resource, body, f"{how}-patch+json", **query)

    def apply(self, resource, body, manager="one", **query):
        return self.send("PATCH", resource, body, "apply-patch+yaml", fieldManager=manager, **query)

    def delete(self, resource, body=None, **query):
        return self.send("DELETE", resource, body, **query)

    @contextmanager
    def watch(self, resource, **query):
        """Yield the events of a watch. By default, it starts from any version.

        For the newest version, a real server waits for its cache of the kind. With etcd 3.4, that times out
        if the last write in the cluster was to another kind.
        """
        query = {"watch": 1, "timeoutSeconds": 20, "resourceVersion": 0, **query}
        with closing(self._open("GET", resource, **query)) as reply:
            yield (ApiResponse(reply.status, json.loads(line)) for line in reply)

    def until(self, resource, condition=lambda answer: answer.status == 200):
        """Poll until the condition holds. A real server's controllers are asynchronous."""
        return eventually(lambda: self.get(resource), 100, until=condition)

    def wait_until_gone(self, *resources):
        for resource in resources:
            self.until(resource, lambda response: response.status == 404)


def make_object(kind, name="a", metadata=None, **fields):
    """Return an object. `kind` is prefixed with its apiVersion, unless that is `v1`."""
    version, _, kind = kind.rpartition("/")
    metadata = {"name": name, **(metadata or {})}
    return {"apiVersion": version or "v1", "kind": kind, "metadata": metadata, **fields}


def configmap(name="a", data=None, **metadata):
    return make_object("ConfigMap", name, metadata, **({"data": data} if data else {}))


def job(*containers, pod=None, **spec):
    """Return a Job whose pod never runs: it is suspended."""
    template = {"spec": {"restartPolicy": "Never", "containers": list(containers or [WEB]), **(pod or {})}}
    return make_object("batch/v1/Job", spec={"suspend": True, "template": template, **spec})


def deployment(*containers, labels=None, **pod):
    """Return a Deployment without replicas."""
    labels = labels or {"app": "a"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": list(containers), **pod}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
    return make_object("apps/v1/Deployment", spec=spec)


def binding(role="a", kind="Role", name="a", subjects=()):
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": role}
    return make_object(f"{RBAC}/{kind}Binding", name, roleRef=reference, subjects=list(subjects))
