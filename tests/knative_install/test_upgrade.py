"""An environment is upgraded from the previous release and back, as the changelog and the guide say."""

import subprocess
import sys

import pytest

from components.constants.version import PREVIOUS_VERSION, VERSION
from tests.infrastructure.layout import Layout
from tests.knative.installer import Installer
from tests.knative_install import mirrors
from tests.knative_install.block_stream import STREAM_KEYS, BlockStream
from tests.knative_install.conftest import DURABLE_SDK, MIRROR
from tests.knative_install.fleet import CALLBACK_KEYS, Fleet
from tests.knative_install.test_defaults import NAMESPACE, NEEDS_TRIGGERS, SECONDS, WORKFLOW, list_items
from tests.knative_install.workstation import Workstation
from tests.node.public_packages import download_wheels
from tests.support.releases import PREVIOUS, extract_release
from tests.support.waiting import eventually

pytestmark = pytest.mark.knative

GREETER = "import os\n\ndef handler(event):\n    return [os.environ['VERSION']]\n"
STORED = (
    "/api/v1/persistentvolumeclaims",
    "/apis/rabbitmq.com/v1beta1/rabbitmqclusters",
    "/apis/rabbitmq.com/v1beta1/queues",
)
PRINT_IMAGES = """
from components.manifests.stores import IMAGES
from components.operator_releases import NEW_RABBITMQ_IMAGE
from components.settings.builds import EXECUTOR_IMAGE

print(NEW_RABBITMQ_IMAGE, EXECUTOR_IMAGE, *IMAGES.values())
"""


@pytest.fixture(
    scope="session",
    params=[
        pytest.param({"eventingDelivery": "amqp"}, id="amqp"),
        pytest.param({}, id="triggers", marks=NEEDS_TRIGGERS),
    ],
)
def chosen_keys(request):
    return request.param | CALLBACK_KEYS | STREAM_KEYS


@pytest.fixture(scope="session")
def release(tmp_path_factory):
    return extract_release(PREVIOUS, tmp_path_factory.mktemp("release"))


@pytest.fixture(scope="session")
def wheels(wheels, release, tmp_path_factory):
    """The control plane of the previous release has dependencies that this one lacks."""
    return (
        download_wheels(release / "requirements/service.txt", tmp_path_factory.mktemp("wheels"), "--no-deps")
        | wheels
    )


@pytest.fixture(scope="session")
def mirror_keys(mirror_keys, layout, release):
    """The previous release pins other images."""
    pins = subprocess.check_output([sys.executable, "-c", PRINT_IMAGES], cwd=release, text=True)
    rabbitmq_image, executor_image, *store_images = pins.split()
    mirrors.import_images(Installer(layout, MIRROR), rabbitmq_image, executor_image)
    mirrors.import_store_images(Installer(layout, MIRROR), store_images)
    return mirror_keys


@pytest.fixture(scope="session")
def workstation(prerequisites, chosen_keys, release, tmp_path_factory):
    """Each choice of keys gets a new workstation, and therefore a new cluster."""
    return Workstation(tmp_path_factory.mktemp("home"), Layout.from_environment().kubeconfig, release)


def list_stored(server):
    return {item["metadata"]["uid"] for path in STORED for item in list_items(server, path)}


def read_release(server):
    deployment = server.call(f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/knative-lambda-builder")
    return deployment["spec"]["template"]["metadata"]["labels"]["app.kubernetes.io/version"]


@pytest.mark.timeout(3600)
def test_functions_runs_and_events_survive_upgrade_and_downgrade(
    workstation, installation, empty_cluster, chosen_keys, release
):
    def find_runs(state):
        runs = workstation.query("runs", "ls", "order", "--output=json")
        return [run for run in runs if run["state"] == state]

    def count_revisions(name):
        path = f"/apis/serving.knative.dev/v1/namespaces/{NAMESPACE}/revisions?labelSelector=parser-id={name}"
        return len(list_items(empty_cluster, path))

    def has_sent_schedule():
        cron_jobs = list_items(
            empty_cluster, f"/apis/batch/v1/namespaces/{NAMESPACE}/cronjobs?labelSelector=parser-id"
        )
        return any(each.get("status", {}).get("lastSuccessfulTime") for each in cron_jobs)

    schedules = [{"name": "minutes", "schedule": "* * * * *"}]
    workstation.deploy(
        "greeter", {"env": {"VERSION": "one"}, "schedules": schedules}, {"handler.py": GREETER}
    )
    files = {"handler.py": WORKFLOW, "requirements.txt": DURABLE_SDK}
    workstation.deploy("order", {"on": ["order.placed"], "durable": {}}, files)
    workstation.run("send", "order.placed", "{}")
    (run,) = eventually(lambda: find_runs("waiting"), SECONDS)
    eventually(lambda: "approval" in workstation.run("runs", "show", run["id"]), SECONDS)
    stored = list_stored(empty_cluster)
    assert read_release(empty_cluster) == PREVIOUS_VERSION

    stream = BlockStream(Fleet(empty_cluster))
    with stream.keeping_queues_busy():
        workstation.switch_release()
        workstation.run("env", "doctor")
        workstation.run("env", "up", "--yes")

    assert read_release(empty_cluster) == VERSION
    assert stored <= list_stored(empty_cluster)
    assert workstation.query("invoke", "greeter", "{}") == ["one"]
    for name in ("order", "greeter"):
        workstation.run("deploy", str(workstation.home / name), "--env", "VERSION=two")
    eventually(lambda: count_revisions("greeter") == 1, SECONDS)
    assert count_revisions("order") == 2
    workstation.run("runs", "callback", run["id"], "approval", "{}")
    eventually(lambda: find_runs("succeeded"), SECONDS)
    workstation.run("rollback", "greeter")
    assert workstation.query("invoke", "greeter", "{}") == ["one"]
    eventually(has_sent_schedule, SECONDS)

    if chosen_keys.get("eventingDelivery") == "amqp":
        for is_stored in ("true", "false"):
            with stream.keeping_queues_busy():
                workstation.run(
                    "env", "up", "--yes", "--skip-test", f"--config=eventingStoredData={is_stored}"
                )
        workstation.run("env", "config", "rm", "eventingStoredData")
    workstation.run("send", "order.placed", "{}")
    (run,) = eventually(lambda: find_runs("waiting"), SECONDS)
    eventually(lambda: "approval" in workstation.run("runs", "show", run["id"]), SECONDS)
    with stream.keeping_queues_busy():
        workstation.switch_release(release)
        workstation.run("env", "up", "--yes")

    assert read_release(empty_cluster) == PREVIOUS_VERSION
    assert stored <= list_stored(empty_cluster)
    assert workstation.query("invoke", "greeter", "{}") == ["one"]
    workstation.run("runs", "callback", run["id"], "approval", "{}")
    eventually(lambda: len(find_runs("succeeded")) == 2, SECONDS)
