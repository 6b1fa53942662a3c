"""A killable control plane replica with only what durable runs need.

  python -m tests.automation.durable.replica STORAGE_URL FUNCTION_URL SILENT_SECONDS AHEAD_SECONDS

Prints its port. SIGTERM shuts it down gracefully. Its lease expires after SILENT_SECONDS without a heartbeat.
Its clock is ahead by AHEAD_SECONDS.
"""

import asyncio
import contextlib
import json
import sys
import time

import urllib3
import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse

from automation.adapters.s3 import S3Objects
from automation.durable import heartbeats, journal, leases, orchestrator
from automation.durable.environment import InvocationOutcome
from automation.durable.orchestrator import Orchestrator
from automation.durable.runs import DurableRuns
from automation.errors import PlatformError
from service.auth.tokens import Holder
from service.endpoints import durable_sdk_api
from service.http.request_context import create_request_context
from service.route_policy import CONTROL_PLANE_ROUTES
from service.routes.routing import build_routes
from tests.automation.durable.handlers import Platform, begin_data
from tests.automation.storage import s3_settings
from tests.support.waiting import eventually_async

EVENT = {"content-type": "application/json", "ce-specversion": "1.0"}
EVENT |= {"ce-id": "1", "ce-source": "shop", "ce-type": "order.paid"}
ROUND_SECONDS = 2.0
MAX_INVOCATION_LEASES = 6
"""The time limit of an invocation, in lease durations."""
GRACE_LEASES = 2
"""The shutdown grace period for invocations, in lease durations, as in the control plane."""


async def admit(request, door):
    """Admits every request."""
    request.state.holder, request.state.context = Holder(), create_request_context({})


def is_restricted(request):
    return False


async def unavailable(request, error):
    """Responds as the control plane does."""
    return JSONResponse({"message": str(error)}, 503)


class Functions(Platform):
    """See Surroundings: one function, over HTTP."""

    def __init__(self, url, seconds):
        super().__init__(f=None)
        self.url, self.seconds = url, seconds
        self.http = urllib3.PoolManager(maxsize=64, retries=False)

    def invocation_timeout(self, execution):
        return self.seconds

    def invoke(self, execution, payload, invocation):
        try:
            response = self.http.request("POST", self.url, body=payload, headers=EVENT, timeout=self.seconds)
        except urllib3.exceptions.NewConnectionError:
            return InvocationOutcome(is_unreached=True)
        except urllib3.exceptions.HTTPError as error:
            return InvocationOutcome(error={"ErrorType": "Runtime.ExitError", "ErrorMessage": str(error)})
        if response.status == 503:
            return InvocationOutcome(is_unreached=True)
        output = response.json()
        if "result" in output:  # of a runtime's wrapper
            output = output["result"]["body"]
        return InvocationOutcome(output) if response.status == 200 else InvocationOutcome(error=output)


class Starter:
    """See Starter: begins runs of the one function; a run's name is its id."""

    def __init__(self, executions):
        self.executions = executions
        self.outcomes = {}

    def start(self, name, payload, run_name, sender, tenant):
        return self.executions.start(run_name, begin_data(payload=json.loads(payload), name=run_name))


async def main(storage, function, silent, ahead):
    clock = time.time
    time.time = lambda: clock() + ahead
    heartbeats.HEARTBEAT_SECONDS = silent / 3
    for module in (journal, leases, orchestrator):
        module.HEARTBEAT_TIMEOUT_SECONDS = silent
    orchestrator.CLOCK_SKEW_SECONDS = 2 * silent
    functions = Functions(function, MAX_INVOCATION_LEASES * silent)
    executions = Orchestrator(journal.Journal(S3Objects(s3_settings(storage))), functions)
    runs = DurableRuns(executions, Starter(executions), 30)

    async def rounds():
        while True:
            try:
                await asyncio.to_thread(runs.run_once)
            except PlatformError as error:
                sys.stderr.write(f"{error}\n")
            await asyncio.sleep(ROUND_SECONDS)

    @contextlib.asynccontextmanager
    async def lifespan(_):
        watching = asyncio.create_task(rounds())
        yield
        watching.cancel()
        await asyncio.to_thread(runs.close, GRACE_LEASES * silent)

    served = build_routes(
        CONTROL_PLANE_ROUTES, durable_sdk_api.endpoints(lambda: runs, Request.body, is_restricted), admit
    )
    app = Starlette(routes=served, lifespan=lifespan, exception_handlers={PlatformError: unavailable})
    server = uvicorn.Server(uvicorn.Config(app, port=0, log_level="warning", timeout_graceful_shutdown=1))
    serving = asyncio.create_task(server.serve())
    await eventually_async(lambda: server.started)
    sys.stdout.write(f"{server.servers[0].sockets[0].getsockname()[1]}\n")
    sys.stdout.flush()
    await serving


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:3], *map(float, sys.argv[3:])))
