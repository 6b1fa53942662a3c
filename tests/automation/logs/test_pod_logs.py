"""The log of one pod, read piece by piece."""

import pytest

from automation.logs import sources
from automation.logs.sources import PodReader, restarts_of


class Logs:
    """See PodLogs: one container, and the one before its restart."""

    def __init__(self, *lines, before=()):
        self.lines, self.before = lines, before

    def read(self, pod, *, since, tail, limit, previous):
        lines = self.before if previous else self.lines
        text = "".join(f"2026-01-31T12:00:{second:02}Z {text}\n" for second, text in lines)
        return text.encode()[:limit]


def texts(reader, restarts=0):
    lines, more = reader.read(restarts)
    return [line.text for line in lines], more


def test_each_line_is_read_once():
    logs = Logs((1, "a"), (2, "b"))
    reader = PodReader(logs, "pod", 1, 0)
    assert texts(reader) == (["a", "b"], False)

    logs.lines += ((3, "c"),)
    assert texts(reader) == (["c"], False)


def test_the_last_lines_before_a_restart_come_first():
    reader = PodReader(Logs((5, "new"), before=((1, "old"),)), "pod", 1, 0)

    assert texts(reader, restarts=1) == (["old", "new"], False)


def test_a_line_that_was_cut_off_is_read_again(monkeypatch):
    monkeypatch.setattr(sources, "PIECE_BYTES", 30)
    reader = PodReader(Logs((1, "first"), (2, "second")), "pod", 1, 0)

    assert texts(reader) == (["first"], True)


@pytest.mark.parametrize(("status", "restarts"), [({}, 0), ({"containerStatuses": [{"restartCount": 3}]}, 3)])
def test_restarts_are_those_of_the_container(status, restarts):
    assert restarts_of({"status": status}) == restarts
