"""What happened to an event under `amqp` delivery, and what such questions cost those who replay."""

import asyncio
from functools import partial

import httpx

from automation.dead_letters.rabbitmq import RabbitmqSessions
from automation.dead_letters.stores import DeadLetterQueue
from benchmarks.parsers.environment import start_environment
from service.dead_letters.settings import read
from tests.rabbitmq.chain import BROKEN, start_chain
from tests.rabbitmq.test_parser_stream import Stream
from tests.support.waiting import eventually_async

UNDELIVERED = "its outcome may not have arrived, because callbacks of this tenant are failing"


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


async def test_both_replicas_tell_of_held_events_and_waiting_outcomes(rabbit, tmp_path, monkeypatch):
    async with start_chain(rabbit, tmp_path, monkeypatch) as chain:
        await chain.deploy("paused")
        await chain.deploy("suspended")
        await chain.deploy("ordered", ordered=True)
        await chain.deploy("unheard")
        await chain.deploy("broken", BROKEN)
        chain.refused_tenants.add("unheard")
        for tenant in ("paused", "ordered"):
            await chain.request("PUT", f"/functions/{tenant}/parser/pause")
        await chain.request("PUT", "/tenants/suspended", json={"suspended": True})

        async def ask(url, path, **query):
            headers = {"authorization": f"Bearer {chain.token}"}
            async with httpx.AsyncClient(headers=headers, trust_env=False, timeout=60) as client:
                return (await client.get(url + path, params=query)).raise_for_status()

        async def read_answers(url, event_id):
            status = (await ask(url, "/event-status", event_id=event_id)).json()
            answers = [(each["third_party_id"], each["state"], each["note"]) for each in status["functions"]]
            return answers, [note for note in status["notes"] if "backlog" in note or "held" in note]

        async def publish_until_held():
            """The consumers learn of a pause within seconds."""
            await chain.publish(600)
            return {key.split("/")[-3] for key in chain.environment.s3.objects if "/runs/held/" in key}

        await eventually_async(publish_until_held, 120, until=lambda names: {"paused", "suspended"} <= names)
        block = await chain.publish(2_000_000)

        answers = [
            ("broken", "failed", None),
            ("paused", "held", "the function is paused"),
            ("suspended", "held", "the function's tenant is suspended"),
            ("unheard", "succeeded", UNDELIVERED),
        ]
        notes = ["the event may be waiting in the suspended, ordered backlog of ordered/parser"]
        replicas = chain.url, chain.environment.setup.session.addresses.service
        for url in replicas:
            read = partial(read_answers, url, block)
            await eventually_async(read, 120, until=lambda found: found == (answers, notes))
            runs = (await ask(url, "/runs", event_id=block)).json()
            listed = sorted((run["third_party_id"], run["state"]) for run in runs["runs"])
            assert (listed[0], len(listed), runs["continue"]) == (
                ("broken", "failed"),
                len(set(listed)),
                None,
            )
            failures = await ask(url, "/console/dead-letters", text=block)
            assert failures.text.count('<th scope="row">') == 1

        chain.refused_tenants.clear()
        for tenant in ("paused", "ordered"):
            await chain.request("DELETE", f"/functions/{tenant}/parser/pause")
        await chain.require_right_results("paused", "ordered", "unheard")
        answers[1] = ("paused", "succeeded", None)
        answers[3] = ("unheard", "succeeded", None)
        answers.insert(1, ("ordered", "succeeded", None))
        for url in replicas:
            await eventually_async(partial(read_answers, url, block), 120, until=(answers, []).__eq__)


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
