"""A durable function with two revisions, whose handlers run in this process."""

import datetime
import json
from dataclasses import replace

from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration

from automation.durable.compatibility import CompatibilityChecker
from automation.durable.functions import DurableFunctions
from automation.events.configuration import Configuration, Durable
from automation.events.model import FunctionId
from automation.functions.spec import Spec
from automation.functions.state import Deployment, FunctionState
from automation.invocations.responses import FunctionResponse
from automation.runs.store import RunStore
from runtimes.python.wrapper.durable_checks import DurableHandler
from tests.automation.durable.entries import LocalRun
from tests.automation.durable.handlers import CONTEXT
from tests.automation.environments import settings
from tests.automation.fakes import Broker
from tests.automation.memory_stores import MemoryObjects

SHIP = FunctionId("acme", "f")
NOW = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)
DURABLE = Configuration(durable=Durable())


def order(event, context):
    """Wait, and then need what the order has."""
    paid = context.step(lambda _: event, name="charge")
    context.wait(Duration.from_seconds(60), name="cool")
    return context.step(lambda _: paid["price"], name="ship")


def newer(event, context):
    """Need the price already before the last step."""
    paid = context.step(lambda _: event, name="charge")
    context.wait(Duration.from_seconds(60), name="cool")
    price = paid["price"]
    return context.step(lambda _: price, name="ship")


def renamed(event, context):
    """Starts with a differently named step."""
    return context.step(lambda _: event, name="pay")


def deployment(number, configuration, revision):
    """Return a deployment whose calls may take ten seconds for each number."""
    configuration = replace(configuration, timeout_seconds=10 * number)
    about = {"image": "i", "handler": "parser.handler", "deployed_at": NOW, "revision": revision}
    return Deployment(**about, number=number, spec=Spec(configuration=configuration))


class SampleFunction:
    """The function, its bucket and its broker. See FunctionClient."""

    def __init__(self):
        self.objects, self.broker, self.calls = MemoryObjects(), Broker(), []
        self.code = {}
        """Handlers by the names of the revisions' services."""
        self.configuration, self.revision = DURABLE, "f-00002"
        self.store = RunStore(self.objects, lambda: datetime.datetime.now(datetime.UTC))
        ports = self, self.store, self.broker, settings(), self.objects
        self.functions = DurableFunctions(self.find, lambda name: SHIP, *ports)
        self.executions, self.checks = (
            self.functions.executions,
            CompatibilityChecker(self.functions, self.find),
        )

    def find(self, function):
        if function != SHIP:
            return FunctionState(function=function)
        newest, first = deployment(2, self.configuration, self.revision), deployment(1, DURABLE, "f-00001")
        return FunctionState(function=function, desired_at=NOW, deployment=newest, previous=(first,))

    def begin(self, **payloads):
        """Have runs of these names wait on the first revision."""
        for run, payload in payloads.items():
            life = LocalRun(run, payload).call_code(order)
            for number, entry in enumerate(life.entries):
                self.functions.journal.append(run, number, entry)
            self.functions.on_started(life.run)

    def call(self, name, message, seconds, most_bytes=0):
        self.calls.append((name, seconds))
        data = json.loads(message.body)["data"]
        output = self.code[name](data.get("payload", data), CONTEXT)
        return FunctionResponse(status=200, headers={}, body=json.dumps({"result": output}).encode())

    def deploy(self, code):
        self.code["r2-lambda-acme-f"] = DurableHandler("h", durable_execution(code), takes_context=True)

    def on(self, run):
        """Returns the revision that a run continues on."""
        return self.executions.find(run).revisions[-1]

    def close(self):
        self.checks.close()
        self.executions.close()
        self.store.close()
