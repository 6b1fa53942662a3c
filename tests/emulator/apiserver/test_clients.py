"""Tests kubectl against the local API server over HTTPS.

Results are mostly read without kubectl, because each call takes a tenth of a second.
"""

import json
import os
import re
import shlex
import subprocess
from dataclasses import replace

import pytest

from local.emulator.apiserver.protobuf import MAGIC
from tests.emulator.apiserver.client import (
    JOBS,
    KNATIVE,
    KSERVICES,
    RBAC,
    SIDE,
    WEB,
    deployment,
    job,
    make_object,
)
from tests.support.on_the_path import needs

PROTOBUF = "vnd.kubernetes.protobuf"
KSERVICE, POD = (
    make_object("serving.knative.dev/v1/Service", **KNATIVE),
    make_object("Pod", spec={"containers": [WEB]}),
)


@pytest.fixture
def kubectl(kubeconfig, local_api, tmp_path_factory):
    """Run kubectl; return its output with single spaces, after `failed: ` if it did."""

    def run(line, stdin=None):
        command = ["kubectl", f"--kubeconfig={kubeconfig}", "-n", local_api.namespace, *shlex.split(line)]
        env = {"HOME": str(tmp_path_factory.getbasetemp()), "PATH": os.environ["PATH"]}
        done = subprocess.run(command, input=json.dumps(stdin), capture_output=True, text=True, env=env)
        return re.sub(" +", " ", f"failed: {done.stderr}" if done.returncode else done.stdout).strip()

    return run


@needs("kubectl")
def test_kubectl_applies_compares_and_deletes(kubectl, local_api):
    new, kept = ({"name": name, "image": f"{name}:1"} for name in ("new", "kept"))
    one, two = deployment(WEB, kept, SIDE), deployment(new, WEB | {"image": "web:2"}, kept)
    for line, stdin, pattern in [
        ("apply -f -", one | {"nosuch": 1}, 'failed: .*unknown field "nosuch"'),
        ("apply -f -", one, "deployment.apps/a created"),
        ("diff -f -", one, "$"),
        ("apply -f - -o jsonpath={.spec..image}", two, "new:1 web:2 kept:1$"),
        ("apply --server-side --field-manager=two -f -", one, 'failed: .*conflict with "kubectl.*image'),
        ("delete deploy a", None, 'deployment.apps "a" deleted'),
    ]:
        assert re.match(pattern, output := kubectl(line, stdin)), (line, output)


@pytest.mark.long
@needs("kubectl")
def test_kubectl_shows_explains_and_waits(kubectl, local_api):
    uid = local_api.post(JOBS, job())["metadata.uid"]
    about = {"kind": "Job", "name": "a", "namespace": local_api.namespace, "uid": uid}
    local_api.post("events", make_object("Event", involvedObject=about, reason="Tested", message="seen"))
    local_api.post("pods", POD)
    local_api.post(KSERVICES, KSERVICE)
    ready = {"url": "http://fn", "conditions": [{"type": "Ready", "status": "True"}]}
    local_api.patch(f"{KSERVICES}/a/status", {"status": ready})
    pods = "NAME READY STATUS RESTARTS AGE\npod/a 0/1 Pending 0 [0-9]+s"
    services = "NAME URL LATESTCREATED LATESTREADY READY REASON\nservice.serving.knative.dev/a http://fn True"
    for line, pattern in [
        ("get pods,events,ksvc", f"{pods}.* Tested job/a seen.*{services}"),
        ("get all -o wide", "DURATION AGE CONTAINERS IMAGES\njob.batch/a Running 0/1 .*s web web:1"),
        ("describe job a", "Image: web:1.*Tested.*seen"),
        ("wait --for=condition=Ready ksvc/a", "condition met"),
        ("explain job.spec.template.spec.containers", "env\t"),
        ("explain ksvc.spec.template.spec.containerConcurrency", "<integer>"),
        ("exec a -- true", "^failed: .*the local platform does not support pods/exec"),
        ("auth can-i create pods", "^yes$"),
        ("get pods --as=somebody", "^failed: .*does not support impersonation"),
    ]:
        assert re.search(pattern, output := kubectl(line), re.DOTALL), (line, output)


@pytest.mark.long
@needs("kubectl")
def test_kubectl_describes_terminating_pod_and_replica_set(kubectl, local_api):
    local_api.post("pods", POD | {"metadata": {"name": "a", "finalizers": ["example.com/hold"]}})
    local_api.delete("pods/a")
    spec = deployment(WEB)["spec"] | {"replicas": None}
    local_api.post("apps/v1/replicasets", make_object("apps/v1/ReplicaSet", spec=spec))
    output = kubectl("describe pod/a rs/a")
    local_api.patch("pods/a", {"metadata": {"finalizers": None}})
    assert re.search("Status: Terminating.*0 current / 1 desired", output, re.DOTALL), output


@pytest.mark.long
@needs("kubectl")
def test_kubectl_create_uses_protobuf_or_gets_hint(kubectl, local_api):
    rule = {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list"]}
    for line, resource, path, value in [
        ("serviceaccount a", "serviceaccounts/a", "kind", "ServiceAccount"),
        ("secret generic a --from-literal=a=b", "secrets/a", "data", {"a": "Yg=="}),
        ("configmap a --from-literal=a=", "configmaps/a", "data", {"a": ""}),
        ("role a --verb=get,list --resource=pods", f"{RBAC}/roles/a", "rules", [rule]),
        ("rolebinding a --role=a --user=me", f"{RBAC}/rolebindings/a", "subjects.0.name", "me"),
        ("namespace by-kubectl", "/api/v1/namespaces/by-kubectl", "status.phase", "Active"),
    ]:
        assert (kubectl(f"create {line}")[-7:], local_api.get(resource)[path]) == ("created", value)
    assert replace(local_api, token=kubectl("create token a --duration=1h")).get("secrets/a").status == 403
    assert "--dry-run=client -o yaml | kubectl apply -f -" in kubectl("create job a --image=web:1")
    written = json.loads(kubectl("create job a --image=web:1 --dry-run=client -o json"))
    assert kubectl("apply -f -", written) == "job.batch/a created"


def test_protobuf_omits_unset_fields_and_rejects_malformed(local_api):
    def field(number, value):
        return bytes([number << 3 | 2, len(value)]) + value

    def body(content, kind=b"Secret"):
        return MAGIC + field(1, field(1, b"v1") + field(2, kind)) + field(2, content)

    metadata = field(1, field(1, b"s") + field(2, b"") + field(5, b""))
    valid = body(metadata + field(2, field(1, b"a") + field(2, b"\xff")) + field(3, b""))
    invalid = [
        b"{}",
        MAGIC,
        valid[:-1],
        body(b"\x08\x01"),
        body(b"", b"Pod"),
        body(field(1, field(14, b"x"))),
    ]
    *rejected, secret = (local_api.post("secrets", payload, media=PROTOBUF) for payload in [*invalid, valid])
    assert [response.status for response in rejected] == [400, 400, 400, 400, 415, 415]
    assert (secret["data"], secret["type"]) == ({"a": "/w=="}, "Opaque")
    assert secret["metadata.generateName"] is None
