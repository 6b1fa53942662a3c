"""Tests the estimates of a backlog's size and age."""

from automation.consumer.backlog_ledger import Ledger
from automation.consumer.backlogs import Backlog, Subscriber


def fill_ledger():
    """Return a ledger with ten events of 500 bytes from second 100, and ten of 100 bytes from second 110."""
    ledger = Ledger(Backlog(subscriber=Subscriber("f")), 7000, 90)
    for size_bytes, now in [(500, 100)] * 10 + [(100, 110)] * 10:
        ledger.add(size_bytes, now)
    return ledger


def test_oldest_events_leave_first():
    ledger = fill_ledger()
    assert ledger.backlog.is_full
    assert not ledger.backlog.is_overflowing

    ledger.observe(8, 7000, 120)

    assert ledger.backlog.size_bytes == 800
    assert ledger.backlog.largest_bytes == 100
    assert ledger.backlog.age_seconds(120) == 10
    assert not ledger.backlog.is_full


def test_false_length_of_zero_loses_nothing():
    ledger = fill_ledger()

    ledger.observe(0, 7000, 111)
    ledger.observe(20, 7000, 112)

    assert ledger.backlog.size_bytes == 6000
    assert ledger.backlog.age_seconds(112) == 12
    assert ledger.backlog.is_full
