"""Replicas give builds their turns side by side, are interrupted anywhere, and never begin too many."""

import contextlib
import itertools
from collections import Counter

from hypothesis import given, settings
from hypothesis import strategies as st

from automation.builds.queue import BuildQueueReader, BuildSlots, BuildStarter
from automation.errors import DependencyUnavailable, StackBusy
from automation.events.model import FunctionId, Priority
from automation.settings import Limits
from components.manifests import kaniko
from tests.automation.conftest import Clock, ClusterObserver
from tests.automation.fakes import Killed
from tests.searching import examples

LABEL = "build.notifi.network/"


ERRORS = {"killed": Killed, "unavailable": DependencyUnavailable, "busy": StackBusy}
HAPPENINGS = (*ERRORS, "come", "record", "record", "end", "give up", "time")
HAPPENINGS += ("rounds",) * 4 + ("nothing",) * 12


class Replica:
    """Starts builds that wait, and others at once while they are recorded. An error ends that work."""

    def __init__(self, cluster):
        queue, self.cluster = BuildQueueReader(cluster, cluster.limits, cluster.clock), cluster
        self.starter = BuildStarter(cluster, queue, cluster.begin, cluster.clock)
        self.slots = BuildSlots(cluster, queue, cluster.clock)

    def round(self):
        with contextlib.suppress(*ERRORS.values()):
            self.starter.round()

    def record(self, number):
        """Record a build, as the update of its function's stack does: its Job waits unless a slot is free."""
        cluster, function = self.cluster, self.cluster.new(number)
        slot = self.slots.reserved(function, function.parser_id)
        with contextlib.suppress(*ERRORS.values()), slot as queue:
            cluster.create_slowly(function, number, waits=queue is not None)


class Cluster(ClusterObserver):
    """Jobs and the object that says whose turn it is. Before and after every call anything may happen, also
    whole rounds of other replicas: that is how their steps come between those of one."""

    def __init__(self, limits, happenings):
        super().__init__(world=None)
        self.limits, self.happenings, self.clock = limits, happenings, Clock()
        self.all, self.numbers = {}, itertools.count()
        self.recorded = set()
        """Jobs whose functions' stacks know that they have begun."""
        self.depth = self.creations = 0

    @contextlib.contextmanager
    def call(self):
        self.go_on()
        yield
        running = Counter(FunctionId.labelled(self.all[name]).third_party_id for name in self.named(False))
        assert running.total() <= self.limits.running
        assert not self.limits.third_party or max(running.values(), default=0) <= self.limits.third_party
        self.go_on()

    def create_slowly(self, function, number, *, waits):
        """No time passes meanwhile: a Job that is created after its reservation may pass the limits."""
        self.creations += 1
        try:
            with self.call():
                self.create(function, number, waits=waits)
        finally:
            self.creations -= 1

    def go_on(self):
        while self.happenings and (happening := self.happenings.pop())[0] != "nothing":
            what, number = happening
            if what in ERRORS:
                raise ERRORS[what](what)
            if what == "come":  # by a replica without slots to give; recording a build reads the queue
                self.create(self.new(number), number, waits=True)
            if what in ("end", "give up"):
                self.remove(number, waiting=what == "give up")
            elif what == "time":
                self.clock.forward(seconds=0 if self.creations else number)
            elif self.depth < 3:
                self.depth += 1
                for _ in range(1 + number % 3 * (what == "rounds")):
                    Replica(self).record(number) if what == "record" else Replica(self).round()
                self.depth -= 1

    def new(self, number):
        return FunctionId("abc"[number % 3], f"job-{next(self.numbers):03}")

    def create(self, function, number, *, waits):
        name, notes = function.parser_id, {kaniko.PRIORITY: list(Priority)[number % len(Priority)]}
        labels = {f"{LABEL}third-party-id": function.third_party_id, f"{LABEL}parser-id": name}
        metadata = {"name": name, "labels": labels, "annotations": notes}
        metadata["creationTimestamp"] = self.clock().isoformat()
        self.all[name] = {"metadata": metadata, "spec": {"suspend": waits}}
        self.recorded |= set() if waits else {name}

    def named(self, waiting):
        return [name for name, job in self.all.items() if job["spec"]["suspend"] == waiting]

    def remove(self, number, *, waiting):
        if names := self.named(waiting):
            del self.all[names[number % len(names)]]

    def jobs(self):
        with self.call():
            return list(self.all.values())

    def admissions(self):
        with self.call():
            return self.given

    def record_admissions(self, turns):
        with self.call():
            return super().record_admissions(turns)

    def begin(self, function, name):
        """Let a Job begin and record that, as the update of its function's stack does; False: it knew."""
        with self.call():
            if name in self.recorded or name not in self.all:
                return False
            self.all[name] = self.all[name] | {"spec": {"suspend": False}}
        self.recorded.add(name)
        return True


DRAWN = st.lists(st.tuples(st.sampled_from(HAPPENINGS), st.integers(0, 40)), min_size=20, max_size=80)


@settings(max_examples=examples(50))
@given(drawn=DRAWN, running=st.integers(1, 3), own=st.integers(0, 2), waiting=st.integers(2, 6))
def test_builds_stay_within_their_limits_and_all_run_with_interrupted_replicas(drawn, running, own, waiting):
    cluster = Cluster(Limits(running=running, third_party=own, waiting=0), drawn)
    for number in range(waiting):
        cluster.create(cluster.new(number), number, waits=True)
    replicas = [Replica(cluster), Replica(cluster)]
    for number in itertools.takewhile(lambda _: cluster.happenings, itertools.count()):
        replicas[number % 2].round() if number % 3 else replicas[number % 2].record(number)
    cluster.clock.forward(seconds=60)
    for _ in range(len(cluster.all)):
        replicas[0].starter.round()
        assert set(cluster.named(False)) <= cluster.recorded
        cluster.remove(0, waiting=False)
    assert cluster.all == {}, "every build had its turn in the end"
