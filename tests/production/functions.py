"""The functions that receive the stream. Each receiver logs the events that it has processed."""

from tests.knative_install.conftest import DURABLE_SDK
from tests.knative_install.workstation import Workstation

_FRONT = """\
def handler(event, context):
    if event["kind"] != "http":
        context.emit(f"stream.{event['kind']}", {"id": event["id"]})
    return event["id"]
"""
_SUBSCRIBER = """\
import os
import time


def handler(event, context):
    time.sleep(0.5)
    key = event.get("id") or f"schedule-{context.event.id}"
    print(f"RECEIVED {os.environ['PARSER_ID']} {key} {time.time()} END", flush=True)
"""
_WORKFLOW = """\
import time

from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration


@durable_execution
def handler(event, context):
    context.step(lambda _: time.sleep(8), name="work")
    context.wait(Duration.from_seconds(5), name="pause")
    context.step(lambda _: print(f"RECEIVED flow {event['id']} {time.time()} END", flush=True), name="finish")
"""
_BATCH = """\
import time


def handler(event, context):
    attempt = context.metadata.get("retryCount", 0) + 1
    if attempt == 1:
        time.sleep(3000)  # until it is evicted
    if attempt == 2:
        raise ConnectionError("uses the first of two tries")
"""


def deploy_all(workstation: Workstation) -> None:
    replicated = {"scaling": {"minReplicas": 2, "maxReplicas": 3}}
    # With more instances allowed, Knative would add one for the requests that wait for a failed node.
    single = {
        "scaling": {"minReplicas": 1, "maxReplicas": 1},
        "schedules": [{"name": "minute", "schedule": "* * * * *", "payload": {}}],
    }
    for name, code, spec in (
        ("front", _FRONT, replicated),
        ("sink", _SUBSCRIBER, {"on": ["stream.event"], **replicated}),
        ("single", _SUBSCRIBER, {"on": ["stream.event"], **single}),
        ("flow", _WORKFLOW, {"on": ["stream.durable"], "durable": {}}),
        ("batch", _BATCH, {"jobs": {"tries": 2, "resources": {"cpu": "200m", "memory": "128Mi"}}}),
    ):
        files = {"handler.py": code} | ({"requirements.txt": DURABLE_SDK} if "durable" in spec else {})
        workstation.deploy(name, {"resources": {"requests": {"cpu": "30m"}}, **spec}, files)
