"""Tests `kn-lambda env test`. Faults are injected through the code of its function."""

import json
import re
import uuid

import pytest

from kn_lambda.commands import smoke_test
from kn_lambda.errors import Exit
from tests.kn_lambda.cli_helpers import Like, containing

pytestmark = pytest.mark.asyncio(loop_scope="session")

PHASES = ["connect", "plan", "deploy", "invoke", "event", "logs", "delete"]


@pytest.fixture
def tenant():
    return f"t{uuid.uuid4().hex[:8]}"


async def list_names(kn, tenant):
    return (await kn(f"ls --tenant {tenant} -o name")).out.split()


async def test_passes_and_leaves_no_function(kn, tenant):
    result = await kn(f"env test --tenant {tenant}")

    # The local platform enforces no network policies.
    expected = [*(["ok", phase] for phase in PHASES[:-1]), ["note", "network"], ["ok", "delete"]]
    assert [line.split()[:2] for line in result.out.splitlines()] == expected
    assert await list_names(kn, tenant) == []


async def test_dry_run_deploys_nothing(kn, tenant):
    result = await kn(f"env test --tenant {tenant} --dry-run -o json")

    assert [(entry["phase"], entry["ok"]) for entry in json.loads(result.out)] == [
        ("connect", True),
        ("plan", True),
    ]
    assert await list_names(kn, tenant) == []


@pytest.mark.parametrize(
    ("phase", "working", "broken", "message"),
    [
        pytest.param(
            "deploy",
            "received = []",
            "raise ValueError('at startup')",
            "ValueError: at startup",
            marks=pytest.mark.long,
        ),
        ("invoke", 'return {"received"', 'return {1 / 0: 0, "received"', "division by zero"),
        (
            "event",
            '"marker" in event',
            '"invocation" in event.get("marker", "")',
            "did not receive the event",
        ),
        ("logs", "print(", "max(", "did not appear in its log within 0s"),
    ],
    ids=lambda value: value if value in PHASES else "",
)
async def test_failure_names_phase_and_deletes_function(
    phase, working, broken, message, kn, tenant, monkeypatch
):
    monkeypatch.setattr(smoke_test, "HANDLER", smoke_test.HANDLER.replace(working, broken))
    method = {"event": "send_event", "logs": "read_log"}.get(phase)
    if method:
        monkeypatch.setattr(
            smoke_test.SmokeTest, method, without_waiting(getattr(smoke_test.SmokeTest, method))
        )

    result = await kn(f"env test --tenant {tenant} -o json", Exit.FAILED)

    passed = dict.fromkeys(PHASES[: PHASES.index(phase)], True)
    outcomes = {entry["phase"]: entry["ok"] for entry in json.loads(result.out)}
    assert outcomes == {**passed, phase: False, "delete": True}
    assert result.err == containing(f"error: phase {phase}: …{message}")
    assert await list_names(kn, tenant) == []


def without_waiting(phase):
    """Shorten the timeout of only the phase that fails. The earlier ones need theirs on a busy machine."""

    def run(test):
        test._timeout = "0s"
        return phase(test)

    return run


async def test_keep_prints_command_that_deletes_function(kn, tenant):
    result = await kn(f"env test --tenant {tenant} --keep")

    assert await list_names(kn, tenant) == [Like(f"{tenant}/smoke-test-…")]
    await kn(re.search(r"to delete it: kn-lambda (.+)", result.err)[1] + " --yes")
    assert await list_names(kn, tenant) == []


async def test_interrupt_during_build_deletes_function(kn, tenant, monkeypatch):
    def interrupt(*arguments, **options):
        raise KeyboardInterrupt

    monkeypatch.setattr(smoke_test, "wait_for_deployment", interrupt)

    result = await kn(f"env test --tenant {tenant}", Exit.INTERRUPTED)

    assert result.out.splitlines()[-1] == Like("ok    delete … is deleted")
    assert await list_names(kn, tenant) == []


async def test_timeout_suggests_keeping_function(kn, tenant):
    result = await kn(f"env test --tenant {tenant} --timeout 0s", Exit.FAILED)

    assert result.err == containing("was not ready within 0s\n  to inspect the function, … with --keep")
