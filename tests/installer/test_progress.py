"""What `env up` prints while it waits."""

from types import SimpleNamespace

import pytest

from engine.cli.display.rows import Board
from installer import progress

TRIGGER = "kubernetes:eventing.knative.dev/v1:Trigger"
LOGS = "kubectl -n knative-eventing logs deployment/rabbitmq-broker-controller"


class Update:
    """Feeds a view with the steps of Triggers, on a virtual clock."""

    def __init__(self):
        self.now, self.lines, self.silent_controller = 0, [], ""
        pods = SimpleNamespace(find_silent_controller=lambda manifest: self.silent_controller)
        console = SimpleNamespace(echo=lambda line: self.lines.append(line.split(maxsplit=1)[1]))
        self.view = progress.PartsView(Board("p", "dev", preview=False), console, "", pods, lambda: self.now)

    def send(self, kind, *names):
        for name in names:
            urn = f"urn:pulumi:dev::p::knative-lambda:components:Broker${TRIGGER}::{name}"
            new = {"inputs": {"metadata": {"namespace": "own", "name": name}}}
            self.view({kind: {"metadata": {"urn": urn, "op": "create", "new": new}}})

    def report_after(self, seconds):
        self.now += seconds
        self.view.report_waits()


@pytest.fixture
def update():
    return Update()


def test_objects_of_one_kind_share_their_lines(update):
    update.send("resourcePreEvent", "quick", "a", "b", "c")
    update.send("resOutputsEvent", "quick")
    update.report_after(5)
    update.send("resOutputsEvent", "a", "b")
    update.report_after(5)
    update.send("resOutputsEvent", "c")
    update.report_after(5)

    assert update.lines == ["Broker: waiting for 3 Trigger objects", "Broker: 3 Trigger objects are ready"]


def test_failed_step_is_named(update):
    update.send("resourcePreEvent", "a", "b")
    update.report_after(5)
    update.send("resOutputsEvent", "a")
    update.send("resOpFailedEvent", "b")
    update.report_after(5)

    assert update.lines[1:] == ["Broker: Trigger own/b is not ready"]


def test_object_without_a_status_names_its_controller(update):
    update.silent_controller = LOGS
    update.send("resourcePreEvent", "a")
    update.report_after(55)
    assert update.lines == ["Broker: waiting for Trigger own/a"]

    update.report_after(5)

    assert update.lines[1].endswith(f"it has no status, so its controller has not processed it; see: {LOGS}")
