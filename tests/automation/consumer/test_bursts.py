"""The outcomes of a shared event, which arrive together."""

from tests.automation.consumer.outcome_stream import TIMEOUT, Stream


class CountingStream(Stream):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.deferred_at = []

    async def add(self, subscriber, copy, *, has_record):
        self.deferred_at.append(self.clock.seconds)
        return await super().add(subscriber, copy, has_record=has_record)


def test_burst_of_outcomes_skips_the_backlog():
    stream = CountingStream(lambda *_: 204, tenants=100).run(5)

    assert (stream.missing, stream.deferred_at) == (set(), [])


def test_burst_leaves_half_of_the_prefetch_count_to_other_events():
    stream = CountingStream(lambda *_: 204, tenants=200).run(1)

    assert (stream.missing, stream.deferred_at) == (set(), [0] * 75)


def test_outcomes_wait_only_briefly_for_a_backend_that_hangs():
    stream = CountingStream(lambda *_: TIMEOUT, tenants=100).run(2)

    assert stream.deferred_at == [0.5] * 50 + [1] * 100
