"""Functions on Knative Serving itself, where the cluster has it, and a DNS that knows its Services."""

from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest

from tests.cluster.server import Server, eventually
from tests.node.conftest import Make
from tests.node.environment import Environment
from tests.node.serving import ACTIVATOR

pytestmark = pytest.mark.timeout(450)


@pytest.fixture(scope="module")
def environment(server: Server, request: pytest.FixtureRequest) -> Iterator[Environment]:
    """An environment whose builds fit on a node of two cores beside Knative's own pods."""
    if not server.exists(ACTIVATOR) or not server.call(ACTIVATOR)["status"].get("availableReplicas"):
        pytest.skip("the cluster has no Knative Serving that is up in knative-serving")
    make: Make = request.getfixturevalue("make")
    with make(buildRequestsMillicores="100", buildRequestsMib="256") as environment:
        yield environment


def deploy(environment: Environment, name: str, code: str, **sections: Any) -> None:
    """Bring a function to a specification with this code."""
    source = {"type": "inline", "inline": {"code": code}}
    spec = {"source": source, "runtime": {"language": "python"}, **sections}
    environment.command("command.function.deploy", name, {"spec": spec})


def answer(environment: Environment, name: str) -> Any:
    """Call a function and wait for what its handler returns."""
    return environment.command("invoke.sync", name, {"payload": {}})["result"]["body"]


def arrived(environment: Environment, name: str, revision: int) -> bool:
    """Whether a revision has all of the traffic."""
    told = environment.read(f"/functions/acme/{name}")
    return told["revision"] == revision and told["phase"] == "ready" and told["rollout"] is None


def has_a_share(environment: Environment, name: str) -> bool:
    """Whether the newest revision is ready beside the one before it."""
    rollout = environment.read(f"/functions/acme/{name}")["rollout"]
    return bool(rollout and rollout["percent"] < 100 and rollout["ready_at"])


def test_a_canary_gets_its_share_and_then_everything(environment: Environment) -> None:
    deploy(environment, "shared", "def handler(event):\n    return 'old'\n")
    eventually(lambda: arrived(environment, "shared", 1), seconds=200)
    deploy(environment, "shared", "def handler(event):\n    return 'new'\n", rollout={"steps": [20]})
    eventually(lambda: has_a_share(environment, "shared"), seconds=200)

    answers = Counter(answer(environment, "shared") for _ in range(50))
    environment.command("command.function.promote", "shared", {})
    eventually(lambda: arrived(environment, "shared", 2))

    assert 2 <= answers["new"] <= 20
    assert answers["old"] == 50 - answers["new"]
    eventually(lambda: {answer(environment, "shared") for _ in range(5)} == {"new"})


def test_a_function_that_ends_at_its_start_gives_way_and_says_why(environment: Environment) -> None:
    deploy(environment, "breaking", "def handler(event):\n    return 'old'\n")
    eventually(lambda: arrived(environment, "breaking", 1), seconds=200)

    deploy(environment, "breaking", "import there_is_no_such_module\n")
    eventually(lambda: arrived(environment, "breaking", 3), seconds=200)

    revisions = environment.read("/functions/acme/breaking")["revisions"]
    assert "No module named 'there_is_no_such_module'" in revisions[1]["failure"]
    assert revisions[0]["restored"] == 1
    assert answer(environment, "breaking") == "old"


def test_defaults_of_knative_are_no_drift(environment: Environment) -> None:
    deploy(environment, "filled", "def handler(event):\n    return 1\n", timeoutSeconds=300)
    eventually(lambda: arrived(environment, "filled", 1), seconds=200)

    assert environment.read("/functions/acme/filled/drift", "POST")["drift"] is None
