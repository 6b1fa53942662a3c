"""The rules under "Failed callbacks" in docs/reference/retries.md, for a stream with Triggers."""

import random

from automation.dead_letters.views import PERMANENT, TRANSIENT
from tests.automation.consumer.outcome_stream import TIMEOUT
from tests.automation.consumer.test_failing_backend import START, measure_delay
from tests.automation.consumer.trigger_stream import TriggerStream
from tests.automation.tables import cases

END = START + 120


def run_stream(status, tenants, failing_tenants, *, block_seconds=1, replicas=1):
    def respond(tenant, block, seconds):
        return status if tenant < failing_tenants and START <= seconds < END else 204

    stream = TriggerStream(respond, tenants=tenants, replicas=replicas)
    return stream.run(END + 24, block_seconds=block_seconds, drain_seconds=300)


def list_categories(stream):
    return {category for _, category in stream.dead_letters.values()}


@cases((1, 1), (12, 1), (150, 12))
def test_wrong_key_has_the_same_effect_with_400_and_401(tenants, block_seconds):
    with_400, with_401 = (
        run_stream(status, tenants, tenants, block_seconds=block_seconds) for status in (400, 401)
    )

    assert (with_400.arrivals, with_400.dead_letters) == (with_401.arrivals, with_401.dead_letters)
    assert with_400.missing == with_400.dead_letters.keys()
    assert list_categories(with_400) == {TRANSIENT}


@cases(400, 503, TIMEOUT)
def test_outage_leaves_at_most_1000_dead_letters(status):
    stream = run_stream(status, 12, 12)

    assert stream.missing == stream.dead_letters.keys()
    assert len(stream.missing) <= 1000


@cases((413, PERMANENT), (500, TRANSIENT), (TIMEOUT, TRANSIENT))
def test_refused_minority_delays_no_other_tenant(status, category):
    stream = run_stream(status, 10, 2)

    assert {tenant for tenant, _ in stream.missing} == {0, 1}
    assert list_categories(stream) == {category}
    assert measure_delay(stream, range(2, 10)) < 5


@cases((413, PERMANENT), (503, TRANSIENT), (TIMEOUT, TRANSIENT))
def test_large_minority_stalls_no_dispatcher_with_several_replicas(status, category):
    stream = run_stream(status, 100, 30, block_seconds=12, replicas=2)

    assert list_categories(stream) == {category}
    assert measure_delay(stream, range(30, 100)) < 40


@cases(400, 429, 500)
def test_load_shedding_leaves_no_dead_letter(status):
    chance = random.Random(0).random

    def respond(tenant, block, seconds):
        return status if START <= seconds < END and chance() < 0.5 else 204

    assert TriggerStream(respond, tenants=12, replicas=2).run(END + 24, drain_seconds=300).missing == set()


@cases((5, 1), (20, 6))
def test_rolling_update_of_the_backend_leaves_no_permanent_dead_letter(tenants, block_seconds):
    chance = random.Random(3).random

    def respond(tenant, block, seconds):
        wrong_pods = min((seconds - START) / 40, (240 - seconds) / 40)
        return 400 if chance() < wrong_pods else 204

    stream = TriggerStream(respond, tenants=tenants, replicas=2)

    assert list_categories(stream.run(290, block_seconds=block_seconds, drain_seconds=300)) == {TRANSIENT}
