"""A replica of the service, as far as durable runs need one; a process that can be killed.

    python -m tests.automation.durable.replica STORAGE_URL FUNCTION_URL SILENT_SECONDS AHEAD_SECONDS

Prints its port. SIGTERM ends it gracefully; others take it for gone after so many seconds without a sign.
Its clock is ahead of that of others.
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
from automation.durable import journal, orchestrator
from automation.durable.orchestrator import InvocationOutcome, Orchestrator
from automation.durable.runs import DurableRuns
from automation.errors import PlatformError
from service import durable_sdk_api
from service.doors import CONTROL_PLANE_ROUTES
from service.routing import build_routes
from service.tokens import Holder
from tests.automation.durable.handlers import Platform, begun
from tests.automation.storage import over_s3

EVENT = {"content-type": "application/json", "ce-specversion": "1.0"}
EVENT |= {"ce-id": "1", "ce-source": "shop", "ce-type": "order.paid"}
ROUND_SECONDS = 2.0
LONGEST = 6
"""How long a call may take, in times of silence."""
GRACES = 2
"""How long calls may take that are under way at its end, likewise, as in the service."""


async def admit(request, door):
    """Let everybody in."""
    request.state.holder = Holder()


async def is_restricted(request):
    return False


async def unavailable(request, error):
    """Answer as the service does."""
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
            answer = self.http.request("POST", self.url, body=payload, headers=EVENT, timeout=self.seconds)
        except urllib3.exceptions.NewConnectionError:
            return InvocationOutcome(is_unreached=True)
        except urllib3.exceptions.HTTPError as error:
            return InvocationOutcome(error={"ErrorType": "Runtime.ExitError", "ErrorMessage": str(error)})
        if answer.status == 503:
            return InvocationOutcome(is_unreached=True)
        told = answer.json()
        if "result" in told:  # of a runtime's wrapper
            told = told["result"]["body"]
        return InvocationOutcome(told) if answer.status == 200 else InvocationOutcome(error=told)


class Starter:
    """See Starter: begins runs of the one function; a run's name is its id."""

    def __init__(self, executions):
        self.executions = executions
        self.outcomes = {}

    def start(self, name, payload, run_name, sender):
        return self.executions.begin(run_name, begun(payload=json.loads(payload), name=run_name))


async def main(storage, function, silent, ahead):
    clock = time.time
    time.time = lambda: clock() + ahead
    journal.HEARTBEAT_SECONDS = silent / 3
    journal.HEARTBEAT_TIMEOUT_SECONDS = orchestrator.HEARTBEAT_TIMEOUT_SECONDS = silent
    orchestrator.CLOCK_SKEW_SECONDS = 2 * silent
    functions = Functions(function, LONGEST * silent)
    executions = Orchestrator(journal.Journal(S3Objects(over_s3(storage))), functions)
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
        await asyncio.to_thread(runs.close, GRACES * silent)

    served = build_routes(
        CONTROL_PLANE_ROUTES, durable_sdk_api.endpoints(lambda: runs, Request.body, is_restricted), admit
    )
    app = Starlette(routes=served, lifespan=lifespan, exception_handlers={PlatformError: unavailable})
    server = uvicorn.Server(uvicorn.Config(app, port=0, log_level="warning", timeout_graceful_shutdown=1))
    serving = asyncio.create_task(server.serve())
    while not server.started:
        await asyncio.sleep(0.01)
    sys.stdout.write(f"{server.servers[0].sockets[0].getsockname()[1]}\n")
    sys.stdout.flush()
    await serving


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:3], *map(float, sys.argv[3:])))
