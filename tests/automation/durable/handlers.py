"""Durable functions in this process: handlers of AWS's SDK, whose client calls `Executions` itself."""

import datetime
import json
import time
import types

from aws_durable_execution_sdk_python import durable_execution, state
from botocore.exceptions import ClientError

from automation.durable.operations import CALLBACK, RequestRejected
from automation.durable.orchestrator import InvocationOutcome
from automation.errors import PlatformError

state._STOP_SIGNAL_POLL_SECONDS = 0.01  # else the end of each call takes a tenth of a second

PLACE = "arn:aws:lambda:eu-west-1:000000000000:function:"
CONTEXT = types.SimpleNamespace(aws_request_id="r", tenant_id=None)


def begun(function="f", payload=None, **more):
    """Return what the first entry of a run says."""
    about = {"function": function, "function_arn": f"{PLACE}{function}:1", "name": "n", "durable": True}
    return {**about, "seconds": 3600, "retention_days": 1, "input": json.dumps(payload), **more}


class Client:
    """As much of boto3's client as the SDK uses."""

    def __init__(self, executions):
        self.executions = executions

    def checkpoint_durable_execution(self, **asked):
        run = asked["DurableExecutionArn"].rpartition("/")[2]
        return _told(self.executions.checkpoint, run, asked["CheckpointToken"], asked["Updates"])

    def get_durable_execution_state(self, **asked):
        page = int(asked["Marker"] or 0), asked["MaxItems"]
        arn = asked["DurableExecutionArn"]
        return _told(self.executions.state, arn, asked["CheckpointToken"], *page)


class Platform:
    """See Surroundings. `functions` are handlers by name; those in `plain` are not durable."""

    def __init__(self, plain=(), **functions):
        self.functions, self.plain, self.client = functions, plain, None
        self.calls = []
        """Runs whose functions were called."""
        self.ended_runs = []

    def invoke(self, execution, payload, invocation):
        self.calls.append(execution.id)
        handler = self.functions[execution.origin["function"]]
        try:
            if execution.is_durable:
                durable = durable_execution(handler, boto3_client=self.client)
                return InvocationOutcome(durable(json.loads(payload), CONTEXT))
            return InvocationOutcome(
                {"Status": "SUCCEEDED", "Result": json.dumps(handler(json.loads(payload)))}
            )
        except Exception as error:
            return InvocationOutcome(error={"ErrorType": type(error).__name__, "ErrorMessage": str(error)})

    def invocation_timeout(self, execution):
        return 60.0

    def child_run_origin(self, execution, name, operation):
        if name not in self.functions:
            return None
        return {**begun(name, name=f"{execution.id}{operation}"[:40]), "durable": name not in self.plain}

    def ended(self, execution):
        self.ended_runs.append(execution.id)

    def on_started(self, execution):
        """There are no lists of runs here."""

    rests = forgotten = on_started


def waiting_callbacks(run):
    """Return the callbacks of a run that nobody has answered."""
    return [one for one in run.operations.values() if one.type == CALLBACK and one.is_open]


def until(condition, seconds=60):
    """Wait until something is true, and return it."""
    end = time.monotonic() + seconds
    while not (found := condition()):
        assert time.monotonic() < end, "it did not become true"
        time.sleep(0.01)
    return found


def _told(do, *arguments):
    """Do what the client asks for, with times and errors as boto3 has them."""
    try:
        return with_times(do(*arguments))
    except (RequestRejected, PlatformError) as error:
        kind, status = getattr(error, "kind", "ServiceException"), getattr(error, "status", 503)
        answer = {"Error": {"Code": kind, "Message": str(error)}}
        raise ClientError({**answer, "ResponseMetadata": {"HTTPStatusCode": status}}, "Checkpoint") from error


def with_times(answer):
    """Return an answer with times as boto3 has them."""

    def converted(found):
        times = [name for name in found if name.endswith("Timestamp")]
        return found | {name: datetime.datetime.fromtimestamp(found[name], datetime.UTC) for name in times}

    return json.loads(json.dumps(answer), object_hook=converted)
