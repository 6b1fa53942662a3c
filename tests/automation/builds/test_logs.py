"""Build logs: stable line numbers, the stored tail, and following a live log."""

from dataclasses import replace
from itertools import pairwise
from unittest.mock import Mock

from hypothesis import given
from hypothesis import strategies as st

from automation.builds.archive import Archive
from automation.builds.entries import entry_of
from automation.builds.log_lines import MAX_LINE_BYTES, LineSplitter
from automation.builds.logs import MAX_FAILURES, POLLS_PER_DIAGNOSIS, LogFollower, Tail
from automation.errors import DependencyUnavailable
from automation.ports import LiveLog
from kn_common.system import REAL
from tests.automation import factories
from tests.automation.memory_stores import MemoryLogs, MemoryObjects, MemoryStream
from tests.automation.tables import cases, expect_error

WORDS = st.lists(st.sampled_from([b"a", b"\r", b"\n", b"\r\n", b"step"]))
TEXT = st.binary(max_size=200) | WORDS.map(b"".join)
KEY = b"a\n-----BEGIN RSA PRIVATE KEY-----\nMIIE\nabcd\n-----END RSA PRIVATE KEY-----\nb"
FULL = b"x" * MAX_LINE_BYTES


def read(*pieces):
    lines = LineSplitter()
    return [line for piece in pieces for line in lines.feed(piece)] + list(lines.end())


def stored_tail(log, limit):
    (tail := Tail(limit=limit)).add(read(log))
    return tail.body()


@given(TEXT, st.sets(st.integers(1, 200)), st.integers(1, 50))
def test_line_numbers_are_independent_of_chunking(log, cuts, limit):
    all_lines, end = read(log), read(stored_tail(log, limit))
    assert [line.number for line in all_lines] == list(range(1, len(all_lines) + 1))
    assert read(*(log[start:stop] for start, stop in pairwise([0, *sorted(cuts), None]))) == all_lines
    end = end[1:] if all_lines and end[0] != all_lines[0] else end
    assert end == all_lines[len(all_lines) - len(end) :]


@cases(
    a_progress_bar=([b"10 %\r20 %\r", b"\ndone"], ["10 %", "20 %", "done"]),
    colours=([b"\x1b[31mred\x1b[0m"], ["red"]),
    secrets=([b"https://user:pw@host/ AKIAABCDEFGHIJKLMNOP"], ["https://***@host/ ***"]),
    a_key=([KEY], ["a", "***", "***", "***", "***", "b"]),
    the_longest_line=([b"x", FULL[1:], b"\n"], [FULL.decode()]),
    a_longer_one=([b"x", FULL, b"\n"], [FULL.decode(), "x"]),
    one_without_an_end=([FULL * 3], [FULL.decode()] * 3),
)
def test_lines_are_split_and_sanitized(pieces, texts):
    assert [line.text for line in read(*pieces)] == [line.text for line in read(b"".join(pieces))] == texts


def test_long_log_keeps_tail_and_omitted_count():
    log = b"".join(b"line %d\n" % number for number in range(1, 101))
    assert stored_tail(log, 20) == b"[98 earlier lines are left out]\nline 99\nline 100\n"


RUNNING = entry_of(factories.FUNCTION, factories.build())
FAILED = replace(RUNNING, status="failed", reason="oom")
AGAIN = replace(RUNNING, image_uri="registry.test/x:2")
LOG, LINES = b"one\ntwo\nthree\n", ["1 one", "2 two", "3 three"]
NO_LOGS, WAITING = [None] * 2 * POLLS_PER_DIAGNOSIS, [RUNNING] * (2 * POLLS_PER_DIAGNOSIS + 1)


class BreakingStream(MemoryStream):
    def read(self):
        if piece := super().read():
            return piece
        raise DependencyUnavailable("the connection broke")


def live(*pieces, ended=False, stream=MemoryStream):
    return LiveLog(stream(pieces), ended=ended)


def follower(logs, entries, stored=None, after=0, obstacle=""):
    """Returns a follower that opens these logs and observes these build entries, in order."""
    pods, archive, entries = MemoryLogs(), Archive(MemoryObjects()), list(entries)
    pods.open = lambda job_name, follow: logs.pop(0) if logs else None
    pods.pending_reason = lambda job_name: obstacle
    if stored:
        archive.put_log(entries[-1], stored)
    archive.close()
    next_entry = lambda: entries.pop(0) if entries[1:] else entries[0]  # noqa: E731
    return LogFollower(RUNNING, archive, pods, next_entry, after=after, system=Mock(wraps=REAL, sleep=Mock()))


def follow(reader):
    while True:
        piece = reader.read()
        yield from filter(None, [piece.waits, *(f"{line.number} {line.text}" for line in piece.lines)])
        if piece.ended:
            yield piece.ended.status
            return


def complete_log():
    return live(LOG, ended=True)


@cases(
    *(([], [FAILED], {"stored": LOG, "after": line}, LINES[line:]) for line in (0, 1, 3, 9)),
    no_log=([], [FAILED], {}, []),
    followed=([None, live(b"one\ntw", b"o\n"), complete_log()], [*[RUNNING] * 6, FAILED], {}, LINES),
    its_pod_deleted=(
        [live(b"one\nhalf of tw", stream=BreakingStream)],
        [RUNNING, FAILED],
        {"stored": LOG},
        LINES,
    ),
    broken_off=(
        [live(b"one\ntwo\nthr", stream=BreakingStream), complete_log()],
        [RUNNING, RUNNING, FAILED],
        {},
        LINES,
    ),
    no_node=([*NO_LOGS, complete_log()], [*WAITING, FAILED], {"obstacle": "full"}, ["full", *LINES]),
    built_after_a_failed_reuse=(
        [live(b"nothing is built\n", ended=True), complete_log()],
        [RUNNING, AGAIN, replace(AGAIN, status="failed")],
        {"stored": LOG},
        ["1 nothing is built", *LINES],
    ),
)
def test_follower_yields_each_line_once(logs, looks, more, lines):
    assert list(follow(follower(logs, looks, **more))) == [*lines, "failed"]


def test_persistently_unreadable_log_is_unavailable():
    with expect_error("the connection broke", DependencyUnavailable):
        list(follow(follower([live(stream=BreakingStream)] * MAX_FAILURES, [RUNNING])))


def test_close_ends_stream():
    stream = MemoryStream([b"one\n", b"two\n"])
    reader = follower([LiveLog(stream, ended=False)], [RUNNING])
    assert next(follow(reader)) == "1 one"
    reader.close()
    assert (stream.closed, reader.read().lines) == (True, ())
