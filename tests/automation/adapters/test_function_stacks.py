"""Function stacks on either engine, and the errors, plans and shutdown of Pulumi's engine."""

import runpy
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pulumi
import pytest
from pulumi.automation import CommandResult
from pulumi.automation.errors import CommandError
from pulumi_kubernetes.core.v1 import ConfigMap

from automation.adapters import engine_factory
from automation.adapters.automation_api import (
    cli,
    cli_errors,
    engine_events,
    plan_steps,
    running_operations,
    version_checks,
)
from automation.adapters.automation_api.worker_requests import deserialize, serialize
from automation.errors import DependencyUnavailable
from automation.functions.program import PLACEMENT, TENANT_ISOLATION
from automation.ports import StackMoved
from components.constants.engines import AUTOMATION_API, EMBEDDED
from components.resources.declarations import Program, sdk_version
from engine import Engine, FileBackend, StackRef, errors
from engine.cancellation import Cancellation
from engine.values.signatures import SECRET, SIGNATURE
from kn_common.state_storage.stack_files import Storage
from tests.automation.environments import settings
from tests.automation.tables import cases, expect_error
from tests.support import emulated_aws, s3server
from tests.support.on_the_path import needs


@pytest.mark.parametrize("name", [EMBEDDED, pytest.param(AUTOMATION_API, marks=needs("pulumi"))])
def test_engines_share_state(name, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "test")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "test")
    with emulated_aws.running() as address:
        for url in (f"file://{tmp_path}/state", s3server.create_bucket_url(address, "functions")):
            engine = engine_factory.create(settings(backend_url=url, engine=name))
            other = engine_factory.create(settings(backend_url=url, engine=EMBEDDED))
            engine.check()
            first = engine.up(
                "fn-a", Program(outputs={"name": "a", PLACEMENT: "applied"}), expect="", message="one"
            )
            assert (other.outputs("fn-a"), [entry.name for entry in other.list_stacks()]) == (first, ["fn-a"])
            with pytest.raises(StackMoved):
                engine.up("fn-a", Program(outputs={"name": "b"}), expect="", message="late")
            unapplied = {"name": "c", PLACEMENT: "other", TENANT_ISOLATION: "true"}
            second = engine.record("fn-a", unapplied, expect=first.version, message="two")
            assert (other.outputs("fn-a"), second.outputs) == (second, {"name": "c", PLACEMENT: "applied"})
            assert not [*tmp_path.rglob("*.attrs")], "a kill could corrupt these files"
            other.remove("fn-a", expect=second.version)
            assert not list(engine.list_stacks())
            engine.close(0)
        with pytest.raises(DependencyUnavailable):
            engine_factory.create(settings(backend_url=s3server.url(address, "nowhere"))).check()


@cases(
    *(({"backend_url": url}, "backend_url: ") for url in ("gs://bucket", "s3://", "s3://bucket?nonsense=1")),
    ({"engine": "terraform"}, "engine is 'terraform'; set it to one of embedded, automation-api"),
    ({"engine": AUTOMATION_API}, "`pulumi` was not found on the PATH…PulumiCommand.install…embedded"),
)
def test_invalid_engine_settings_fail_with_hint(wrong, problem, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with expect_error(problem, ValueError):
        engine_factory.create(settings(**wrong))


@cases(
    ("", "", "install Pulumi's CLI…; then run `pulumi plugin install resource kubernetes 4."),
    ("3.125.0", sdk_version(), "3.206.0…3.125.0"),
    ("3.274.1", "4.0.0", f"plugin; run `pulumi plugin install resource kubernetes {sdk_version()}`"),
    ("3.274.1", sdk_version(), ""),
)
def test_installation_check_names_what_is_missing(
    cli_version, plugin_version, problem, monkeypatch, tmp_path
):
    for name in ("PATH", "PULUMI_HOME"):
        monkeypatch.setenv(name, str(tmp_path))
    (tmp_path / f"plugins/resource-kubernetes-v{plugin_version}").mkdir(parents=True)
    if cli_version:
        (tmp_path / "pulumi").write_text(f"#!/bin/sh\necho v{cli_version}\n")
        (tmp_path / "pulumi").chmod(0o755)
    with expect_error(problem, cli.CliMissing):
        cli.check_installation()


def test_pulumi_engine_is_loaded_lazily(tmp_path, monkeypatch):
    for name in [name for name in sys.modules if name.startswith("automation.adapters.automation_api")]:
        monkeypatch.setitem(sys.modules, name, None)  # importing it fails
    create = runpy.run_path(engine_factory.__file__)["create"]
    create(settings(engine=EMBEDDED, backend_url=f"file://{tmp_path}")).check()


# Pulumi's own engine.


def command_error(stderr):
    return CommandError(CommandResult(stdout="", stderr=f"error: {stderr}", code=255))


@cases(
    ("the stack is currently locked by 1 lock(s)", errors.ConcurrentUpdateError),
    ("getting secrets manager: incorrect passphrase", errors.IncorrectPassphrase),
    ("could not deserialize deployment: unexpected end", errors.CheckpointRefused),
    ("something else", errors.EngineError),
)
def test_error_type_is_derived_from_stderr(stderr, kind):
    assert type(cli_errors.translate_error(command_error(stderr), "the import", "fn-a")) is kind


@pytest.mark.parametrize("cause", ["(code=Unknown): StatusCode: 503", "(code=NotFound): NoSuchKey"])
def test_storage_error_is_no_failed_deployment(cause):
    text = f'could not load deployment: blob (key ".pulumi/locks/fn-a/1.json") {cause}'
    early, late = (
        cli_errors.translate_update_error(
            command_error(text), "up", "fn-a", diagnostics, canceled=False, terminated=False
        )
        for diagnostics in ((), (text,))
    )
    assert (type(early), cli_errors.is_unanswered(late)) == (cli_errors.BackendError, True)


def test_update_error_uses_first_diagnostic():
    arguments = command_error("update failed"), "update", "fn-a", ("no such image", "another")
    failed, canceled = (
        cli_errors.translate_update_error(*arguments, canceled=is_canceled, terminated=False)
        for is_canceled in (False, True)
    )
    assert (type(failed), type(canceled)) == (errors.UpdateFailed, errors.UpdateCanceled)
    assert str(failed).startswith("update of fn-a failed: no such image")


def test_tally_collects_errors_and_changes():
    texts = {"<{%fg 1%}>no such image<{%reset%}>\n": "error", "slow": "info", "update failed": "error"}
    tally = engine_events.EventCollector((passed_on := []).append)
    for text, severity in texts.items():
        tally.record({"diagnosticEvent": {"severity": severity, "message": text}})
    (alone := engine_events.EventCollector(None)).record({"summaryEvent": {"resourceChanges": {"create": 2}}})
    assert (tally.diagnostics, len(passed_on)) == (("no such image",), 3)
    assert (alone.changes, alone.steps) == ({"create": 2}, ())


def step(op="update", kind="kubernetes:core/v1:ConfigMap", logical=True, **inputs):
    """Returns the engine's metadata for a step that changes an object's inputs."""
    old, new = ({"custom": True, "id": "ns/settings", "inputs": values} for values in ({}, inputs))
    urn = f"urn:pulumi:a::b::{kind}::settings"
    return {"op": op, "type": kind, "urn": urn, "old": old, "new": new, "logical": logical}


def test_plan_lists_changed_objects_without_secrets():
    others = step("same"), step("create", "pulumi:providers:kubernetes"), step("replace", logical=False)
    assert [plan_steps.is_shown_in_plan(metadata) for metadata in (step("create"), *others)] == [
        True,
        False,
        False,
        False,
    ]
    planned = plan_steps.to_plan_step(
        step(data={"mode": "new", "key": {SIGNATURE: SECRET, "ciphertext": "x"}})
    )
    assert (planned.name, planned.id, planned.before) == ("settings", "ns/settings", {})
    assert planned.after == {"data": {"mode": "new", "key": "[secret]"}}


def test_detects_stack_moved_in_diagnostics(tmp_path):
    backend, stack = FileBackend(tmp_path), StackRef("functions", "fn-a")
    version = Engine(backend, {}).up(stack, lambda: pulumi.export("a", 1)).version
    version_checks.check_version(Storage(backend), stack, version)
    with pytest.raises(errors.StackMoved) as moved:
        version_checks.check_version(Storage(backend), stack, "")
    assert version_checks.parse_stack_moved([f"Traceback\nStackMoved: {moved.value}"]).present == version
    assert version_checks.parse_stack_moved(["no such image"]) is None


def test_serializes_closures_or_fails_with_hint():
    """SDK packages have classes named like their modules, where dill cannot find them."""
    values, generator = {"a": [1, 2]}, (number for number in range(3))
    assert deserialize(serialized := serialize(lambda: (values["a"][1], ConfigMap)))() == (2, ConfigMap)
    assert len(serialized) < 10_000
    with expect_error("cannot send the program to the worker process…plain values", errors.EngineError):
        serialize(lambda: next(generator))


def test_close_stops_and_rejects_operations():
    def operate(cancellation=None):
        with running.stoppable(cancellation) as stop, stop.heard_by(stopped.set):
            begun.set()
            return stopped.wait(10)

    running, begun, stopped = running_operations.RunningOperations(), threading.Event(), threading.Event()
    (canceled := Cancellation()).cancel()
    with pytest.raises(errors.UpdateCanceled):
        operate(canceled)
    with ThreadPoolExecutor() as threads:
        was_stopped = threads.submit(operate)
        begun.wait(10)
        running.close(grace_seconds=5)
    assert was_stopped.result()
    with expect_error("the engine is closed", errors.EngineError):
        operate()
