"""Durable functions in this process: handlers of AWS's SDK, whose client calls `Executions` itself."""

import datetime
import json
import types

from aws_durable_execution_sdk_python import durable_execution
from botocore.exceptions import ClientError

from automation.durable.environment import InvocationOutcome
from automation.durable.operations import CALLBACK, RequestRejected
from automation.errors import PlatformError

ARN_PREFIX = "arn:aws:lambda:eu-west-1:000000000000:function:"
CONTEXT = types.SimpleNamespace(aws_request_id="r", tenant_id=None)


def begin_data(function="f", payload=None, **more):
    """Returns the data of a run's first entry."""
    about = {"function": function, "function_arn": f"{ARN_PREFIX}{function}:1", "name": "n", "durable": True}
    return {**about, "seconds": 3600, "retention_days": 1, "input": json.dumps(payload), **more}


class Client:
    """The part of boto3's client that the SDK uses."""

    def __init__(self, executions):
        self.executions = executions

    def checkpoint_durable_execution(self, **request):
        run = request["DurableExecutionArn"].rpartition("/")[2]
        return _call_like_boto3(
            self.executions.checkpoint, run, request["CheckpointToken"], request["Updates"]
        )

    def get_durable_execution_state(self, **request):
        page = int(request["Marker"] or 0), request["MaxItems"]
        arn = request["DurableExecutionArn"]
        return _call_like_boto3(self.executions.state, arn, request["CheckpointToken"], *page)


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
        return {**begin_data(name, name=f"{execution.id}{operation}"[:40]), "durable": name not in self.plain}

    def on_ended(self, execution):
        self.ended_runs.append(execution.id)

    def on_started(self, execution):
        """There are no lists of runs here."""

    on_suspended = on_expired = on_started


def waiting_callbacks(run):
    """Returns the open callbacks of a run."""
    return [
        operation for operation in run.operations.values() if operation.type == CALLBACK and operation.is_open
    ]


def _call_like_boto3(do, *arguments):
    """Calls `do`, and converts timestamps and errors to boto3's types."""
    try:
        return with_times(do(*arguments))
    except (RequestRejected, PlatformError) as error:
        kind, status = getattr(error, "kind", "ServiceException"), getattr(error, "status", 503)
        response = {"Error": {"Code": kind, "Message": str(error)}}
        raise ClientError(
            {**response, "ResponseMetadata": {"HTTPStatusCode": status}}, "Checkpoint"
        ) from error


def with_times(response):
    """Converts the timestamps in a response to datetimes, as boto3 does."""

    def converted(fields):
        times = [name for name in fields if name.endswith("Timestamp")]
        return fields | {name: datetime.datetime.fromtimestamp(fields[name], datetime.UTC) for name in times}

    return json.loads(json.dumps(response), object_hook=converted)
