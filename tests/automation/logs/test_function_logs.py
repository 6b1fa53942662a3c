"""A function's log over all its pods: in order, taken up again, followed through scale to zero."""

import time
from dataclasses import replace
from types import SimpleNamespace

import pytest

from automation.builds.logs import MAX_LINE_BYTES
from automation.errors import DependencyUnavailable
from automation.logs import queries, sources
from automation.logs.lines import PodLine
from automation.logs.queries import FunctionLog, Query
from tests.automation import worlds
from tests.automation.fakes import BEGAN, KNATIVE, Pods


@pytest.fixture
def pods(monkeypatch):
    monkeypatch.setattr(queries, "PAUSE_SECONDS", 0)
    return Pods()


def state(_=None):
    running = worlds.running()
    newest = replace(running.deployment, number=7, revision=f"{KNATIVE}2")
    return replace(running, deployment=newest, previous=(replace(newest, number=6, revision=f"{KNATIVE}1"),))


def log(pods, **query):
    return FunctionLog(pods, worlds.running().function, state, Query(**query))


def texts(*parts):
    return [line.text for part in parts for line in part.lines]


def everything(reading):
    """Return all parts of a log that is not followed."""
    parts = [reading.read()]
    while not parts[-1].ended:
        parts.append(reading.read())
    return parts


def test_lines_of_all_pods_are_in_order_with_pod_and_revision(pods):
    pods.write("old", 1, "one")
    pods.write("new", 2.25, "two", revision=2)
    pods.write("old", 2.5, "three")

    (part,) = everything(log(pods))

    assert [(line.text, line.pod, line.revision) for line in part.lines] == [
        ("one", "old", 6),
        ("two", "new", 7),
        ("three", "old", 6),
    ]
    assert part.lines[1].at == BEGAN * 10**9 + 2_250_000_000


def test_a_log_is_read_after_a_given_line(pods):
    for second in (1, 1.1, 1.2):
        pods.write("a", second, f"at {second}")
    (part,) = everything(log(pods))

    assert texts(*everything(log(pods, after=part.lines[1].at, tail=1, since_seconds=1))) == ["at 1.2"]


def test_a_log_is_followed_while_pods_end_and_start(pods):
    pods.write("a", 1, "one")
    following = log(pods, follow=True)
    first = following.read()
    pods.written.clear()
    gone, quiet = following.read(), following.read()
    pods.write("b", 9, "two", revision=2)
    back = following.read()
    pods.write("b", 9.5, "three", revision=2)

    assert (texts(first), first.pods, gone.pods, quiet.pods) == (["one"], 1, 0, None)
    assert (texts(back), back.pods, texts(following.read())) == (["two"], 1, ["three"])
    following.close()
    assert following.read().ended


def test_a_log_without_pods_has_their_number(pods):
    (part,) = everything(log(pods))

    assert (part.pods, part.lines) == (0, ())


def test_the_last_lines_of_a_restarted_container_come_first(pods):
    pods.write("a", 1, "Traceback")
    pods.restart("a")
    pods.write("a", 5, "starting")

    assert texts(*everything(log(pods))) == ["Traceback", "starting"]


def test_the_last_lines_of_a_restarted_container_are_read_in_full(pods, monkeypatch):
    monkeypatch.setattr(sources, "PIECE_BYTES", 200)
    said = [f"frame {number}" for number in range(60)]
    for number, text in enumerate(said):
        pods.write("a", 1 + number / 100, text)
    pods.restart("a")
    pods.write("a", 5, "starting")

    assert texts(*everything(log(pods))) == [*said, "starting"]


def test_a_progress_bar_is_lines_in_their_order(pods):
    pods.write("a", 1, "loading 50%\rloading 100%\r")
    pods.write("a", 2, "loaded")

    assert texts(*everything(log(pods))) == ["loading 50%", "loading 100%", "loaded"]


def test_a_long_line_is_pieces_in_their_order(pods):
    pods.write("a", 1, "b" * MAX_LINE_BYTES + "a")

    assert texts(*everything(log(pods))) == ["b" * MAX_LINE_BYTES, "a"]


def test_lines_out_of_order_are_all_read(pods):
    """The container runtime takes the times of the two streams separately."""
    pods.write("a", 1.2, "from stderr")
    pods.write("a", 1.1, "from stdout")

    assert texts(*everything(log(pods))) == ["from stdout", "from stderr"]


def test_lines_are_chosen_by_tail_and_revision(pods):
    for second in range(5):
        pods.write("old", second, f"old {second}")
        pods.write("new", second, f"new {second}", revision=2)

    assert texts(*everything(log(pods, tail=1, revision=7))) == ["new 4"]


def test_lines_beyond_one_read_are_complete_and_in_order(pods, monkeypatch):
    monkeypatch.setattr(sources, "PIECE_BYTES", 200)
    written = [(pod, number) for number in range(60) for pod in "ab"]
    for pod, number in written:
        # Sixty lines in one second are far more than one piece.
        pods.write(pod, 1 + number / 100 + (pod == "b") / 1000, f"{pod}{number}")

    assert texts(*everything(log(pods))) == [f"{pod}{number}" for pod, number in written]


def test_secrets_are_masked(pods):
    pods.write("a", 1, "password=hunter2")

    assert texts(*everything(log(pods))) == ["password=***"]


def test_a_failure_that_passes_is_retried_and_one_that_stays_is_an_error(pods):
    pods.write("a", 1, "one")
    following = log(pods, follow=True)
    pods.down = 3
    assert texts(*(following.read() for _ in range(4))) == ["one"]

    pods.down = queries.MAX_FAILURES
    assert texts(*(following.read() for _ in range(queries.MAX_FAILURES - 1))) == []
    with pytest.raises(DependencyUnavailable):
        following.read()


def clock(*times):
    """Return a module `time` whose clock shows these times, and goes on with the last."""
    left = iter(times)
    return SimpleNamespace(monotonic=lambda: next(left, times[-1]), time_ns=time.time_ns)


def test_a_lost_node_leaves_out_the_lines_of_its_pods_only(pods, monkeypatch):
    pods.write("a", 1, "lost")
    pods.write("b", 2, "one")
    pods.lost = {"a"}
    following = log(pods, follow=True)
    first = following.read()
    pods.write("b", 3, "two")
    second = following.read()

    assert (texts(first, second), first.unread, second.unread) == (["one", "two"], "a: no route to host", "")
    assert pods.reads["a"] == 1, "it may take long to find out that there is no answer"
    pods.lost.clear()
    monkeypatch.setattr(queries, "time", clock(time.monotonic() + 31))
    assert texts(following.read()) == ["lost"]


def test_a_log_that_is_not_followed_ends_without_the_pods_of_a_lost_node(pods):
    pods.write("a", 1, "lost")
    pods.write("b", 2, "one")
    pods.lost = {"a"}

    (part,) = everything(log(pods))

    assert (texts(part), part.unread) == (["one"], "a: no route to host")


class Away:
    """Kept lines that end with an error."""

    def lines(self, function, since, tail):
        yield PodLine((BEGAN + 1) * 10**9, "gone", 6, "kept")
        raise DependencyUnavailable("Loki is away")


def unknown(_):
    raise DependencyUnavailable("storage is away")


def test_lines_of_present_pods_come_while_earlier_ones_and_the_record_cannot_be_read(pods):
    pods.write("a", 2, "one")

    first, second = everything(FunctionLog(pods, worlds.running().function, unknown, Query(), Away()))

    assert (texts(first, second), first.unread) == (["kept", "one"], "earlier ones: Loki is away")
    assert second.lines[0].revision is None


def test_a_log_that_takes_long_to_read_is_read_less_often(pods, monkeypatch):
    pods.write("a", 1, "one")
    following = log(pods, follow=True)
    monkeypatch.setattr(queries, "time", clock(0.0, 0.0, 0.1))
    following.read()

    assert following._pause == pytest.approx(2)


def test_the_record_is_read_when_a_pod_is_new_and_not_in_each_round(pods):
    asked = []
    reading = FunctionLog(
        pods, worlds.running().function, lambda one: asked.append(one) or state(), Query(follow=True)
    )
    pods.write("a", 1, "one")
    rounds = [reading.read() for _ in range(3)]
    pods.write("b", 2, "two", revision=2)

    assert texts(*rounds, reading.read()) == ["one", "two"]
    assert len(asked) == 2
