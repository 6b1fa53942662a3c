"""The API server accepts placed pods, and lets the control plane change only functions' Secrets and pods."""

import contextlib
import json

import pytest
import yaml

from automation.adapters.kubernetes.secret_storage import KubernetesSecretStorage
from automation.events.model import FunctionId
from automation.functions.program import build_args, function_args
from automation.functions.state import FunctionState
from components.manifests import function, job_run, kaniko, replay_test
from components.manifests.placement import KNATIVE_FLAGS
from components.settings.tenant_placement import Workload
from components.settings.tenants import TenantSettings
from kn_common.kubernetes_client.kubeconfig import Source, connect
from kn_common.kubernetes_client.rest import ApiError, Client
from tests.automation import factories
from tests.automation.environments import settings
from tests.cluster.pods import changed, function_objects
from tests.support.waiting import eventually

PLACEMENT = {
    "runtimeClassName": "gvisor",
    "nodeSelector": {"example.com/pool": "tenants", "dedicated": ""},
    "tolerations": [
        {"operator": "Exists"},
        {"key": "example.com/tenants", "value": "yes", "effect": "NoExecute", "tolerationSeconds": 0},
    ],
}


def test_placed_objects_are_valid(server, guarded):
    tenants = TenantSettings(placement=json.dumps({"*": PLACEMENT}))
    config, state = (
        settings(namespace=guarded, tenants=tenants),
        FunctionState(function=FunctionId("tp", "p")),
    )
    args = function_args(state, factories.running().deployment, config)
    shared = {"name": "placed", "monitor_image": "registry.test/monitor:1"}
    shared["placement"] = tenants.placement_of("tp", Workload.JOBS)
    limits = {"number": 1, "last": 1, "timeout_seconds": 60, "cpu": "1", "memory": "1Gi"}
    for manifest in (
        function.knative_service(args),
        kaniko.job(build_args(state, factories.build(), config)),
        replay_test.job(replay_test.ReplayTestArgs(old=args, new=args, **shared)),
        job_run.job(job_run.RunArgs(run_id="r", function=args, event="{}", asked_at="", **limits, **shared)),
    ):
        pod = server.would_create(manifest)["spec"]["template"]["spec"]
        assert {name: pod[name] for name in KNATIVE_FLAGS} == PLACEMENT


def test_control_plane_deletes_only_its_own_empty_secrets(server, guarded, tmp_path):
    kubeconfig = tmp_path / "kubeconfig"
    token = server.token(guarded, "knative-lambda-builder")
    kubeconfig.write_text(yaml.safe_dump(server.config_for({"token": token})))
    secrets = f"/api/v1/namespaces/{guarded}/secrets"
    for name in ("platform", "function-tp-operators"):
        server.call(secrets, {"metadata": {"name": name}, "stringData": {"KEY": "value"}})

    with contextlib.closing(Client(lambda: connect(Source(kubeconfig=str(kubeconfig))))) as client:

        def is_protected():
            with contextlib.suppress(ApiError):
                return not client.delete(f"{secrets}/platform", {"dryRun": ["All"]})
            return True

        eventually(is_protected)
        with pytest.raises(ApiError, match="may only write Secrets whose names start with function-"):
            client.delete(f"{secrets}/platform", {})

    config = settings(namespace=guarded, kubeconfig=str(kubeconfig))
    with contextlib.closing(KubernetesSecretStorage(config)) as storage:
        storage.update("function-tp-p", lambda data: {"previous.plan-1.KEY": b"value"}, dry_run=False)
        for name in ("function-tp-p", "function-tp-operators"):
            storage.update(name, lambda data: {}, dry_run=False)
        issued = {"networking.internal.knative.dev/certificate-uid": "1"}
        for name, labels in (("issued.test", issued), ("uploaded.test", {})):
            certificate = {"type": "kubernetes.io/tls", "stringData": {"tls.crt": "", "tls.key": ""}}
            server.call(secrets, {"metadata": {"name": name, "labels": labels}, **certificate})
            storage.delete_certificate(name)
    assert [server.exists(f"{secrets}/{name}.test") for name in ("issued", "uploaded")] == [False, True]
    assert [server.exists(f"{secrets}/function-tp-{name}") for name in ("p", "operators")] == [False, True]


def test_control_plane_only_restarts_and_deletes_the_pods_of_functions(server, guarded):
    kubeconfig = json.dumps(server.config_for({"token": server.token(guarded, "knative-lambda-builder")}))
    pods = f"/api/v1/namespaces/{guarded}/pods"
    pod = changed(function_objects(guarded)[1], lambda spec: spec.update(serviceAccountName="default"))
    for name, labels in (("instance", pod["metadata"]["labels"]), ("platform", {})):
        server.call(pods, pod | {"metadata": {"name": name, "labels": labels}})
    image = pod["spec"]["containers"][0]["image"]
    restart, other_digest, other_tag = (
        {"spec": {"containers": [{"name": "function", "image": reference}]}}
        for reference in (image.replace("@", ":restart-1@"), image[:-1] + "b", image.partition("@")[0])
    )

    with contextlib.closing(Client(lambda: connect(Source(kubeconfig=kubeconfig)))) as client:

        def is_allowed(name, change=None):
            try:
                if change:
                    return bool(client.patch(f"{pods}/{name}", change, "strategic", dryRun="All"))
                return bool(client.delete(f"{pods}/{name}", {"dryRun": ["All"]}))
            except ApiError as error:
                if "may only delete a function's pod" not in str(error):
                    raise
                return False

        eventually(lambda: not is_allowed("platform"))
        assert not is_allowed("platform", restart)
        changes = None, restart, other_digest, other_tag, {"metadata": {"labels": {"parser-id": "other"}}}
        assert [is_allowed("instance", change) for change in changes] == [True, True, False, False, False]
    for name in ("instance", "platform"):
        server.delete(f"{pods}/{name}")
