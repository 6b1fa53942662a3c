"""A function's secrets, runs and dead letters end with it, and never pass to a new one of its name."""

import datetime
import random
from dataclasses import replace
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.configuration import Configuration, SecretVariable
from automation.events.model import FunctionId, Sender
from automation.invocations.statistics import DailyCounts, HourlyCounts
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import FAILED, Entry, TriggeringEvent, milliseconds
from automation.runs.store import Query
from automation.secrets import secret_values
from automation.secrets.function_secrets import secret_name_of, shared_owner
from components import naming
from service.app import create_app
from tests.service.clients import settings_of_app
from tests.service.rest_harness import RestHarness
from tests.service.tenant_harness import ACME, TOKEN_FILE, client_for

PARSER, OTHER = FunctionId("acme", "parser"), FunctionId("acme", "other")
STAGED = PARSER.in_stage("qa")
OWN, SHARED = secret_name_of(PARSER), shared_owner("acme")
PATH = "/functions/acme/parser/secrets"


class Platform(RestHarness):
    def __init__(self, folder):
        super().__init__(folder)
        self.function = PARSER
        self.write_tokens(*TOKEN_FILE)
        self.app = create_app(self.automation, settings_of_app(api_tokens_file=self.tokens))
        self.purge = Mock()
        self.automation.hooks.function_queues = Mock(purge_dead_letters=self.purge)
        self.automation.hooks.function_queues.purge.return_value.overflow = 0

    async def set_values(self, owner=PARSER, *, restart=False, **values):
        encoded = {key: value.encode() for key, value in values.items()}
        rotation = self.automation.secret_rotation
        await rotation.set_values(owner, encoded, Sender(name="ann"), restart=restart, dry_run=False)
        while await rotation.continue_changes(lambda: False):
            if self.recorded.rollout:
                self.ready()

    def create(self, *keys, function=PARSER, secret="", is_ready=True):
        self.clock.forward(seconds=1)
        variables = tuple(SecretVariable(name=key, secret=secret, key=key) for key in keys)
        image = f"{self.settings.image_repository}@sha256:{'1' * 64}"
        self.specify(function=function, image=image, configuration=Configuration(secrets=variables))
        if is_ready and self.parts.state(function).rollout:
            self.ready(function)

    def remove(self):
        self.clock.forward(seconds=1)
        self.do(self.delete())

    def restore(self):
        self.clock.forward(seconds=1)
        self.do(self.rollback(str(self.recorded.removed.deployment.number)))
        self.ready()

    def wait(self, **time):
        self.clock.forward(**time)
        self.automation.deleted_data.run_once(lambda: False)
        self.cleanup.run_once()

    def record_failure(self, event_id, function=PARSER):
        event, now = TriggeringEvent(id=event_id, source="chain", type="block"), self.clock()
        entry = Entry(kind=FAILED, function=function, event=event, at=now, revision=1, correlation_id="c")
        self.parts.runs.add([entry], b"{}")
        record = InvocationRecord(at=milliseconds(now), ms=1, event=event, revision=1)
        self.parts.invocation_history.append(self.parts.state(function), [record])
        return entry.run_id

    def list_failures(self, function=PARSER):
        query = Query(third_party_id=function.third_party_id, parser_id=function.parser_id, limit=100)
        return {run.entry.event.id for run in self.parts.runs.page(query).runs}

    @property
    def stored(self):
        data = self.secret_storage.read(OWN)
        return {key: data[key].decode() for key in secret_values.user_keys(data)}

    @property
    def used(self):
        variables = self.recorded.configuration.secrets
        return {each.name: self.secret_storage.read(each.secret)[each.key].decode() for each in variables}


@pytest.fixture
async def world(make):
    """A function that uses its own value of URL, although there is a shared one."""
    world = make(Platform)
    await world.set_values(SHARED, URL="mainnet")
    await world.set_values(URL="testnet")
    world.create("URL")
    return world


async def test_new_function_uses_the_shared_value_and_the_old_one_goes_once_it_is_ready(world):
    world.remove()
    assert await client_for(world, ACME).json(PATH) == {"secret": OWN, "keys": ["URL"], "ended": ["URL"]}

    world.create("URL", is_ready=False)
    world.wait(minutes=2)
    assert (world.used, world.stored) == ({"URL": "mainnet"}, {"URL": "testnet"})
    assert await client_for(world, ACME).json(PATH) == {"secret": OWN, "keys": []}

    world.ready()
    assert world.secret_storage.read(OWN) == {}
    world.wait(minutes=2)
    assert list(world.objects.keys("deletions/")) == []


@pytest.mark.parametrize(("key", "secret"), [("URL", OWN), ("ONLY_OWN", "")])
async def test_deployment_that_needs_an_old_value_is_rejected_and_deletes_nothing(world, key, secret):
    await world.set_values(ONLY_OWN="x")
    world.record_failure("old")
    world.remove()

    with pytest.raises(InvalidEvent, match=f"{key} belongs to a deleted function"):
        world.create(key, secret=secret)

    world.restore()
    assert (world.used, world.list_failures()) == ({"URL": "testnet"}, {"old"})


@pytest.mark.parametrize("value", ["testnet", "devnet"])
@pytest.mark.parametrize("is_created", [True, False])
async def test_value_that_is_stored_after_the_deletion_stays(world, value, is_created):
    world.remove()
    await world.set_values(URL=value)
    world.remove()
    if is_created:
        world.create("URL")
        assert world.used == {"URL": value}
    world.wait(hours=25)
    assert world.stored == {"URL": value}


async def test_value_that_pulumi_stores_again_belongs_to_the_new_function(world):
    client, body = client_for(world, ACME), {"values": {"TOKEN": "t"}, "versioned": True}
    await client.post(PATH, json=body)
    world.remove()
    assert (await client.post(PATH, json=body)).json()["keys"] == ["pulumi.TOKEN.1"]
    world.create("pulumi.TOKEN.1", secret=OWN)
    assert world.stored == {"pulumi.TOKEN.1": "t"}


async def test_only_keys_that_the_platform_stored_and_nothing_references_are_deleted(world):
    await world.set_values(OVERWRITTEN="a", BORROWED="b", OF_A_ROLLBACK="c")
    await world.set_values(URL="rotated", restart=True)
    world.secret_storage.values |= {(OWN, "OVERWRITTEN"): b"by hand", (OWN, "ADDED"): b"by hand"}
    world.create("OF_A_ROLLBACK", function=OTHER, secret=OWN)
    world.create("BORROWED", function=OTHER, secret=OWN)
    world.remove()

    world.wait(hours=23)
    assert "URL" in world.stored
    world.wait(hours=1)
    assert sorted(world.stored) == ["ADDED", "BORROWED", "OF_A_ROLLBACK", "OVERWRITTEN"]


@pytest.mark.parametrize("origin", ["backup", "earlier release"])
@pytest.mark.parametrize("is_created", [True, False])
async def test_deletion_without_proof_deletes_no_secret(world, origin, is_created):
    world.record_failure("old")
    world.remove()
    world.objects.delete(f"{naming.DELETED_SECRETS}{PARSER}")
    if origin == "earlier release":
        world.record(deleted_secrets=())
    if is_created:
        world.create()
    world.wait(hours=25)
    assert (world.stored, world.list_failures()) == ({"URL": "testnet"}, set())


@pytest.mark.parametrize("hours", [0, 25])
async def test_value_that_the_platform_has_not_stored_stays_but_is_not_inherited(world, hours):
    world.secret_storage.values[OWN, "ADDED"] = b"by hand"
    world.create("ADDED")
    world.remove()
    world.wait(hours=hours)

    with pytest.raises(InvalidEvent, match="ADDED belongs to a deleted function"):
        world.create("ADDED")
    assert world.stored["ADDED"] == "by hand"
    assert "ADDED" in (await world.automation.secrets.list_keys(PARSER))[1]
    world.secret_storage.values[OWN, "ADDED"] = b"for the new one"
    world.create("ADDED")


async def test_plan_names_the_secrets(world):
    world.secret_storage.values[OWN, "ADDED"] = b"by hand"
    world.create("URL", "ADDED")
    event = world.delete()

    summary = world.do(replace(event, meta=replace(event.meta, dry_run=True))).fields["summary"]

    lines = {line["about"]: line["text"].partition(",")[0] for line in summary if "secrets" in line["text"]}
    assert lines == {"deletes": "its secrets URL", "keeps": "its secrets ADDED"}


async def test_new_function_has_no_runs_invocations_or_events(world):
    world.create(function=STAGED)
    run_id = world.record_failure("old")
    world.record_failure("old", STAGED)
    world.remove()
    world.create(is_ready=False)

    assert [key for key in world.objects.keys("") if run_id in key] == []
    assert world.parts.runs.failures([PARSER]) == {}
    assert world.parts.invocation_history.list_invocations(PARSER) == []
    assert [event["type"].rpartition(".")[2] for event in world.describe()["events"]] == ["deploy"]
    world.purge.assert_called_once_with(PARSER, world.clock())
    assert world.list_failures(STAGED) == {"old"}


async def test_interrupted_deletion_is_finished_and_spares_the_new_functions_runs(world):
    world.record_failure("old")
    world.record_failure("resent")
    world.remove()
    deleted_at, world.purge.side_effect = world.clock(), [DependencyUnavailable("down"), None]
    world.clock.forward(hours=1)
    world.create()
    world.clock.forward(seconds=1)
    run_id = world.record_failure("resent")

    world.wait(minutes=2)

    assert (world.list_failures(), world.parts.runs.find(run_id).attempts) == ({"resent"}, 1)
    world.purge.assert_called_with(PARSER, deleted_at + datetime.timedelta(minutes=1))


def test_graph_omits_the_hours_that_began_before_the_function():
    since = datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=150)
    day = DailyCounts(functions={"name": HourlyCounts(calls=[1.0] * 24)})
    assert day.select("name", since.isoformat()).calls == [0] * 22 + [1, 1]
    assert day.select("name", None).calls == [1] * 24


@pytest.mark.parametrize("seed", range(12))
async def test_each_function_has_exactly_its_own_data(world, seed):
    """The model has the values and the failures that belong to the name's current or next function."""
    choose = random.Random(seed).choice
    await world.set_values(SHARED, KEY="shared")
    shared, own, failures = {"URL": "mainnet", "KEY": "shared"}, {"URL": "testnet"}, set()
    ended, ended_failures = {}, set()
    for step in range(25):
        world.clock.forward(seconds=1)
        exists = not world.recorded.is_gone
        match choose(["store", "deploy", "delete", "restore", "fail", "minutes", "day"]):
            case "store":
                values = {choose(list(shared)): choose(["testnet", "devnet"])}
                await world.set_values(restart=choose([True, False]), **values)
                own |= values
            case "deploy":
                world.create(*shared)
                ended, ended_failures = {}, set()
                assert world.used == shared | own
            case "delete":
                world.remove()
                if exists:
                    ended, ended_failures, own, failures = own, failures, {}, set()
            case "restore" if world.recorded.removed:
                world.restore()
                own, failures, ended, ended_failures = ended | own, ended_failures, {}, set()
            case "fail" if exists:
                world.record_failure(f"event-{step}")
                failures.add(f"event-{step}")
            case "minutes":
                world.wait(minutes=2)
            case "day":
                world.wait(hours=25)
                ended, ended_failures = {}, set()
        assert (world.stored, world.list_failures()) == (ended | own, failures | ended_failures), step


async def test_rollback_gives_a_function_its_marked_values_back(world):
    world.secret_storage.values[OWN, "ADDED"] = b"by hand"
    world.remove()
    world.restore()
    world.create("URL", "ADDED")
    assert world.used == {"URL": "testnet", "ADDED": "by hand"}
