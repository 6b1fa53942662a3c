"""Lines of logs in a bucket: read in order over all pods, from a time on, or the last ones."""

import random
import time

import pytest

from automation.logs.lines import SECOND, PodLine
from automation.logs.sources import HOUR, SPAN, KeptLogs
from tests.automation.memory import MemoryObjects
from tests.automation.worlds import FUNCTION


def line(at, text="", pod="pod-a", revision=1):
    return PodLine(at, pod, revision, text or str(at))


@pytest.fixture
def kept():
    return KeptLogs(MemoryObjects())


def read(kept, since=0, tail=0):
    return list(kept.lines(FUNCTION, since, tail))


def test_lines_are_read_as_they_were_written(kept):
    lines = [
        line(5, "plain"),
        line(6, '{"a": "ü 👩‍👧"}'),
        line(7, " with  spaces "),
        line(8, "\x85 \u2028 breaks"),
    ]

    kept.put(FUNCTION, lines)

    assert read(kept) == lines


def test_lines_of_several_pods_are_in_order(kept):
    chosen = random.Random(7)
    pods = {pod: sorted(chosen.sample(range(4 * SPAN), 300)) for pod in ("a", "b", "c")}
    parts = [
        [line(at, pod=pod) for at in times[begin : begin + 50]]
        for pod, times in pods.items()
        for begin in range(0, 300, 50)
    ]
    chosen.shuffle(parts)

    for part in parts:
        kept.put(FUNCTION, part)

    assert [one.at for one in read(kept)] == sorted(at for times in pods.values() for at in times)
    assert [one.at for one in read(kept, since=SPAN)] == [one.at for one in read(kept) if one.at > SPAN]


@pytest.mark.parametrize("ago", [10 * SECOND, 3 * HOUR, 100 * HOUR])
def test_the_last_lines_are_found_at_any_age(kept, ago):
    last = time.time_ns() - ago
    for number in range(20):
        kept.put(FUNCTION, [line(last - number * SECOND, pod=f"pod-{number % 3}")])

    assert [one.at for one in read(kept, tail=5)] == [last - number * SECOND for number in range(4, -1, -1)]


def test_the_last_time_is_known_for_each_pod(kept):
    kept.put(FUNCTION, [line(5, pod="a"), line(9, pod="a")])
    kept.put(FUNCTION, [line(3, pod="b")])

    assert kept.ends(FUNCTION, 4) == {"a": 9}
