"""A canary's code gets no more traffic than a request or its plan says. tests/lifecycle has the sequences."""

from dataclasses import replace

import pytest

from automation.errors import InvalidEvent
from automation.events.configuration import Configuration, Public
from automation.events.model import FunctionDeploy
from tests.automation.tables import cases

SOURCE = "third-party/tp1/parser/p1/"
OPEN = Configuration(http=True, public=Public(), env=(("TOKEN", "a"),))
HTTP = {"has_source": False, "specified_fields": frozenset({"http", "public"})}
VARIABLE = {"configuration": Configuration(env=(("A", "1"),)), "specified_fields": frozenset({"env"})}


@pytest.fixture
def canary(world):
    world.reconfigure(functions=replace(world.settings.functions, domain="functions.test"))
    for code, steps in (("1", ()), ("2", (10,))):
        world.put(f"def handler(event):\n    return {code}\n".encode())
        started = world.specify(source_prefix=SOURCE, configuration=OPEN, canary=steps)
        world.complete(started, image_digest=f"sha256:{code * 64}")
        world.ready()
    assert (world.recorded.rollout.percent, world.recorded.serving.number) == (10, 1)
    return world


@cases(
    variable=lambda world: world.specify(has_source=False, **VARIABLE),
    pulumi=lambda world: world.specify(source_prefix=SOURCE, keeps_code=True, **VARIABLE),
    retry=lambda world: world.start(retry=True, force=True),
    rebuild=lambda world: world.start(retry=True, serving=True, force=True),
)
def test_change_without_code_names_both_ways_forward(change, canary):
    before = canary.recorded

    with pytest.raises(InvalidEvent, match=r"kn-lambda promote tp1/p1 --all.*kn-lambda rollback tp1/p1 1"):
        change(canary)

    assert (canary.recorded.deployment, canary.recorded.rollout) == (before.deployment, before.rollout)


def test_closing_the_address_keeps_the_split(canary):
    canary.specify(configuration=Configuration(http=True), **HTTP)

    state = canary.recorded
    assert (state.deployment.number, state.rollout.percent, state.configuration.public) == (2, 10, None)


def test_stricter_access_applies_to_the_stable_code(canary):
    reply = canary.specify(configuration=Configuration(http=True, public=Public(token_from="TOKEN")), **HTTP)

    state = canary.recorded
    assert (state.deployment.image, state.configuration.public.token_from) == (
        state.previous[0].image,
        "TOKEN",
    )
    assert not state.has_canary
    assert "ends the canary" in reply.fields["notes"][0]


def test_canary_with_a_lost_image_keeps_its_share(canary):
    canary.complete(canary.start(retry=True, force=True, revision=2), image_digest=f"sha256:{3:064}")

    assert (canary.recorded.deployment.number, canary.recorded.rollout.canary_steps) == (3, (10,))


def test_plan_compares_with_both_revisions(canary):
    canary.put(b"def handler(event):\n    return 3\n")
    meta = replace(canary.meta("function.deploy"), dry_run=True)

    event = FunctionDeploy(meta=meta, function=canary.function, source_prefix=SOURCE, configuration=OPEN)
    plan = canary.do(event).fields

    changes = [
        (plan[name]["compared_with"], plan[name]["files"][0]["lines"][-2:])
        for name in ("code", "stable_code")
    ]
    assert changes == [(2, ["-    return 2", "+    return 3"]), (1, ["-    return 1", "+    return 3"])]
    assert [line["about"] for line in plan["summary"]][:4] == ["traffic", "traffic", "code", "code"]
