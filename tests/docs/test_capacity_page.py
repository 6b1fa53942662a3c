"""The recipe for 1,000 parsers is a valid stack, whose quotas fit its functions."""

from dataclasses import replace

import yaml

from automation.functions.program import resource_args
from components.manifests.function import knative_service, list_pod_containers
from kn_common.kubernetes_client.pod_resources import parse_quantity
from tests.components.examples import FUNCTION
from tests.components.pulumi_mocks import parse
from tests.components.test_cold_starts import count_instances
from tests.docs.pages import blocks, read_page, section
from tests.docs.specifications import parse_command, with_code

RECIPE = section(read_page("operations/capacity.md"), "## Run 1,000 parsers at a block a second")
PARSERS, SPARE_PODS = 1000, 100


def sum_resources(containers, kind):
    """Return the millicores and MiB of a pod."""
    return [
        round(sum(parse_quantity(container["resources"][kind][name]) for container in containers) / unit)
        for name, unit in (("cpu", 0.001), ("memory", 2**20))
    ]


def test_quotas_of_the_recipe_fit_its_parsers():
    manifest, stack = map(yaml.safe_load, blocks(RECIPE, "yaml"))
    settings = parse(**{key.removeprefix("knative-lambda:"): value for key, value in stack["config"].items()})
    event = parse_command("service.update", {"name": "demo/parser", "spec": with_code(manifest["spec"])})
    resources = resource_args(event.configuration, settings.functions.cpu_limit)
    service = knative_service(replace(FUNCTION, queue_proxy=settings.functions.queue_proxy, **resources))

    requests, limits = (sum_resources(list_pod_containers(service), kind) for kind in ("requests", "limits"))

    assert (settings.capacity.functions, event.configuration.max_scale) == (PARSERS, 1)
    assert count_instances(settings.capacity, (*requests, *limits, 1)) == PARSERS + SPARE_PODS
    cores, gib = PARSERS * requests[0] / 1000, PARSERS * requests[1] / 1024
    assert f"requests {cores:.0f} cores and {gib:.0f} GiB" in RECIPE
