"""Function instances of the durable simulation: the wrapper's protocol, and handlers that replay a script.

A run's input is its script, a list of `[type, argument]`. The argument is the seconds of a step or a wait, or
the script of an invoked function. The run's result is the list of its operations' results.
"""

import base64
import json
from contextlib import suppress

from automation.durable.environment import InvocationOutcome
from automation.durable.operations import CALLBACK, CHAINED_INVOKE, STEP, WAIT, RequestRejected
from automation.errors import DependencyUnavailable
from runtimes.python.wrapper.durable_calls import (
    LONG_INVOCATION_SECONDS,
    OUTPUT_RETRY_SECONDS,
    RETRY_DELAY_SECONDS,
    TIMEOUT_SECONDS,
)
from tests.simulation.durable_invariants import Invocation

TIME_LIMIT_SECONDS = 90.0
CHECKPOINT_TIMEOUT_SECONDS = 50.0
CHECKPOINT_RETRY_SECONDS = 120.0
CRASHED = InvocationOutcome(
    error={"ErrorType": "Runtime.ExitError", "ErrorMessage": "the call has no response"}
)


def describe_run(name, script):
    """Return the data of a run's first journal entry."""
    function = {"function": ["shop", "order"], "function_arn": "arn:function:order:1", "durable": True}
    return {**function, "name": name, "input": json.dumps(script), "seconds": 86400, "retention_days": 1}


class Platform:
    """The `Surroundings` of one replica."""

    def __init__(self, world, process):
        self._world, self._process = world, process

    def invoke(self, execution, payload, invocation):
        world, request = self._world, json.loads(payload)
        call = base64.b64decode(request["CheckpointToken"]).decode().split(".")[1]
        with suppress(DependencyUnavailable):
            world.inject_fault(self._process, "before", "invoke", execution.id)
            instance = world.random.choice(world.instances)
            handler = Handler(world, instance, request, call)
            try:
                return instance.serve(handler.handle, TIME_LIMIT_SECONDS + 5)
            except DependencyUnavailable:
                return CRASHED
        return InvocationOutcome(is_unreached=True)

    def invocation_timeout(self, execution):
        return TIME_LIMIT_SECONDS

    def child_run_origin(self, execution, name, operation):
        return describe_run(f"{execution.id}c{operation}", None)

    def on_ended(self, execution):
        self._world.inject_fault(self._process, "before", "report", execution.id)
        self._world.invariants.reported_ends.add(execution.id)

    def on_started(self, execution):
        """Lists of runs are not simulated."""

    on_suspended = on_expired = on_started


class Handler:
    """One invocation on a function instance. It sends the requests of the wrapper and the AWS SDK."""

    def __init__(self, world, instance, request, call):
        self._world, self._instance, self._invariants = world, instance, world.invariants
        self._arn = request["DurableExecutionArn"]
        self._first_token = self._token = request["CheckpointToken"]
        self._operations = {
            operation["Id"]: operation for operation in request["InitialExecutionState"]["Operations"]
        }
        self._run = self._arn.rpartition("/")[2]
        self._invocation = Invocation(self._run, call, instance, world.scheduler.now + TIME_LIMIT_SECONDS)
        self._invariants.add_invocation(self._invocation)
        self._ended, self._output = instance.event(), None

    def handle(self):
        try:
            self._send("start", lambda replica: replica.state(self._arn, self._token, 10**9, 0))
        except RequestRejected:
            self._invocation.has_ended = True
            return CRASHED
        except DependencyUnavailable:
            self._invocation.has_ended = True
            return InvocationOutcome(is_unreached=True)
        if self._world.reports_long_calls:
            self._instance.spawn(self._report_long_call)
        with suppress(RequestRejected, DependencyUnavailable, TimeoutError):
            self._output = self._replay()
        self._invocation.has_ended = True
        self._ended.set()
        return InvocationOutcome(self._output) if self._output else CRASHED

    def _replay(self):
        results = []
        script = json.loads(self._operations[self._run]["ExecutionDetails"]["InputPayload"])
        for number, (kind, argument) in enumerate(script):
            name = str(number)
            if name not in self._operations:
                self._start_operation(name, kind, argument)
            operation = self._operations[name]
            details = next(value for key, value in operation.items() if key.endswith("Details"))
            if operation["Status"] == "STARTED":
                if kind == CALLBACK:
                    self._world.request_callback(self._run, name, details["CallbackId"])
                return {"Status": "PENDING"}
            results.append(details.get("Result"))
        return {"Status": "SUCCEEDED", "Result": json.dumps(results)}

    def _start_operation(self, name, kind, argument):
        start = {"Id": name, "Type": kind, "Action": "START"}
        if kind == STEP:
            # The SDK does not wait for the checkpoint of a step's start, so that checkpoint fences nothing.
            self._run_step(name, argument)
            self._checkpoint(start, {**start, "Action": "SUCCEED", "Payload": self._invocation.call[:6]})
        elif kind == WAIT:
            self._checkpoint({**start, "WaitOptions": {"WaitSeconds": argument}})
        elif kind == CHAINED_INVOKE:
            options = {"ChainedInvokeOptions": {"FunctionName": "order"}}
            self._checkpoint({**start, **options, "Payload": json.dumps(argument)})
        else:
            self._checkpoint(start)

    def _run_step(self, name, seconds):
        self._check_deadline()
        self._world.scheduler.log(f"{self._run} starts step {name} in call {self._invocation.call[:6]}")
        self._invariants.check_step_start(self._invocation, name)
        self._instance.sleep(seconds)

    def _check_deadline(self):
        if self._world.scheduler.now >= self._invocation.deadline:
            raise TimeoutError

    def _checkpoint(self, *updates):
        token, scheduler = self._token, self._world.scheduler
        give_up_at = scheduler.now + CHECKPOINT_RETRY_SECONDS

        def record(replica):
            return replica.checkpoint(self._run, token, updates)

        while scheduler.now < give_up_at:
            self._check_deadline()
            with suppress(DependencyUnavailable):
                response = self._send("result", record, CHECKPOINT_TIMEOUT_SECONDS)
                self._token = response["CheckpointToken"]
                self._operations |= {
                    operation["Id"]: operation for operation in response["NewExecutionState"]["Operations"]
                }
                return
            self._instance.sleep(1)
        raise TimeoutError

    def _send(self, request, work, timeout=TIMEOUT_SECONDS):
        sent_at = self._world.scheduler.now
        response = self._world.send(work, timeout)
        self._invariants.check_acceptance(self._invocation, sent_at, request)
        return response

    def _report_long_call(self):
        """Do what the wrapper's `LongCall` does."""
        if self._ended.wait(LONG_INVOCATION_SECONDS) or not self._report(None, self._ended.is_set):
            return
        self._ended.wait()
        give_up_at = self._instance.monotonic() + OUTPUT_RETRY_SECONDS
        if self._output:
            self._report(self._output, lambda: self._instance.monotonic() > give_up_at)

    def _report(self, output, is_late):
        while not is_late():
            try:
                self._world.send(
                    lambda replica: replica.report(self._run, self._first_token, output), TIMEOUT_SECONDS
                )
                return True
            except RequestRejected:
                return False
            except DependencyUnavailable:
                self._instance.sleep(RETRY_DELAY_SECONDS)
        return False
