"""Which failed callbacks are refusals, and when a Trigger stops retrying them."""

from types import SimpleNamespace

from automation.errors import OutcomeRefused
from automation.runs.receiver_health import ReceiverHealth
from tests.automation.tables import cases


class Receiver:
    def __init__(self, **options):
        self.now = 1
        self.health = ReceiverHealth(SimpleNamespace(monotonic=lambda: self.now), **options)

    def accept(self, tenant="healthy", key=-1, seconds=0):
        self.health.record_success(tenant, key, seconds)

    def fail(self, key, tenant="padded", status=500, is_reachable=True):
        return self.health.record_failure(tenant, key, status, "it failed", is_reachable=is_reachable)

    def refuses(self, *arguments, **options):
        return isinstance(self.fail(*arguments, **options), OutcomeRefused)


@cases(400, 500, None)
def test_failure_is_a_refusal_only_while_other_outcomes_are_accepted(status):
    receiver = Receiver()
    receiver.accept()
    receiver.now += 1
    assert [receiver.refuses(key, status=status) for key in (1, 1)] == [False, False]

    receiver.accept()
    assert [receiver.refuses(key, status=status) for key in (1, 1, 2)] == [True, True, True]

    assert not receiver.refuses(3, "healthy", status=status)
    assert [receiver.refuses(key, status=status) for key in (1, 4)] == [False, False]


def test_callback_that_began_before_an_outage_does_not_end_it():
    receiver = Receiver()
    receiver.fail(1, status=400)
    receiver.now += 1
    receiver.accept("padded", seconds=2)

    assert not receiver.refuses(1, status=400)


@cases(backend=(True, 500, False), rejection=(True, 413, True), scheduler=(False, 500, True))
def test_failure_for_most_tenants_is_an_outage(counts_tenants, status, is_refusal):
    receiver = Receiver(counts_tenants=counts_tenants)
    for tenant in ("a", "b"):
        receiver.fail(1, tenant, status)
    receiver.accept()

    assert receiver.refuses(1, "a", status) == is_refusal


@cases(True, False)
def test_single_tenant_can_have_one_refused_outcome(is_reachable):
    receiver = Receiver()
    receiver.fail(1)
    for _ in range(10):
        receiver.accept("padded")

    assert receiver.refuses(1, is_reachable=is_reachable) == is_reachable


def test_refused_outcomes_hold_about_half_of_a_dispatchers_slots():
    receiver, retried = Receiver(), 0

    for key in range(500):
        retried += not receiver.fail(key, f"padded-{key % 5}").should_dead_letter
        receiver.accept(f"healthy-{key % 10}")

    assert retried == 25
    assert not receiver.fail(500, "healthy-0").should_dead_letter


@cases(
    *[(status, 1, 28) for status in (400, 401, 500)],
    *[(status, 50, 3) for status in (400, 401, 500)],
    (503, 1, None),
    (503, 50, 28),
    (None, 50, None),
)
def test_trigger_moves_on_without_other_outcomes(status, count, expected_seconds):
    receiver, times = Receiver(), []

    for retry in range(36):
        receiver.now += retry
        errors = [receiver.fail(key, status=status) for key in range(count)]
        times += [receiver.now - 1 for error in errors if error.should_dead_letter]
        assert not any(isinstance(error, OutcomeRefused) for error in errors)

    assert min(times, default=None) == expected_seconds
    assert len(times) <= 1000


def test_trigger_retries_a_refusal_that_follows_an_outage():
    receiver, moves = Receiver(), []
    for receiver.now in (1, 50, 100):
        receiver.fail(1, status=400)

    for receiver.now in (101, 120, 130):
        receiver.accept()
        moves.append(receiver.fail(1, status=400).should_dead_letter)

    assert moves == [False, False, True]


@cases(total=False, partial=True)
def test_outage_is_reported_after_a_minute_until_the_receiver_works(accepts_some):
    receiver, reports = Receiver(), []

    for receiver.now in (1, 31, 61):
        receiver.fail(receiver.now, status=429)
        if accepts_some:
            receiver.accept("padded")
        reports.append(receiver.health.find_outage())
    for _ in range(20):
        receiver.accept("padded")

    assert [report and report.status for report in reports] == [None, None, 429]
    assert receiver.health.find_outage() is None
