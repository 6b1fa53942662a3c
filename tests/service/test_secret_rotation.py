"""Changes of secrets: restarts, restoration of the previous values, approval gates and audit events."""

import asyncio
import json
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable
from automation.events.configuration import Configuration, Durable, SecretVariable
from automation.events.model import FunctionId
from automation.events.outbox_events import Kind
from automation.functions import revisions, rollouts
from automation.functions.inputs import RolloutObserved
from automation.outbox.derived_events import OutboxConfig
from automation.outbox.outbox import Outbox
from automation.outbox.sinks import BROKER_POLICY, CircuitBreaker, GuardedSink, Sinks
from automation.secrets import secret_values
from components.settings.approval_rules import GateSettings
from service.app import create_app
from tests.automation.outbox_harness import RecordingSink, validated_data
from tests.service.clients import settings_of_app
from tests.service.console_helpers import assert_shows
from tests.service.rest_harness import RestHarness
from tests.service.tenant_harness import ACME, SHOP, TOKEN_FILE, client_for

SECRET, PATH = "function-acme-shared.secrets", "/tenants/acme/secrets"
LEFT, RIGHT = FunctionId("acme", "left"), FunctionId("acme", "right")
GATED = GateSettings(rules='[{"name": "four-eyes", "when": {"functions": ["acme/left"]}}]')
OLD = {"KEY": b"old", "OTHER": b"old"}


class Platform(RestHarness):
    """Two functions that use a shared Secret. Their instances do not start if `starts` rejects its values."""

    def __init__(self, folder, gates=None):
        self.events, self.deployed = RecordingSink(), []
        config = OutboxConfig(kinds=frozenset({Kind.AUDIT}), environment="local", url_of=str)
        self.outbox = Outbox(config, Sinks(GuardedSink(self.events, CircuitBreaker(BROKER_POLICY))))
        super().__init__(folder)
        self.starts_with = lambda function, values: b"bad" not in values.values()
        self.secret_storage.values |= {(SECRET, key): value for key, value in OLD.items()}
        for function in (LEFT, RIGHT):
            self.deploy_image(function)
            self.observe()
        if gates:
            self.reconfigure(gates=gates)
        self.write_tokens(*TOKEN_FILE)
        self.app = create_app(self.automation, settings_of_app(api_tokens_file=self.tokens, console=True))

    @property
    def values(self):
        return self.secret_storage.read(SECRET)

    def deploy_image(self, function, digit="1", durable=None, **fields):
        variables = tuple(SecretVariable(name=key, secret=SECRET, key=key) for key in OLD)
        image = f"{self.settings.image_repository}@sha256:{digit * 64}"
        self.deployed += {function} - {*self.deployed}
        return self.specify(
            function=function,
            image=image,
            configuration=Configuration(secrets=variables, durable=durable),
            **fields,
        )

    def observe(self):
        """Report the outcome of each revision that is starting."""
        for function in self.deployed:
            state = self.automation.deps.state(function)
            if rollouts.needs_observation(state):
                number, ready = state.applied.number, self.starts_with(function, self.values)
                failure = (
                    {} if ready else {"failed_since": self.clock(), "final": True, "message": "it exits"}
                )
                observation = RolloutObserved(number=number, ready=ready, revision=f"r{number}", **failure)
                self.automation.updates.process_observation(function, observation)

    async def step(self):
        return await self.automation.secret_rotation.continue_changes(lambda: False)

    async def settle(self):
        while await self.step():
            await asyncio.to_thread(self.observe)

    async def submit(self, token=ACME, **values):
        response = await client_for(self, token).post(PATH, json={"values": values})
        assert response.status_code == 200, response.text
        return response.json()

    async def outcome(self, change):
        await self.settle()
        return await client_for(self, ACME).json(f"/secret-changes/{change['id']}")

    def revisions(self):
        return [self.automation.deps.state(function).deployment.number for function in (LEFT, RIGHT)]

    def audit(self):
        self.automation.audit_log.send_stored(lambda: False)
        return [
            data for event in self.events.events if (data := validated_data(event))["resource"] == "secret"
        ]


@pytest.fixture
def world(make):
    return make(Platform)


@pytest.fixture
def gated(make):
    return make(Platform, gates=GATED)


@pytest.fixture
async def run(terminal, monkeypatch):
    """Returns a function that runs the CLI with some input, while the platform takes its steps."""

    async def run(world, line, value=b""):
        kn = await terminal(world)
        monkeypatch.setenv("KN_LAMBDA_TOKEN", ACME)
        monkeypatch.setattr("kn_lambda.terminal.prompts.read_secret", lambda label, may_ask: value)
        command = asyncio.ensure_future(kn("secret", *line.split(), "--tenant", "acme"))
        while not (await asyncio.wait([command], timeout=0.02))[0]:
            await world.settle()
        return command.result()

    return run


def results(restarts):
    return [restart["result"] for restart in restarts]


async def test_several_keys_restart_each_function_once_and_leave_nothing(world):
    outcome = await world.outcome(await world.submit(KEY="new", OTHER="new"))

    assert (outcome["status"], results(outcome["restarts"])) == ("applied", ["ready", "ready"])
    assert (world.values, world.revisions()) == ({"KEY": b"new", "OTHER": b"new"}, [2, 2])
    assert list(world.objects.keys("secret-changes/")) == []


async def test_one_failed_restart_restores_the_values_of_all_functions(world):
    world.starts_with = lambda function, values: function == LEFT or values["KEY"] == b"old"

    outcome = await world.outcome(await world.submit(KEY="bad", OTHER="new", ADDED="new"))

    assert (outcome["status"], outcome["restored"]) == ("rolled_back", ["KEY", "OTHER"])
    assert (results(outcome["restarts"]), results(outcome["recoveries"])) == (
        ["ready", "failed"],
        ["ready"] * 2,
    )
    listed = await client_for(world, ACME).json(PATH)
    assert (listed["keys"], sorted(listed["restored"])) == (["ADDED", "KEY", "OTHER"], ["KEY", "OTHER"])
    assert OLD.items() < world.values.items()
    assert b"bad" not in world.values.values()
    await world.outcome(await world.submit(KEY="old"))
    assert list((await client_for(world, ACME).json(PATH))["restored"]) == ["OTHER"]


@pytest.mark.parametrize("failing_write", range(1, 7))
async def test_another_replica_finishes_after_any_lost_write(world, failing_write, monkeypatch):
    change, writes = await world.submit(KEY="bad"), []

    def fail_afterwards(write):
        def fail(*args, **options):
            result = write(*args, **options)
            writes.append(write)
            if len(writes) == failing_write:
                raise DependencyUnavailable("the response was lost")
            return result

        return fail

    monkeypatch.setattr(world.objects, "update", fail_afterwards(world.objects.update))
    monkeypatch.setattr(world.secret_storage, "update", fail_afterwards(world.secret_storage.update))
    await world.settle()
    world.restart()

    assert (await world.outcome(change))["status"] == "rolled_back"
    assert (world.values["KEY"], world.revisions(), len(writes) >= failing_write) == (b"old", [3, 3], True)


async def test_second_bad_value_restores_the_last_one_that_worked(world):
    await world.submit(KEY="bad")
    await world.step()

    outcome = await world.outcome(await world.submit(KEY="bad"))

    assert (outcome["status"], world.values["KEY"]) == ("rolled_back", b"old")


@pytest.mark.parametrize("writer", ["API", "kubectl"])
async def test_restoration_does_not_overwrite_a_later_value(world, writer):
    change = await world.submit(KEY="bad")
    await world.step()
    world.observe()
    if writer == "API":
        await client_for(world, ACME).put(f"{PATH}/KEY", content=b"fixed")
    else:
        world.secret_storage.values[SECRET, "KEY"] = b"fixed"

    assert ((await world.outcome(change))["restored"], world.values) == ([], OLD | {"KEY": b"fixed"})


async def test_function_that_needs_two_fixes_can_get_them_one_at_a_time(world):
    world.starts_with = lambda function, values: (values["KEY"], values["OTHER"]) == (b"new", b"new")
    first = await world.outcome(await world.submit(KEY="new"))
    assert results(first["recoveries"]) == ["failed", "failed"]

    second = await world.outcome(await world.submit(KEY="new"))
    third = await world.outcome(await world.submit(OTHER="new"))

    assert (second["status"], results(second["restarts"])) == ("applied", ["failed", "failed"])
    assert results(third["restarts"]) == ["ready", "ready"]


async def test_later_rollback_of_code_keeps_the_new_value(world):
    await world.outcome(await world.submit(KEY="new"))
    world.deploy_image(LEFT, "2")
    world.starts_with = lambda function, values: False
    world.observe()
    await world.settle()

    assert (world.automation.deps.state(LEFT).deployment.restored, world.values["KEY"]) == (1, b"new")


@pytest.mark.parametrize(("value", "status"), [("new", "applied"), ("bad", "rolled_back")])
async def test_canary_continues_after_a_rotation(world, value, status):
    world.deploy_image(LEFT, "2", canary=(10,))
    world.observe()

    outcome = await world.outcome(await world.submit(KEY=value))

    rollout = world.automation.deps.state(LEFT).rollout
    assert (outcome["status"], rollout.percent, rollout.failure) == (status, 10, "")


async def test_deleted_function_does_not_undo_the_change(world):
    change = await world.submit(KEY="new")
    world.do(world.delete(function=RIGHT))

    assert results((await world.outcome(change))["restarts"]) == ["ready", "skipped"]


async def test_key_in_use_cannot_be_deleted(world):
    response = await client_for(world, ACME).delete(f"{PATH}/KEY")

    assert (response.status_code, world.values) == (400, OLD)
    assert "acme/left, acme/right could not start without it" in response.text


async def test_tenant_does_not_see_the_functions_of_another_that_use_its_secret(world):
    world.deploy_image(FunctionId("shop", "payroll"))
    world.observe()

    change = await world.submit(KEY="new")

    assert "payroll" not in json.dumps([change, await world.outcome(change)])
    assert world.automation.deps.state(FunctionId("shop", "payroll")).deployment.number == 2
    assert await client_for(world, SHOP).status(f"/secret-changes/{change['id']}") == 404


async def test_gate_holds_the_value_until_another_user_approves(gated):
    change = await gated.submit(KEY="new")
    await gated.settle()
    assert (change["status"], change["gates"], gated.values["KEY"]) == ("parked", ["four-eyes"], b"old")
    [plan] = (await client_for(gated).json("/plans"))["plans"]
    assert (plan["plan_id"], plan["parser_id"], plan["parked_by"]) == (change["id"], "left", "amy")
    page = await client_for(gated).get(f"/console/plans/{change['id']}")
    assert_shows(
        page, "amy wants to change a secret of acme/left", "a new value is stored for the secret KEY"
    )

    approvals = [
        (await client_for(gated, token).post(f"/plans/{change['id'][:12]}/approve")).status_code
        for token in (ACME, SHOP, gated.tokens.read_text().split()[0])
    ]

    assert (approvals, (await gated.outcome(change))["status"]) == ([403, 404, 200], "applied")
    assert (gated.values, gated.revisions()) == (OLD | {"KEY": b"new"}, [2, 2])
    assert (await client_for(gated).json("/plans"))["plans"] == []
    assert [(data["action"], data["user"], data["details"].get("approvedBy")) for data in gated.audit()] in (
        [("secret.request", "amy", None), ("secret.set", "amy", "root")],
        [("secret.set", "amy", "root"), ("secret.request", "amy", None)],  # the clock stands still
    )


async def test_change_whose_values_are_gone_cannot_be_approved(gated):
    change = await gated.submit(KEY="new")
    del gated.secret_storage.values[SECRET, f"next.{change['id']}.KEY"]

    response = await client_for(gated).post(f"/plans/{change['id']}/approve")

    assert (response.status_code, "store the value again" in response.text) == (400, True)
    assert gated.revisions() == [1, 1]


@pytest.mark.parametrize("restart", [True, False])
async def test_interrupted_change_does_not_overwrite_a_later_value(world, restart, monkeypatch):
    client = client_for(world, ACME)
    with monkeypatch.context() as patch:
        patch.setattr(secret_values, "activate", Mock(side_effect=DependencyUnavailable("no response")))
        assert (await client.post(PATH, json={"values": {"KEY": "first"}})).status_code == 503

    await client.post(PATH, json={"values": {"KEY": "second"}, "restart": restart})
    await world.settle()

    assert world.values == OLD | {"KEY": b"second"}


async def test_restoration_needs_no_approval(gated):
    change = await gated.submit(KEY="bad")
    await client_for(gated).post(f"/plans/{change['id']}/approve")

    assert results((await gated.outcome(change))["recoveries"]) == ["ready", "ready"]


@pytest.mark.parametrize("status", ["rejected", "expired", "superseded"])
async def test_change_that_is_not_approved_never_takes_effect(gated, status):
    change = await gated.submit(KEY="s3cret")
    if status == "rejected":
        await client_for(gated).post(f"/plans/{change['id']}/reject", json={"reason": "wrong bank"})
    elif status == "expired":
        gated.clock.forward(days=1)
    else:
        await gated.submit(KEY="later")

    response = await client_for(gated).post(f"/plans/{change['id']}/approve")

    assert (response.status_code, status in response.text) == (404, True)
    assert ((await gated.outcome(change))["status"], gated.values["KEY"]) == (status, b"old")
    assert (b"s3cret" in gated.values.values(), gated.revisions()) == (False, [1, 1])


async def test_route_without_restarts_does_not_bypass_the_gate(gated):
    response = await client_for(gated, ACME).put(f"{PATH}/KEY", content=b"new")
    assert (response.status_code, gated.values["KEY"]) == (412, b"old")

    await client_for(gated).post(f"/plans/{response.json()['details'][0]}/approve")
    await gated.settle()

    assert (gated.values, gated.revisions()) == (OLD | {"KEY": b"new"}, [1, 1])


async def test_deleting_the_secrets_of_a_stage_ends_their_pending_changes(gated):
    await gated.submit(KEY="new")

    await gated.automation.secret_rotation.delete_all("acme", [])
    await gated.settle()

    assert (await client_for(gated).json("/plans"))["plans"] == []
    assert (gated.secret_storage.values, list(gated.objects.keys("secret-"))) == ({}, [])


async def test_every_change_has_an_audit_event_and_no_value_leaves_the_secret(world, logged):
    client = client_for(world, ACME)
    world.starts_with = lambda function, values: values["KEY"] == b"old"
    await world.outcome(await world.submit(KEY="s3cret"))
    await client.put(f"{PATH}/UNUSED", content=b"s3cret", params={"dry_run": "true"})
    await client.put(f"{PATH}/UNUSED", content=b"s3cret")
    await client.delete(f"{PATH}/UNUSED")
    stored = [world.objects.get(key) for key in world.objects.keys("")]

    assert sorted((data["action"], *data["details"]["keys"]) for data in world.audit()) == [
        ("secret.delete", "UNUSED"),
        ("secret.restore", "KEY"),
        ("secret.set", "KEY"),
        ("secret.set", "UNUSED"),
    ]
    assert "s3cret" not in f"{world.events.events} {logged()} {stored}"


@pytest.mark.parametrize(
    "body",
    [
        {},
        {"values": {"KEY": 1}},
        {"values": {"KEY": "\ud800"}},
        {"values": {"A": "x", "1": "x"}},
        {"KEY": "s3cret"},
    ],
)
async def test_invalid_request_stores_nothing(world, body):
    response = await client_for(world, ACME).post(PATH, content=json.dumps(body))

    assert (response.status_code, world.values, "s3cret" in response.text) == (400, OLD, False)


async def test_command_reports_the_size_and_each_restart(world, run):
    status, out, err = await run(world, "set --shared KEY -o json", b"one\ntwo\n")

    assert (status, results(json.loads(out)["restarts"])) == (0, ["ready", "ready"])
    assert "stored KEY (2 lines, 8 bytes) in the shared secrets of acme" in err


async def test_command_fails_if_the_value_was_restored(world, run):
    status, _, err = await run(world, "set --shared KEY", b"bad")

    assert (status, world.values["KEY"]) == (1, b"old")
    assert "acme/left did not start with the new value: it exits" in err
    assert "the previous value of KEY was restored" in err
    assert "the last change of KEY was rolled back" in (await run(world, "ls --shared"))[2]


async def test_command_waits_for_approval(gated, run):
    assert "requires approval (four-eyes)" in (await run(gated, "set --shared KEY --dry-run", b"new"))[2]
    assert gated.values == OLD

    status, out, err = await run(gated, "set --shared KEY -o json", b"new")

    restart = json.loads(out)["restarts"][0]
    assert (status, restart["result"], "stored" in err) == (4, "pending_approval", False)
    assert f"kn-lambda approve --tenant acme {restart['plan_id']}" in err


async def test_import_restarts_each_function_once(world, run, tmp_path):
    (tmp_path / ".env").write_text('KEY=new\nexport OTHER="a\nb"\nEMPTY=\n')

    status, _, err = await run(world, f"import --shared {tmp_path / '.env'}")

    assert (status, world.values, world.revisions()) == (0, {"KEY": b"new", "OTHER": b"a\nb"}, [2, 2])
    assert "warning: this replaces the stored value of KEY, OTHER in the shared secrets of acme" in err


@pytest.mark.parametrize(
    ("line", "warning"),
    [
        ("set --shared KEYY", "no function uses KEYY; did you mean KEY?"),
        ("set --shared key", "no function uses key; did you mean KEY?"),
        ("set leftt KEY", "acme/leftt is not deployed; did you mean left?"),
        ("set --shared KEY --no-restart", "no restart has checked KEY"),
    ],
)
async def test_command_warns_if_the_old_value_stays_in_use(world, run, line, warning):
    status, _, err = await run(world, line, b"new")

    assert (status, world.revisions()) == (0, [1, 1])
    assert f"warning: {warning}" in err


OWN, OWN_PATH = "function-acme-left", "/functions/acme/left/secrets"


@pytest.mark.parametrize(
    ("value", "status", "source"), [("own", "applied", OWN), ("bad", "rolled_back", SECRET)]
)
async def test_own_value_replaces_the_shared_one_if_the_function_starts(world, value, status, source):
    world.starts_with = lambda function, values: b"bad" not in world.secret_storage.read(OWN).values()

    change = (await client_for(world, ACME).post(OWN_PATH, json={"values": {"KEY": value}})).json()

    assert (await world.outcome(change))["status"] == status
    variables = world.automation.deps.state(LEFT).configuration.secrets
    assert {each.name: each.secret for each in variables} == {"KEY": source, "OTHER": SECRET}
    assert ("KEY" in world.secret_storage.read(OWN)) == (source == OWN)
    assert (world.values, world.revisions()[1]) == (OLD, 1)


async def test_versioned_values_never_change(world):
    async def store(value, query=""):
        body = {"values": {"A": value}, "versioned": True}
        return (await client_for(world, ACME).post(OWN_PATH + query, json=body)).json()["keys"]

    assert await store("planned", "?dry_run=true") == ["pulumi.A.1"]
    keys = [await store(value) for value in ("first", "second", "first")]

    assert keys == [["pulumi.A.1"], ["pulumi.A.2"], ["pulumi.A.1"]]
    assert world.secret_storage.read_user_values(OWN) == {"pulumi.A.1": b"first", "pulumi.A.2": b"second"}
    assert world.revisions() == [1, 1]


async def test_change_reaches_the_revisions_of_durable_runs(world):
    def deploy(digit):
        world.deploy_image(LEFT, digit, Durable())
        world.observe()

    for digit in "23":
        await asyncio.to_thread(deploy, digit)

    assert (await world.outcome(await world.submit(KEY="new")))["status"] == "applied"

    state = world.automation.deps.state(LEFT)
    continuing = [revisions.follow_restarts(state, state.find_deployment(number)) for number in (2, 3)]
    assert [each.number for each in continuing] == [2, 4]
    assert world.automation.deps.services.replaced_revisions == {"r2"}
