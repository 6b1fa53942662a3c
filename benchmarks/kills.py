"""Random updates, deletions, batches, approvals and duplicates while replicas are killed.

At the end, every function must match its latest event, no event may have been applied twice, and no stack may
be locked. One additional replica is never killed.
"""

import asyncio
import datetime
import itertools
import os
import random
import signal
import time
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any, Final

import aiohttp

from benchmarks.main import TENANT, Bench
from local.deploy import TENANT as BUILDER
from local.emulator.addresses import Addresses
from local.processes import Session

FUNCTIONS: Final = 16
_DELETABLE_PREFIX: Final = "mortal-"
"""The name prefix of the functions that are also deleted: every fourth one."""
CLIENTS: Final = 30
REPLICAS: Final = 3
_ALIVE_SECONDS: Final = (3.0, 12.0)
"""The minimum and maximum lifetime of a replica."""
_BATCHES: Final = (1, 1, 1, 3, 20)
_RETRYABLE_STATUSES: Final = frozenset((408, 409, 412, 429, 500, 502, 503, 504))
_RESPONSE_TIMEOUT_SECONDS: Final = 60
_DRAIN_SECONDS: Final = 300
"""How long to wait for the last responses before a stack counts as permanently locked."""

Event = dict[str, Any]


@dataclass
class History:
    """The events that were sent, and their responses."""

    latest: dict[str, tuple[datetime.datetime, str]] = field(default_factory=dict)
    """Time and value of the latest event of each function. The value is empty for a deletion."""
    revisions: dict[tuple[str, int], set[str]] = field(default_factory=lambda: defaultdict(set))
    """The events that were reported to have created each revision."""
    answers: Counter[str] = field(default_factory=Counter)

    def record_sent(self, event: Event) -> None:
        """Record the state that an event requests."""
        function, at = _name(event), datetime.datetime.fromisoformat(event["time"])
        value = event["id"] if "spec" in event["data"] else ""
        self.latest[function] = max(self.latest.get(function, (at, value)), (at, value))

    def record_response(self, event: Event, response: dict[str, Any]) -> None:
        """Record the result of an event."""
        self.answers[str(response["status"])] += 1
        if "revision" in response and not _name(event).startswith(
            _DELETABLE_PREFIX
        ):  # their revisions restart at 1
            self.revisions[_name(event), response["revision"]].add(event["id"])

    def faults(self, functions: dict[str, dict[str, Any]]) -> list[str]:
        """Return the differences between the functions' final states and the expected ones."""
        mismatches = [
            f"{name}: {_value(functions[name])!r} and not {value!r} of {at}"
            for name, (at, value) in self.latest.items()
            if _value(functions[name]) != value
        ]
        shared = [f"{key}: made by {ids}" for key, ids in self.revisions.items() if len(ids) > 1]
        return mismatches + shared


class Replicas:
    """Replicas that share one state. All except the first are killed and restarted."""

    def __init__(self, session: Session, addresses: Addresses) -> None:
        self._session = session
        self.kills = 0
        self._urls = {"service": addresses.service}

    def any(self, rng: random.Random) -> str:
        """Return the address of one of them."""
        return rng.choice(list(self._urls.values()))

    async def restart_repeatedly(self, name: str, should_continue: Callable[[], bool]) -> None:
        """Start a replica and kill it, again and again."""
        rng = random.Random(name)
        while should_continue():
            self._urls[name] = (await self._session.start_replica(name)).service
            await asyncio.sleep(rng.uniform(*_ALIVE_SECONDS))
            os.kill(self._session.pids[name], signal.SIGKILL)
            self.kills += 1
            del self._urls[name]
            await self._session.stop_replica(name)


@dataclass
class Sender:
    """Sends events for random functions, and retries each until its response is final."""

    number: int
    http: aiohttp.ClientSession
    replicas: Replicas
    story: History
    image: dict[str, str]
    names: list[str]

    async def send(self, should_continue: Callable[[], bool]) -> None:
        """Send events while `should_continue` returns True."""
        rng, numbers = random.Random(self.number), itertools.count()
        while should_continue():
            events = [
                self._command(f"{self.number}-{next(numbers)}", rng.choice(self.names), rng)
                for _ in range(rng.choice(_BATCHES))
            ]
            for event in events:
                self.story.record_sent(event)
            deliver = self._approve if len(events) == 1 and rng.random() < 0.3 else self._deliver
            for copies in rng.choice(((1,), (1,), (1, 1), (3,))):
                await asyncio.gather(*(deliver(events, rng) for _ in range(copies)))

    async def update_all(self, id: str) -> None:
        """Update every function, creating missing ones. A leftover lock blocks this."""
        for name in self.names:
            event = _update(f"{id}-{name}", name, self.image)
            self.story.record_sent(event)
            await self._deliver([event], random.Random(name))

    def _command(self, id: str, name: str, rng: random.Random) -> Event:
        if not name.startswith(_DELETABLE_PREFIX):
            return _update(id, name)
        return _event(id, name, "service.delete", {}) if rng.random() < 0.3 else _update(id, name, self.image)

    async def _deliver(self, events: list[Event], rng: random.Random) -> None:
        """Send a single event or a batch, and retry until it succeeds."""
        single = len(events) == 1
        kind = "application/cloudevents+json" if single else "application/cloudevents-batch+json"
        while True:
            status, body = await self._post(events[0] if single else events, kind, rng)
            if status == 200:
                for event, result in zip(events, [body] if single else body["results"], strict=True):
                    self.story.record_response(event, result)
                return

    async def _approve(self, events: list[Event], rng: random.Random) -> None:
        """Plan an event and approve the plan. Start again if the function changed meanwhile."""
        (event,) = events
        kind = "application/cloudevents+json"
        while True:
            status, plan = await self._post({**event, "dryrun": True}, kind, rng)
            if status != 200:
                continue
            status, response = await self._post({**event, "planid": plan["plan_id"]}, kind, rng)
            if status == 200:
                self.story.record_response(event, response)
                return

    async def _post(self, content: Any, kind: str, rng: random.Random) -> tuple[int, Any]:
        """Return status and body; 0 means no response. Raise RuntimeError on a permanent error."""
        url = self.replicas.any(rng)
        try:
            async with self.http.post(url, json=content, headers={"Content-Type": kind}) as response:
                body = await response.json()
        except (aiohttp.ClientError, TimeoutError):
            self.story.answers["no answer"] += 1
            await asyncio.sleep(0.1)
            return 0, None
        if response.status != 200:
            self.story.answers[str(response.status)] += 1
            if response.status not in _RETRYABLE_STATUSES:
                raise RuntimeError(f"answered {response.status}: {body}")
            await asyncio.sleep(rng.uniform(0.05, 0.3))
        return response.status, body


def _event(id: str, function: str, command: str, data: dict[str, Any]) -> Event:
    return {
        "specversion": "1.0",
        "id": id,
        "source": "bench",
        "subject": f"{TENANT}/{function}",
        "type": f"io.knative.lambda.command.{command}",
        "time": datetime.datetime.now(datetime.UTC).isoformat(),
        "data": data,
    }


def _update(id: str, function: str, image: dict[str, str] | None = None) -> Event:
    """Return an event that sets VALUE to its ID. With an image, it also creates the function."""
    source = {"source": {"type": "image", "image": image}} if image else {}
    return _event(id, function, "service.update", {"spec": {"env": {"VALUE": id}, **source}})


def _name(event: Event) -> str:
    return str(event["subject"].rpartition("/")[2])


def _value(function: dict[str, Any]) -> str:
    """Return the value that the control plane shows for a function; empty if it is deleted."""
    return "" if function["phase"] == "deleted" else str(function["configuration"]["env"]["VALUE"])


def _locks(addresses: Addresses) -> list[str]:
    """Return the lock files of all stacks. A bucket of the platform is a folder, too."""
    folders = os.walk(addresses.data)
    return [
        f"{folder}/{file}" for folder, _, files in folders if "/.pulumi/locks/" in folder for file in files
    ]


def kills(seconds: float) -> Callable[..., Awaitable[dict[str, Any]]]:
    """Return the soak test. It raises RuntimeError if an event is lost, duplicated or reordered."""

    async def measure(bench: Bench) -> dict[str, Any]:
        image, addresses = await _build_image(bench), bench.addresses
        replicas, history = Replicas(bench.session, addresses), History()
        names = [f"{'lasting-' if number % 4 else _DELETABLE_PREFIX}{number}" for number in range(FUNCTIONS)]
        timeout = aiohttp.ClientTimeout(total=_RESPONSE_TIMEOUT_SECONDS)
        async with aiohttp.ClientSession(timeout=timeout) as http:
            senders = [Sender(number, http, replicas, history, image, names) for number in range(CLIENTS)]
            await senders[0].update_all("first")
            began = time.monotonic()
            try:
                async with asyncio.timeout(seconds + _DRAIN_SECONDS):
                    await _send_while_killing(seconds, replicas, senders)
                    last = time.monotonic() - began - seconds
                    functions = {name: await bench.get(f"/functions/{TENANT}/{name}") for name in names}
                    faults = history.faults(functions)
                    await senders[0].update_all("last")
                    # including locks of the control plane's background work
                    while locks := _locks(addresses):
                        await asyncio.sleep(0.1)
            except TimeoutError:
                raise RuntimeError(f"events wait, and these locks stay: {_locks(addresses)}") from None
        if faults:
            raise RuntimeError("\n".join(faults))
        return {
            "kills_s": round(seconds),
            "kills": replicas.kills,
            "kills_last_answer_s": round(last),
            "kills_locks_left": len(locks),
            "kills_answers": dict(sorted(history.answers.items())),
        }

    return measure


async def _send_while_killing(seconds: float, replicas: Replicas, senders: list[Sender]) -> None:
    """Have all senders send while replicas are killed."""
    began = time.monotonic()

    def should_continue() -> bool:
        return time.monotonic() < began + seconds

    async with asyncio.TaskGroup() as group:
        for number in range(REPLICAS):
            group.create_task(replicas.restart_repeatedly(f"killed-{number}", should_continue))
        for sender in senders:
            group.create_task(sender.send(should_continue))


async def _build_image(bench: Bench) -> dict[str, str]:
    """Build a function, and return its image as the source of others."""
    async with bench.example() as (deployment, _):
        built = await bench.get(f"/functions/{BUILDER}/{deployment.example.parser_id}")
    repository, _, digest = built["revisions"][0]["image_uri"].partition("@")
    host, _, path = repository.partition("/")
    return {"repository": f"{host}/{path.partition(':')[0]}", "digest": digest}
