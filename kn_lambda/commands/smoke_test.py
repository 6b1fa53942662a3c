"""A smoke test of an environment. It uses a temporary function, and only the control plane's API."""

import json
import secrets
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from automation.api_types.plans import ReplyJson
from automation.functions.conditions import Reason
from automation.functions.isolation_status import ENFORCED, OFF, UNKNOWN
from kn_lambda.api.client import Service
from kn_lambda.api.transport import SYNC_INVOKE_TYPE, build_event, function_path
from kn_lambda.commands.deploy import EVENT_TYPE, prepare_deployment, wait_for_deployment
from kn_lambda.deployments import rollout
from kn_lambda.deployments.plans import other_user_flag, send_change
from kn_lambda.deployments.restoration import broker_problem
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import qualify_tenant
from kn_lambda.terminal.flags import default_flags
from kn_lambda.terminal.output import Output
from kn_lambda.views.conditions import environment_status

DEFAULT_TENANT: Final = "smoke-test"
"""Tenant of the function if the context has none."""

HANDLER: Final = """\
received = []


def handler(event):
    if "marker" in event:
        print("received", event["marker"])
        received.append(event["marker"])
    return {"received": received}
"""
"""The function lists what it has received, so an event's delivery can be verified without the logs."""

_PERMISSIONS: Final = ("read", "deploy")
_POLL_SECONDS: Final = 0.5
_FIRST_POLICY_CHECK_SECONDS: Final = 35.0
"""A control plane that `env up` has just started needs up to this long to report on NetworkPolicies."""


class NotVerified(CommandError):
    """A phase did not pass, but that does not fail the test."""


class SmokeTest:
    """The phases of one test. Each returns what it has verified, or raises CommandError."""

    def __init__(self, service: Service, tenant: str, timeout: str, output: Output) -> None:
        self._service, self._timeout, self._output = service, timeout, output
        self._tenant = qualify_tenant(
            tenant or service.settings.third_party or DEFAULT_TENANT, service.settings
        )
        # A random name and event type keep the test away from users' functions, and from other tests.
        self._id = secrets.token_hex(4)
        self._event_type = f"smoke-test.{self._id}"
        self.name = service.qualify_name(f"{self._tenant}/smoke-test-{self._id}")
        self.may_exist = False
        """Whether the control plane may have created the function."""
        self._event_data: dict[str, Any] = {}

    def connect(self) -> str:
        """Verify the token's permissions."""
        permissions = self._service.get("/whoami")["rights"]
        if missing := [permission for permission in _PERMISSIONS if permission not in permissions]:
            raise CommandError(
                f"the token is missing permissions: {', '.join(missing)}",
                Exit.UNREACHABLE,
                f"use a token with the permissions {' and '.join(_PERMISSIONS)}",
            )
        return f"{self._service.url} accepts the token"

    def plan(self) -> str:
        """Upload the code, and verify that its deployment needs no approval."""
        spec = {"on": [self._event_type], "scaling": {"maxReplicas": 1}}
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "handler.py").write_text(HANDLER)
            Path(folder, "function.yaml").write_text(json.dumps({"spec": spec}))
            flags = default_flags("deploy", folder=folder, name=self.name)
            self._event_data = prepare_deployment(
                flags, self._service, Output(quiet=True), announce=False
            ).data
        plan = send_change(
            self._service, EVENT_TYPE, self._event_data, default_flags("deploy", plan=True), self.name
        )
        if gates := plan.get("gates"):
            raise CommandError(
                f"deploying {self.name} requires approval ({', '.join(gates)})",
                hint="use --tenant with a tenant that no approval gate applies to",
            )
        return f"the code of {self.name} is uploaded, and its settings are valid"

    def deploy(self) -> str:
        """Build the function, and wait until it is ready."""
        self.may_exist = True
        reply = self._send_change(EVENT_TYPE, self._event_data)
        deadline = rollout.deadline(self._timeout)
        try:
            wait_for_deployment(self._service, self.name, reply, deadline, self._output, excluded=())
        except CommandError as error:
            if error.status is Exit.LATE:  # Its message says that the deployment continues.
                error.message = f"{self.name} was not ready within {self._timeout}"
            raise
        return f"{self.name} is built and ready"

    def invoke(self) -> str:
        """Invoke the function synchronously."""
        marker = f"invocation-{self._id}"
        if marker not in (received := self._invoke({"marker": marker})):
            raise CommandError(f"the function received {json.dumps(received)} instead of {marker}")
        return f"the function responded with {json.dumps(received)}"

    def send_event(self) -> str:
        """Publish an event, and wait until the function has received it."""
        marker = f"event-{self._id}"
        self._service.send(build_event(self._event_type, {"marker": marker}, thirdpartyid=self._tenant))
        if not self._wait_until(lambda: marker in self._invoke({})):
            reason = broker_problem(self._service)[0]
            raise CommandError(
                f"the function did not receive the event within {self._timeout}{reason and f'; {reason}'}",
                hint="env doctor",
            )
        return f"the function received the event {self._event_type}"

    def read_log(self) -> str:
        """Wait until the function's log has the line of the synchronous invocation."""
        expected, problems = f"received invocation-{self._id}", list[str]()

        def has_line() -> bool:
            entries = list(self._service.stream_events(function_path(self.name, "logs")))
            problems[:] = (json.loads(data)["message"] for kind, data, _ in entries if kind == "unread")
            return any(kind == "message" and expected in data for kind, data, _ in entries)

        if not self._wait_until(has_line):
            message = f"the function's output did not appear in its log within {self._timeout}"
            raise CommandError("; ".join([message, *problems]), hint="doctor")
        return "the log has the function's output"

    def check_isolation(self) -> str:
        """Verify that the cluster enforces tenant isolation. Return "" if the stack has none."""
        is_local = self._service.get("/whoami").get("environment") == "local"  # It has no such check.
        deadline = time.monotonic() + (0 if is_local else _FIRST_POLICY_CHECK_SECONDS)
        while True:
            status = environment_status(self._service)
            isolation = status.get("tenant_isolation")
            if isolation != UNKNOWN or time.monotonic() >= deadline:
                break
            time.sleep(_POLL_SECONDS)
        if isolation == OFF:
            return ""
        if isolation == ENFORCED:
            return "the cluster enforces the NetworkPolicies that isolate tenants"
        for condition in status["conditions"]:
            if condition["reason"] == Reason.NOT_ISOLATED:
                raise CommandError(condition["line"], hint=condition["note"])
        raise NotVerified("it is not known whether NetworkPolicies isolate tenants", hint="env doctor")

    def delete(self) -> str:
        """Delete the function, if it exists."""
        if not self._service.find_function(self.name):
            return f"{self.name} was not created"
        self._send_change("service.delete", {})
        return f"{self.name} is deleted"

    def _send_change(self, kind: str, data: dict[str, Any]) -> ReplyJson:
        reply = send_change(self._service, kind, data, default_flags("deploy"), self.name)
        if reply["status"] == "parked":
            raise CommandError(
                f"the change of {self.name} is pending approval ({', '.join(reply['gates'])})",
                hint=f"as a different user, run: kn-lambda approve {reply['plan_id']}"
                f"{other_user_flag(self._service)}",
            )
        return reply

    def _invoke(self, data: dict[str, str]) -> list[str]:
        """Invoke the function, and return the markers that it has received."""
        event = build_event(SYNC_INVOKE_TYPE, {"payload": data}, subject=self.name)
        reply = self._service.send(event).json()
        if error := reply.get("error"):
            raise CommandError(f"the invocation failed: {error['code']}: {error['message']}")
        return list(reply["result"]["body"]["received"])

    def _wait_until(self, condition: Callable[[], bool]) -> bool:
        """Poll a condition, and return whether it was met before the timeout."""
        deadline = rollout.deadline(self._timeout)
        while not condition():
            if time.monotonic() >= deadline:
                return False
            time.sleep(_POLL_SECONDS)
        return True
