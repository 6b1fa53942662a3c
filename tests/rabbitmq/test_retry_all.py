"""After a burst of failures and a fix, two replicas of the control plane retry all events at once."""

import asyncio
from collections import Counter

import httpx

from benchmarks.parsers.backend import BLOCK_TYPE
from benchmarks.parsers.environment import CONTROL_PLANE, start_environment
from tests.rabbitmq.test_parser_stream import Stream
from tests.support.waiting import eventually_async

BURST = 60
SYNCHRONOUS = 3
FIXED = """\
def handler(event):
    print(f"booked {event['block']};")
    return {"block": event["block"], "eventEntries": []}
"""


async def test_each_failed_event_runs_once(rabbit, tmp_path):
    async with start_environment(rabbit, tmp_path) as environment:
        await environment.deploy_parsers(["shop", "other"])
        stream, client = Stream(environment), environment.background_client
        replicas = [stream.url, environment.setup.session.addresses.service]
        blocks = [
            await environment.backend.publish(stream.client, broken=["shop", "other"]) for _ in range(BURST)
        ]
        await eventually_async(
            stream.list_dead_letters, 120, until=lambda letters: len(letters) == 2 * len(blocks)
        )
        headers = {"authorization": f"Bearer {stream.token}"}
        async with httpx.AsyncClient(headers=headers, trust_env=False, timeout=60) as http:

            async def retry(url, **query):
                response = await http.post(f"{url}/functions/shop/parser/retry", params=query)
                return response.raise_for_status().json()

            async def retry_to_the_end(url, token):
                totals = Counter()
                while token:
                    report = await retry(url, **{"continue": token})
                    assert (report["stopped"], report["failures"]) == (None, [])
                    totals.update(dead_letters=report["dead_letters"], runs=report["runs"])
                    token = report["continue"]
                return totals

            for number in range(SYNCHRONOUS):
                payload = {"block": f"call-{number}", "broken": ["shop"]}
                assert (await http.post(f"{stream.url}/functions/shop/parser", json=payload)).is_error
            await asyncio.to_thread(client.deploy, "shop/parser", FIXED, spec={"on": [BLOCK_TYPE]})
            counted = await retry(stream.url, dry_run="true")
            assert (counted["dead_letters"], counted["runs"], counted["skipped"]) == (BURST, SYNCHRONOUS, [])

            first, second = await asyncio.gather(
                *(retry_to_the_end(url, counted["continue"]) for url in replicas)
            )

            assert first + second == {"dead_letters": BURST, "runs": SYNCHRONOUS}
            await environment.kill(CONTROL_PLANE)
            await environment.start(CONTROL_PLANE)
            assert not +await retry_to_the_end(stream.url, counted["continue"])

        async def count_bookings():
            lines = await asyncio.to_thread(client.get_logs, "shop/parser", tail=1000)
            return Counter(line["text"] for line in lines if "booked " in line["text"])

        booked = await eventually_async(
            count_bookings, 60, until=lambda booked: len(booked) == BURST + SYNCHRONOUS
        )
        assert set(booked.values()) == {1}
        assert Counter(letter["call"]["function"] for letter in await stream.list_dead_letters()) == {
            "other/parser": BURST
        }
