"""Brings an environment's functions back after a loss: asks the service for each, what is quick first.

All that is known is what the service says of each function. So a restoration can be interrupted at any moment
and run again, by anybody.
"""

import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, Final

from kn_lambda.client import Service, function_path
from kn_lambda.errors import CommandError
from kn_lambda.function_names import name_of
from kn_lambda.output import few
from kn_lambda.responses import refusal

Plan = dict[str, Any]
"""What the service says of a function, see `Restoration` in its OpenAPI document."""

ORDER: Final = ("heal", "wait", "build", "impossible", "none")
"""What a restoration does with functions, in the order in which it is done."""

_DONE: Final = ("heal", "build")
_TOGETHER: Final = 8
_PAGE: Final = 100
_PAUSE_SECONDS: Final = 1.0
_TRIES: Final = 10
"""How often objects are put back, or a build is asked for, while the cluster is away or others change it."""
_FULL: Final = 429
"""Status of a service without room for a further build: others end in time."""
_ERRORS: Final = (409, 500, 503)


def place_of(plan: Plan) -> tuple[int, float]:
    """Return the function's place in the order in which functions are restored."""
    return ORDER.index(plan["action"]), plan["build_seconds"] or 0


def plans(service: Service, say: Callable[[str], None] = lambda text: None) -> list[Plan]:
    """Return what would bring each function back, in the order in which it is done. Raises CommandError.

    `say` is told how far it is, as many functions take minutes.
    """
    found: list[Plan] = []
    with ThreadPoolExecutor(_TOGETHER) as pool:
        names = map(name_of, all_functions(service))
        for one in filter(None, pool.map(partial(_read_plan, service), names)):
            found.append(one)
            if not len(found) % _PAGE:
                say(f"checked {len(found)} functions …")
    return sorted(found, key=place_of)


def _read_plan(service: Service, name: str) -> Plan | None:
    """Return a function's restore plan; None if it has nothing to restore, as before its first approval."""
    response = service.ask("GET", _path(name), accept=(404,))
    if response.status != 404:
        return response.json()
    # If the route itself is unknown, a plain request raises the error that names both versions.
    return service.get(_path(name)) if response.is_not_understood else None


def undelivered(service: Service) -> str:
    """Return why the Broker rejects or drops events; empty if it does not, or if that is unknown."""
    broker = service.find("/broker", 503)
    if why := broker.get("why"):
        return f"the Broker is not accepting events: {why}"
    triggers = broker.get("unready_triggers")
    return f"the Broker is dropping events: {few(triggers)}" if triggers else ""


def renew(service: Service) -> Iterator[str]:
    """Put back all functions with the environment's present settings; yield why one could not be."""

    def one(path: str) -> str:
        try:
            service.ask("POST", path, query={"renew": "true"})
        except CommandError as error:
            return f"{path}: {error.message}"
        return ""

    with ThreadPoolExecutor(_TOGETHER) as pool:
        yield from filter(None, pool.map(one, (_path(name_of(one)) for one in all_functions(service))))


def carry_out(service: Service, planned: Iterable[Plan]) -> Iterator[Plan]:
    """Restore functions, and yield each as it is when nothing more is done for it.

    Raises CommandError if the service is out of reach. What it says of one function alone is why that one is
    not back.
    """
    waiting = {name_of(one): one for one in planned}
    tries: Counter[tuple[str, str]] = Counter()

    def step(before: Plan) -> Plan:
        """Do what was planned for a function, and return what is to be done next."""
        name, action = name_of(before), before["action"]
        if action in _DONE and tries[name, action] < _TRIES:
            answer = service.ask("POST", _path(name), accept=(_FULL, *_ERRORS))
            if answer.status in _ERRORS:
                tries[name, action] += 1
                if tries[name, action] == _TRIES:
                    return {**before, "action": "impossible", "why": refusal(answer, _path(name)).message}
            elif answer.status != _FULL:  # a build that fails is not repeated
                tries[name, action] += 1 if action == "heal" else _TRIES
        return service.get(_path(name))

    with ThreadPoolExecutor(_TOGETHER) as pool:
        try:
            while waiting:
                for after in pool.map(step, list(waiting.values())):
                    name, action = name_of(after), after["action"]
                    waiting[name] = after
                    if action != "wait" and (action not in _DONE or tries[name, action] >= _TRIES):
                        yield waiting.pop(name)
                time.sleep(_PAUSE_SECONDS if waiting else 0)
        finally:
            pool.shutdown(cancel_futures=True)


def all_functions(service: Service) -> Iterator[dict[str, Any]]:
    """Yield all functions as the service lists them."""
    return (one for one in service.listed("functions") if one["phase"] != "deleted")


def _path(name: str) -> str:
    return function_path(name, "restore")
