"""What happened to an event under `amqp` delivery, and what such questions cost those who replay."""

import asyncio

from automation.dead_letters.rabbitmq import RabbitmqSessions
from automation.dead_letters.stores import DeadLetterQueue
from benchmarks.parsers.environment import start_environment
from service.dead_letters.settings import read
from tests.rabbitmq.test_parser_stream import Stream
from tests.support.waiting import eventually_async


async def test_each_tenant_has_its_own_answer_for_a_block(rabbit, tmp_path):
    async with start_environment(rabbit, tmp_path) as environment:
        await environment.deploy_parsers(["shop", "other"])
        stream = Stream(environment)
        await environment.backend.publish(stream.client, broken=["shop"])
        (block,) = environment.backend.blocks
        (letter,) = await eventually_async(stream.list_dead_letters, 60)

        async def ask(tenant):
            return await stream.read(f"/event-status?third_party_id={tenant}&event_id={block}")

        def has_lines(status):
            return any(each["lines"] and each["run_id"] for each in status["functions"])

        shop = await eventually_async(lambda: ask("shop"), until=has_lines)
        other = await eventually_async(lambda: ask("other"), until=has_lines)

    (failed,), (succeeded,) = shop["functions"], other["functions"]
    assert (letter["event_id"], failed["dead_letter"], shop["notes"]) == (block, letter["id"], [])
    assert (failed["state"], failed["attempts"], bool(failed["error"]["frames"])) == ("failed", 1, True)
    assert (succeeded["state"], succeeded["error"], other["dead_letters"]) == ("succeeded", None, [])


async def test_long_searches_in_a_row_let_a_waiting_replay_in(variables):
    settings, order, is_locked = read(variables).rabbitmq, [], asyncio.Event()
    requests, schedule = RabbitmqSessions(settings), RabbitmqSessions(settings)

    async def search_twice():
        for _ in range(2):
            async with requests.open(DeadLetterQueue.WAITING):
                order.append("search")
                is_locked.set()
                await asyncio.sleep(1.5)  # The scan of a long queue.

    async def replay():
        await is_locked.wait()
        async with schedule.open(DeadLetterQueue.WAITING):
            order.append("replay")

    await asyncio.gather(search_twice(), replay())

    assert order == ["search", "replay", "search"]
