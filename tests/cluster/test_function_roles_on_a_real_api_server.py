"""The admission policies, with what Amazon's real webhook injects into the platform's pods."""

from dataclasses import replace

import pytest

from components.manifests import function, iam, job_run, replay_test, schedule
from engine import Engine, FileBackend
from tests.cluster import pods
from tests.cluster.conftest import guards
from tests.cluster.eks_webhook import ASSOCIATED_ACCOUNT, run_webhook
from tests.cluster.server import RequestRejected, path_of, rejection_message
from tests.components.examples import ROLE
from tests.support.on_the_path import needs
from tests.support.waiting import eventually

pytestmark = needs("go")

MONITOR = "registry.test/monitor:1"
HAS_TOKEN = "volumes with a service account token: "


def render_pod(kind, args, **fields):
    """Return the pod that Knative or the Job controller would create, with other `fields` in its spec."""
    shared = {"name": "pod", "monitor_image": MONITOR}
    limits = {"number": 1, "last": 1, "timeout_seconds": 60, "cpu": "1", "memory": "1Gi"}
    scheduled = replace(
        args, trigger=False, schedules=(("daily", "0 7 * * *", "", "null"),), schedule_image=MONITOR
    )
    (cron_job,) = schedule.schedule_objects(scheduled).values()
    template = {
        "instance": function.knative_service(args),
        "job": job_run.job(
            job_run.RunArgs(run_id="r", function=args, event="{}", asked_at="", **limits, **shared)
        ),
        "replay-test": replay_test.job(replay_test.ReplayTestArgs(old=args, new=args, **shared)),
        "schedule": cron_job["spec"]["jobTemplate"],
    }[kind]["spec"]["template"]
    pod = pods.pod(args.namespace, kind, {}, template["spec"])
    pod["metadata"] |= template["metadata"]
    if kind == "instance":
        del pod["spec"]["containerConcurrency"], pod["spec"]["timeoutSeconds"]
        pod["spec"]["containers"].append(pods.queue_proxy())
    return pods.changed(pod, lambda spec: spec.update(fields))


def list_injected_roles(server, pod):
    spec = server.would_create(pod)["spec"]
    return {
        container["name"]: variable["value"]
        for container in (*spec.get("initContainers", ()), *spec["containers"])
        for variable in container.get("env", ())
        if variable["name"] == "AWS_ROLE_ARN"
    }


@pytest.fixture(scope="module")
def granted(server, shared_providers, tmp_path_factory):
    """A function with a role, in a namespace that allows roles."""
    folder = tmp_path_factory.mktemp("roles")
    engine = Engine(FileBackend(str(folder)), {"kubernetes": shared_providers})
    with (
        guards(engine, server.kubeconfig, server, function_roles=True) as namespace,
        run_webhook(server, namespace, folder),
    ):
        args = replace(pods.function_args(namespace), role_arn=ROLE)
        server.apply(function.service_account(args), "tests")
        eventually(lambda: list_injected_roles(server, render_pod("instance", args)))
        yield args


@pytest.mark.parametrize("kind", ["instance", "job"])
def test_only_the_container_of_the_function_gets_the_role(server, granted, kind):
    assert list_injected_roles(server, render_pod(kind, granted)) == {"function": ROLE}


@pytest.mark.parametrize("kind", ["replay-test", "schedule"])
def test_other_pods_get_no_credentials(server, granted, kind):
    assert list_injected_roles(server, render_pod(kind, granted)) == {}
    with_account = render_pod(kind, granted, serviceAccountName=granted.function_name)
    assert f"{HAS_TOKEN}aws-iam-token" in rejection_message(server, with_account)


def test_api_server_does_not_accept_the_injected_token(server, granted):
    volumes = server.would_create(render_pod("instance", granted))["spec"]["volumes"]
    (source,) = (source for volume in volumes for source in volume.get("projected", {}).get("sources", ()))
    request = {"spec": {"audiences": [source["serviceAccountToken"]["audience"]]}}
    token = server.call(f"{path_of(function.service_account(granted))}/token", request)["status"]["token"]
    with pytest.raises(RequestRejected, match="Unauthorized"):
        server.call("/api", token=token)


def add_tokens(pod, *audiences):
    sources = [
        {"serviceAccountToken": {"path": str(index), "audience": name}}
        for index, name in enumerate(audiences)
    ]
    return pods.changed(
        pod, lambda spec: spec["volumes"].append({"name": "extra", "projected": {"sources": sources}})
    )


@pytest.mark.parametrize("audience", ["", "https://kubernetes.default.svc"])
def test_token_for_the_api_server_is_still_rejected(server, granted, audience):
    pod = add_tokens(render_pod("instance", granted), iam.AUDIENCE, audience)
    assert f"{HAS_TOKEN}extra;" in rejection_message(server, pod)


def test_stack_without_the_key_rejects_tokens_for_aws(server, guarded):
    pod = add_tokens(render_pod("instance", pods.function_args(guarded)), iam.AUDIENCE)
    assert f"{HAS_TOKEN}extra;" in rejection_message(server, pod)


def test_pod_identity_is_admitted_for_builds_but_not_for_functions(server, granted):
    build = pods.build_objects(granted.namespace)[1]
    eventually(lambda: "http://169.254.170.23/" in str(server.would_create(build)))
    associated = render_pod("instance", granted, serviceAccountName=ASSOCIATED_ACCOUNT)
    assert f"{HAS_TOKEN}eks-pod-identity-token" in rejection_message(server, associated)
