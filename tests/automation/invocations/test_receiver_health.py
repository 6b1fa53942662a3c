"""Which failed callbacks are refusals, and when a Trigger stops retrying them."""

from types import SimpleNamespace

from automation.errors import OutcomeRefused
from automation.runs.receiver_health import ReceiverHealth
from tests.automation.tables import cases


class Receiver:
    def __init__(self):
        self.now = 0
        self.health = ReceiverHealth(SimpleNamespace(monotonic=lambda: self.now))

    def accept(self, tenant="healthy"):
        self.health.record_success(tenant, -1)

    def fail(self, key, tenant="padded", status=500, is_reachable=True):
        return self.health.record_failure(tenant, key, status, "it failed", is_reachable=is_reachable)

    def refuses(self, *arguments, **options):
        return isinstance(self.fail(*arguments, **options), OutcomeRefused)


def test_failure_is_a_refusal_only_while_other_outcomes_are_accepted():
    receiver = Receiver()
    receiver.accept()
    assert [receiver.refuses(1), receiver.refuses(1)] == [False, False]

    receiver.accept()
    assert [receiver.refuses(1), receiver.refuses(1), receiver.refuses(2)] == [True, True, True]

    assert [receiver.refuses(3, "healthy"), receiver.refuses(1), receiver.refuses(4)] == [False] * 3


@cases(True, False)
def test_single_tenant_can_have_one_refused_outcome(is_reachable):
    receiver = Receiver()
    receiver.fail(1)
    receiver.accept("padded")

    assert receiver.refuses(1, is_reachable=is_reachable) == is_reachable


def test_refused_outcomes_hold_about_half_of_a_dispatchers_slots():
    receiver, retried = Receiver(), 0

    for key in range(500):
        retried += not receiver.fail(key, f"padded-{key % 5}").should_dead_letter
        receiver.accept()

    assert retried == 25
    assert not receiver.fail(500, "healthy").should_dead_letter


@cases((500, 1, 28), (503, 1, None), (500, 50, 3), (503, 50, 28))
def test_trigger_moves_on_without_other_outcomes(status, count, expected_seconds):
    receiver, times = Receiver(), []

    for retry in range(36):
        receiver.now += retry
        times += [
            receiver.now for key in range(count) if receiver.fail(key, status=status).should_dead_letter
        ]

    assert min(times, default=None) == expected_seconds
    assert len(times) <= 1000


def test_outage_is_reported_after_a_minute_until_an_outcome_is_accepted():
    receiver, reports = Receiver(), []

    for receiver.now in (0, 30, 60):
        assert not receiver.fail(1, status=None, is_reachable=False).should_dead_letter
        reports.append(receiver.health.describe_outage())
    receiver.accept()

    assert [*reports, receiver.health.describe_outage()] == ["", "", "it failed", ""]
