"""Functions that run while the state does not know them."""

from automation.events.model import FunctionId


async def test_they_are_named(world, client):
    world.automation.troubles.unknown = frozenset({FunctionId("acme", "mail")})

    answer = await client.get("/unknown-functions")

    assert answer.json() == {"functions": [{"third_party_id": "acme", "parser_id": "mail"}]}
