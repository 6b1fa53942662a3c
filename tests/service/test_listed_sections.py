"""A customer's function.yaml can set only the sections that the backend lists."""

import pytest

from tests.service.clients import error_text
from tests.service.test_backend_api import NAME, STAGED, Backend
from tests.service.test_releases import handler

SECTIONS = ["env", "secrets", "timeoutSeconds", "emits"]


@pytest.fixture
def world(make):
    return make(Backend, holder="name=backend rights=deploy")


async def deploy(world, manifest, sections=SECTIONS, name=NAME, **spec):
    source = await world.upload({"handler.py": handler(1), "function.yaml": manifest}, name)
    spec["source"] = source | {"useFunctionYaml": sections}
    return await world.command("function.deploy", {"spec": spec}, name)


@pytest.mark.parametrize(
    ("manifest", "problem"),
    [
        (
            "spec:\n  jobs: {gpu: 8}",
            ":2: spec.jobs: cannot be set here; allowed: env, secrets, timeoutSeconds",
        ),
        ("spec: {scaling: {minReplicas: 1}}", "spec.scaling"),
        ("stages:\n  production:\n    resources: {limits: {cpu: 4}}", ":3: spec.resources"),
        ("functions: {parser: {canary: [10]}}", "spec.canary"),
        ("spec:\n  http:", "spec.http"),
        ("spec: {calls: false}", "spec.calls"),
        ("spec: {env: [{name: A, valueFrom: {secretKeyRef: {name: function-acme-db, key: A}}}]}", "A cannot"),
    ],
)
async def test_other_section_is_an_error(world, manifest, problem):
    response = await deploy(world, manifest, scaling={"maxReplicas": 3})

    assert problem in error_text(response, 400)
    assert not world.cluster.objects


async def test_listed_sections_apply_under_any_name(world):
    await world.store_secret(f"/functions/{NAME}", "KEY")
    manifest = "spec: {timeout_seconds: 7, answers: [a.b], env: {MODE: x}, secrets: [KEY]}"

    assert (await deploy(world, manifest, scaling={"maxReplicas": 3})).is_success
    world.settle()

    variables = {each["name"]: each.get("value") for each in world.container()["env"]}
    assert variables.items() >= {"TIMEOUT_SECONDS": "7", "MODE": "x", "KEY": None}.items()


async def test_promotion_checks_the_overrides_of_its_stage(world):
    assert (await deploy(world, "stages: {production: {jobs: {gpu: 8}}}", name=STAGED)).is_success
    world.settle()

    assert "spec.jobs" in error_text(await world.promote(useFunctionYaml=SECTIONS), 400)


@pytest.mark.parametrize(
    ("sections", "problem"),
    [([], "allowed: none"), (["evn"], "evn"), ("env", "a list of sections"), ([1], "a list of sections")],
)
async def test_empty_or_invalid_list_allows_nothing(world, sections, problem):
    assert problem in error_text(await deploy(world, "spec: {env: {A: b}}", sections), 400)
