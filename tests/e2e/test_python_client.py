"""`kn_lambda.Client` against the local platform."""

import asyncio
import uuid
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from kn_lambda import AccessDenied, Client, DeploymentFailed, InvocationFailed, NotFound, Pending
from local.api_tokens import tokens_file
from tests.support.waiting import eventually

pytestmark = pytest.mark.asyncio(loop_scope="session")

PARSER = """
import os
FACTOR = int(os.environ["FACTOR"])

def handler(event):
    print("parsing", event["amount"])
    return {"total": event["amount"] * FACTOR}
"""
FILES = {"parser.py": PARSER, "function.yaml": "spec: {secrets: [FACTOR], on: [transfer.seen]}"}


def deploy_and_run(client, tenant, name):
    with pytest.raises(DeploymentFailed, match="no value is stored for FACTOR"):
        client.deploy(name, FILES, use_function_yaml=True)
    client.set_secrets(tenant, {"FACTOR": "2"})
    assert client.deploy(name, FILES, use_function_yaml=True).revision == 1

    with ThreadPoolExecutor(4) as threads:
        results = threads.map(lambda amount: client.invoke(name, {"amount": amount}), range(4))
        assert [result["total"] for result in results] == [0, 2, 4, 6]
    with pytest.raises(InvocationFailed, match="amount"):
        client.invoke(name, {})

    client.delete(name)
    client.delete_secret(tenant, "FACTOR")
    assert client.list_secrets(tenant) == []
    with pytest.raises(NotFound):
        client.invoke(f"{tenant}/missing")


def promote_fail_and_roll_back(client, tenant, name):
    client.set_secrets(name, {"FACTOR": "1"}, stage="test")
    client.set_secrets(name, {"FACTOR": "2"})
    try:
        tested = client.deploy(name, FILES, use_function_yaml=True, stage="test", timeout=0)
    except Pending as pending:
        tested = client.wait(name, pending.id, stage="test")
    client.promote(name, from_stage="test", revision=tested.revision, use_function_yaml=True)

    with pytest.raises(DeploymentFailed, match=r"(?s)handler\.py.*line 1"):
        client.deploy(name, "def handler(:\n")
    with pytest.raises(DeploymentFailed) as failure:
        client.deploy(
            name,
            FILES | {"requirements.txt": "--no-index\nmissing-package"},
        )
    assert "missing-package" in failure.value.build_log
    client.deploy(name, "def handler(event): return 'new'")
    assert client.invoke(name) == "new"
    client.rollback(name)
    client.set_secrets(name, {"FACTOR": "3"})
    assert client.invoke(name, {"amount": 1}) == {"total": 3}
    with pytest.raises(DeploymentFailed, match="rolled back"):
        client.set_secrets(name, {"FACTOR": "many"})

    assert client.publish("transfer.seen", {"amount": 77}, tenant=tenant).subscribers == (name,)
    eventually(lambda: any("parsing 77" in line["text"] for line in client.get_logs(name)))
    [run] = eventually(lambda: client.list_runs(name, limit=1))
    assert client.get_run(run["id"])["third_party_id"] == tenant
    assert client.get_run(run["id"], tenant=tenant)["id"] == run["id"]
    with pytest.raises(NotFound, match="has no run"):
        client.get_run(run["id"], tenant=tenant[:-1])
    assert [usage["tenant"] for usage in client.get_usage(tenant)["tenants"]] == [tenant]
    client.delete(name, stage="test")
    assert client.delete_tenant(tenant, dry_run=True)["functions"] == [name]
    assert client.invoke(name, {"amount": 1}) == {"total": 3}
    client.delete(name)
    assert client.delete_tenant(tenant, dry_run=True)["functions"] == []


def staff_a_support_desk(client, tenant, name):
    client.set_secrets(name, {"FACTOR": "2"})
    client.deploy(name, FILES, use_function_yaml=True)
    passed, failed = (client.test_invoke(name, payload, timeout=60) for payload in ({"amount": 4}, {}))
    assert (passed.result, passed.output, passed.error, passed.is_complete) == (
        {"total": 8},
        ("parsing 4",),
        None,
        True,
    )
    assert (str(failed.error), failed.file, failed.line) == ("KeyError: 'amount'", "parser.py", 6)
    assert client.get_run(passed.run_id)["event"]["id"] == passed.event_id
    assert client.retry_all(name, dry_run=True)["runs"] == 0

    for event_id in ("order-1", "order-2"):
        client.publish("transfer.seen", {}, tenant=tenant, id=event_id)
    eventually(lambda: client.list_dead_letters(tenant), until=lambda letters: len(letters) == 2)
    [letter] = client.list_dead_letters(name, event_id="order-1")
    [line] = eventually(lambda: client.get_logs(name, event_id="order-1"))
    assert (line["level"], line["text"].startswith("transfer.seen order-1 failed"), line["raw"][0]) == (
        "error",
        True,
        "{",
    )
    [run] = eventually(lambda: client.list_runs(tenant, text="order-2"))
    with pytest.raises(NotFound):
        client.replay_dead_letter(tenant[:-1], letter["id"])
    with pytest.raises(NotFound):
        client.retry_run(run["id"], tenant=tenant[:-1])
    client.pause(name)
    with pytest.raises(AccessDenied, match="paused"):
        client.invoke(name)
    client.resume(name)
    client.deploy(name, FILES | {"parser.py": "def handler(event): print('fixed')"})
    client.replay_dead_letter(tenant, letter["id"])
    assert client.retry_run(run["id"], tenant=tenant) == run["id"]
    for event_id in ("order-1", "order-2"):
        read_event = partial(client.get_event, tenant, event_id)
        eventually(
            read_event, until=lambda event: [each["state"] for each in event["functions"]] == ["succeeded"]
        )
    assert client.list_dead_letters(tenant) == []
    assert "functions" in client.get_usage(tenant, by_function=True)["tenants"][0]


@pytest.mark.parametrize(
    "scenario",
    [deploy_and_run, staff_a_support_desk, pytest.param(promote_fail_and_roll_back, marks=pytest.mark.long)],
)
async def test_backend_needs_only_the_client(session, scenario):
    client = Client(session.addresses.service, tokens_file(session.addresses).read_text())
    tenant = f"t{uuid.uuid4().hex[:8]}"

    await asyncio.to_thread(scenario, client, tenant, f"{tenant}/parser")
