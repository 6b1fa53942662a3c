"""Tests how often a function's pods are polled, before and after an upgrade."""

import dataclasses

from components.manifests import job_run
from tests.automation.conftest import OTHER_DIGEST
from tests.automation.runs.test_record_support import args_of, template_of, world  # noqa: F401

CHECK = {"httpGet": {"path": "/health", "port": 8080}}


def read_polling(template):
    burst_capacity = template["metadata"]["annotations"].get("autoscaling.knative.dev/target-burst-capacity")
    return template["spec"]["containers"][0]["readinessProbe"], burst_capacity


async def test_function_of_an_earlier_release_keeps_its_template_until_its_next_deployment(world):  # noqa: F811
    world.record(deployment=dataclasses.replace(world.recorded.deployment, polls_rarely=None))
    assert read_polling(template_of(world)) == (CHECK | {"periodSeconds": 1, "failureThreshold": 30}, None)

    world.specify(has_source=False, image=f"{world.settings.image_repository}@{OTHER_DIGEST}")
    await world.deploy()

    timing = {"periodSeconds": 5, "timeoutSeconds": 5, "failureThreshold": 6}
    assert read_polling(template_of(world)) == (CHECK | timing, "-1")


def test_job_is_probed_every_second_until_it_has_started(world):  # noqa: F811
    run = {"name": "n", "run_id": "r", "event": "{}", "number": 1, "last": 1, "asked_at": "", "cpu": "1"}
    args = job_run.RunArgs(function=args_of(world), timeout_seconds=1, memory="1Gi", monitor_image="m", **run)

    container = job_run.job(args)["spec"]["template"]["spec"]["initContainers"][0]

    assert container["startupProbe"] == CHECK | {
        "periodSeconds": 1,
        "failureThreshold": job_run.START_SECONDS,
    }
