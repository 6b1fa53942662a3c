"""Stacks of functions by the engine that the settings name; Pulumi's own: its texts, plans and stopping."""

import runpy
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pulumi
import pytest
from pulumi.automation import CommandResult
from pulumi.automation.errors import CommandError
from pulumi_kubernetes.core.v1 import ConfigMap

from automation.adapters import function_stacks
from automation.adapters.automation_api import cli
from automation.adapters.automation_api import function_stacks as pulumi_stacks
from automation.adapters.automation_api.worker import deserialize, serialize
from automation.errors import DependencyUnavailable
from automation.ports import StackMoved
from components.declarations import Program
from components.engines import AUTOMATION_API, EMBEDDED
from engine import Engine, FileBackend, StackRef, errors
from engine.cancellation import Cancellation
from engine.values.signatures import SECRET, SIGNATURE
from state_storage.stack_files import Storage
from tests import emulated_aws, s3server
from tests.automation.environments import settings
from tests.automation.tables import cases, refused
from tests.on_the_path import needs


@pytest.mark.parametrize("name", [EMBEDDED, pytest.param(AUTOMATION_API, marks=needs("pulumi"))])
def test_either_engine_finds_what_the_other_has_written_in_a_folder_or_a_bucket(name, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "test")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "test")
    with emulated_aws.running() as address:
        for url in (f"file://{tmp_path}/state", s3server.fresh(address, "functions")):
            engine = function_stacks.create(settings(backend_url=url, engine=name))
            other = function_stacks.create(settings(backend_url=url, engine=EMBEDDED))
            engine.check()
            first = engine.up("fn-a", Program(outputs={"name": "a"}), expect="", message="one")
            assert (other.outputs("fn-a"), [one.name for one in other.list_stacks()]) == (first, ["fn-a"])
            with pytest.raises(StackMoved):
                engine.up("fn-a", Program(outputs={"name": "b"}), expect="", message="late")
            second = engine.record("fn-a", {"name": "c"}, expect=first.version, message="two")
            assert other.outputs("fn-a") == second
            other.remove("fn-a", expect=second.version)
            assert not list(engine.list_stacks())
            engine.close(0)
        with pytest.raises(DependencyUnavailable):
            function_stacks.create(settings(backend_url=s3server.url(address, "nowhere"))).check()


@cases(
    *(({"backend_url": url}, "backend_url: ") for url in ("gs://bucket", "s3://", "s3://bucket?nonsense=1")),
    ({"engine": "terraform"}, "engine is 'terraform'; set it to one of embedded, automation-api"),
    ({"engine": AUTOMATION_API}, "`pulumi` was not found on the PATH…PulumiCommand.install…embedded"),
)
def test_settings_that_lead_to_no_engine_end_the_start_with_the_remedy(wrong, problem, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with refused(problem, ValueError):
        function_stacks.create(settings(**wrong))


def test_pulumis_engine_is_loaded_only_when_it_is_chosen(tmp_path, monkeypatch):
    for name in [name for name in sys.modules if name.startswith("automation.adapters.automation_api")]:
        monkeypatch.setitem(sys.modules, name, None)  # importing it fails
    create = runpy.run_path(function_stacks.__file__)["create"]
    create(settings(engine=EMBEDDED, backend_url=f"file://{tmp_path}")).check()


# Pulumi's own engine.


def said(stderr):
    return CommandError(CommandResult(stdout="", stderr=f"error: {stderr}", code=255))


@cases(
    ("the stack is currently locked by 1 lock(s)", errors.ConcurrentUpdateError),
    ("getting secrets manager: incorrect passphrase", errors.IncorrectPassphrase),
    ("could not deserialize deployment: unexpected end", errors.CheckpointRefused),
    ("something else", errors.EngineError),
)
def test_the_kind_of_an_error_follows_from_its_text(stderr, kind):
    assert type(cli.translate_error(said(stderr), "the import", "fn-a")) is kind


def test_an_update_fails_with_its_first_diagnostic_unless_it_was_canceled():
    told = said("update failed"), "update", "fn-a", ("no such image", "another")
    failed, canceled = (
        cli.translate_update_error(*told, canceled=one, terminated=False) for one in (False, True)
    )
    assert (type(failed), type(canceled)) == (errors.UpdateFailed, errors.UpdateCanceled)
    assert str(failed).startswith("update of fn-a failed: no such image")


def test_events_add_up_to_errors_without_colours_and_the_changes_of_the_summary():
    texts = {"<{%fg 1%}>no such image<{%reset%}>\n": "error", "slow": "info", "update failed": "error"}
    tally = cli.EventCollector((passed_on := []).append)
    for text, severity in texts.items():
        tally.record({"diagnosticEvent": {"severity": severity, "message": text}})
    (alone := cli.EventCollector(None)).record({"summaryEvent": {"resourceChanges": {"create": 2}}})
    assert (tally.diagnostics, len(passed_on)) == (("no such image",), 3)
    assert (alone.changes, alone.steps) == ({"create": 2}, ())


def step(op="update", kind="kubernetes:core/v1:ConfigMap", logical=True, **inputs):
    """Return what the engine tells of a step that changes the inputs of an object."""
    old, new = ({"custom": True, "id": "ns/settings", "inputs": each} for each in ({}, inputs))
    urn = f"urn:pulumi:a::b::{kind}::settings"
    return {"op": op, "type": kind, "urn": urn, "old": old, "new": new, "logical": logical}


def test_a_plan_has_the_objects_that_change_once_each_without_secrets():
    others = step("same"), step("create", "pulumi:providers:kubernetes"), step("replace", logical=False)
    assert [pulumi_stacks.is_shown_in_plan(one) for one in (step("create"), *others)] == [
        True,
        False,
        False,
        False,
    ]
    told = pulumi_stacks.to_plan_step(
        step(data={"mode": "new", "key": {SIGNATURE: SECRET, "ciphertext": "x"}})
    )
    assert (told.name, told.id, told.before) == ("settings", "ns/settings", {})
    assert told.after == {"data": {"mode": "new", "key": "[secret]"}}


def test_a_stack_that_has_moved_is_found_in_the_clis_diagnostics(tmp_path):
    backend, stack = FileBackend(tmp_path), StackRef("functions", "fn-a")
    version = Engine(backend, {}).up(stack, lambda: pulumi.export("a", 1)).version
    cli.check_version(Storage(backend), stack, version)
    with pytest.raises(errors.StackMoved) as moved:
        cli.check_version(Storage(backend), stack, "")
    assert cli.parse_stack_moved([f"Traceback\nStackMoved: {moved.value}"]).present == version
    assert cli.parse_stack_moved(["no such image"]) is None


def test_closures_are_packed_with_their_variables_and_classes_by_their_modules_or_refused_with_the_remedy():
    """Packages of an SDK have classes under the names of their modules, where dill does not find them."""
    values, generator = {"a": [1, 2]}, (number for number in range(3))
    assert deserialize(packed := serialize(lambda: (values["a"][1], ConfigMap)))() == (2, ConfigMap)
    assert len(packed) < 10_000
    with refused("cannot send the program to the worker process…plain values", errors.EngineError):
        serialize(lambda: next(generator))


def test_an_engine_that_closes_stops_its_operations_and_neither_it_nor_a_canceled_one_begins():
    def operate(cancellation=None):
        with running.stoppable(cancellation) as stop, stop.heard_by(stopped.set):
            begun.set()
            return stopped.wait(10)

    running, begun, stopped = cli.RunningOperations(), threading.Event(), threading.Event()
    (canceled := Cancellation()).cancel()
    with pytest.raises(errors.UpdateCanceled):
        operate(canceled)
    with ThreadPoolExecutor() as threads:
        was_stopped = threads.submit(operate)
        begun.wait(10)
        running.close(grace_seconds=5)
    assert was_stopped.result()
    with refused("the engine is closed", errors.EngineError):
        operate()
