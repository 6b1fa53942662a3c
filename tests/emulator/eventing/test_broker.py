from aiohttp import web

from tests.emulator.eventing.conftest import until


async def test_only_wanted_events_arrive_and_each_trigger_gets_its_own(world):
    one, two = await world.subscriber(), await world.subscriber()
    world.broker()
    world.trigger("one", one.url, filter={"attributes": {"type": "a", "subject": "p1"}})
    world.trigger("two", two.url, filter={"attributes": {"type": "a"}})
    await world.ready("one")
    await world.ready("two")

    for number, (kind, subject) in enumerate([("a", "p1"), ("a", "p2"), ("b", "p1")]):
        assert await world.post(id=str(number), type=kind, subject=subject) == 202
    await until(lambda: len(two.received) == 2)

    assert [got.id for got in one.received] == ["0"]
    assert sorted(got.id for got in two.received) == ["0", "1"]


async def test_a_reply_event_goes_back_into_the_broker(world):
    def reply(_: int) -> web.Response:
        headers = {"ce-specversion": "1.0", "ce-id": "r1", "ce-source": "fn", "ce-type": "done"}
        return web.Response(body=b'{"ok":true}', headers=headers, content_type="application/json")

    function, listener = await world.subscriber(reply), await world.subscriber()
    world.broker()
    world.trigger("function", function.url, filter={"attributes": {"type": "start"}})
    world.trigger("listener", listener.url, filter={"attributes": {"type": "done"}})
    await world.ready("function")
    await world.ready("listener")

    await world.post(type="start")
    await until(lambda: listener.received)

    assert listener.received[0].body == b'{"ok":true}'
    assert listener.received[0].id == "r1"
