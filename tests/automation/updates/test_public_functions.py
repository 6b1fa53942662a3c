"""Tests for public functions: opt-in, authentication and tenant limits."""

from dataclasses import replace

import pytest

from automation.events.configuration import Configuration, Public
from automation.events.model import FunctionId
from automation.events.parser import parse
from components.settings.approval_rules import GateSettings
from components.settings.functions import FunctionSettings
from tests.automation.tables import cases, expect_error

DOMAIN, URL = "fn.example.com", "https://tp1-p1.fn.example.com"
INSIDE = Configuration(http=True)
PUBLIC = Configuration(http=True, public=Public())
WITH_TOKEN = Configuration(http=True, public=Public(token_from="TOKEN"), env=(("TOKEN", "t" * 16),))
REACHED = f"gains permission to be reached from the internet, at {URL}"
ANYBODY = "accepts unauthenticated requests"


@pytest.fixture
def world(make_world):
    return make_world(functions=FunctionSettings(domain=DOMAIN))


def deploy(world, configuration, **fields):
    return world.specify(image="registry.test/other:1", configuration=configuration, **fields)


def address(world):
    """Return the reported address and assert that Knative serves it."""
    mappings = [one for one in world.cluster.objects.values() if one["kind"] == "DomainMapping"]
    served = ["https://" + one["metadata"]["name"] for one in mappings]
    reported = world.describe().get("public_url")
    assert served == ([reported] if reported else [])
    return reported


def test_public_function_gets_address_and_authentication(world):
    deploy(world, replace(WITH_TOKEN, env=(("FUNCTION_TOKEN_FROM", ""), *WITH_TOKEN.env)))
    world.ready()
    service, mapping = world.cluster.the("Service"), world.cluster.the("DomainMapping")
    variables = {one["name"]: one["value"] for one in world.container()["env"]}
    assert address(world) == variables["FUNCTION_PUBLIC_URL"] == URL
    assert variables["FUNCTION_TOKEN_FROM"] == "TOKEN"
    assert service["metadata"]["labels"]["networking.knative.dev/visibility"] == "cluster-local"
    assert mapping["spec"]["ref"]["name"] == service["metadata"]["name"]
    assert mapping["metadata"]["annotations"]["networking.knative.dev/http-protocol"] == "redirected"


def test_address_never_routes_to_private_revision(world):
    def addresses_during_and_after_rollout(configuration, **fields):
        deploy(world, configuration, **fields)
        first = address(world)
        world.ready()
        if world.recorded.rollout and world.recorded.rollout.is_starting:  # its traffic moves after the probe
            world.ready()
        return first, address(world)

    assert addresses_during_and_after_rollout(INSIDE) == (None, None)
    assert addresses_during_and_after_rollout(PUBLIC) == (None, URL)
    assert addresses_during_and_after_rollout(WITH_TOKEN) == (URL, URL)
    assert addresses_during_and_after_rollout(INSIDE) == (None, None)
    assert addresses_during_and_after_rollout(PUBLIC, canary=(10,)) == (None, None)


@cases(
    (INSIDE, PUBLIC, [ANYBODY, REACHED]),
    (INSIDE, WITH_TOKEN, [REACHED]),
    (WITH_TOKEN, PUBLIC, [ANYBODY]),
    (PUBLIC, WITH_TOKEN, []),
    (PUBLIC, INSIDE, []),
)
def test_wider_access_requires_approval(before, after, gained, world):
    deploy(world, before)
    world.ready()
    world.reconfigure(gates=GateSettings(rules='[{"name": "rights", "when": {"rights": "widened"}}]'))
    reply = deploy(world, after)
    assert [line["text"] for line in reply.fields.get("summary", ()) if line["attention"]] == gained
    assert (reply.status == "parked") == bool(gained)


@cases(
    ("", "", PUBLIC, "this environment has no domain for functions"),
    (DOMAIN, "", replace(WITH_TOKEN, env=()), "spec.http.tokenFrom: the function has no variable TOKEN"),
    (f"{'d' * 54}.com", "", PUBLIC, "has 65 characters, but Knative issues certificates for at most 63"),
    (
        DOMAIN,
        "50,tp1=0",
        PUBLIC,
        "publicInstances quota of tenant tp1 is 0…remove `public`…functionPublicInstances",
    ),
    (DOMAIN, "4,tp2=50", PUBLIC, "requests 10 and the others use 0; set spec.scaling.maxReplicas to 4"),
)
def test_rejects_invalid_public_function_early(domain, most, wanted, problem, make_world):
    world = make_world(functions=FunctionSettings(domain=domain, public_instances=most))
    with expect_error(problem):
        deploy(world, wanted)
    assert not world.cluster.objects


def test_dockerfile_image_cannot_be_public(world):
    with expect_error("an image built from a Dockerfile cannot prevent callers from impersonating"):
        world.specify(code={"Dockerfile": b"FROM scratch\n"}, configuration=PUBLIC)


def test_tenant_public_limit_applies_to_rollbacks(make_world):
    world = make_world(functions=FunctionSettings(domain=DOMAIN, public_instances="15"))
    deploy(world, PUBLIC)
    world.ready()
    deploy(world, PUBLIC, function=FunctionId("tp10", "p2"))
    with expect_error("the others use 10"):
        deploy(world, PUBLIC, function=FunctionId("tp1", "p2"))
    deploy(world, INSIDE)
    world.ready()
    deploy(world, PUBLIC, function=FunctionId("tp1", "p2"))
    with expect_error("the others use 10"):
        world.do(world.rollback())


@cases({"http": {}}, {})
def test_public_setting_follows_function_file(later, world):
    spec = {"source": {"type": "image", "image": {"repository": "registry.test/other", "tag": "1"}}}
    for id, file, url in (("1", {"http": {"public": True}}, URL), ("2", later, None)):
        attributes = {"id": id, "source": "ci", "type": "io.knative.lambda.command.service.update"}
        data = {"metadata": {"namespace": "tp1", "name": "p1"}, "spec": spec, "layers": {"file": file}}
        world.do(parse(attributes, data, correlation_id="c", traceparent=None))
        world.ready()
        assert address(world) == url
