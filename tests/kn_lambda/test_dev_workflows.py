"""Tests what `dev` does in place of the platform: durable runs, schedules and authentication."""

import json
import sys
import urllib.error
import urllib.request

from kn_lambda.errors import Exit
from tests.kn_lambda.cli_helpers import containing, write_files
from tests.kn_lambda.dev_helpers import AVAILABLE

REVIEW = """
import json
from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration

@durable_execution
def handler(order, context):
    if order == "invalid":
        raise ValueError("no such order")
    if order == "small":
        return "approved at once"
    price = context.invoke("prices", order, name="price")
    context.step(lambda _: print("reserved", price, flush=True), name="reserve")
    approval = json.loads(context.wait_for_callback(lambda callback, _: None, name="approval"))
    context.wait(Duration.from_seconds(1))
    return {"specversion": "1.0", "type": "order.reviewed", "data": [price, approval, "v1"]}
"""
SHOP = {
    "nightly/function.yaml": "spec: {schedules: [{name: orders, schedule: '@daily', payload: {item: tea}}]}",
    "nightly/parser.py": """
def handler(order, context):
    print("schedule", context.metadata["schedule"], context.event.type)
    context.emit("order.placed", order)
""",
    "review/function.yaml": "spec: {on: [order.placed]}",
    "review/parser.py": REVIEW,
    "prices/parser.py": "def handler(order): return len(order['item'])",
    "mail/function.yaml": "spec: {on: [order.reviewed]}",
    "mail/parser.py": "def handler(review): print('mailed', review)",
}


def test_schedule_starts_a_durable_run_that_survives_a_restart(start_dev, cli, tmp_path, monkeypatch):
    for name in ("AWS_PROFILE", "AWS_ACCESS_KEY_ID"):
        monkeypatch.delenv(name, raising=False)
    for name in ("nightly", "review", "prices", "mail"):  # This environment has the SDK.
        (tmp_path / "shop" / name).mkdir(parents=True)
        (tmp_path / "shop" / name / ".venv").symlink_to(sys.prefix)
    dev = start_dev(SHOP)

    assert cli(dev.expect(r"on demand: kn-lambda (.*)"))[:2] == (0, "invocation of nightly queued\n")
    dev.expect("schedule orders io.knative.lambda.invoke.scheduled")
    run, server = dev.expect(r"next: kn-lambda runs callback (\w+) approval DATA (--server \S+)")
    details = json.loads(cli(f"runs show {run} {server} -o json").out)
    assert (details["state"], details["data"]) == ("waiting", {"item": "tea"})
    assert cli(f"runs show {run} {server}").out == containing("reserve…succeeded")

    write_files(dev.folder, {"review/parser.py": REVIEW.replace("v1", "v2")})
    dev.expect(r"review +\| available", 2)
    assert cli(f"runs callback {run} other true {server}").err == containing("it is waiting for approval")
    assert cli(f"runs callback {run} true {server}").status == Exit.DONE

    dev.expect(r"mailed \[3, True, 'v2'\]")
    assert (dev.text.count("reserved 3"), "Found credentials" in dev.text) == (1, False)
    assert cli(f"invoke dev/review --text small {server}").out == "approved at once\n"
    assert cli(f"invoke dev/review --text invalid {server}").err == containing("no such order")
    assert cli(f"invoke dev/mail --schedule {server}").err == containing("has no schedules")
    assert cli(f"runs show 000000 {server}").status == Exit.UNKNOWN


TOKEN = "0123456789abcdef0123"
PRIVATE = {
    "function.yaml": "spec: {http: {public: true, tokenFrom: TOKEN}, secrets: [TOKEN]}",
    "parser.py": "def handler(request): return 'private'",
    ".env": f"TOKEN={TOKEN}",
}


def status_of(url, **headers):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        response = opener.open(urllib.request.Request(url, headers=headers))
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status


def test_says_that_token_is_not_enforced_and_prints_each_request(start_dev):
    dev = start_dev(PRIVATE)
    assert status_of(dev.expect(AVAILABLE) + "/orders") == 200
    dev.expect("GET /orders returned 200 in ")
    assert "not enforcing http.tokenFrom; to authenticate requests, pass --enforce-auth" in dev.text


def test_enforces_token_except_for_events(start_dev):
    dev = start_dev(PRIVATE, "--enforce-auth", "--event={}")
    url = dev.expect(AVAILABLE)
    dev.expect('"private"')
    assert (status_of(url), status_of(url, Host="localhost")) == (401, 401)
    assert status_of(url, Authorization=f"Bearer {TOKEN}") == 200


ECHOES = {
    "plain/parser.py": "def handler(event): return [event]",
    "durable/parser.py": """
from aws_durable_execution_sdk_python import durable_execution

@durable_execution
def handler(event, context):
    return [event]
""",
}


def test_null_differs_from_no_data(start_dev, cli, tmp_path):
    for name in ("plain", "durable"):  # This environment has the SDK.
        (tmp_path / "shop" / name).mkdir(parents=True)
        (tmp_path / "shop" / name / ".venv").symlink_to(sys.prefix)
    dev = start_dev(ECHOES)
    server = dev.expect(r"(--server \S+)")
    dev.expect("available at", 2)
    responses = {
        name: [json.loads(cli(f"invoke dev/{name} {data} {server}").out) for data in ("", "null")]
        for name in ("plain", "durable")
    }
    assert responses == {"plain": [[{}], [None]], "durable": [[{}], [None]]}
