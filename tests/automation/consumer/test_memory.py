"""Tests how the memory for deliveries is divided."""

from automation.consumer.backlogs import Subscriber
from automation.consumer.memory import LARGE_EVENTS_BYTES, Memory
from automation.events.model import FunctionId
from tests.automation.consumer.test_consumer import BUILD, ROUTES

MIB = 2**20


def fill(memory, subscriber, size_bytes):
    """Start deliveries until there is no room, and return their size."""
    held_bytes = 0
    while memory.has_room(subscriber, size_bytes):
        memory.acquire(subscriber, size_bytes)
        held_bytes += size_bytes
    return held_bytes


def find_subscriber(**attributes):
    return Subscriber(ROUTES.destinations(attributes)[0].subscriber)


def test_function_gets_a_third_and_its_tenant_half():
    memory = Memory()

    held = [fill(memory, Subscriber(name, FunctionId("acme", name)), MIB) for name in "abcdefgh"]

    assert abs(held[0] - LARGE_EVENTS_BYTES / 3) <= MIB
    assert sum(held) == LARGE_EVENTS_BYTES // 2
    assert memory.has_room(Subscriber("a", FunctionId("globex", "a")), 10 * MIB)
    assert memory.has_room(Subscriber("a", FunctionId("acme", "a")), 1000)


def test_custom_events_of_all_stages_count_for_their_tenant():
    memory = Memory()

    for number in range(20):
        fill(memory, find_subscriber(type="order.paid", thirdpartyid=f"acme..pr-{number}"), 60_000)

    assert memory.has_room(find_subscriber(type=BUILD), 60_000)
    assert memory.has_room(find_subscriber(type="order.paid", thirdpartyid="globex"), 60_000)
