"""A function is on the internet only by its word, with a guard before it, and within its owner's limit."""

import dataclasses

import pytest

from automation.errors import InvalidEvent
from automation.events.configuration import Configuration, Public
from automation.events.model import FunctionId
from automation.events.parser import parse
from components.settings.approval_rules import GateSettings
from components.settings.functions import FunctionSettings

URL = "https://tp1-p1.fn.example.com"
IMAGE = "registry.test/other:1"
INSIDE = Configuration(http=True)
PUBLIC = Configuration(http=True, public=Public())
WITH_TOKEN = Configuration(http=True, public=Public(token_from="TOKEN"), env=(("TOKEN", "t" * 16),))
REACHED = f"gains the right to be reached from the internet, at {URL}"
ANYBODY = "gains the right to answer anybody there, without a token or a signature"


@pytest.fixture
def make(make_world):
    def made(domain="fn.example.com", instances="", **settings):
        return make_world(functions=FunctionSettings(domain=domain, public_instances=instances), **settings)

    return made


async def deploy(world, configuration, **fields):
    return await world.send(world.function_deploy(image=IMAGE, configuration=configuration, **fields))


def address(world):
    """Return the address that is told, which has to be the one that Knative serves."""
    found = [one for one in world.cluster.objects.values() if one["kind"] == "DomainMapping"]
    served = ["https://" + one["metadata"]["name"] for one in found]
    told = world.describe().get("public_url")
    assert served == ([told] if told else [])
    return told


async def test_a_public_function_gets_an_address_and_a_guard_and_stays_cluster_local(make):
    world = make()

    await deploy(world, dataclasses.replace(WITH_TOKEN, env=(("FUNCTION_TOKEN_FROM", ""), *WITH_TOKEN.env)))

    service, mapping = world.cluster.the("Service"), world.cluster.the("DomainMapping")
    variables = {
        one["name"]: one["value"] for one in service["spec"]["template"]["spec"]["containers"][0]["env"]
    }
    assert address(world) == variables["FUNCTION_PUBLIC_URL"] == URL
    assert variables["FUNCTION_TOKEN_FROM"] == "TOKEN"
    assert service["metadata"]["labels"]["networking.knative.dev/visibility"] == "cluster-local"
    assert mapping["spec"]["ref"]["name"] == service["metadata"]["name"]
    assert mapping["metadata"]["annotations"] == {"networking.knative.dev/http-protocol": "redirected"}


async def test_the_address_never_leads_to_a_revision_that_is_not_public(make):
    world = make()
    await deploy(world, INSIDE)
    world.ready()

    await deploy(world, PUBLIC)
    assert address(world) is None
    world.ready()
    assert address(world) == URL
    await deploy(world, WITH_TOKEN)
    assert address(world) == URL
    world.ready()
    await deploy(world, INSIDE)
    assert address(world) is None
    world.ready()
    await deploy(world, PUBLIC, canary=(10,))
    world.ready()
    assert address(world) is None


@pytest.mark.parametrize(
    ("before", "after", "gained"),
    [
        (INSIDE, PUBLIC, [ANYBODY, REACHED]),
        (INSIDE, WITH_TOKEN, [REACHED]),
        (WITH_TOKEN, PUBLIC, [ANYBODY]),
        (PUBLIC, WITH_TOKEN, []),
        (PUBLIC, INSIDE, []),
    ],
)
async def test_a_gate_holds_what_lets_more_callers_in(make, before, after, gained):
    world = make()
    await deploy(world, before)
    world.ready()
    gated = make(gates=GateSettings(rules='[{"name": "rights", "when": {"rights": "widened"}}]'))
    gated.cluster.objects = world.cluster.objects

    reply = await deploy(gated, after, id="second")

    lines = [line["text"] for line in reply.fields.get("summary", ()) if line["attention"]]
    assert (reply.status == "parked", lines) == (bool(gained), gained)


@pytest.mark.parametrize(
    ("settings", "configuration", "problem"),
    [
        ({"domain": ""}, PUBLIC, "this environment has no domain for functions"),
        (
            {},
            dataclasses.replace(WITH_TOKEN, env=()),
            "spec.http.tokenFrom: the function has no variable TOKEN",
        ),
        ({"instances": "50,tp1=0"}, PUBLIC, "may have 0 instances together.*take `public` away"),
        (
            {"instances": "4,tp2=50"},
            PUBLIC,
            "wants 10, and its others have 0; set spec.scaling.maxReplicas to 4",
        ),
    ],
)
async def test_what_cannot_be_public_is_refused_before_anything_is_made(
    make, settings, configuration, problem
):
    world = make(**settings)

    with pytest.raises(InvalidEvent, match=problem):
        await deploy(world, configuration)
    assert not world.cluster.objects


async def test_an_image_without_a_wrapper_is_not_public(make):
    world = make()
    world.store.objects.clear()
    world.put(b"FROM scratch\n", "Dockerfile")

    with pytest.raises(InvalidEvent, match="in an image of a Dockerfile nothing keeps callers from posing"):
        await world.send(world.function_deploy(configuration=PUBLIC))


async def test_public_functions_of_a_third_party_share_its_limit_also_on_the_way_back(make):
    world = make(instances="15")
    await deploy(world, PUBLIC)
    world.ready()
    await deploy(world, PUBLIC, function=FunctionId("tp10", "p2"))

    with pytest.raises(InvalidEvent, match="its others have 10"):
        await deploy(world, PUBLIC, function=FunctionId("tp1", "p2"))
    await deploy(world, INSIDE)
    world.ready()
    await deploy(world, PUBLIC, function=FunctionId("tp1", "p2"))
    with pytest.raises(InvalidEvent, match="its others have 10"):
        await world.send(world.rollback())


async def test_a_function_is_public_as_long_as_its_file_says_so(make):
    world, said = make(), []
    source = {"type": "image", "image": {"repository": "registry.test/other", "tag": "1"}}
    for number, file in enumerate([{"http": {"public": True}}, {"http": {}}, {"http": {"public": True}}, {}]):
        attributes = {"id": str(number), "source": "ci", "type": "io.knative.lambda.command.service.update"}
        data = {
            "metadata": {"namespace": "tp1", "name": "p1"},
            "spec": {"source": source},
            "layers": {"file": file},
        }
        await world.send(parse(attributes, data, correlation_id="c", traceparent=None))
        world.ready()
        said.append(address(world))

    assert said == [URL, None, URL, None]
