"""Tests which pods send invocation records."""

import dataclasses
import json

import pytest

from automation.events.configuration import Configuration
from automation.functions.pod_status import last_container_exit
from automation.functions.program import function_args
from automation.logs.sources import sends_records
from components.manifests import job_run, replay_test
from components.manifests.containers import plain_values
from components.manifests.function import knative_service
from components.manifests.invocation_records import PATH, VARIABLE
from tests.automation.conftest import OTHER_DIGEST, World
from tests.automation.factories import NOW


@pytest.fixture
async def world(tmp_path):
    world = World(tmp_path)
    world.put()
    await world.deploy()
    yield world
    await world.automation.close(5)


def args_of(world, **changes):
    state = world.recorded
    return function_args(state, dataclasses.replace(state.deployment, **changes), world.settings)


def template_of(world, **changes):
    return knative_service(args_of(world, **changes))["spec"]["template"]


def channel_of(template):
    """Return whether a pod gets the URL for records, and whether its log is only text."""
    container = (template["spec"].get("initContainers") or template["spec"]["containers"])[0]
    return plain_values(container).get(VARIABLE, "").endswith(PATH), sends_records(template)


def record_as_earlier_release(world):
    world.record(deployment=dataclasses.replace(world.recorded.deployment, records=None))


def test_built_image_sends_records_as_a_service_and_as_a_job(world):
    run = {"name": "n", "run_id": "r", "event": "{}", "number": 1, "last": 1, "asked_at": "", "cpu": "1"}
    args = job_run.RunArgs(function=args_of(world), timeout_seconds=1, memory="1Gi", monitor_image="m", **run)

    assert channel_of(template_of(world)) == channel_of(job_run.job(args)["spec"]["template"]) == (True, True)


def test_replay_test_sends_no_records(world):
    job = replay_test.job(
        replay_test.ReplayTestArgs(name="n", old=args_of(world), new=args_of(world), monitor_image="m")
    )

    containers = job["spec"]["template"]["spec"]["containers"]
    assert [plain_values(container)[VARIABLE] for container in containers[:3]] == [""] * 3


def test_image_without_a_runtime_is_unchanged(world):
    assert channel_of(template_of(world, handler="Dockerfile")) == (False, False)


def test_prebuilt_image_gets_the_url_for_records(world):
    world.specify(has_source=False, image=f"{world.settings.image_repository}@{OTHER_DIGEST}")

    assert channel_of(template_of(world)) == (True, False)


@pytest.mark.parametrize("names_image", [False, True])
def test_image_of_an_earlier_release_keeps_its_template(world, names_image):
    record_as_earlier_release(world)
    before, image = template_of(world), world.recorded.deployment.image
    configuration = Configuration(answers=json.dumps(["order.paid"]))
    world.specify(has_source=False, configuration=configuration, **({"image": image} if names_image else {}))

    assert world.recorded.deployment.configuration.answers
    assert (template_of(world), channel_of(before)) == (before, (False, False))


def test_warning_about_dropped_records_does_not_hide_why_a_process_exited():
    lines = [("error", "a handler is stuck"), ("warning", "invocation records were dropped")]
    log = "\n".join(
        json.dumps({"logger": "wrapper", "level": level, "message": text}) for level, text in lines
    )
    state = {"terminated": {"exitCode": 1, "finishedAt": NOW.isoformat(), "message": log}}
    pod = {"metadata": {}, "status": {"containerStatuses": [{"name": "function", "state": state}]}}

    assert last_container_exit([pod], NOW).why == "exit code 1: a handler is stuck"
