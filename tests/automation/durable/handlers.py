"""Durable functions in this process: handlers of AWS's SDK, whose client calls `Executions` itself."""

import contextlib
import datetime
import json
import threading
import time
import types

from aws_durable_execution_sdk_python import durable_execution, state
from botocore.exceptions import ClientError

from automation.durable.journal import Journal
from automation.durable.operations import CALLBACK, Refused
from automation.durable.orchestrator import Executions, Outcome
from automation.errors import PlatformError

state._STOP_SIGNAL_POLL_SECONDS = 0.01  # else the end of each call takes a tenth of a second

PLACE = "arn:aws:lambda:eu-west-1:000000000000:function:"


def begun(function="f", payload=None, **more):
    """Return what the first entry of a run says."""
    about = {"function": function, "function_arn": f"{PLACE}{function}:1", "name": "n", "durable": True}
    return {**about, "seconds": 3600, "retention_days": 1, "input": json.dumps(payload), **more}


class Client:
    """As much of boto3's client as the SDK uses."""

    def __init__(self, executions):
        self.executions = executions

    def checkpoint_durable_execution(self, **asked):
        return _told(self.executions.checkpoint, _run(asked), asked["CheckpointToken"], asked["Updates"])

    def get_durable_execution_state(self, **asked):
        page = int(asked["Marker"] or 0), asked["MaxItems"]
        arn = asked["DurableExecutionArn"]
        return _told(self.executions.state, arn, asked["CheckpointToken"], *page)


class Platform:
    """See Surroundings. `functions` are handlers by name; those in `plain` are not durable."""

    def __init__(self, plain=(), **functions):
        self.functions = functions
        self.plain = plain
        self.client = None
        self.calls = []
        """Runs whose functions were called."""
        self.ended_runs = []

    def invoke(self, execution, payload, invocation):
        self.calls.append(execution.id)
        name = execution.origin["function"]
        handler = self.functions[name]
        try:
            if execution.is_durable:
                context = types.SimpleNamespace(aws_request_id=invocation, tenant_id=None)
                return Outcome(
                    durable_execution(handler, boto3_client=self.client)(json.loads(payload), context)
                )
            return Outcome({"Status": "SUCCEEDED", "Result": json.dumps(handler(json.loads(payload)))})
        except Exception as error:
            return Outcome(error={"ErrorType": type(error).__name__, "ErrorMessage": str(error)})

    def longest_call(self, execution):
        return 60.0

    def target(self, execution, name, operation):
        if name not in self.functions:
            return None
        return {**begun(name, name=f"{execution.id}{operation}"[:40]), "durable": name not in self.plain}

    def rests(self, execution):
        pass

    def begun(self, execution):
        pass

    def ended(self, execution):
        self.ended_runs.append(execution.id)

    def forgotten(self, execution):
        pass


@contextlib.contextmanager
def replica(objects, platform, every=0.5):
    """Yield executions over these objects that look after their runs."""
    executions = Executions(Journal(objects), platform)
    platform.client = platform.client or Client(executions)
    ended = threading.Event()

    def rounds():
        while not ended.wait(every):
            with contextlib.suppress(PlatformError):
                executions.round()

    rounds_thread = threading.Thread(target=rounds)
    rounds_thread.start()
    try:
        yield executions
    finally:
        ended.set()
        rounds_thread.join()
        executions.close()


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


def _run(asked):
    return asked["DurableExecutionArn"].rpartition("/")[2]


def _told(do, *arguments):
    """Do what the client asks for, with times and errors as boto3 has them."""
    try:
        return json.loads(json.dumps(do(*arguments)), object_hook=with_times)
    except (Refused, PlatformError) as error:
        kind, status = getattr(error, "kind", "ServiceException"), getattr(error, "status", 503)
        answer = {"Error": {"Code": kind, "Message": str(error)}}
        raise ClientError({**answer, "ResponseMetadata": {"HTTPStatusCode": status}}, "Checkpoint") from error


def with_times(found):
    """Return an object with times as boto3 has them."""

    def value(name, it):
        return datetime.datetime.fromtimestamp(it, datetime.UTC) if name.endswith("Timestamp") else it

    return {name: value(name, it) for name, it in found.items()}
