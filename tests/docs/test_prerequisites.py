"""The installation guide lists the required APIs, and the capacity that the manifests request."""

import re

import pytest

from components.manifests.build_monitor import MONITOR_COMPUTE
from components.manifests.kaniko import EXECUTOR_COMPUTE as EXECUTOR
from components.manifests.trigger import DISPATCHER
from doctor.capacity import ZERO, pod_requests
from tests.components.declaring import environment
from tests.docs.pages import ROOT, read_page

TEXT = read_page("get-started/install.md")
SCHEMAS = ROOT.parent / "shared" / "crds"
DOCUMENTED = set(re.findall(r"`([a-z0-9.-]+\.[a-z]+/v\d\w*)`", TEXT))
OWN = re.compile(r"(.*\.k8s\.io|core|apps|batch|policy|autoscaling)/.*")


def test_every_api_that_an_environment_is_made_of_is_a_prerequisite():
    lists = [path.read_text() for path in (ROOT / "tests" / "components" / "golden").glob("*.txt")]
    needed = {api for text in lists for api in re.findall(r"  kubernetes:([^: ]+):", text)}

    missing = {api for api in needed if not OWN.fullmatch(api)} - DOCUMENTED
    assert not missing, f"the installation guide lacks {sorted(missing)}"


@pytest.mark.skipif(not SCHEMAS.exists(), reason="needs the operators' schemas in ../shared/crds")
def test_the_versions_are_those_that_the_operators_serve():
    served = set()
    for text in (path.read_text() for path in SCHEMAS.glob("*.yaml")):
        group = re.search(r"^  group: (\S+)$", text, re.MULTILINE)[1]
        versions = re.findall(r"^(?:    |  - |    - )name: \"?(v\d\w*)\"?$", text, re.MULTILINE)
        served |= {f"{group}/{version}" for version in versions}

    assert served >= DOCUMENTED


@pytest.mark.long
@pytest.mark.parametrize("delivery", ["triggers", "amqp"])
@pytest.mark.parametrize("name", ["dev", "stg", "prd"])
def test_the_room_that_an_environment_needs_is_what_its_manifests_ask_for(name: str, delivery: str) -> None:
    declared = environment(name, eventingDelivery=delivery)
    inputs = [declared.inputs(each) for each in declared.requests]
    manifests = [one for one in inputs if "apiVersion" in one]
    pods = pod_requests(manifests)
    whole = sum(pods, ZERO)
    row = f"| `{name}`, `eventingDelivery: {delivery}` | {len(pods)} | {whole.cores:.1f} | {whole.gib:.1f} |"

    assert row in TEXT


def test_the_room_for_a_build_and_for_a_function_is_what_they_ask_for() -> None:
    build = EXECUTOR + MONITOR_COMPUTE

    assert f"{build.cpu_requests / 1000:.1f} cores and {build.memory_requests / 1024:.1f} GiB" in TEXT
    assert f"{DISPATCHER.cpu_requests / 1000:.2f} cores for the dispatcher of each function" in TEXT
