"""Tests the control plane, build Job, monitor and function with real pods.

Each test uses its own function, so order does not matter.
"""

import datetime
import os
import shutil
import urllib.request

import pytest

from tests.node.conftest import FUNCTIONS, REGISTRY
from tests.node.environment import DEPLOYER, Environment
from tests.support.registries import MODULE, go_sum
from tests.support.waiting import eventually

WITH_A_PACKAGE = {
    "python": {
        "parser.py": "from greeting import WORD\n\ndef handler(event):\n    return WORD\n",
        "requirements.txt": "greeting==1.0.0\n",
    },
    "go": {
        "parser.go": f'package parser\n\nimport "{MODULE}"\n\n'
        "func Handler(event any) (string, error) { return greeting.Word, nil }\n",
        "go.mod": f"module parser\n\ngo 1.24\n\nrequire {MODULE} v1.0.0\n",
        "go.sum": go_sum(),
    },
}
CODE = "def handler(event):\n    return {'greeting': 'hello, ' + event['name']}\n"
WORK = """
import time

def handler(event, context):
    tries = context.metadata.get("retryCount", 0)
    print("began", flush=True)
    time.sleep(event["wait"] if tries else 3600)
    return {"tries": tries, "revision": REVISION}
"""
RUN_SECONDS = float(os.environ.get("RUN_SECONDS", "1"))
"""How long a Job works after its node was drained."""
SERVING = "/apis/serving.knative.dev/v1/namespaces/{}/services"
TRIGGERS = "/apis/eventing.knative.dev/v1/namespaces/{}/triggers"


def test_event_deploys_working_function(environment: Environment) -> None:
    environment.put_code("greeter", parser_py=CODE)

    started = environment.send("build.start", "greeter")
    reported = eventually(lambda: environment.reported("build.complete", "greeter"), seconds=120)

    assert started["status"] == "started"
    assert reported.data["job_name"] == started["job_name"]
    assert reported.data["image_digest"] == digest_in_registry(started["image_uri"])
    assert reported.status == 200
    name = started["service_name"]
    function = environment.get(f"{SERVING}/{name}")["spec"]["template"]
    image = function["spec"]["containers"][0]["image"]
    assert image == f"{REGISTRY}/{FUNCTIONS}@{reported.data['image_digest']}"
    trigger = environment.get(f"{TRIGGERS}/{name}")["spec"]
    assert trigger["subscriber"]["uri"].endswith("/tp/greeter")
    with environment.running(name, function) as url:
        response = environment.post(url, "parser.start", "greeter", {"name": "cluster"})
    assert response["result"]["body"] == {"greeting": "hello, cluster"}
    assert environment.read("/functions/tp/greeter")["revision"] == 1


def test_function_has_its_dependencies(environment: Environment) -> None:
    possible = [language for language in WITH_A_PACKAGE if language != "go" or shutil.which("go")]
    started = {}
    for language in possible:
        environment.put_files(language, WITH_A_PACKAGE[language])
        started[language] = environment.send("build.start", language)["service_name"]

    responses = {}
    for language, name in started.items():
        eventually(lambda parser=language: environment.reported("build.complete", parser), seconds=180)
        function = environment.get(f"{SERVING}/{name}")["spec"]["template"]
        with environment.running(name, function) as url:
            responses[language] = environment.post(url, "parser.start", language, {})["result"]["body"]
    assert responses == dict.fromkeys(possible, "hello")


@pytest.mark.timeout(900 + RUN_SECONDS)
def test_job_survives_rollout_kill_and_drain(environment: Environment) -> None:
    def deploy(revision: int) -> None:
        code = WORK.replace("REVISION", str(revision))
        spec = {
            "source": {"type": "inline", "inline": {"code": code}},
            "runtime": {"language": "python"},
            "jobs": {"resources": {"cpu": "100m", "memory": "128Mi"}, "gpu": 1},
        }
        ids = {"metadata": {"namespace": "acme", "name": "worker"}}
        environment.command("command.function.deploy", "worker", {**ids, "spec": spec})
        eventually(lambda: environment.read("/functions/acme/worker")["revision"] == revision, seconds=120)

    deploy(1)
    data = {"third_party_id": "acme", "parser_id": "worker", "payload": {"wait": RUN_SECONDS}}
    with environment.node_with({"nvidia.com/gpu": "1"}) as node:
        run = environment.post(environment.relay.target, "job.start", "worker", data)["run_id"]
        eventually(lambda: "began" in environment.text(f"/runs/{run}/logs"))
        deploy(2)
        environment.kill_service()
        environment.drain(node, environment.pods("function", "worker"))

        record = eventually(
            lambda: (each := environment.read(f"/runs/{run}"))["state"] in ("succeeded", "failed") and each,
            seconds=RUN_SECONDS + 120,
        )
    assert (record["state"], record["attempts"]) == ("succeeded", 2)
    assert environment.read(f"/runs/{run}", token=DEPLOYER)["result"] == {"tries": 1, "revision": 1}
    response_types = eventually(
        lambda: [each.type for each in environment.relay.delivered if b'"tries"' in each.body]
    )
    assert [each.rpartition("lambda.")[2] for each in response_types] == ["response.success"]


def test_event_deletes_function(environment: Environment) -> None:
    environment.put_code("brief", parser_py=CODE)
    started = environment.send("build.start", "brief")
    eventually(lambda: environment.reported("build.complete", "brief"), seconds=120)

    response = environment.send("service.delete", "brief")

    assert response["status"] == "deleted"
    name = started["service_name"]
    assert not [path for path in (SERVING, TRIGGERS) if environment.exists(f"{path}/{name}")]
    eventually(lambda: not environment.pods("build", "brief"))


def test_monitor_reports_failed_build_with_log(environment: Environment) -> None:
    environment.put_code("broken", parser_py=CODE, requirements_txt="there-is-no-such-package-here==0\n")

    started = environment.send("build.start", "broken")
    reported = eventually(lambda: environment.reported("build.failed", "broken"), seconds=120)

    assert reported.status == 200
    assert reported.data["job_name"] == started["job_name"]
    assert "RUN python wrapper/install_packages.py" in reported.data["log_tail"]
    assert not environment.exists(f"{SERVING}/{started['service_name']}")
    eventually(lambda: not environment.pods("build", "broken"))


def test_queued_build_resumes_and_streams_log(
    environment: Environment,
) -> None:
    def start_build(name: str) -> dict:
        environment.put_code(name, parser_py=CODE)
        # A build that can reuse an earlier image bypasses the queue.
        return environment.send("build.start", name, force_rebuild=True)

    # The first builds start immediately, up to the limit.
    responses = (start_build(f"followed{number}") for number in range(20))
    started = next(response for response in responses if response["status"] == "queued")

    log = environment.log(started["build_id"])

    assert "ENTRYPOINT " in log
    assert "@sha256:" in log.partition("Pushed ")[2]
    job = environment.get(f"/apis/batch/v1/namespaces/{{}}/jobs/{started['job_name']}")
    conditions = {
        condition["type"]: (condition["status"], condition["reason"])
        for condition in job["status"]["conditions"]
    }
    assert conditions["Suspended"] == ("False", "JobResumed")
    assert environment.log(started["build_id"]) == log, "kept as it was"


def test_monitor_reports_quickly_within_memory_limit(environment: Environment) -> None:
    environment.put_code("watched", parser_py=CODE)
    environment.send("build.start", "watched")
    reported = eventually(lambda: environment.reported("build.complete", "watched"), seconds=120)

    def ended() -> dict:
        (pod,) = environment.pods("build", "watched")
        states = {item["name"]: item["state"] for item in pod["status"]["containerStatuses"]}
        return states if all("terminated" in state for state in states.values()) else {}

    states = eventually(ended)
    finished = datetime.datetime.fromisoformat(states["kaniko"]["terminated"]["finishedAt"])
    # The kubelet's times are whole seconds.
    assert reported.at - finished.timestamp() < 5
    assert states["cloudevents-sidecar"]["terminated"]["reason"] == "Completed"


def test_service_has_least_privilege(environment: Environment) -> None:
    """Checks the token, user and file system from inside its pod."""
    (pod,) = environment.pods("service")
    inside = environment.run_in(pod, PROBE)

    assert inside == {
        "user": [1000, 1000],
        "written": ["/tmp"],
        "configmaps/absent": 404,
        "secrets": 403,
        "secrets/knative-lambda-state": 403,
        "pods": 200,
        "pods/any": 403,
        "configmaps": 200,  # They have the subscriptions of stopped functions.
        "other namespaces' jobs": 403,
    }


PROBE = """
import json, os, pathlib, ssl, urllib.error, urllib.request
account = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
trust = ssl.create_default_context(cafile=account / "ca.crt")
root = "https://" + os.environ["KUBERNETES_SERVICE_HOST"]
def status(path):
    token = {"Authorization": "Bearer " + (account / "token").read_text()}
    try:
        request = urllib.request.Request(root + path, headers=token)
        return urllib.request.urlopen(request, context=trust).status
    except urllib.error.HTTPError as error:
        return error.code
def writable(folder):
    try:
        pathlib.Path(folder, "probe").write_text("")
    except OSError:
        return False
    pathlib.Path(folder, "probe").unlink()
    return True
home = "/api/v1/namespaces/" + (account / "namespace").read_text() + "/"
names = ("configmaps/absent", "secrets", "secrets/knative-lambda-state", "pods", "pods/any", "configmaps")
print(json.dumps({
    "user": [os.getuid(), os.getgid()],
    "written": [folder for folder in ("/", "/app", "/packages", "/tmp") if writable(folder)],
    **{name: status(home + name) for name in names},
    "other namespaces' jobs": status("/apis/batch/v1/namespaces/default/jobs/any"),
}))
"""


def test_environment_has_network_policies(environment: Environment) -> None:
    """test_connections_inside_a_cluster.py checks their effect, and tests/components their content."""
    policies = environment.get("/apis/networking.k8s.io/v1/namespaces/{}/networkpolicies")["items"]

    names = {policy["metadata"]["name"].removeprefix("knative-lambda-") for policy in policies}
    assert names >= {"default-deny", "dns", "functions", "builds", "service"}


def digest_in_registry(image: str) -> str:
    repository, _, tag = image.removeprefix(f"{REGISTRY}/").rpartition(":")
    accept = {"Accept": "application/vnd.oci.image.manifest.v1+json"}
    request = urllib.request.Request(f"http://{REGISTRY}/v2/{repository}/manifests/{tag}", headers=accept)
    with urllib.request.urlopen(request, timeout=10) as response:
        return response.headers["Docker-Content-Digest"]
