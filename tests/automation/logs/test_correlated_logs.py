"""The log lines of an event's way: over functions, from kept lines and from pods that are still there."""

import time

import pytest

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.logs import queries
from automation.logs.lines import SECOND, PodLine
from automation.logs.queries import CorrelatedLogs
from automation.logs.sources import HOUR, MINUTE, KeptLogs
from tests.automation.fakes import BEGAN, Pods
from tests.automation.memory import MemoryObjects
from tests.automation.runs.test_failed_calls import told

ORDERS, PRICES, OTHER = (FunctionId("shop", name) for name in ("orders", "prices", "other"))


class Directory:
    def ids(self):
        return iter([ORDERS, PRICES, OTHER])


@pytest.fixture
def kept():
    return KeptLogs(MemoryObjects())


@pytest.fixture
def pods():
    return Pods()


@pytest.fixture
async def ways(pods, kept):
    ways = CorrelatedLogs(pods, kept, Directory())
    yield ways
    ways.close()


def handled(id="order-42"):
    """Return the line with which a runtime ends a call of 200 ms."""
    return told(0, "the event was handled", "1", duration_ms=200, correlation_id=id, timestamp=None).text


def line(ago, text, pod="pod-a"):
    return PodLine(time.time_ns() - ago, pod, 3, text)


async def find(ways, since=HOUR, until=0, id="order-42"):
    now = time.time_ns()
    found = await ways.find(id, now - since, now - until)
    return [(str(step.function), step.line.text) for step in found.steps], found.complete


async def test_an_event_is_followed_through_functions_in_the_order_of_time(ways, kept):
    second = line(10 * MINUTE, handled(), "pod-b")
    kept.put(PRICES, [second._replace(at=second.at - SECOND // 10, text="priced"), second])
    kept.put(ORDERS, [line(11 * MINUTE, "not this one"), line(10 * MINUTE + SECOND, handled())])
    kept.put(OTHER, [line(10 * MINUTE, handled("order-421"), "pod-c")])

    assert await find(ways) == (
        [("shop/orders", handled()), ("shop/prices", "priced"), ("shop/prices", handled())],
        True,
    )


async def test_lines_of_a_call_are_found_in_an_earlier_minute(ways, kept):
    end = line(10 * MINUTE, handled())
    kept.put(ORDERS, [end._replace(at=end.at - SECOND // 10, text="printed")])
    kept.put(ORDERS, [end])

    assert (await find(ways))[0] == [("shop/orders", "printed"), ("shop/orders", handled())]


async def test_lines_are_read_once_from_storage_and_pods(ways, kept, pods):
    now = int(time.time())
    pods.write("pod-a", now - 60 - BEGAN, "order-42 came", function=ORDERS)
    pods.write("pod-a", now - 5 - BEGAN, "order-42 went", function=ORDERS)
    kept.put(ORDERS, [PodLine((now - 60) * SECOND, "pod-a", 3, "order-42 came")])

    assert await find(ways) == ([("shop/orders", "order-42 came"), ("shop/orders", "order-42 went")], True)


async def test_lines_are_searched_in_the_given_period_only(ways, kept, pods):
    kept.put(ORDERS, [line(3 * HOUR, handled())])
    pods.write("pod-a", time.time() - BEGAN, "order-42", function=ORDERS)

    assert await find(ways, since=2 * HOUR, until=HOUR) == ([], True)
    assert len((await find(ways, since=4 * HOUR, until=HOUR))[0]) == 1


async def test_a_search_beyond_its_time_limit_is_marked_as_incomplete(ways, kept, monkeypatch):
    kept.put(ORDERS, [line(MINUTE, handled())])
    monkeypatch.setattr(queries, "SECONDS", 0)

    assert await find(ways) == ([], False)


async def test_a_search_with_too_many_lines_returns_the_last_ones(ways, kept, monkeypatch):
    kept.put(ORDERS, [line(MINUTE - number * SECOND, f"order-42 {number}") for number in range(5)])
    monkeypatch.setattr(queries, "MAX_LINES", 2)

    assert await find(ways) == ([("shop/orders", "order-42 3"), ("shop/orders", "order-42 4")], False)


async def test_lines_of_pods_are_found_while_kept_ones_cannot_be_read(ways, kept, pods, monkeypatch):
    def away(*_):
        raise DependencyUnavailable("storage is away")

    monkeypatch.setattr(kept, "holding", away)
    with pytest.raises(DependencyUnavailable):
        await find(ways)
    pods.write("pod-a", int(time.time()) - 5 - BEGAN, "order-42 went", function=ORDERS)

    assert await find(ways) == ([("shop/orders", "order-42 went")], False)
