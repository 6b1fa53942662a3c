"""Builders for journal entries of durable runs, added by hand or by running handlers."""

import json
import time

from aws_durable_execution_sdk_python import durable_execution

from automation.durable import journal_entries, replay_verdicts, run_state
from automation.durable.handler_messages import checkpoint_response, invocation_payload
from runtimes.python.wrapper.durable_checks import CHECKS, DurableHandler
from tests.automation.durable.handlers import CONTEXT, begin_data, waiting_callbacks, with_times


def update(kind, action, id="1", options=None, **more):
    """Return an update as the SDK sends it."""
    option_fields = {f"{kind.title().replace('_', '')}Options": options} if options else {}
    return {"Type": kind, "Action": action, "Id": id, **option_fields, **more}


def step(action="SUCCEED", id="1", **more):
    return update("STEP", action, id, **more)


def wait(seconds, id="1", **more):
    return update("WAIT", "START", id, {"WaitSeconds": seconds}, **more)


def callback(id="1", **options):
    return update("CALLBACK", "START", id, options)


def retry(seconds, id="1", **more):
    return update("STEP", "RETRY", id, {"NextAttemptDelaySeconds": seconds}, **more)


class Journal:
    """A run and its journal entries. Methods that add an entry return the journal."""

    def __init__(self, run="r1", now=1000.0, **more):
        self.now, self.events, self.told = now, [], {}
        self.entries = [
            journal_entries.Entry(journal_entries.BEGUN, now, {"secret": "s", **begin_data(**more)})
        ]
        self.run = run_state.Execution(run, self.entries[0], self.events)

    def add(self, kind, **data):
        """Adds an entry after a serialization round trip. `told` holds the updates for the handler."""
        self.entries.append(journal_entries.Entry.loads(journal_entries.Entry(kind, self.now, data).dumps()))
        self.told = {operation.id: operation for operation in self.run.apply(self.entries[-1])}
        return self

    def after(self, seconds):
        self.now += seconds
        return self

    def call(self, id="c1"):
        return self.add(journal_entries.CALLED, call=id, by="a")

    def checkpoint(self, *updates, token=None, **more):
        return self.add(
            journal_entries.CHECKPOINT, token=token or self.run.token, updates=list(updates), **more
        )

    def end_call(self, status="PENDING", **more):
        return self.add(journal_entries.ANSWERED, call=self.run.call.id, output={"Status": status, **more})

    def fail_call(self):
        return self.add(journal_entries.ANSWERED, call=self.run.call.id, error={"ErrorType": "Oops"})

    def answer(self, outcome="succeed", id="1", **more):
        return self.add(journal_entries.CALLBACK_ANSWERED, operation=id, outcome=outcome, **more)

    def detach(self, seconds):
        return self.add(journal_entries.DETACHED, call=self.run.call.id, until=self.now + seconds)

    def move(self, revision):
        return self.add(journal_entries.MOVED, revision=revision)

    def __getitem__(self, id):
        return self.run.operations[id]


def running_journal(*updates, **begun):
    """Returns a run whose handler has recorded these updates and is still running."""
    return Journal(**begun).call().checkpoint(*updates)


def suspended_journal(*updates, **begun):
    """Returns a run whose handler has recorded these updates and is suspended."""
    return running_journal(*updates, **begun).end_call()


class LocalRun(Journal):
    """A run of acme/f with in-process handlers. Also fakes the boto3 client that the SDK uses."""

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
        return self.add(journal_entries.ANSWERED, call="c1", output=output)

    def end(self, code):
        """Invokes a handler until the run ends, advancing the clock and completing every callback."""
        while self.run.is_running:
            for operation in waiting_callbacks(self.run):
                self.answer(id=operation.id, payload='"yes"')
            self.now = max(self.now, self.run.next_at)
            self.call_code(code)
        return self.run.status

    def replay_verdict(self, code):
        """Returns the verdict for other code on this run, by replaying it as the wrapper does."""
        handler = DurableHandler("parser.handler", durable_execution(code), takes_context=True)
        event = json.loads(json.dumps({CHECKS: replay_verdicts.replayed_calls(self.run)}))
        return replay_verdicts.judge(self.run, handler(event, CONTEXT)["replays"])

    def checkpoint_durable_execution(self, **request):
        self.checkpoint(*request["Updates"], token=request["CheckpointToken"])
        return with_times(checkpoint_response(self.run, self.told.values()))
