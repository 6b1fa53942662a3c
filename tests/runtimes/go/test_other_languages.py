"""Java and Rust behind the proxy, with AWS's own runtimes."""

import base64
import time

import pytest

from tests.runtimes.go.entrypoints import (
    CUSTOMER,
    PUBLIC,
    VISITOR,
    java,
    java_lambda,
    launch_lambda,
    launch_server,
    rust_lambda,
)
from tests.runtimes.parity_cases import TABLES
from tests.runtimes.process import EVENT, JSON, TRANSIENT
from tests.runtimes.record_server import record_server
from tests.runtimes.test_parity import parse_response
from tests.support.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.downloads]


@pytest.fixture(params=["java", "rust"])
def actions_command(request):
    return java_lambda("Actions") if request.param == "java" else rust_lambda()


def assert_requires_token(function):
    assert function.request("GET", "/orders", None, VISITOR).status == 401
    assert function.request("POST", "/", b"{}", CUSTOMER | EVENT | JSON).status == 403
    page = function.request("GET", "/orders", None, CUSTOMER)
    assert (page.status, page.body) == (201, b"/orders")


def test_lambda_handler_gets_events_and_recovers_from_failures(functions, actions_command):
    with record_server() as control_plane:
        function = launch_lambda(functions, actions_command, **control_plane.variables).started()
        assert function.send({"name": "Ada"}).result == {"name": "Ada"}
        failures = {"raise": "out of tea", "connect": "the shop is closed", "exit": "exited with status 3"}
        for action, message in failures.items():
            reply = function.send({"action": action})
            assert (reply.failure, reply.message.endswith(message)) == (TRANSIENT, True), reply.message
            assert function.send({}).result == {}
        assert "out of tea" in eventually(lambda: control_plane.records("failed"))[0]["error"]["message"]
        samples = function.final_samples()
        assert sum(value for name, value in samples.items() if name.startswith("invocations_total")) == 7
        assert function.stop() == 0


def test_lambda_handler_is_restarted_after_a_timeout(functions, actions_command):
    function = launch_lambda(functions, actions_command).started()
    # Unlike a short timeout of the function, the event's deadline does not also limit the restart.
    deadline = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 2))
    data = {"payload": {"action": "hang"}, "metadata": {"deadlineAt": deadline}}
    assert function.send(data, ce_type="io.knative.lambda.invoke.sync").status == 504
    assert function.send({}).result == {}


def test_lambda_handler_has_a_public_url(functions, actions_command):
    assert_requires_token(launch_lambda(functions, actions_command, **PUBLIC).started())


def test_last_log_line_has_the_reason_of_a_failed_start(functions):
    _, message = launch_lambda(functions, java_lambda("Actions"), FAILS_TO_START="true").fatal_error()
    assert message.endswith("failed to initialize: java.lang.IllegalStateException: the kettle is missing")


def test_java_server_gets_requests_and_events(functions):
    function = launch_server(functions, java("PathServer"), **PUBLIC).started()
    assert_requires_token(function)
    assert function.send({}).data["result"] == {"statusCode": 201, "body": "/"}


def as_seen_by_lambda(response):
    """Adapt a response of `whole`. A Lambda handler gets no attributes, and gets bytes in base64."""
    body = (response.data or {}).get("result", {}).get("body")
    is_description = isinstance(body, dict) and body.pop("event", None)
    if is_description and isinstance(body["data"], dict) and "bytes" in body["data"]:
        body["data"] = base64.b64encode(bytes.fromhex(body["data"]["bytes"])).decode()
    return response


def test_java_responds_as_go_does(functions):
    """test_parity.py compares Go's responses with the expectations, and with Python's and JavaScript's."""
    behind_proxy = launch_lambda(functions, java_lambda("Whole"), REPORT_REFUSED="true")
    native = functions.run("go", "whole", REPORT_REFUSED="true")
    behind_proxy.started()
    mismatches = []
    for name, request, _ in (case for table in TABLES for case in table()):
        if name.startswith("returns") and b": null" in request.partition(b'{"return": ')[2]:
            continue  # AWS's serializer for Java drops members that are null
        expected = as_seen_by_lambda(parse_response(native.raw(request, ends=False)))
        if (response := parse_response(behind_proxy.raw(request, ends=False))) != expected:
            mismatches.append(f"{name}\n    Go:   {expected.data!s:.600}\n    Java: {response.data!s:.600}")
    assert not mismatches, "\n".join(mismatches)
