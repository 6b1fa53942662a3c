"""The texts about revisions that console and command line share."""

from dataclasses import replace

import pytest

from automation.events.configuration import RolloutPolicy
from automation.functions import texts
from automation.functions.description import describe
from automation.functions.state import BuildStatus
from automation.functions.status import status_of
from tests.automation import worlds
from tests.automation.functions.rollouts import back, image, look, promote, run, send, sound

WAITING = RolloutPolicy(steps=(10,))
ALL, NONE = "has all of the traffic", "was replaced"


def begun(policy=WAITING):
    return image(sound(policy))[0]


@pytest.mark.parametrize(
    ("state", "newest", "before"),
    [
        (sound(), ALL, NONE),
        (begun(), "gets 10 % of the traffic once it is ready", ALL),
        (begun(None), "gets all of the traffic once it is ready", ALL),
        (look(begun(), 5), "has 10 % of the traffic and waits to be promoted", "has 90 % of the traffic"),
        (send(look(begun(), 5), promote())[0], ALL, NONE),
    ],
    ids=["running", "canary", "at-once", "waiting", "promoted"],
)
def test_the_standing_of_a_revision_follows_from_its_traffic(state, newest, before):
    found = describe(state)

    assert [texts.standing(found, one) for one in found["revisions"][:2]] == [newest, before]


def test_a_failed_deployment_is_the_reason_until_the_next_one():
    state = run(run(worlds.absent(), "v1", 0), "v2", 100, works=False)
    found = describe(state)

    assert found["given_up"] == {"revision": 2, "restored": 1, "failure": "exit code 1"}
    assert status_of(found).why == "revision 2 was given up, revision 1 runs again: exit code 1"
    failed = replace(state, build=worlds.build("v3", BuildStatus.FAILED))
    assert status_of(describe(failed)).why == "oom", "that came later"
    for after in (run(state, "v3", 300), back(state, 300, "2")[0]):
        assert (describe(after)["given_up"], status_of(describe(after)).why) == (None, "")


def test_a_long_failure_is_cut_for_lists():
    state = replace(sound(), previous=(replace(worlds.deployment(), number=2, failure="x" * 300 + "\nmore"),))

    assert status_of(describe(state)).why.endswith(": " + "x" * 200 + "…")


def test_a_revision_is_described_by_author_and_deed():
    state = image(sound(), reason="ticket 42")[0]
    state = send(state, worlds.name("parser.other"))[0]
    state = back(state, 5, "1")[0]
    revisions = describe(state)["revisions"]

    assert [" ".join(texts.deed(revisions, at)).strip() for at in range(4)] == [
        "Somebody went back to revision 1, as revision 6",
        "Settings changed, as revision 5",
        "Revision 4 was deployed",
        "Revision 3 was deployed",
    ]
    assert texts.deed([{**revisions[0], "by": "Ada"}], 0) == (
        "Ada",
        "went back to revision 1, as revision 6",
    )
    assert texts.change(revisions[2]) == "ticket 42"


def test_the_earlier_revision_is_a_working_one_that_differs():
    assert texts.earlier(describe(sound())) == 2
    assert texts.earlier(describe(begun())) == 3, "it has all of the traffic"
    assert texts.earlier(describe(worlds.absent())) is None
    assert texts.earlier(describe(back(sound(), 5, "1")[0])) is None
