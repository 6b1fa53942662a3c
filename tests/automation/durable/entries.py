"""Runs to which a test adds the entries of a journal at times of its choice, by hand or by handlers."""

import json
import time

from aws_durable_execution_sdk_python import durable_execution

from automation.durable import checks, run_state
from automation.durable.orchestrator import checkpoint_response, invocation_payload
from runtimes.python.wrapper.durable_checks import CHECKS, DurableHandler
from tests.automation.durable.handlers import CONTEXT, begun, waiting_callbacks, with_times


def update(kind, action, id="1", options=None, **more):
    """Return an update as the SDK sends it."""
    given = {f"{kind.title().replace('_', '')}Options": options} if options else {}
    return {"Type": kind, "Action": action, "Id": id, **given, **more}


def step(action="SUCCEED", id="1", **more):
    return update("STEP", action, id, **more)


def wait(seconds, id="1", **more):
    return update("WAIT", "START", id, {"WaitSeconds": seconds}, **more)


def callback(id="1", **options):
    return update("CALLBACK", "START", id, options)


def retry(seconds, id="1", **more):
    return update("STEP", "RETRY", id, {"NextAttemptDelaySeconds": seconds}, **more)


class Journal:
    """A run, and the entries that it is the sum of. What adds to it returns it."""

    def __init__(self, run="r1", now=1000.0, **more):
        self.now, self.events, self.told = now, [], {}
        self.entries = [run_state.Entry(run_state.BEGUN, now, {"secret": "s", **begun(**more)})]
        self.run = run_state.Execution(run, self.entries[0], self.events)

    def add(self, kind, **data):
        """Add an entry as it comes out of the storage; `told` is what the handler learns of."""
        self.entries.append(run_state.Entry.loads(run_state.Entry(kind, self.now, data).dumps()))
        self.told = {each.id: each for each in self.run.apply(self.entries[-1])}
        return self

    def after(self, seconds):
        self.now += seconds
        return self

    def call(self, id="c1"):
        return self.add(run_state.CALLED, call=id, by="a")

    def checkpoint(self, *updates, token=None, **more):
        return self.add(run_state.CHECKPOINT, token=token or self.run.token, updates=list(updates), **more)

    def end_call(self, status="PENDING", **more):
        return self.add(run_state.ANSWERED, call=self.run.call.id, output={"Status": status, **more})

    def fail_call(self):
        return self.add(run_state.ANSWERED, call=self.run.call.id, error={"ErrorType": "Oops"})

    def answer(self, outcome="succeed", id="1", **more):
        return self.add(run_state.CALLBACK_ANSWERED, operation=id, outcome=outcome, **more)

    def detach(self, seconds):
        return self.add(run_state.DETACHED, call=self.run.call.id, until=self.now + seconds)

    def move(self, revision):
        return self.add(run_state.MOVED, revision=revision)

    def __getitem__(self, id):
        return self.run.operations[id]


def working(*updates, **begun):
    """Return a run whose handler has recorded these updates, and goes on."""
    return Journal(**begun).call().checkpoint(*updates)


def asleep(*updates, **begun):
    """Return a run whose handler has recorded these updates, and waits."""
    return working(*updates, **begun).end_call()


class Life(Journal):
    """A run of acme/f whose handlers run in this process; as much of boto3's client as the SDK uses."""

    def __init__(self, run="r1", payload=None):
        event = {"id": run, "source": "shop", "type": "order.paid", "subject": ""}
        about = {"event": event, "correlation_id": run, "traceparent": "", "metadata": {}, "by": ""}
        about["name"] = run
        super().__init__(run, time.time(), payload=payload, revision=1, **about)
        self.entries[0].data["function"] = ["acme", "f"]

    def call_code(self, code):
        """Call a handler once, up to where it waits."""
        self.call()
        output = durable_execution(code, boto3_client=self)(json.loads(invocation_payload(self.run)), CONTEXT)
        return self.add(run_state.ANSWERED, call="c1", output=output)

    def end(self, code):
        """Call a handler until the run has ended; the clock jumps, and whatever it asks for is answered."""
        while self.run.is_running:
            for one in waiting_callbacks(self.run):
                self.answer(id=one.id, payload='"yes"')
            self.now = max(self.now, self.run.next_at)
            self.call_code(code)
        return self.run.status

    def judged(self, code):
        """Return what other code makes of the run, by replays as the wrapper does them."""
        handler = DurableHandler("parser.handler", durable_execution(code), takes_context=True)
        event = json.loads(json.dumps({CHECKS: checks.replayed_calls(self.run)}))
        return checks.judge(self.run, handler(event, CONTEXT)["replays"])

    def checkpoint_durable_execution(self, **asked):
        self.checkpoint(*asked["Updates"], token=asked["CheckpointToken"])
        return with_times(checkpoint_response(self.run, self.told.values()))
