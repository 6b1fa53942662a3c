"""The test contexts, `dev` and the platform give the same answer for an event."""

import datetime
import decimal
import json
import shutil
import subprocess
import sys
from unittest.mock import Mock

import pytest

from automation.errors import InvalidEvent
from automation.events.http_binding import STRUCTURED
from automation.events.model import FunctionId
from automation.events.types import TYPES
from automation.invocations.function_events import check_event
from kn_lambda import EmitError
from kn_lambda.dev.router import Router
from kn_lambda.platform_code import ROOT
from kn_lambda.testing import FakeContext
from local.emulator.eventing import messages
from runtimes.python.wrapper.publishing import encode_event
from tests.automation.tables import cases, expect_error

VALID = [
    {},
    {"subject": "Größe", "order": 17, "vip": True, "note": "", "absent_one": None},
    {"id": "1", "source": "shop", "dataschema": "https://example.com/1", "datacontenttype": "text/plain"},
    {"time": "2016-12-31t23:59:60.5+01:00"},
    {"type": "io.knative.lambda.response.success", "holdsevents": "true"},
    {"type": "dev.knative.sources.ping.own"},
]
UNDELIVERABLE = [
    {"order_id": "17"},
    {"größe": "17"},
    {"note": "x" * 70_000},
    {"subject": "é" * 12_000},
    {f"n{number}": 1 for number in range(200)},
    {"id": 17},
    {"source": ""},
    {"Subject": "17"},
    {"deadletter": "true"},
    {"holdsevents": "true"},
    {"datacontenttype": "json"},
    {"datacontenttype": STRUCTURED},
    *({"type": name} for name in ("50%", " paid", "io.knative.lambda.own", "dev.knative.sources.ping")),
]
BROKER_DEPENDENT = [
    {"orderId": "17"},
    {"subject": ""},
    {"subject": 17.5},
    {"total": 1.5},
    {"tags": ["a"]},
    {"note": "a\nb"},
    {"time": "2026-01-31T12:00:00"},
    {"time": "2026-02-30T12:00:00Z"},
]
EVENTS = [*VALID, *UNDELIVERABLE, *BROKER_DEPENDENT]
HEADERS = {"content-type": STRUCTURED}


def split(event):
    return event.get("type", "paid"), {name: value for name, value in event.items() if name != "type"}


def accepts(error, function, *arguments, **options):
    try:
        function(*arguments, **options)
    except error:
        return False
    return True


def check_on_platform(body):
    return check_event(FunctionId("acme", "orders"), HEADERS, body, is_response=False)


@cases(*EVENTS)
def test_fake_context_dev_and_the_platform_agree(event):
    event_type, attributes = split(event)
    context, (_, body) = FakeContext(), encode_event(event_type, {}, attributes, {})

    results = {
        accepts(EmitError, context.emit, event_type, {}, **attributes),
        bool(context.emitted),
        accepts(InvalidEvent, Router({}, Mock()).publish, json.loads(body), "orders"),
        accepts((InvalidEvent, ValueError), lambda: messages.decode(*check_on_platform(body))),
    }

    assert results == {event in VALID}
    assert accepts(InvalidEvent, check_on_platform, body) == (event not in UNDELIVERABLE)


@cases(
    ({"total": 1j}, "it contains a complex at ['data']['total']"),
    ({"total": decimal.Decimal(1)}, ""),
    (float("nan"), "not JSON-serializable"),
    (b"\x00", ""),
    ({"at": datetime.date(2026, 1, 31)}, ""),
    too_large=("x" * 11 * 2**20, "store the data and publish its location"),
)
def test_fake_context_encodes_data_as_the_runtime_does(data, problem):
    with expect_error(problem, EmitError):
        FakeContext().emit("paid", data)


def test_fake_context_leaves_the_names_of_the_platform_to_the_project(tmp_path):
    for name in ("automation", "runtimes"):
        (tmp_path / f"{name}.py").write_text("IS_OWN = True")
    code = (
        f"import sys; sys.path.append({str(ROOT)!r}); from kn_lambda.testing import FakeContext\n"
        "FakeContext().emit('paid'); import automation, runtimes\n"
        "assert automation.IS_OWN and runtimes.IS_OWN"
    )
    subprocess.run([sys.executable, "-c", code], cwd=tmp_path, check=True)


JAVASCRIPT = """
import { readFileSync } from "node:fs";
import { createContext } from "./runtimes/starters/project/tests/context.mjs";
import runtime from "./runtimes/nodejs/wrapper/publishing.js";

const accepts = (promise) => promise.then(() => true, (error) => error.name !== "EmitError" && error.message);
const { emit } = createContext();
const circular = {};
circular.self = circular;
const values = [1n, NaN, new Map(), new Set([1]), new Date(NaN), new Date(0), Buffer.from("a"), circular];
const data = [...values, new Error("a"), /a/, {}, "x".repeat(2 ** 23)].flatMap((value) => [value, { value }]);
const events = JSON.parse(readFileSync(0)).map(([type, attributes]) => emit(type, {}, attributes));
console.log(JSON.stringify([
  await Promise.all(events.map(accepts)),
  await Promise.all(data.map((value) => accepts(emit("paid", value)))),
  await Promise.all(data.map((value) => accepts(runtime.emit("paid", value, {}, { isReplayCheck: true })))),
]));
"""


@pytest.mark.skipif(not shutil.which("node"), reason="node is not installed")
def test_javascript_context_agrees_with_python_and_with_its_runtime():
    events = [split(event) for event in (*EVENTS, *({"type": name} for name in ("", *TYPES)))]
    command = ["node", "--input-type=module", "--eval", JAVASCRIPT]
    output = subprocess.check_output(command, input=json.dumps(events), cwd=ROOT, text=True)

    accepted, data_in_test, data_in_runtime = json.loads(output)
    assert accepted == [accepts(EmitError, FakeContext().emit, name, {}, **rest) for name, rest in events]
    assert (data_in_test, set(data_in_runtime)) == (data_in_runtime, {True, False})
