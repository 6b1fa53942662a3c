"""What AWS's Invoke returns for a run without a result."""

import threading

import pytest
from starlette.applications import Starlette
from starlette.requests import Request

from automation.durable.journal import Journal
from automation.durable.orchestrator import Orchestrator
from automation.durable.runs import DurableRuns
from service.endpoints import durable_sdk_api
from service.route_policy import CONTROL_PLANE_ROUTES
from service.routes.routing import build_routes
from tests.automation.durable import handlers, replica
from tests.automation.memory_stores import MemoryObjects
from tests.service.clients import Client


@pytest.fixture
def executions():
    """A replica whose handler runs until the test ends."""
    released = threading.Event()
    platform = handlers.Platform(f=lambda event, context: released.wait(60))
    executions = Orchestrator(Journal(MemoryObjects()), platform)
    platform.client = handlers.Client(executions)
    yield executions
    released.set()


@pytest.fixture
def invoke(executions):
    runs = DurableRuns(executions, replica.Starter(executions), 0.05)
    endpoints = durable_sdk_api.endpoints(lambda: runs, Request.body)
    client = Client(Starlette(routes=build_routes(CONTROL_PLANE_ROUTES, endpoints, replica.admit)))
    headers = {"x-amz-durable-execution-name": "r1"}
    yield lambda: client.post("/2015-03-31/functions/f/invocations", json={}, headers=headers)
    runs.close(0)


async def test_slow_run_is_reported_as_running(invoke, executions):
    response = await invoke()
    error, arn = response.json(), executions.find("r1").arn
    assert (response.status_code, response.headers["x-amz-function-error"]) == (200, "Unhandled")
    assert (error["ErrorType"], error["Status"]) == ("DurableExecutionStillRunning", "RUNNING")
    assert error["DurableExecutionArn"] == response.headers["x-amz-durable-execution-arn"] == arn


async def test_stopped_run_is_reported_with_status(invoke, executions):
    await invoke()
    executions.stop("r1")
    error = (await invoke()).json()
    assert (error["ErrorType"], error["Status"]) == ("DurableExecutionEnded", "STOPPED")
