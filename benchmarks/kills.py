"""Random updates, deletions, batches, approvals and repetitions from many clients, while replicas are killed.

In the end every function has to be as the latest event said, no event may have had two effects, and no stack
may be locked. One more replica takes part and is never killed.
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

from benchmarks.main import THIRD_PARTY, Bench
from emulator.addresses import Addresses
from local.deploy import THIRD_PARTY as BUILDER
from local.processes import Session

FUNCTIONS: Final = 16
_MORTAL: Final = "mortal-"
"""Beginning of the names of the functions that are also deleted: every fourth one."""
CLIENTS: Final = 30
REPLICAS: Final = 3
_ALIVE_SECONDS: Final = (3.0, 12.0)
"""How long a replica lives: at least, at most."""
_BATCHES: Final = (1, 1, 1, 3, 20)
_SENT_AGAIN: Final = frozenset((408, 409, 412, 429, 500, 502, 503, 504))
_ANSWER_SECONDS: Final = 60
_LAST_SECONDS: Final = 300
"""Time for the last answers, after which a stack counts as locked for good."""

Event = dict[str, Any]


@dataclass
class Story:
    """What was sent and what was answered."""

    latest: dict[str, tuple[datetime.datetime, str]] = field(default_factory=dict)
    """Time and value of the latest event of each function. The value is empty for a deletion."""
    revisions: dict[tuple[str, int], set[str]] = field(default_factory=lambda: defaultdict(set))
    """Which events are said to have made a revision."""
    answers: Counter[str] = field(default_factory=Counter)

    def sent(self, event: Event) -> None:
        """Note what an event wants."""
        function, at = _name(event), datetime.datetime.fromisoformat(event["time"])
        value = event["id"] if "spec" in event["data"] else ""
        self.latest[function] = max(self.latest.get(function, (at, value)), (at, value))

    def answered(self, event: Event, answer: dict[str, Any]) -> None:
        """Note what an event has come to."""
        self.answers[str(answer["status"])] += 1
        if "revision" in answer and not _name(event).startswith(_MORTAL):  # they begin anew at 1
            self.revisions[_name(event), answer["revision"]].add(event["id"])

    def faults(self, functions: dict[str, dict[str, Any]]) -> list[str]:
        """Return the differences between the functions' final states and the expected ones."""
        found = [
            f"{name}: {_value(functions[name])!r} and not {value!r} of {at}"
            for name, (at, value) in self.latest.items()
            if _value(functions[name]) != value
        ]
        shared = [f"{key}: made by {ids}" for key, ids in self.revisions.items() if len(ids) > 1]
        return found + shared


class Replicas:
    """Services over one state; all but the first are killed and begin anew."""

    def __init__(self, session: Session, addresses: Addresses) -> None:
        self._session = session
        self.kills = 0
        self._urls = {"service": addresses.service}

    def any(self, chance: random.Random) -> str:
        """Return the address of one of them."""
        return chance.choice(list(self._urls.values()))

    async def live(self, name: str, goes_on: Callable[[], bool]) -> None:
        """Start a replica and kill it, again and again."""
        chance = random.Random(name)
        while goes_on():
            self._urls[name] = (await self._session.start_replica(name)).service
            await asyncio.sleep(chance.uniform(*_ALIVE_SECONDS))
            os.kill(self._session.pids[name], signal.SIGKILL)
            self.kills += 1
            del self._urls[name]
            await self._session.stop_replica(name)


@dataclass
class Sender:
    """Sends events about any of the functions, each until it is answered for good."""

    number: int
    http: aiohttp.ClientSession
    replicas: Replicas
    story: Story
    image: dict[str, str]
    names: list[str]

    async def send(self, goes_on: Callable[[], bool]) -> None:
        """Go on for as long as that is said."""
        chance, numbers = random.Random(self.number), itertools.count()
        while goes_on():
            events = [
                self._command(f"{self.number}-{next(numbers)}", chance.choice(self.names), chance)
                for _ in range(chance.choice(_BATCHES))
            ]
            for event in events:
                self.story.sent(event)
            way = self._approve if len(events) == 1 and chance.random() < 0.3 else self._deliver
            for copies in chance.choice(((1,), (1,), (1, 1), (3,))):
                await asyncio.gather(*(way(events, chance) for _ in range(copies)))

    async def update_all(self, id: str) -> None:
        """Update every function, which makes those that are not there, and which a lock prevents."""
        for name in self.names:
            event = _update(f"{id}-{name}", name, self.image)
            self.story.sent(event)
            await self._deliver([event], random.Random(name))

    def _command(self, id: str, name: str, chance: random.Random) -> Event:
        if not name.startswith(_MORTAL):
            return _update(id, name)
        return (
            _event(id, name, "service.delete", {}) if chance.random() < 0.3 else _update(id, name, self.image)
        )

    async def _deliver(self, events: list[Event], chance: random.Random) -> None:
        """Send events, one by itself or several as a batch, until none has to be sent again."""
        single = len(events) == 1
        kind = "application/cloudevents+json" if single else "application/cloudevents-batch+json"
        while True:
            status, body = await self._post(events[0] if single else events, kind, chance)
            if status == 200:
                for event, answer in zip(events, [body] if single else body["results"], strict=True):
                    self.story.answered(event, answer)
                return

    async def _approve(self, events: list[Event], chance: random.Random) -> None:
        """Have an event planned, and approve the plan; where the function has changed meanwhile, anew."""
        (event,) = events
        kind = "application/cloudevents+json"
        while True:
            status, plan = await self._post({**event, "dryrun": True}, kind, chance)
            if status != 200:
                continue
            status, answer = await self._post({**event, "planid": plan["plan_id"]}, kind, chance)
            if status == 200:
                self.story.answered(event, answer)
                return

    async def _post(self, content: Any, kind: str, chance: random.Random) -> tuple[int, Any]:
        """Return status and body; 0 for no answer. Raises RuntimeError for a refusal for good."""
        url = self.replicas.any(chance)
        try:
            async with self.http.post(url, json=content, headers={"Content-Type": kind}) as response:
                body = await response.json()
        except (aiohttp.ClientError, TimeoutError):
            self.story.answers["no answer"] += 1
            await asyncio.sleep(0.1)
            return 0, None
        if response.status != 200:
            self.story.answers[str(response.status)] += 1
            if response.status not in _SENT_AGAIN:
                raise RuntimeError(f"answered {response.status}: {body}")
            await asyncio.sleep(chance.uniform(0.05, 0.3))
        return response.status, body


def _event(id: str, function: str, command: str, data: dict[str, Any]) -> Event:
    return {
        "specversion": "1.0",
        "id": id,
        "source": "bench",
        "subject": f"{THIRD_PARTY}/{function}",
        "type": f"io.knative.lambda.command.{command}",
        "time": datetime.datetime.now(datetime.UTC).isoformat(),
        "data": data,
    }


def _update(id: str, function: str, image: dict[str, str] | None = None) -> Event:
    """Return an event that sets the function's value to its id, and with an image also makes the function."""
    source = {"source": {"type": "image", "image": image}} if image else {}
    return _event(id, function, "service.update", {"spec": {"env": {"VALUE": id}, **source}})


def _name(event: Event) -> str:
    return str(event["subject"].rpartition("/")[2])


def _value(function: dict[str, Any]) -> str:
    """Return the value that the service shows for a function; empty if it is deleted."""
    return "" if function["phase"] == "deleted" else str(function["configuration"]["env"]["VALUE"])


def _locks(addresses: Addresses) -> list[str]:
    """Return the lock files of all stacks. A bucket of the platform is a folder, too."""
    folders = os.walk(addresses.data)
    return [
        f"{folder}/{file}" for folder, _, files in folders if "/.pulumi/locks/" in folder for file in files
    ]


def kills(seconds: float) -> Callable[..., Awaitable[dict[str, Any]]]:
    """Do that for so long. Raises RuntimeError if anything was lost, doubled or out of order."""

    async def measure(bench: Bench) -> dict[str, Any]:
        image, addresses = await _image(bench), bench.addresses
        replicas, story = Replicas(bench.session, addresses), Story()
        names = [f"{'lasting-' if number % 4 else _MORTAL}{number}" for number in range(FUNCTIONS)]
        timeout = aiohttp.ClientTimeout(total=_ANSWER_SECONDS)
        async with aiohttp.ClientSession(timeout=timeout) as own:
            senders = [Sender(number, own, replicas, story, image, names) for number in range(CLIENTS)]
            await senders[0].update_all("first")
            began = time.monotonic()
            try:
                async with asyncio.timeout(seconds + _LAST_SECONDS):
                    await _trouble(seconds, replicas, senders)
                    last = time.monotonic() - began - seconds
                    found = {name: await bench.get(f"/functions/{THIRD_PARTY}/{name}") for name in names}
                    faults = story.faults(found)
                    await senders[0].update_all("last")
                    while locks := _locks(addresses):  # also of what the service does by itself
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
            "kills_answers": dict(sorted(story.answers.items())),
        }

    return measure


async def _trouble(seconds: float, replicas: Replicas, senders: list[Sender]) -> None:
    """Have all senders send while replicas are killed."""
    began = time.monotonic()

    def goes_on() -> bool:
        return time.monotonic() < began + seconds

    async with asyncio.TaskGroup() as group:
        for number in range(REPLICAS):
            group.create_task(replicas.live(f"killed-{number}", goes_on))
        for sender in senders:
            group.create_task(sender.send(goes_on))


async def _image(bench: Bench) -> dict[str, str]:
    """Build a function, and return its image as the source of others."""
    async with bench.example() as (deployment, _):
        built = await bench.get(f"/functions/{BUILDER}/{deployment.example.parser_id}")
    repository, _, digest = built["revisions"][0]["image_uri"].partition("@")
    host, _, path = repository.partition("/")
    return {"repository": f"{host}/{path.partition(':')[0]}", "digest": digest}
