"""`restart`, the restarts of `secret set`, and missing secrets in `deploy` and `describe`."""

import base64
import json
from argparse import Namespace
from dataclasses import replace

import pytest

from automation.events.configuration import Configuration, Public, SecretVariable
from automation.events.model import FunctionId
from automation.function_stacks.function_list import summary
from automation.functions.description import describe
from automation.functions.texts import secret_set_command
from kn_lambda.api.function_secrets import function_secret_name
from kn_lambda.commands import missing_secrets
from kn_lambda.errors import Exit
from tests.automation import factories
from tests.automation.functions.rollouts import run
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import (
    containing,
    handlers,
    json_response,
    page,
    raises_command_error,
    with_status,
    write_files,
    write_platform_files,
)

SECRET = "function-shop-hello"
SECRETS = "/api/v1/namespaces/ns/secrets"
USES_KEY = Configuration(secrets=(SecretVariable(name="TOKEN", secret=SECRET, key="KEY"),))
RUNNING = run(factories.absent(), "v1", 0)
RESTARTED = json_response(status="service_created", message="revision 1 is rolled out", revision=1)
PENDING_APPROVAL = json_response(
    status="parked", message="it waits", plan_id="plan-1", gates=["production"], summary=[]
)
PENDING = {"waits_for_certificate": True, "message": "no such host", "since": None, "overdue": False}
FORBIDDEN = json_response(403, error="the token lacks the permission deploy")


def running(name, configuration=USES_KEY):
    deployment = factories.with_spec(RUNNING.deployment, configuration=configuration)
    return replace(RUNNING, function=FunctionId("shop", name), deployment=deployment)


class Platform:
    """A fake local control plane, and its API server."""

    def __init__(self, server):
        self.states = [running("hello"), running("other"), running("unrelated", Configuration())]
        self.overrides, self.replies, self.restarted, self.data = {}, {}, [], {"KEY": "b2xk"}
        self.secrets_error = None
        server.handler = self.handle

    def handle(self, request):
        path = request.target.partition("?")[0]
        if path.startswith(SECRETS):
            return self.secrets_error or self.handle_secret(request, path)
        if path == "/events":
            self.restarted.append(name := request.json()["subject"])
            return self.replies.get(name, RESTARTED)
        if path == "/functions":
            return page("functions", list(map(summary, self.states)))
        for state in self.states:
            if path == f"/functions/{state.function}":
                return json_response(
                    **with_status(describe(state) | self.overrides.get(str(state.function), {}))
                )
        if request.method == "HEAD":
            return json_response(422, error="the upload has started")
        return (
            json_response(namespace="ns")
            if path == "/whoami"
            else json_response(404, error="there is no such function")
        )

    def handle_secret(self, request, path):
        if request.method == "PUT":
            self.data = request.json()["data"]
        return (
            json_response(data=self.data) if path.endswith(SECRET) else json_response(404, reason="NotFound")
        )

    @property
    def value(self):
        return base64.b64decode(self.data["KEY"])


@pytest.fixture
def platform(server, home, monkeypatch):
    write_platform_files(home / "checkout/.local/run", server.url, server.url)
    monkeypatch.delenv("KN_LAMBDA_SERVER")
    return Platform(server)


def rollout(**fields):
    return {
        "rollout": {"percent": 100, "steps": [], "pause_seconds": 0, "stable": None, "began_at": None}
        | {"ready_at": None, "failure": None}
        | fields
    }


def test_restart_sends_no_source_and_waits(platform, cli, server):
    status, _, err = cli("restart hello --reason leak")
    (event,) = (request.json() for request in server.asked("POST"))
    assert event["type"] == "io.knative.lambda.command.function.deploy"
    assert event["data"] == {
        "metadata": {"namespace": "shop", "name": "hello"},
        "restart": True,
        "reason": "leak",
    }
    assert (status, err) == (0, containing("revision 1 of shop/hello is ready"))


@cases(
    ("hello", RESTARTED, rollout(failure="it crashes"), Exit.FAILED, "it crashes"),
    ("hello --timeout 5s", RESTARTED, rollout(), Exit.LATE, "not ready yet"),
    ("hello --no-wait", RESTARTED, rollout(), Exit.DONE, "target: tenant shop"),
    ("hello", PENDING_APPROVAL, {}, Exit.WAITS, "kn-lambda approve plan-1"),
    ("nobody", None, {}, Exit.UNKNOWN, "there is no such function"),
    ("hello --timeout soon", None, {}, Exit.USAGE_ERROR, "invalid duration"),
)
def test_restart_exit_statuses(arguments, reply, state, status, message, platform, cli):
    platform.replies["shop/hello"], platform.overrides["shop/hello"] = reply, state
    assert cli(f"restart {arguments}")[::2] == (status, containing(message))
    assert platform.restarted == (["shop/hello"] if reply else [])


def set_secret(cli, flags="", expected_status=0):
    status, out, err = cli(f"secret set hello KEY --namespace ns -o json {flags}", piped=b"new")
    printed = json.loads(out)
    assert (status, printed["secret"], printed["key"]) == (expected_status, SECRET, "KEY")
    assert "is written directly: no approval gate holds the value" in err
    return {restart["name"]: restart["result"] for restart in printed["restarts"]}, err


@cases(("", "ready", 2), ("--no-wait", "started", 2), ("--no-restart", "skipped", 0))
def test_secret_set_restarts_referencing_functions(flags, result, events, platform, cli):
    assert set_secret(cli, flags)[0] == {"shop/hello": result, "shop/other": result}
    assert (platform.value, len(platform.restarted)) == (b"new", events)


def test_unreferenced_key_restarts_nothing(platform, cli):
    assert cli("secret set hello OTHER --namespace ns", piped=b"x")[::2] == (0, containing("--secret OTHER"))
    assert platform.restarted == []


@cases(
    (FORBIDDEN, {}, "failed", "error: …which stays stored: …lacks the permission"),
    (
        PENDING_APPROVAL,
        {},
        "pending_approval",
        "warning: …requires approval (production)…kn-lambda approve plan-1",
    ),
    (RESTARTED, rollout(failure="it crashes"), "failed", "error: …it crashes…kn-lambda describe shop/hello"),
    (RESTARTED, rollout(), "not_ready", "warning: …not ready yet…kn-lambda describe shop/hello --watch"),
)
def test_restart_after_a_direct_write_affects_only_its_function(reply, state, result, advice, platform, cli):
    write_files(".", handlers("parser.py"))
    platform.replies["shop/hello"], platform.overrides["shop/hello"] = reply, state
    results, err = set_secret(cli, "--quiet --timeout 5s", int(result == "failed"))
    assert results == {"shop/hello": result, "shop/other": "ready"}
    assert err == containing(advice)
    assert platform.value == b"new"


def test_an_invalid_timeout_stores_nothing(platform, cli):
    assert (cli("secret set hello KEY --timeout soon", piped=b"new").status, platform.value) == (2, b"old")


def reference(variable, secret, key):
    return (
        f"spec: {{env: [{{name: {variable}, valueFrom: {{secretKeyRef: {{name: {secret}, key: {key}}}}}}}]}}"
    )


@cases(
    ("deploy --secret NEW", "", "error: …key NEW of the Secret…kn-lambda secret set shop/hello NEW\n", False),
    ("deploy --secret A=function-shop-db/URL", "", "error: …kn-lambda secret set shop/db URL\n", False),
    ("deploy", reference("A", SECRET, "api-key"), "error: …create it with kubectl", False),
    ("deploy", reference("A", SECRET, "NEW"), "error: …secret set shop/hello NEW\n", False),
    ("deploy --secret KEY", "", "", True),
    ("deploy --unset A", reference("A", SECRET, "NEW"), "", True),
    ("deploy --env A=plain", reference("A", SECRET, "NEW"), "", True),
    ("deploy", reference("TOKEN", SECRET, "NEW"), "warning: …secret set shop/hello NEW\n", True),
    ("deploy --dry-run --secret NEW", "", "warning: …secret set shop/hello NEW\n", True),
    ("plan --secret NEW", "", "warning: …secret set shop/hello NEW\n", True),
)
def test_missing_secret_is_reported_before_upload(line, file, message, continues, platform, cli, server):
    write_files(".", handlers("parser.py"), {"function.yaml": file})
    err = cli(line).err
    assert bool(server.asked("HEAD")) == continues
    assert err == containing(message) if message else "Secret" not in err


def test_deploy_continues_if_secrets_are_forbidden(platform, cli, server):
    write_files(".", handlers("parser.py"))
    platform.secrets_error = json_response(403, reason="Forbidden", message="no")
    cli("deploy --secret NEW")
    assert server.asked("HEAD")


def test_secret_check_times_out(service, kubectl, monkeypatch):
    kubectl("#!/bin/sh\nexec sleep 30")
    monkeypatch.setattr(missing_secrets, "_TIMEOUT_SECONDS", 0.05)  # real time: a child process
    with raises_command_error("did not respond within"):
        missing_secrets.find_missing(Namespace(kube_context="c", namespace="ns"), service, [(SECRET, "KEY")])


@cases(f'secret "{SECRET}" not found', f"couldn't find key KEY in Secret ns/{SECRET}")
def test_missing_secret_in_rollout_suggests_command(kubelet_message, platform, cli):
    failure = f"the container cannot be started: {kubelet_message}"
    failed = {"failure": failure, "failure_kind": "secret_missing"}
    aborted = {"given_up": {"revision": 1, "restored": 1, **failed}}
    for state in (rollout(**failed), rollout(waits=failure, waits_kind="secret_missing"), aborted):
        platform.overrides["shop/hello"] = state
        assert cli("describe hello").err == containing("next: kn-lambda secret set shop/hello KEY\n")
        assert cli("restart hello --timeout 5s").err == containing(": kn-lambda secret set shop/hello KEY\n")


@cases(
    ("a-b/My_fn", None, "KEY", "secret set a-b/My_fn KEY"),
    ("shop/hello", "function-shop-db", "KEY", "secret set shop/db KEY"),
    ("shop/hello", "function-shop-shared.secrets", "KEY", "secret set --shared KEY --tenant shop"),
    ("shop..qa/hello", None, "KEY", "secret set shop/hello KEY --stage qa"),
    ("shop/hello", "function-bank-db", "KEY", ""),
    ("shop/hello", SECRET, "tls.key", ""),
)
def test_suggests_command_only_if_it_applies(name, secret, key, expected):
    assert secret_set_command(name, secret or function_secret_name(name), key) == expected


@cases(
    ({}, "may still be waiting for its certificate…next: curl"),
    ({"address_problem": None}, "without authentication\n  next: curl"),
    (
        {"address_problem": PENDING},
        "is waiting for its certificate: no such host\n  next: kn-lambda describe shop/hello --watch",
    ),
)
def test_rollout_reports_missing_certificate(fields, expected, platform, cli):
    platform.states = [running("hello", Configuration(http=True, public=Public()))]
    platform.overrides["shop/hello"] = {"public_url": "https://shop-hello.fn.example.com", **fields}
    assert cli("restart hello")[::2] == (0, containing(expected))


@cases((PENDING_APPROVAL, {}, 4), (RESTARTED, rollout(), 5), (RESTARTED, {}, 0))
def test_strict_fails_while_the_old_value_may_be_in_use(reply, state, status, platform, cli):
    platform.replies["shop/hello"], platform.overrides["shop/hello"] = reply, state
    results, _ = set_secret(cli, "--quiet --strict --timeout 5s", status)
    assert (results["shop/hello"] == "ready") == (status == 0)
