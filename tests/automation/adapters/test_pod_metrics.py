"""Where the metrics of functions' pods are read."""

import pytest

from automation.adapters.metrics import address
from components.manifests.function import METRICS_PATH


@pytest.mark.parametrize(
    ("annotations", "place"),
    [
        (None, "8080/metrics"),
        ({"node.local/ports": '{"8080": 41234}'}, "41234/metrics"),
        ({METRICS_PATH: "/own"}, "8080/own"),
    ],
)
def test_metrics_are_read_at_the_port_and_path_in_a_pods_annotations(annotations, place):
    pod = {"metadata": {"annotations": annotations}, "status": {"podIP": "127.1.2.3"}}

    assert address(pod) == f"http://127.1.2.3:{place}"
