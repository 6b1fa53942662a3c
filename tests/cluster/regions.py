"""EKS clusters whose environments deploy functions, for the procedures of the manual.

The control plane is real. It runs as a process, with its pod's variables and service account, while its
Deployment has a pod. These parts are stand-ins, in addition to those of `stand_ins`:

- A build pushes an empty image to moto's ECR, and reports its result as the monitor does.
- A Knative Service becomes ready if its image is in the ECR of its region, and if its Secrets exist.
- One server accepts the requests for the Broker and for functions.
"""

import base64
import contextlib
import datetime
import json
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import urllib3

from automation.adapters.registry_client import ImageName
from components.manifests import kaniko
from components.manifests.build_monitor import MONITOR
from components.manifests.containers import plain_values
from components.manifests.rbac import SERVICE_ACCOUNT
from components.manifests.service import TOKENS_SECRET
from components.naming.event_paths import BUILD_RESULTS_PATH
from kn_common.ports import reserve_port
from monitor import credential
from monitor.events import build_message
from monitor.pod_status import Verdict
from monitor.settings import build_from
from tests.cluster.release_mirror import make_definition
from tests.cluster.server import Manifest, RequestRejected, Server, collection_of, path_of
from tests.components.eks_account import connect
from tests.components.pulumi_mocks import ROOT
from tests.support.tinyserver import Response, TinyServer

NAMESPACE = "knative-lambda-dev"
CORE = f"/api/v1/namespaces/{NAMESPACE}"
SERVICES = f"/apis/serving.knative.dev/v1/namespaces/{NAMESPACE}/services"
_POLLED_KINDS = (("serving.knative.dev/v1", "Revision"), ("sources.knative.dev/v1", "PingSource"))


class RegionalCluster:
    """Runs the pods of one cluster that a restore needs."""

    def __init__(self, server: Server, region: str, folder: Path, port: int, sink_url: str) -> None:
        self.server, self.port = server, port
        self.finishes_builds = True
        self._ecr, self._folder, self._sink_url = connect("ecr", region), folder, sink_url
        self._registry = self._ecr.get_authorization_token()["authorizationData"][0]["proxyEndpoint"]
        self._process: subprocess.Popen | None = None
        self._is_ready = False
        self._reported: set[str] = set()

    def list_images(self) -> dict[str, str]:
        """Return the image of each function that can start, by the name of its Knative Service."""
        return {
            service["metadata"]["name"]: service["spec"]["template"]["spec"]["containers"][0]["image"]
            for service in self.server.call(SERVICES)["items"]
            if not self._find_problem(service)
        }

    def reconcile(self) -> None:
        for step in (self._run_control_plane, self._finish_builds, self._start_revisions):
            # A kind does not exist yet, an object has changed meanwhile, or the control plane is starting.
            with contextlib.suppress(RequestRejected, urllib3.exceptions.HTTPError):
                step()

    def stop_control_plane(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()
            self._process = None

    def _list_pods(self, component: str) -> list[Manifest]:
        return self.server.call(f"{CORE}/pods?labelSelector=app.kubernetes.io/component={component}")["items"]

    def _run_control_plane(self) -> None:
        if not (pods := self._list_pods("service")):
            self.stop_control_plane()
        elif self._process is None:
            env = self._read_variables(pods[0]["spec"]["containers"][0])
            with (self._folder / "control-plane.log").open("a") as log:
                command = [sys.executable, "-m", "service"]
                self._process = subprocess.Popen(command, cwd=ROOT, env=env, stdout=log, stderr=log)
            self._is_ready = False
        elif not self._is_ready:  # The first probe starts the periodic tasks.
            url = f"http://127.0.0.1:{self.port}/ready"
            self._is_ready = urllib3.request("GET", url, retries=False).status == 200

    def _read_variables(self, container: Manifest) -> dict[str, str]:
        """Return the container's variables, with this machine's files and addresses."""
        kubeconfig, tokens = self._folder / "kubeconfig", self._folder / "tokens"
        account = {"token": self.server.token(NAMESPACE, SERVICE_ACCOUNT)}
        kubeconfig.write_text(json.dumps(self.server.config_for(account)))
        (encoded,) = self.server.call(f"{CORE}/secrets/{TOKENS_SECRET}")["data"].values()
        tokens.write_bytes(base64.b64decode(encoded))
        declared = {
            name: self._sink_url if ".svc" in value and value.startswith("http") else value
            for name, value in plain_values(container).items()
            if not name.startswith("TLS_") and not name.endswith("_PORT") and name != "CLOSED_URL"
        }
        return {
            **{name: value for name, value in os.environ.items() if name.startswith("AWS_")},
            **declared,
            "API_TOKENS_FILE": str(tokens),
            "BROKER_URL": self._sink_url,
            "FUNCTION_URL": self._sink_url + "/{namespace}/{name}",
            "HOME": str(self._folder),
            "HOST": "127.0.0.1",
            "KUBECONFIG": str(kubeconfig),
            "LOG_LEVEL": "warn",
            "NAMESPACE": NAMESPACE,
            "PORT": str(self.port),
        }

    def _finish_builds(self) -> None:
        for pod in self._list_pods("build") if self.finishes_builds else ():
            if pod["metadata"]["uid"] not in self._reported and self._finish_build(pod):
                self._reported.add(pod["metadata"]["uid"])

    def _finish_build(self, pod: Manifest) -> bool:
        """Push the image, and return whether the control plane has accepted the result."""
        metadata, now = pod["metadata"], datetime.datetime.now(datetime.UTC)
        (monitor,) = (container for container in pod["spec"]["containers"] if container["name"] == MONITOR)
        build = build_from(plain_values(monitor))
        image = ImageName.parse(build.image_uri)
        manifest = {
            "schemaVersion": 2,
            "mediaType": "application/vnd.docker.distribution.manifest.v2+json",
            "layers": [{"digest": metadata["uid"], "size": 1}],
        }
        with contextlib.suppress(self._ecr.exceptions.ImageAlreadyExistsException):
            self._ecr.put_image(
                repositoryName=image.repository, imageTag=image.tag, imageManifest=json.dumps(manifest)
            )
        token_file, hash_file = self._folder / "credential", self._folder / "hash"
        credential.generate(token_file, hash_file)
        ended = {"terminated": {"exitCode": 0, "message": hash_file.read_text()}}
        status = {"initContainerStatuses": [{"name": kaniko.FETCHER, "state": ended}]}
        self.server.merge(f"{CORE}/pods/{metadata['name']}/status", {"status": status})
        verdict = Verdict(diagnosis=None, image_digest=None, exit_code=0, started_at=now, completed_at=now)
        result = build_message(build, verdict, pod_uid=metadata["uid"])
        headers = result.headers | credential.create_headers(token_file, metadata["name"])
        url = f"http://127.0.0.1:{self.port}{BUILD_RESULTS_PATH}"
        return urllib3.request("POST", url, body=result.body, headers=headers, retries=False).status < 300

    def _start_revisions(self) -> None:
        for service in self.server.call(SERVICES)["items"]:
            revision = "{name}-{generation:05}".format(**service["metadata"])
            problem = self._find_problem(service)
            conditions = [
                {"type": name, "status": "Unknown" if problem else "True", "message": problem}
                for name in ("ConfigurationsReady", "RoutesReady", "Ready")
            ]
            status = {
                "observedGeneration": service["metadata"]["generation"],
                "latestCreatedRevisionName": revision,
                "conditions": conditions,
                **({} if problem else {"latestReadyRevisionName": revision}),
            }
            if not status.items() <= service.get("status", {}).items():
                self.server.merge(f"{path_of(service)}/status", {"status": status})

    def _find_problem(self, service: Manifest) -> str:
        (container,) = service["spec"]["template"]["spec"]["containers"]
        if not self._registry.endswith(ImageName.parse(container["image"]).host):
            return f"Unable to fetch image {container['image']}: i/o timeout"
        references = (variable.get("valueFrom", {}).get("secretKeyRef") for variable in container["env"])
        names = {reference["name"] for reference in references if reference}
        missing = (name for name in names if not self.server.exists(f"{CORE}/secrets/{name}"))
        return next((f"the Secret {name} is missing" for name in missing), "")


@contextlib.contextmanager
def run_pods(server: Server, region: str, folder: Path) -> Iterator[RegionalCluster]:
    """Reconcile in a thread until the context ends. The control plane's log is then printed."""
    for definition in (make_definition(*kind) for kind in _POLLED_KINDS):
        server.call(collection_of(definition), definition)
    with TinyServer() as sink, reserve_port() as port:
        sink.handler = lambda request: Response(202)
        cluster, stopped = RegionalCluster(server, region, folder, port, sink.url), threading.Event()

        def reconcile() -> None:
            while not stopped.wait(0.5):
                cluster.reconcile()

        thread = threading.Thread(target=reconcile, name="pods")
        thread.start()
        try:
            yield cluster
        finally:
            stopped.set()
            thread.join()
            cluster.stop_control_plane()
            for log in folder.glob("*.log"):
                sys.stdout.write(log.read_text())
