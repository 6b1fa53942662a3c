"""What a backend can do without the CLI: outcomes, secrets by name, function.yaml and promotion."""

import hashlib
import io
import zipfile
from types import SimpleNamespace

import pytest

from automation.events.configuration import Configuration
from automation.events.model import FunctionId
from automation.invocations.subscribers import Subscription
from components import naming
from components.settings.approval_rules import GateSettings
from components.settings.functions import FunctionSettings
from tests.automation import factories
from tests.service.clients import Client, error_text
from tests.service.messages import TYPE_PREFIX, structured
from tests.service.rest_harness import BEARER, TOKEN_LINES, bearer, client_of
from tests.service.test_releases import Platform, handler
from tests.service.test_stages import send

NAME, STAGED = "acme/parser", "acme..test/parser"


class Backend(Platform):
    async def command(self, kind, data, name=NAME, **attributes):
        self.function = FunctionId(*name.split("/"))
        self.clock.forward(seconds=1)
        return await send(self, f"{TYPE_PREFIX}command.{kind}", name, data, **attributes)

    async def upload(self, files, name=NAME):
        with zipfile.ZipFile(buffer := io.BytesIO(), "w") as archive:
            for path, content in files.items():
                archive.writestr(path, content)
        path = f"/functions/{name}/code/{hashlib.sha256(buffer.getvalue()).hexdigest()}"
        stored = (await client_of(self).request("PUT", path, content=buffer.getvalue())).json()
        return {"type": "s3", "s3": {"bucket": stored["bucket"], "key": stored["key"]}}

    async def submit(self, code=1, manifest=None, name=NAME, use=True, **spec):
        files = {"handler.py": handler(code)} | ({"function.yaml": manifest} if manifest else {})
        source = await self.upload(files, name) | {"useFunctionYaml": bool(manifest and use)}
        return await self.command("function.deploy", {"spec": {"source": source, **spec}}, name)

    async def promote(self, **options):
        source = {"type": "stage", "stage": {"name": "test"}, **options}
        return await self.command("function.deploy", {"spec": {"source": source}})

    async def outcome(self, response):
        function = await client_of(self).json(f"/functions/{NAME}?deployment={response.json()['event_id']}")
        return "{state}: {message}".format(**function["deployment"])

    async def store_secret(self, owner, key):
        assert (await client_of(self).request("PUT", f"{owner}/secrets/{key}", content=b"value")).is_success


@pytest.fixture(params=["", "tenant=acme"], ids=["operator", "tenant"])
def world(make, request):
    return make(Backend, holder=f"name=ann rights=deploy {request.param}")


async def test_outcome_tells_failures_that_the_phase_hides(world):
    first = await world.submit()
    assert (await world.outcome(first)).startswith("in_progress")
    world.settle()
    assert await world.outcome(first) == "ready: Revision 1 is ready"

    unbuilt = await world.submit(2)
    world.fail_build(SimpleNamespace(fields=unbuilt.json()), message="no such package")
    assert await world.outcome(unbuilt) == "failed: The last build failed: no such package"
    assert (await world.outcome(first)).startswith("ready")

    crashing = await world.submit(env={"MODE": "crash"})
    world.fail("KeyError: 'MODE'")
    world.settle()
    assert world.describe()["phase"] == "ready"
    assert (await world.outcome(crashing)).startswith("failed: Revision 2 was aborted")


ADVICE = "\nThe platform chose python3.14. If the code needs another version, set spec.runtime.version"


@pytest.mark.parametrize(
    ("files", "runtime", "is_advised"),
    [
        ({}, {}, True),
        ({"pyproject.toml": "project.requires-python = '>=3.9'"}, {}, True),
        ({".python-version": "3.14"}, {}, False),
        ({}, {"language": "python", "version": "3.14"}, False),
    ],
)
async def test_first_failures_suggest_a_version_unless_it_was_chosen(world, files, runtime, is_advised):
    async def submit(number):
        source = await world.upload(files | {"handler.py": handler(number)})
        return await world.command("function.deploy", {"spec": {"source": source, "runtime": runtime}})

    unbuilt = await submit(1)
    world.fail_build(SimpleNamespace(fields=unbuilt.json()), message="no wheel", exit_code=1)
    assert (ADVICE in await world.outcome(unbuilt)) is is_advised

    crashing = await submit(2)
    world.complete(SimpleNamespace(fields=crashing.json()))
    world.fail("module 'ast' has no attribute 'Str'")
    outcome = await world.outcome(crashing)
    assert (outcome.startswith("failed: Revision 1 failed"), ADVICE in outcome) == (True, is_advised)

    await submit(3)
    world.settle()
    assert world.describe()["unproven_runtime"] is None


async def test_replaced_deployment_is_never_ready(world):
    replaced = await world.submit(1)
    await world.submit(2)
    world.settle()
    assert (await world.outcome(replaced)).startswith("superseded")

    unchanged = await world.submit(2)
    assert (await world.outcome(unchanged)).startswith("ready")
    deletion = await world.command("service.delete", {})
    await world.submit(3)
    world.settle()

    assert await world.outcome(unchanged) == "superseded: The function was deleted"
    for event_id in ("unknown", deletion.json()["event_id"]):
        response = await client_of(world).get(f"/functions/{NAME}?deployment={event_id}&wait=30")
        assert "has no deployment" in error_text(response, 404)


@pytest.mark.parametrize(("decision", "state"), [("approve", "ready"), ("reject", "failed")])
async def test_outcome_follows_an_approval(make, decision, state):
    world = make(
        Backend, gates=GateSettings(rules='[{"name": "all", "when": {"functions": ["acme/parser"]}}]')
    )
    world.write_tokens("name=ann rights=deploy", TOKEN_LINES["approver"])
    await world.store_secret(f"/functions/{NAME}", "KEY")
    parked = await world.submit(manifest="spec: {secrets: [KEY]}")
    assert (await world.outcome(parked)).startswith("blocked")

    await client_of(world, bearer("approver")).post(f"/plans/{parked.json()['plan_id']}/{decision}", json={})
    world.settle()

    assert (await world.outcome(parked)).startswith(state)


async def test_own_secret_takes_precedence_over_the_shared_one(world):
    for owner, key in ((f"/functions/{NAME}", "A"), ("/tenants/acme", "A"), ("/tenants/acme", "B")):
        await world.store_secret(owner, key)
    assert "no value is stored for C;" in error_text(await world.submit(secrets=["A", "C"]), 400)
    assert world.describe() is None

    await world.submit(env={"B": "plain", "MODE": "fast"})
    world.settle()
    await world.command("service.update", {"spec": {"secrets": ["A", "B"]}})

    configuration = world.recorded.configuration
    own, shared = naming.function_secret("acme", "parser"), naming.shared_secret("acme")
    assert [variable.secret for variable in configuration.secrets] == [own, shared]
    assert dict(configuration.env).keys() & {"B", "MODE"} == {"MODE"}


MANIFEST = """
metadata: {name: other, namespace: shop}
spec:
  source: {type: image, image: {repository: registry.example/other}}
  on: [order.paid]
  scaling: {maxReplicas: 100, targetConcurrency: 7}
  http: {public: true}
stages:
  test: {timeoutSeconds: 5}
"""


async def test_function_yaml_sets_neither_target_nor_source_and_is_overridden(world):
    response = await world.submit(manifest=MANIFEST, name=STAGED, scaling={"maxReplicas": 2}, http=False)
    world.settle()

    settings = world.recorded.configuration
    assert (settings.max_scale, settings.target_concurrency, settings.timeout_seconds) == (2, 7, 5)
    assert ("order.paid" in settings.on, settings.public) == (True, None)
    assert world.recorded.deployment.content_hash
    assert list(map(str, world.parts.function_list.ids())) == [STAGED]
    assert [note.split()[1] for note in response.json()["notes"]] == ["metadata", "spec.source"]


async def test_unrequested_function_yaml_is_reported_even_without_a_build(world):
    for _ in range(2):
        response = await world.submit(manifest=MANIFEST, use=False)
        world.settle()
        assert "function.yaml were not applied" in response.json()["notes"][0]
    assert not world.recorded.configuration.on


INVALID_MANIFESTS = [
    ("spec:\n  colour: red", "function.yaml:2: spec.colour: unknown field"),
    ("spec: !!map [a]", "unsupported tag"),
    ("spec: [", "not valid YAML"),
    (b"\xff\xff\xff", "save it as UTF-8"),
    ("functions: {other: {}}", "declares no function 'parser'"),
    ("spec: {jobs: {schedules: [nightly]}}", "not found in spec.schedules"),
    ("spec: {on: [a.b], emits: [a.b]}", "allowLoop"),
    ("spec: {env: {A: {valueFrom: {secretKeyRef: {name: function-shop-api, key: A}}}}}", "of tenant acme"),
    ("#" * 40_000, "too large"),
    ("[" * 30_000, "too large"),
    ("a: &a [*a, *a]", "too large"),
    ("a0: &a0 x\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(40)), "too large"),
]


async def test_invalid_function_yaml_changes_nothing(world):
    for manifest, problem in INVALID_MANIFESTS:
        assert problem in error_text(await world.submit(manifest=manifest), 400)
    assert world.describe() is None


async def test_promotion_needs_neither_code_nor_revision(world):
    assert "has not run in that stage" in error_text(await world.promote(), 400)
    files = {"lib/entry.py": "def run(event): ...", "function.yaml": MANIFEST.replace("true", "false")}
    spec = {"source": await world.upload(files, STAGED), "runtime": {"handler": "lib/entry.run"}}
    await world.command("function.deploy", {"spec": spec}, STAGED)
    world.settle()

    response = await world.promote(useFunctionYaml=True)
    world.settle()

    assert (await world.outcome(response)).startswith("ready")
    promoted, tested = world.state(NAME).deployment, world.state(STAGED).deployment
    assert (promoted.image, promoted.handler) == (tested.image, tested.handler)
    assert (promoted.promoted_from.revision, world.state(NAME).build) == (1, None)
    assert (promoted.configuration.max_scale, promoted.configuration.timeout_seconds) == (100, None)


async def test_promotion_keeps_the_selected_language(world):
    source = await world.upload({"handler.py": handler(1), "index.js": "exports.handler = () => 1"}, STAGED)
    await world.command(
        "function.deploy", {"spec": {"source": source, "runtime": {"language": "nodejs"}}}, STAGED
    )
    world.settle()

    assert (await world.promote()).json()["image_uri"] == world.state(STAGED).deployment.image


@pytest.mark.parametrize("ports", [{}, {"durable_port": 8081, "api_port": 8083}], ids=["local", "cluster"])
async def test_token_invokes_on_the_same_route_everywhere(make, ports):
    world = make(**ports)
    await world.deploy()
    backend = Client(world.app, BEARER, "http://service:8083")

    for holder, status in [
        ("deploy", 200),
        ("deploy tenant=tp1", 200),
        ("operate", 403),
        ("deploy tenant=other", 404),
    ]:
        world.write_tokens(f"rights={holder}")
        assert (await backend.post("/functions/tp1/p1", json={"item": 1})).status_code == status, holder

    assert [event["data"]["payload"] for _, event, _ in world.functions.called] == [{"item": 1}] * 2


async def test_operator_learns_whom_an_event_without_a_tenant_reaches(make):
    world = make(holder="rights=deploy", settings={"functions": FunctionSettings(shared_sources=("chain",))})
    for tenant in ("acme", "shop"):
        world.automation.subscribers.put(FunctionId(tenant, "parser"), Subscription('[{"type": "block"}]'))

    async def publish(source, headers=BEARER):
        return await client_of(world, headers).post_event(structured("block", {}, source=source), "/events")

    assert (await publish("chain")).json()["takers"] == ["acme/parser", "shop/parser"]
    assert "names no tenant" in error_text(await publish("other"), 400)
    assert "acme" not in error_text(await publish("chain", {}), 401)
    world.write_tokens("rights=deploy tenant=acme")
    assert (await publish("chain")).json()["takers"] == ["acme/parser"]


@pytest.mark.parametrize("tested", ["data", "mixed", None])
async def test_first_promotion_keeps_the_event_format(world, tested):
    await world.submit(name=STAGED, env={"HANDLER_EVENT": tested or "data"})
    world.settle()
    if tested is None:  # An early release stored no variable.
        world.record(deployment=factories.with_spec(world.recorded.deployment, configuration=Configuration()))

    await world.promote()

    assert world.state(NAME).deployment.configuration.env == (("HANDLER_EVENT", tested or "mixed"),)
