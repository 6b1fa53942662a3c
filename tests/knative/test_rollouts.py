"""Canaries, rollbacks and drift detection on real Knative Serving."""

from collections import Counter

from tests.knative.functions import SECONDS, TENANT, Function
from tests.support.waiting import eventually

OLD, NEW = (f"def handler(event):\n    return {word!r}\n" for word in ("old", "new"))


def has_canary(function: Function) -> bool:
    """Return whether the latest revision is ready and has part of the traffic."""
    rollout = function.describe()["rollout"]
    return bool(rollout and rollout["percent"] < 100 and rollout["ready_at"])


def test_canary_gets_share_then_all_traffic(create_function):
    function = create_function("canary")
    function.deploy(OLD)
    function.submit(NEW, rollout={"steps": [20]})
    eventually(lambda: has_canary(function), SECONDS)

    responses = Counter(function.invoke() for _ in range(100))

    assert set(responses) == {"old", "new"}
    assert 3 <= responses["new"] <= 42  # a random split of 20% misses this range once in a million runs

    function.send("command.function.promote")
    function.wait_for_revision(2)

    eventually(lambda: {function.invoke() for _ in range(10)} == {"new"})


def test_crashing_revision_is_rolled_back(create_function):
    function = create_function("crashing")
    function.deploy(OLD)

    function.submit(f"import there_is_no_such_module\n{NEW}")
    function.wait_for_revision(3)

    revisions = function.describe()["revisions"]
    assert "No module named 'there_is_no_such_module'" in revisions[1]["failure"]
    assert revisions[0]["restored"] == 1
    assert function.invoke() == "old"


def test_knative_defaults_are_not_drift(create_function, environment):
    function = create_function("defaults")
    function.deploy(OLD, timeoutSeconds=300)

    assert environment.read(f"/functions/{TENANT}/{function.name}/drift", "POST")["drift"] is None
