"""A function is on the internet only by its word, with a guard before it, and within its owner's limit."""

from dataclasses import replace

import pytest

from automation.events.configuration import Configuration, Public
from automation.events.model import FunctionId
from automation.events.parser import parse
from components.settings.approval_rules import GateSettings
from components.settings.functions import FunctionSettings
from tests.automation.tables import cases, refused

DOMAIN, URL = "fn.example.com", "https://tp1-p1.fn.example.com"
INSIDE = Configuration(http=True)
PUBLIC = Configuration(http=True, public=Public())
WITH_TOKEN = Configuration(http=True, public=Public(token_from="TOKEN"), env=(("TOKEN", "t" * 16),))
REACHED = f"gains permission to be reached from the internet, at {URL}"
ANYBODY = "gains permission to answer anybody there, without a token or a signature"


@pytest.fixture
def world(make_world):
    return make_world(functions=FunctionSettings(domain=DOMAIN))


def deploy(world, configuration, **fields):
    return world.specify(image="registry.test/other:1", configuration=configuration, **fields)


def address(world):
    """Return the address that is told, which has to be the one that Knative serves."""
    found = [one for one in world.cluster.objects.values() if one["kind"] == "DomainMapping"]
    served = ["https://" + one["metadata"]["name"] for one in found]
    told = world.describe().get("public_url")
    assert served == ([told] if told else [])
    return told


def test_a_public_function_gets_an_address_and_a_guard_and_stays_cluster_local(world):
    deploy(world, replace(WITH_TOKEN, env=(("FUNCTION_TOKEN_FROM", ""), *WITH_TOKEN.env)))
    world.ready()
    service, mapping = world.cluster.the("Service"), world.cluster.the("DomainMapping")
    variables = {one["name"]: one["value"] for one in world.container()["env"]}
    assert address(world) == variables["FUNCTION_PUBLIC_URL"] == URL
    assert variables["FUNCTION_TOKEN_FROM"] == "TOKEN"
    assert service["metadata"]["labels"]["networking.knative.dev/visibility"] == "cluster-local"
    assert mapping["spec"]["ref"]["name"] == service["metadata"]["name"]
    assert mapping["metadata"]["annotations"]["networking.knative.dev/http-protocol"] == "redirected"


def test_the_address_never_leads_to_a_revision_that_is_not_public(world):
    def while_it_starts_and_then(configuration, **fields):
        deploy(world, configuration, **fields)
        first = address(world)
        world.ready()
        if world.recorded.rollout and world.recorded.rollout.is_starting:  # its traffic moves after the probe
            world.ready()
        return first, address(world)

    assert while_it_starts_and_then(INSIDE) == (None, None)
    assert while_it_starts_and_then(PUBLIC) == (None, URL)
    assert while_it_starts_and_then(WITH_TOKEN) == (URL, URL)
    assert while_it_starts_and_then(INSIDE) == (None, None)
    assert while_it_starts_and_then(PUBLIC, canary=(10,)) == (None, None)


@cases(
    (INSIDE, PUBLIC, [ANYBODY, REACHED]),
    (INSIDE, WITH_TOKEN, [REACHED]),
    (WITH_TOKEN, PUBLIC, [ANYBODY]),
    (PUBLIC, WITH_TOKEN, []),
    (PUBLIC, INSIDE, []),
)
def test_a_gate_holds_what_lets_more_callers_in(before, after, gained, world):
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
    (DOMAIN, "50,tp1=0", PUBLIC, "are limited to 0 replicas in total…remove `public`"),
    (DOMAIN, "4,tp2=50", PUBLIC, "requests 10 and the others use 0; set spec.scaling.maxReplicas to 4"),
)
def test_what_cannot_be_public_is_refused_before_anything_is_made(domain, most, wanted, problem, make_world):
    world = make_world(functions=FunctionSettings(domain=domain, public_instances=most))
    with refused(problem):
        deploy(world, wanted)
    assert not world.cluster.objects


def test_an_image_without_a_wrapper_is_not_public(world):
    with refused("an image built from a Dockerfile cannot prevent callers from impersonating"):
        world.specify(code={"Dockerfile": b"FROM scratch\n"}, configuration=PUBLIC)


def test_public_functions_of_a_third_party_share_its_limit_also_on_the_way_back(make_world):
    world = make_world(functions=FunctionSettings(domain=DOMAIN, public_instances="15"))
    deploy(world, PUBLIC)
    world.ready()
    deploy(world, PUBLIC, function=FunctionId("tp10", "p2"))
    with refused("the others use 10"):
        deploy(world, PUBLIC, function=FunctionId("tp1", "p2"))
    deploy(world, INSIDE)
    world.ready()
    deploy(world, PUBLIC, function=FunctionId("tp1", "p2"))
    with refused("the others use 10"):
        world.do(world.rollback())


@cases({"http": {}}, {})
def test_a_function_is_public_as_long_as_its_file_says_so(later, world):
    spec = {"source": {"type": "image", "image": {"repository": "registry.test/other", "tag": "1"}}}
    for id, file, url in (("1", {"http": {"public": True}}, URL), ("2", later, None)):
        attributes = {"id": id, "source": "ci", "type": "io.knative.lambda.command.service.update"}
        data = {"metadata": {"namespace": "tp1", "name": "p1"}, "spec": spec, "layers": {"file": file}}
        world.do(parse(attributes, data, correlation_id="c", traceparent=None))
        world.ready()
        assert address(world) == url
