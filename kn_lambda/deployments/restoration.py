"""Restores an environment's functions after a loss, starting with the fastest restores.

The client keeps no state of its own. A restore can therefore be interrupted at any time, and any user can run
it again.
"""

import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, Final

from automation.api_types.functions import FunctionSummaryJson
from automation.functions.texts import describe_unreadable
from kn_lambda.api.client import Service
from kn_lambda.api.rejections import raise_if_fatal
from kn_lambda.api.responses import error_from_response
from kn_lambda.api.transport import function_path
from kn_lambda.errors import CommandError
from kn_lambda.project.function_names import ids_of, name_of
from kn_lambda.terminal.output import summarize_names

Plan = dict[str, Any]
"""A function's restore plan. See `Restoration` in the OpenAPI document."""

ACTION_ORDER: Final = ("heal", "wait", "build", "impossible", "none")
"""Restore actions, in execution order."""

_ACTIVE_ACTIONS: Final = ("heal", "build")
_MAX_WORKERS: Final = 8
_PROGRESS_INTERVAL: Final = 100
_POLL_SECONDS: Final = 1.0
_MAX_ATTEMPTS: Final = 10
"""Attempts per action while the cluster is unavailable or is being changed concurrently."""
_BUILD_QUEUE_FULL: Final = 429
"""The control plane has no capacity for another build until others finish."""
_RETRYABLE_STATUSES: Final = (409, 500, 503)


def restore_order(plan: Plan) -> tuple[int, float]:
    """Return the sort key that determines the order in which functions are restored."""
    return ACTION_ORDER.index(plan["action"]), plan["build_seconds"] or 0


def load_plans(service: Service, notify: Callable[[str], None] = lambda text: None) -> list[Plan]:
    """Return each function's restore plan, in execution order. Raises CommandError.

    `notify` receives progress messages, because many functions take minutes.
    """
    plans: list[Plan] = []
    unreadable: list[str] = []
    with ThreadPoolExecutor(_MAX_WORKERS) as pool:
        names = map(name_of, all_functions(service, unreadable.append))
        for plan in filter(None, pool.map(partial(_read_plan, service), names)):
            plans.append(plan)
            if not len(plans) % _PROGRESS_INTERVAL:
                notify(f"checked {len(plans)} functions …")
    return sorted([*plans, *map(plan_unreadable, unreadable)], key=restore_order)


def plan_unreadable(name: str) -> Plan:
    """Return the plan of a function whose record cannot be read."""
    return _plan_impossible(name, describe_unreadable([name]))


def _plan_impossible(name: str, why: str) -> Plan:
    details = {"revision": None, "build_seconds": None, "has_image": None, "secrets": list[Any]()}
    return {**ids_of(name), **details, "action": "impossible", "why": why}


def _run_isolated(step: Callable[[Plan], Plan], plan: Plan) -> Plan:
    """Return a function's next plan. An error becomes its result, unless it is fatal."""
    try:
        return step(plan)
    except CommandError as error:
        raise_if_fatal(error)
        return {**plan, "action": "impossible", "why": error.message}


def _read_plan(service: Service, name: str) -> Plan | None:
    """Return a function's restore plan, or None if there is nothing to restore.

    For example, a function has nothing to restore before its first approval.
    """
    try:
        response = service.request("GET", _path(name), accept=(404,))
    except CommandError as error:
        raise_if_fatal(error)
        return _plan_impossible(name, error.message)
    if response.status != 404:
        return response.json()
    # If the route itself is unknown, a plain request raises the error that names both versions.
    return service.get(_path(name)) if response.is_unsupported else None


def broker_problem(service: Service) -> tuple[str, bool]:
    """Return why the Broker rejects or drops events, or "", and whether it drops them."""
    broker = service.find("/broker", 503)
    if reason := broker.get("why"):
        return f"the Broker is not accepting events: {reason}", False
    triggers = broker.get("unready_triggers")
    return (f"the Broker is dropping events: {summarize_names(triggers)}", True) if triggers else ("", False)


def renew_all(service: Service) -> Iterator[str]:
    """Reapply all functions with the environment's current settings. Yield each error."""

    def renew_function(path: str) -> str:
        try:
            service.request("POST", path, query={"renew": "true"})
        except CommandError as error:
            return f"{path}: {error.message}"
        return ""

    unreadable: list[str] = []
    paths = (_path(name_of(function)) for function in all_functions(service, unreadable.append))
    with ThreadPoolExecutor(_MAX_WORKERS) as pool:
        yield from filter(None, pool.map(renew_function, paths))
    if unreadable:
        yield describe_unreadable(unreadable)


def reapply_running(service: Service, plans: Iterable[Plan]) -> list[Plan]:
    """Apply the records of running functions, and return all plans. Raises CommandError.

    After a backup is restored, such a function may run a newer revision than its record has.
    """

    def reapply(plan: Plan) -> Plan:
        if plan["action"] != "none":
            return plan
        path = _path(name_of(plan))
        response = service.request("POST", path, query={"renew": "true"}, accept=(409, 500))
        if response.status >= 400:
            raise error_from_response(response, path)
        return service.get(path)

    with ThreadPoolExecutor(_MAX_WORKERS) as pool:
        return sorted(pool.map(partial(_run_isolated, reapply), plans), key=restore_order)


def run_plans(service: Service, plans: Iterable[Plan]) -> Iterator[Plan]:
    """Restore functions, and yield the final plan of each.

    Raises CommandError if the control plane is unreachable. An error that concerns one function is reported
    in that function's plan.
    """
    pending = {name_of(plan): plan for plan in plans}
    attempts: Counter[tuple[str, str]] = Counter()

    def step(plan: Plan) -> Plan:
        """Run a function's planned action, and return its next plan."""
        name, action = name_of(plan), plan["action"]
        if action in _ACTIVE_ACTIONS and attempts[name, action] < _MAX_ATTEMPTS:
            response = service.request("POST", _path(name), accept=(_BUILD_QUEUE_FULL, *_RETRYABLE_STATUSES))
            if response.status in _RETRYABLE_STATUSES:
                attempts[name, action] += 1
                if attempts[name, action] == _MAX_ATTEMPTS:
                    raise error_from_response(response, _path(name))
            elif response.status != _BUILD_QUEUE_FULL:  # A failed build is not retried.
                attempts[name, action] += 1 if action == "heal" else _MAX_ATTEMPTS
        return service.get(_path(name))

    with ThreadPoolExecutor(_MAX_WORKERS) as pool:
        try:
            while pending:
                for updated in pool.map(partial(_run_isolated, step), list(pending.values())):
                    name, action = name_of(updated), updated["action"]
                    pending[name] = updated
                    if action != "wait" and (
                        action not in _ACTIVE_ACTIONS or attempts[name, action] >= _MAX_ATTEMPTS
                    ):
                        yield pending.pop(name)
                time.sleep(_POLL_SECONDS if pending else 0)
        finally:
            pool.shutdown(cancel_futures=True)


def all_functions(
    service: Service, on_unreadable: Callable[[str], object] | None = None
) -> Iterator[FunctionSummaryJson]:
    """Yield all functions that are not deleted. See `Service.list_functions`."""
    functions = service.list_functions(on_unreadable=on_unreadable)
    return (function for function in functions if function["phase"] != "deleted")


def _path(name: str) -> str:
    return function_path(name, "restore")
