"""After a burst of failures and a fix, two replicas of the control plane retry all events at once."""

import asyncio
import re
from collections import Counter
from functools import partial

import httpx

from benchmarks.parsers.backend import BLOCK_TYPE
from benchmarks.parsers.environment import CONTROL_PLANE, start_environment
from tests.rabbitmq.test_parser_stream import Stream
from tests.service.console_helpers import form_of
from tests.support.waiting import eventually_async

CONSOLE_PATH = "/console/functions/shop/parser/retry"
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

            async def submit_to_both(page):
                form = form_of(page, CONSOLE_PATH)
                sent = await asyncio.gather(*(http.post(url + CONSOLE_PATH, data=form) for url in replicas))
                load = partial(http.get, stream.url + sent[0].headers["location"])
                return await eventually_async(load, 60, until=lambda page: "In progress" not in page.text)

            async def finish_in_console(page):
                while "so far" in page.text:
                    page = await submit_to_both(page)
                return int(re.search(r"<h1>(\d+) failures retried</h1>", page.text)[1])

            for number in range(SYNCHRONOUS):
                payload = {"block": f"call-{number}", "broken": ["shop"]}
                assert (await http.post(f"{stream.url}/functions/shop/parser", json=payload)).is_error
            await asyncio.to_thread(client.deploy, "shop/parser", FIXED, spec={"on": [BLOCK_TYPE]})
            counted = await retry(stream.url, dry_run="true")
            assert (counted["dead_letters"], counted["runs"], counted["skipped"]) == (BURST, SYNCHRONOUS, [])

            progress = await submit_to_both(await http.get(stream.url + CONSOLE_PATH))
            in_console, by_api = await asyncio.gather(
                finish_in_console(progress),
                retry_to_the_end(replicas[1], counted["continue"]),
            )

            assert in_console + by_api.total() == BURST + SYNCHRONOUS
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
