"""A bare client of a Kubernetes API server, and objects to send it."""

import json
import time
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

import urllib3

RBAC, UNKNOWN_UID = "rbac.authorization.k8s.io/v1", "00000000-0000-4000-8000-000000000000"
JOBS, DEPLOYMENTS, KSERVICES = "batch/v1/jobs", "apps/v1/deployments", "serving.knative.dev/v1/services"
WEB, SIDE = {"name": "web", "image": "web:1"}, {"name": "side", "image": "side:1"}
KNATIVE = {"spec": {"template": {"spec": {"containers": [{"image": "x:1"}]}}}}


@dataclass
class Answer:
    """`answer["spec.containers.0.name"]` is a field of the body, or None."""

    status: int
    body: Any
    headers: Any = None

    def __getitem__(self, path):
        found = self.body
        for step in path.split("."):
            found = found[int(step)] if isinstance(found, list) else (found or {}).get(step)
        return found

    @property
    def version(self):
        return self["metadata.resourceVersion"]

    @property
    def names(self):
        names = (one["metadata"]["name"] for one in self["items"])
        return [name for name in names if name != "kube-root-ca.crt"]

    @property
    def causes(self):
        causes = self["details.causes"] or ()
        return {one["field"]: one["reason"].removeprefix("FieldValue") for one in causes}

    def says(self, status, text=""):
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
        return Answer(reply.status, json.loads(text) if text.startswith("{") else text, reply.headers)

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
        with closing(self._open("GET", resource, **{"watch": 1, "timeoutSeconds": 20, **query})) as reply:
            yield (Answer(reply.status, json.loads(line)) for line in reply)

    def until(self, resource, holds=lambda answer: answer.status == 200):
        """Ask until the answer is right: the controllers of a real server take their time."""
        end = time.monotonic() + 100
        while not holds(answer := self.get(resource)):
            assert time.monotonic() < end, answer
            time.sleep(0.05)
        return answer

    def gone(self, *resources):
        for resource in resources:
            self.until(resource, lambda answer: answer.status == 404)


def made(kind, name="a", metadata=None, **fields):
    """Return an object; `kind` has its apiVersion before it, unless that is `v1`."""
    version, _, kind = kind.rpartition("/")
    metadata = {"name": name, **(metadata or {})}
    return {"apiVersion": version or "v1", "kind": kind, "metadata": metadata, **fields}


def configmap(name="a", data=None, **metadata):
    return made("ConfigMap", name, metadata, **({"data": data} if data else {}))


def job(*containers, pod=None, **spec):
    """Return a Job whose pod never runs: it is suspended."""
    template = {"spec": {"restartPolicy": "Never", "containers": list(containers or [WEB]), **(pod or {})}}
    return made("batch/v1/Job", spec={"suspend": True, "template": template, **spec})


def deployment(*containers, labels=None, **pod):
    """Return a Deployment without replicas."""
    labels = labels or {"app": "a"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": list(containers), **pod}}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
    return made("apps/v1/Deployment", spec=spec)


def binding(role="a", kind="Role", name="a", subjects=()):
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": role}
    return made(f"{RBAC}/{kind}Binding", name, roleRef=reference, subjects=list(subjects))
