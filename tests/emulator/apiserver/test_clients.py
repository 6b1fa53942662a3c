"""Real clients against the local server, over HTTPS: kubectl, and the `kubernetes` package from PyPI.

What kubectl has left there is mostly read without it, as each call takes a tenth of a second.
"""

import json
import os
import re
import shlex
import subprocess
from dataclasses import replace

import pytest

from emulator.apiserver.protobuf import MAGIC
from tests.emulator.apiserver.client import JOBS, KNATIVE, KSERVICES, RBAC, WEB, configmap, job, made
from tests.on_the_path import needs

KSERVICE, POD = made("serving.knative.dev/v1/Service", **KNATIVE), made("Pod", spec={"containers": [WEB]})


@pytest.fixture
def kubectl(kubeconfig, local_api, tmp_path_factory):
    """Run kubectl; return its output with single spaces, after `failed: ` if it did."""

    def run(line, stdin=None):
        command = [
            "kubectl",
            f"--kubeconfig={kubeconfig}",
            f"--namespace={local_api.namespace}",
            *shlex.split(line),
        ]
        env = {"HOME": str(tmp_path_factory.getbasetemp()), "PATH": os.environ["PATH"]}
        done = subprocess.run(command, input=json.dumps(stdin), capture_output=True, text=True, env=env)
        return re.sub(" +", " ", f"failed: {done.stderr}" if done.returncode else done.stdout).strip()

    return run


@needs("kubectl")
def test_kubectl_applies_compares_patches_and_deletes(kubectl, local_api):
    one, two = configmap("a", {"k": "1"}), configmap("a", {"k": "2"})
    for line, stdin, told in [
        ("apply -f -", one | {"nosuch": 1}, 'failed: .*unknown field "nosuch"'),
        ("apply -f -", one, "configmap/a created"),
        ("apply -f -", one, "configmap/a unchanged"),
        ("diff -f -", one, "$"),
        ("diff -f -", two, "failed:$"),
        ("apply -f -", two, "configmap/a configured"),
        ("apply --server-side --field-manager=two -f -", one, 'failed: .*conflict with "kubectl.*: .data.k'),
        (
            "apply --server-side --field-manager=two --force-conflicts -f -",
            one,
            "configmap/a serverside-applied",
        ),
        ("label cm a tier=web", None, "configmap/a labeled"),
        ("annotate cm a note=x", None, "configmap/a annotated"),
        ("""patch cm a -p '{"data":{"y":"2"}}'""", None, "configmap/a patched"),
        (
            """patch cm a --type=json -p '[{"op":"add","path":"/data/z","value":"3"}]'""",
            None,
            "configmap/a patched",
        ),
        ("get cm -l tier=web -o jsonpath={..note}{..data}", None, 'x{"k":"1","y":"2","z":"3"}'),
        ("delete cm a", None, 'configmap "a" deleted'),
        ("get cm a", None, "failed: .*NotFound"),
    ]:
        assert re.match(told, said := kubectl(line, stdin)), (line, said)


@needs("kubectl")
def test_kubectl_shows_explains_and_waits(kubectl, local_api):
    about = {
        "kind": "Job",
        "name": "a",
        "namespace": local_api.namespace,
        "uid": local_api.post(JOBS, job())["metadata.uid"],
    }
    local_api.post(
        "events", made("Event", involvedObject=about, reason="Tested", message="seen", type="Normal")
    )
    local_api.post("pods", POD)
    local_api.post(KSERVICES, KSERVICE)
    ready = {"url": "http://fn", "conditions": [{"type": "Ready", "status": "True"}]}
    local_api.patch(f"{KSERVICES}/a/status", {"status": ready})
    for line, told in [
        ("get pods,events", "NAME READY STATUS RESTARTS AGE\npod/a 0/1 Pending 0 .*Normal Tested job/a seen"),
        (
            "get all",
            "NAME STATUS COMPLETIONS DURATION AGE\njob.batch/a Running 0/1.*service.serving.knative.dev/a",
        ),
        ("get ksvc", "NAME URL LATESTCREATED LATESTREADY READY REASON\na http://fn True"),
        ("describe job a", "Image: web:1.*Tested.*seen"),
        ("wait --for=condition=Ready ksvc/a", "condition met"),
        ("explain job.spec.template.spec.containers", "env\t"),
        ("explain ksvc.spec.template.spec.containerConcurrency", "<integer>"),
        ("exec a -- true", "^failed: .*pods/exec is not offered by the local platform"),
        ("get nosuch", """^failed: .*the server doesn't have a resource type "nosuch"$"""),
        ("auth can-i create pods", "^yes$"),
        ("get pods --as=somebody", "^failed: .*has no --as"),
    ]:
        assert re.search(told, said := kubectl(line), re.DOTALL), (line, said)
    local_api.patch(f"{JOBS}/a/status", {"status": {"conditions": [{"type": "Complete", "status": "True"}]}})
    assert (kubectl("delete job a")[:21], kubectl("wait --for=delete job/a")) == ('job.batch "a" deleted', "")


@needs("kubectl")
def test_kubectl_creates_small_kinds_by_protobuf_and_is_told_a_way_for_others(kubectl, local_api):
    rule = {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list"]}
    for line, resource, path, value in [
        ("serviceaccount a", "serviceaccounts/a", "kind", "ServiceAccount"),
        ("secret generic a --from-literal=a=b", "secrets/a", "data", {"a": "Yg=="}),
        ("configmap a --from-literal=a=", "configmaps/a", "data", {"a": ""}),
        ("role a --verb=get,list --resource=pods", f"{RBAC}/roles/a", "rules", [rule]),
        (
            "rolebinding a --role=a --serviceaccount=x:a",
            f"{RBAC}/rolebindings/a",
            "subjects.0.namespace",
            "x",
        ),
        ("namespace by-kubectl", "/api/v1/namespaces/by-kubectl", "status.phase", "Active"),
    ]:
        assert (kubectl(f"create {line}")[-7:], local_api.get(resource)[path]) == ("created", value)
    assert kubectl("delete namespace by-kubectl") == 'namespace "by-kubectl" deleted'
    assert replace(local_api, token=kubectl("create token a --duration=1h")).get("secrets/a").status == 403
    assert "--dry-run=client -o yaml | kubectl apply -f -" in kubectl("create job a --image=web:1")
    written = json.loads(kubectl("create job a --image=web:1 --dry-run=client -o json"))
    assert kubectl("apply -f -", written) == "job.batch/a created"


def test_protobuf_leaves_out_fields_that_were_never_set_and_is_read_whole_or_refused(local_api):
    def field(number, value):
        return bytes([number << 3 | 2, len(value)]) + value

    def body(content, kind=b"Secret"):
        return MAGIC + field(1, field(1, b"v1") + field(2, kind)) + field(2, content)

    metadata = field(1, field(1, b"s") + field(2, b"") + field(5, b""))
    whole = body(metadata + field(2, field(1, b"a") + field(2, b"\xff")) + field(3, b""))
    wrong = [
        b"{}",
        MAGIC,
        whole[:-1],
        body(b"\x08\x01"),
        body(b"", b"Pod"),
        body(field(1, field(14, b"finalizer"))),
    ]
    *refused, secret = (
        local_api.post("secrets", one, media="vnd.kubernetes.protobuf") for one in [*wrong, whole]
    )
    assert [one.status for one in refused] == [400, 400, 400, 400, 415, 415]
    assert secret["data"] == {"a": "/w=="}
    assert secret["type"] == "Opaque"
    assert secret["metadata.generateName"] is None


def test_the_python_client_gets_typed_objects_events_and_logs(kubeconfig, local_api, running, monkeypatch):
    async def logs(*asked):
        yield b"hello\n"

    kubernetes, namespace = pytest.importorskip("kubernetes"), local_api.namespace
    monkeypatch.setattr(running.server, "logs", logs)
    with kubernetes.config.new_client_from_config(str(kubeconfig)) as connected:
        core, batch = kubernetes.client.CoreV1Api(connected), kubernetes.client.BatchV1Api(connected)
        start = core.list_namespaced_pod(namespace).metadata.resource_version
        assert core.create_namespaced_pod(namespace, POD).metadata.creation_timestamp.tzinfo
        assert (
            core.patch_namespaced_pod_status("a", namespace, {"status": {"phase": "Running"}}).status.phase
            == "Running"
        )
        assert core.read_namespaced_pod_log("a", namespace) == "hello\n"
        core.create_namespaced_config_map(namespace, configmap())
        core.delete_namespaced_config_map("a", namespace)
        with pytest.raises(kubernetes.client.ApiException, match=r"(?s)\(404\).*not found"):
            core.read_namespaced_config_map("a", namespace)
        events = kubernetes.watch.Watch().stream(
            core.list_namespaced_pod, namespace, resource_version=start, timeout_seconds=1
        )
        assert [(one["type"], one["object"].metadata.name) for one in events] == [
            ("ADDED", "a"),
            ("MODIFIED", "a"),
        ]
        assert batch.create_namespaced_job(namespace, job()).spec.backoff_limit == 6
        assert batch.read_namespaced_job_status("a", namespace).status.succeeded is None

        dynamic = kubernetes.dynamic.DynamicClient(
            connected, cache_file=str(kubeconfig.with_name("discovery"))
        )
        services = dynamic.resources.get(api_version="serving.knative.dev/v1", kind="Service")
        services.server_side_apply(body=KSERVICE, namespace=namespace, field_manager="one")
        found = services.get(name="a", namespace=namespace)
        assert found.spec.traffic[0].latestRevision is True
        assert found.metadata.managedFields[0].manager == "one"
        connected.rest_client.pool_manager.clear()
