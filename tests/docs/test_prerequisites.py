"""The installation guide lists the required APIs, and the capacity that the manifests request."""

import re

import pytest

from components.manifests.build_args import EXECUTOR_COMPUTE as EXECUTOR
from components.manifests.build_monitor import MONITOR_COMPUTE
from components.manifests.trigger import DISPATCHER
from doctor.capacity import ZERO, pod_requests
from tests.components.pulumi_mocks import environment
from tests.docs.pages import ROOT, find_numbers, read_page, section
from tests.support import external_data

TEXT = read_page("get-started/install.md")
DOCUMENTED = set(re.findall(r"`([a-z0-9.-]+\.[a-z]+/v\d\w*)`", TEXT))
BUILT_IN_API = re.compile(r"(.*\.k8s\.io|core|apps|batch|policy|autoscaling)/.*")


def test_guide_lists_every_required_api():
    lists = [path.read_text() for path in (ROOT / "tests" / "components" / "golden").glob("*.txt")]
    needed = {api for text in lists for api in re.findall(r"  kubernetes:([^: ]+):", text)}

    missing = {api for api in needed if not BUILT_IN_API.fullmatch(api)} - DOCUMENTED
    assert not missing, f"the installation guide lacks {sorted(missing)}"


def test_operators_serve_documented_versions():
    served = set()
    for text in (path.read_text() for path in external_data.require(external_data.CRDS).glob("*.yaml")):
        group = re.search(r"^  group: (\S+)$", text, re.MULTILINE)[1]
        versions = re.findall(r"^(?:    |  - |    - )name: \"?(v\d\w*)\"?$", text, re.MULTILINE)
        served |= {f"{group}/{version}" for version in versions}

    assert served >= DOCUMENTED


@pytest.mark.long
@pytest.mark.parametrize("delivery", ["triggers", "amqp"])
@pytest.mark.parametrize("name", ["dev", "stg", "prd"])
def test_documented_capacity_matches_manifests(name: str, delivery: str) -> None:
    declared = environment(name, eventingDelivery=delivery)
    owned = [name for name, request in declared.requests.items() if not request.type.endswith("Patch")]
    inputs = [declared.inputs(name) for name in owned]
    manifests = [manifest for manifest in inputs if "apiVersion" in manifest]
    pods = pod_requests(manifests)
    total = sum(pods, ZERO)
    row = f"| `{name}`, `eventingDelivery: {delivery}` | {len(pods)} | {total.cores:.1f} | {total.gib:.1f} |"

    assert row in TEXT


def test_documented_build_and_function_capacity() -> None:
    build = EXECUTOR + MONITOR_COMPUTE
    prose = re.sub(r"(?m)^\|.*", "", section(TEXT, "### Cluster capacity"))
    # Other requests have the same values, so the numbers are compared by sentence.
    documented = [find_numbers(sentence) for sentence in re.split(r"\.\s", prose)]
    build_requests = {round(build.cpu_requests / 1000, 1), round(build.memory_requests / 1024, 1)}

    assert any(build_requests <= numbers for numbers in documented)
    assert {DISPATCHER.cpu_requests / 1000} in documented
