"""Operators set quotas, suspend tenants, pause functions and delete tenants at run time."""

import itertools
import json
from unittest.mock import Mock

import pytest

from automation.adapters.loki import Loki
from automation.concurrency.documents import Documents
from automation.errors import DependencyUnavailable, Suspended
from automation.events.model import FunctionId
from automation.invocations.responses import FunctionResponse
from automation.invocations.subscribers import Subscription
from automation.metering.records import HourRecord, key_of, start_of_hour
from automation.outbox.sinks import CircuitBreaker, GuardedSink
from components import naming
from components.manifests.function import START_EVENT
from components.settings.functions import FunctionSettings
from components.settings.tenant_quotas import Quota
from tests.automation.environments import settings
from tests.automation.outbox_harness import NEVER_OPEN, RecordingSink, validated_data
from tests.automation.tables import cases
from tests.service.clients import Client, error_text
from tests.service.durable_helpers import begin, deploy_refunds, step, wait_for_state
from tests.service.messages import TYPE_PREFIX, binary, structured
from tests.service.rest_harness import GATES, TOKEN_LINES, RestHarness, bearer, client_of
from tests.service.test_resource_quotas import admit_jobs
from tests.support.tinyserver import Response
from tests.support.waiting import eventually_async

ADMIN = "name=ann rights=deploy,operate,approve,tokens"
OWN_TOKEN = "tenant-0123456789 rights=deploy,operate tenant=acme"
JOB_START = "network.notifi.lambda.job.start"
SOURCE = {
    "runtime": {"language": "python"},
    "source": {"type": "inline", "inline": {"code": "def handler(e): return 1"}},
}


class Platform(RestHarness):
    def __init__(self, folder, **options):
        super().__init__(folder, holder=ADMIN, **options)
        self.write_tokens(ADMIN, TOKEN_LINES["approver"])
        self._event_ids = itertools.count()

    @property
    def api(self):
        return client_of(self)

    async def post(self, kind, name, data, path="/events", **attributes):
        if kind == JOB_START:
            data = {**vars(FunctionId(*name.split("/"))), "payload": data}
        else:
            kind = TYPE_PREFIX + kind
        attributes |= {"id": f"t{next(self._event_ids)}", "subject": name, "source": "backend"}
        message = structured(kind, data, **attributes)
        return await (self.api if path == "/events" else Client(self.app)).post_event(message, path)

    async def request_deployment(self, name, **spec):
        return await self.post("command.function.deploy", name, {"spec": SOURCE | spec})

    async def create(self, name, **spec):
        response = await self.request_deployment(name, **spec)
        assert response.is_success, response.text
        self.function = FunctionId(*name.split("/"))
        self.complete(Mock(fields=response.json()))

    async def invoke(self, name):
        return await self.post("invoke.sync", name, {"payload": 1})

    async def deliver(self, event_id):
        message = binary(START_EVENT, {"n": 1}, id=event_id, source="network.notifi.acme", subject="app")
        return await Client(self.app).post_event(message, "/start-events")

    async def put_tenant(self, tenant="acme", **fields):
        return await self.api.put(f"/tenants/{tenant}", json=fields)

    async def settle(self):
        """Run the periodic tasks until they have nothing to do, and return the state of acme."""
        for _ in range(4):
            self.clock.forward(minutes=2)
            self.parts.tenants.poll()
            self.automation.suspensions.run_once()
            await self.automation.tenant_deletions.run_once()
        return self.parts.tenants.get("acme").state

    def list_keys(self):
        return {*self.objects.objects, *(key for _, key in self.store.objects)}


@pytest.fixture
def world(make):
    return make(Platform, console=True, settings={"functions": FunctionSettings(domain="fn.test")})


@cases(
    ("acme", {"suspend": True}, 400, "did you mean suspended"),
    ("acme", {"suspended": "yes"}, 400, "expected true or false"),
    ("acme", {"suspended": True, "quotas": {"function": 1}}, 400, "did you mean functions"),
    ("acme", {"quotas": {"builds": 0}}, 400, "an integer from 1"),
    ("acme", {"quotas": None}, 400, "expected an object"),
    ("acme", [], 400, "not an object"),
    ("acme", {"quotas": "x" * 100_000}, 413, "limit"),
    ("acme..staging", {}, 400, "without a stage"),
    ("*", {}, 400, "is not allowed"),
)
async def test_bad_input_changes_nothing(tenant, body, status, text, world):
    assert text in error_text(await world.api.put(f"/tenants/{tenant}", json=body), status)
    assert not world.objects.objects


async def test_only_operators_manage_tenants(world):
    await world.create("acme/app")
    world.write_tokens(ADMIN, OWN_TOKEN, TOKEN_LINES["reader"], TOKEN_LINES["operator"])
    for method, path in itertools.product(("PUT", "DELETE"), ("/tenants/acme", "/functions/acme/app/pause")):
        for token in (OWN_TOKEN, "reader"):
            assert (await Client(world.app, bearer(token)).request(method, path)).status_code == 403
    assert "deploy permission" in error_text(
        await Client(world.app, bearer("operator")).delete("/tenants/acme"), 403
    )
    assert naming.TENANTS not in world.list_keys()


async def test_changes_are_audited_once(world):
    await world.create("acme/app")
    log, broker = world.automation.audit_log, RecordingSink()
    log._broker = GuardedSink(broker, CircuitBreaker(NEVER_OPEN))
    for line in (
        "PUT /tenants/acme",
        "PUT /functions/acme/app/pause",
        *["DELETE /tenants/acme"] * 2,
        "PUT /tenants/acme",
    ):
        world.clock.forward(seconds=1)
        await world.api.request(*f"{line}?dry_run=true".split())
        await world.api.request(*line.split())
    log.send_stored(lambda: False)
    events = [(data["user"], data["action"]) for data in map(validated_data, broker.events)]
    assert events == [("ann", "tenant.update"), ("ann", "function.pause"), ("ann", "tenant.delete")]


async def test_quotas_override_the_stack(world, terminal):
    kn = await terminal(world)
    await kn("tenant", "set", "acme", "--quota", "functions=1", "--quota", "tokens=unlimited")
    await world.create("acme/app")
    error = error_text(await world.request_deployment("acme/more"), 400)

    await kn(*error.split("`")[-2].replace("LIMIT", "2").split()[1:])
    await world.create("acme/more")
    _, out, _ = await kn("tenant", "set", "acme", "--quota", "functions=default")
    assert out == "tenant acme is active; quota overrides: tokens=unlimited\n"
    page = (await world.api.get("/console/tenants")).text
    assert "Tokens (override)" in page
    assert "Maximum instances" in page


async def test_queued_builds_and_jobs_follow_the_record(world):
    await world.create("acme/app", jobs={})
    await world.put_tenant(quotas={"builds": 1, "jobs": 1})
    for name in ("acme/a", "acme/b"):
        await world.request_deployment(name)
        await world.post(JOB_START, "acme/app", {})
    world.observer.jobs = lambda jobs=world.observer.jobs: [
        job for job in jobs() if "-app-" not in job["metadata"]["name"]
    ]
    await world.put_tenant(suspended=True)
    assert (world.build_starter.run_once(), admit_jobs(world)) == (0, [])
    await world.put_tenant(suspended=False)
    assert (world.build_starter.run_once(), admit_jobs(world)) == (1, ["acme"])


async def test_suspension_refuses_new_work_in_all_stages_and_replicas(world):
    for name in ("acme/app", "acme..staging/app", "acme-2/app"):
        await world.create(name, jobs={})
    world.automation.subscribers.put(FunctionId("acme", "app"), Subscription('[{"type": "order.paid"}]'))
    running, starting = world.replica(), world.replica()
    running.parts.tenants.poll()
    await world.put_tenant(suspended=True)

    for response in (
        await world.invoke("acme..staging/app"),
        await world.post("invoke.sync", "acme/app", {}, "/"),
        await world.post("invoke.async", "acme/app", {}),
        await world.post(JOB_START, "acme/app", {}),
        await world.request_deployment("acme/new"),
        await world.api.post_event(structured("order.paid", {}, thirdpartyid="acme"), "/events"),
    ):
        assert "tenant acme is suspended" in error_text(response, 403)
    assert (await world.invoke("acme-2/app")).is_success
    running.parts.tenants.poll()
    for replica in (running, starting):
        with pytest.raises(Suspended):
            replica.parts.tenants.require_active("acme")
        await replica.close()


@cases(("pause acme/app", "resume acme/app"), ("tenant suspend acme", "tenant resume acme"))
async def test_rejected_invocation_names_the_command_that_resumes(command, remedy, world, terminal):
    await world.create("acme/app")
    kn = await terminal(world)
    assert (await kn(*command.split()))[0] == 0
    await world.settle()

    _, _, error = await kn("invoke", "acme/app")

    assert (f"kn-lambda {remedy}" in error, "see:" in error) == (True, False)
    assert f"next: kn-lambda {remedy}" in "".join((await kn("describe", "acme/app"))[1:])
    assert (await kn(*remedy.split()))[0] == 0


async def test_pause_holds_events_and_resuming_restores_the_objects(world):
    def read_specs():
        return {
            kind: json.dumps(manifest.get("spec")) for (kind, _), manifest in world.cluster.objects.items()
        }

    spec = {"http": {"public": True}, "schedules": [{"name": "daily", "schedule": "@daily"}]}
    await world.create("acme/app", **spec)
    before = read_specs()
    await world.api.put("/functions/acme/app/pause")
    await world.settle()

    paused = read_specs()
    assert (await world.request_deployment("acme/app", **spec)).is_success
    assert (read_specs(), world.recorded.deployment.number) == (paused, 1)
    assert before.keys() - paused.keys() == {"PingSource", "DomainMapping"}
    assert (paused["Service"], "/start-events" in paused["Trigger"]) == (before["Service"], True)
    assert "acme/app is paused" in error_text(await world.invoke("acme/app"), 403)
    assert (await world.deliver("held")).status_code == 202
    assert (await world.post("invoke.async", "acme/app", {}, "/")).status_code == 202
    assert world.starts.sent == []

    await world.api.delete("/functions/acme/app/pause")
    world.starts.error = DependencyUnavailable("the Broker is down")
    await world.settle()
    world.starts.error = None
    await world.settle()
    assert read_specs() == before
    assert sorted(event["type"] for event in world.starts.sent) == [f"{TYPE_PREFIX}invoke.async", START_EVENT]


async def test_deployment_mentions_a_pause_and_a_canary(world):
    assert "notes" not in (await world.request_deployment("acme/first", rollout={"steps": [10]})).json()
    await world.create("acme/app")
    world.ready()
    await world.api.put("/functions/acme/app/pause")
    source = {"type": "inline", "inline": {"code": "def handler(e): return 2"}}
    response = await world.request_deployment("acme/app", source=source, rollout={"steps": [10]})
    canary, pause = response.json()["notes"]
    assert "10% of traffic until you promote it (CLI: `kn-lambda promote acme/app`" in canary
    assert "kn-lambda resume acme/app" in pause


@cases(("",), ("notes.txt",), ("acme..pr/",), ("acme..pr/soon/1",), (f"acme..pr/{10**20}/1",))
async def test_foreign_object_is_no_expiry_of_a_stage(name, world):
    expiry = world.parts.stage_expiries.add("acme..pr", world.clock())
    world.objects.put(naming.TEMPORARY_STAGES + name, b"", "text/plain")
    assert world.parts.stage_expiries.read_all() == {"acme..pr": expiry}


async def test_event_above_the_limit_becomes_a_dead_letter(make, other_program, monkeypatch):
    monkeypatch.setattr("automation.tenants.held_events.DAILY_BYTES", 1)
    other_program.handler = lambda request: Response(202)
    world = make(Platform, refused_events_url=other_program.url)
    await world.put_tenant(suspended=True)
    assert (await world.deliver("excess")).status_code == 403
    assert [request.headers["ce-id"] for request in other_program.requests] == ["excess"]


async def test_successor_of_a_paused_function_gets_neither_its_pause_nor_its_events(world):
    await world.create("acme/app")
    await world.api.put("/functions/acme/app/pause")
    await world.deliver("held")
    await world.send(world.delete())
    await world.create("acme/app")
    await world.settle()
    assert ((await world.invoke("acme/app")).status_code, world.starts.sent) == (200, [])


async def test_durable_run_stops_after_its_current_step_and_resumes(world):
    await deploy_refunds(world)
    executions, tokens = world.automation.durable_functions.executions, []

    def call(name, message, *_):
        data = json.loads(message.body)["data"]
        run, token = data["DurableExecutionArn"].rpartition("/")[2], data["CheckpointToken"]
        if tokens:
            return FunctionResponse(status=200, headers={}, body=b'{"Status": "SUCCEEDED"}')
        world.parts.tenants.update("shop", lambda record: type(record)(state="suspended", changed_at=1))
        for action in ("START", "SUCCEED"):
            token = executions.checkpoint(run, token, [step("1", action)]).get("CheckpointToken")
            tokens.append(token)
        return FunctionResponse(status=200, headers={}, body=b'{"Status": "PENDING"}')

    world.functions.call = call
    run = await begin(world.api)
    journal, now = world.automation.durable_functions.journal, world.parts.system.time
    await eventually_async(lambda: any(timer.at > now() + 300 for timer in journal.due_timers(now() + 900)))
    await eventually_async(lambda: len(tokens) == 2)
    assert [bool(token) for token in tokens] == [True, False]

    await world.settle()
    await world.put_tenant("shop", suspended=False)
    await world.settle()
    world.ready()
    await world.settle()
    await wait_for_state(world.api, run, "succeeded")


async def test_ten_thousand_records_cost_an_invocation_no_request(world, monkeypatch):
    monkeypatch.setattr(
        world.parts.tenants, "_system", Mock(monotonic=lambda: 0, uuid=world.parts.system.uuid)
    )
    await world.create("acme/app")
    records = {
        naming.tenant_hash(str(n)): {"quotas": dict.fromkeys(Quota, n + 1), "later": 1} for n in range(10_000)
    }
    Documents(world.objects).update(naming.TENANTS, lambda document: document.update(records))
    await world.put_tenant(first := min(records), quotas={})
    assert Documents(world.objects).read(naming.TENANTS)[first]["later"] == 1
    assert len(world.objects.get(naming.TENANTS)) < 2**20
    assert (await world.api.json("/tenants"))["count"] == 10_001

    request = Mock()
    for method in ("get", "put", "keys"):
        monkeypatch.setattr(world.objects, method, request)
    await world.settle()
    assert (await world.invoke("acme/app")).is_success
    request.assert_not_called()


async def test_deleted_id_is_blocked_until_the_stack_grants_it_nothing(world):
    await world.create("acme/app")
    world.write_tokens(ADMIN, OWN_TOKEN)
    planned = (await world.api.delete("/tenants/acme?dry_run=true")).json()
    assert (planned["functions"], await world.settle()) == (["acme/app"], "active")
    assert "serviceApiTokens" in planned["remains"][0]["message"]

    assert (await world.api.delete("/tenants/acme")).status_code == 202
    assert "is being deleted" in error_text(await world.put_tenant(), 409)
    assert await world.settle() == "deleted"

    keys = world.list_keys()
    for response in (
        await world.request_deployment("acme..staging/app"),
        await world.api.post("/tenants/acme/secrets", json={"values": {"KEY": "value"}}),
        await world.api.post("/tokens", json={"name": "new", "rights": ["read"], "tenant": "acme"}),
    ):
        assert "tenant acme was deleted" in error_text(response, 403)
    assert ((await world.deliver("late")).status_code, world.list_keys()) == (202, keys)
    assert "remove it from serviceApiTokens" in error_text(await world.put_tenant(), 409)
    world.write_tokens(ADMIN)
    await world.put_tenant()
    await world.create("acme/app")


async def test_later_tenant_gets_neither_held_nor_queued_events(world):
    await world.create("acme/app")
    await world.put_tenant(suspended=True)
    await world.deliver("held")
    sent_at = world.clock().isoformat()
    await world.api.delete("/tenants/acme")
    await world.settle()
    await world.put_tenant()
    await world.create("acme/app")

    for kind, data in (("invoke.async", {}), ("command.service.delete", {})):
        assert (await world.post(kind, "acme/app", data, "/", time=sent_at)).status_code == 202
    for suspended in (True, False):
        await world.put_tenant(suspended=suspended)
        await world.settle()
    assert world.starts.sent == []
    await world.post("invoke.async", "acme/app", {}, "/", time=world.clock().isoformat())
    assert len(world.starts.sent) == 1


async def test_deletion_survives_a_kill_after_each_deleted_object(world):
    await world.create("acme-2/app")
    for folder in ("provenance/", naming.CONTEXTS):  # The S3 console creates such objects.
        world.objects.put(folder, b"", "")
    others = world.list_keys()
    await world.create("acme..staging/app", jobs={})
    assert (await world.post(JOB_START, "acme..staging/app", {})).is_success
    assert world.jobs.all
    await world.api.post("/tenants/acme/secrets", json={"values": {"KEY": "value"}})
    world.store.objects[world.settings.source_bucket, "third-party/acme/parser/app/parser.py"] = b""
    for key in [*world.objects.keys("builds/entries/")]:
        if key not in others:
            world.objects.put(naming.retained_build_key(key), world.objects.get(key), "")
    await world.api.delete("/tenants/acme")
    delete, deleted = world.objects.delete, []

    def delete_one(key):
        if key in world.objects.objects:
            deleted.append(key)
            if deleted[0] != key:
                raise DependencyUnavailable("the process was killed")
        delete(key)

    world.objects.delete = delete_one
    while await world.settle() != "deleted":
        assert deleted, "each process makes progress"
        deleted.clear()
        await world.close()
        world.restart()

    assert {key for key in world.list_keys() ^ others if not key.startswith(naming.NAME_CLAIMS)} == {
        naming.TENANTS
    }
    assert (world.jobs.all, len([*world.engine.list_stacks()])) == ({}, 1)


@cases(("approve", "deleted"), ("reject", "suspended"), ("", "suspended"))
async def test_approval_gates_apply_to_a_deletion(decision, state, make):
    world = make(Platform, gates=GATES)
    await world.create("acme/app", schedules=[{"name": "daily", "schedule": "@daily"}])
    await world.api.delete("/tenants/acme")
    await world.automation.tenant_deletions.run_once()  # It may run before the suspension.
    assert await world.settle() == "deleting"
    await world.deliver("held")
    (plan,) = (await world.api.delete("/tenants/acme")).json()["pending_approvals"]
    assert (await world.api.post(f"/plans/{plan}/approve")).status_code == 403

    if decision:
        response = await Client(world.app, bearer("approver")).post(f"/plans/{plan}/{decision}")
        assert response.is_success, response.text
    else:
        world.clock.forward(seconds=GATES.expiry_seconds)

    assert await world.settle() == state
    assert bool(world.automation.held_events.list_functions("acme")) == (state == "suspended")


async def test_later_tenant_reads_neither_the_usage_nor_the_logs_in_loki(world, other_program):
    hour = start_of_hour(world.clock().timestamp())
    world.objects.put(key_of(hour), HourRecord(uncounted=[], core_seconds={"acme": 3600}).dumps(), "")
    await world.api.delete("/tenants/acme")
    await world.settle()
    await world.put_tenant()
    world.write_tokens(ADMIN, OWN_TOKEN)

    reports = [await client.json("/usage") for client in (world.api, Client(world.app, bearer(OWN_TOKEN)))]
    assert [report["tenants"][0]["core_hours"] for report in reports] == [1, None]

    other_program.handler = lambda request: Response(200, {"data": {"resultType": "streams", "result": []}})
    created_at = int(world.parts.system.time())
    loki = Loki(
        settings(functions=FunctionSettings(loki_uri=other_program.url)),
        world.parts.state,
        lambda _: created_at,
    )
    assert list(loki.lines(FunctionId("acme", "app"), 0, 10)) == []
    assert f"{created_at}000000000" in repr(other_program.requests[0])
    loki.close()


async def test_deletion_spares_the_tokens_secrets_and_logs_of_similar_tenants(world):
    async def populate(tenant):
        await world.api.post("/tokens", json={"name": "ci", "rights": ["read"], "tenant": tenant})
        await world.api.post(f"/tenants/{tenant}/secrets", json={"values": {"KEY": "value"}})
        for key in (f"logs/{tenant}/acme/1", f"logs/_lines/{tenant}/acme/1", f"logs/_budgets/{tenant}"):
            world.objects.put(key, b"", "")

    for tenant in (neighbors := {"acme-2", "Acme", "acme.x"}):
        await populate(tenant)
    others = world.list_keys()
    await populate("acme")

    await world.api.delete("/tenants/acme")

    assert await world.settle() == "deleted"
    assert world.list_keys() == others | {naming.TENANTS}
    assert {token.tenant for token in (await world.automation.stored_tokens.read_all()).values()} == neighbors
    assert {
        name for name in ("acme", *neighbors) if world.secret_storage.read(naming.shared_secret(name))
    } == neighbors
