"""The CLI and the real control plane in one process. The platform takes a step whenever a command waits."""

import contextlib
import hashlib
import io
import re
import shlex
import shutil
import tarfile
import tempfile
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from anyio.from_thread import start_blocking_portal

from automation.durable.open_runs import OpenRun
from automation.events.configuration import FailureLimit, RolloutPolicy
from automation.events.model import BuildComplete, FunctionId
from automation.functions.inputs import ReplayTestEnded, RolloutObserved
from automation.functions.replay_verdicts import Group, Verdict
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import TriggeringEvent, milliseconds
from components import naming
from components.settings.approval_rules import GateSettings
from kn_lambda.api.client import Service
from kn_lambda.commands import upgrade
from kn_lambda.main import main
from tests.automation.factories import verified
from tests.kn_lambda.cli_helpers import CliResult, git, isolate_home, write_files
from tests.lifecycle.properties import Violation
from tests.service.rest_harness import OTHER, TOKEN, RestHarness, bearer, client_of, serving

NAMES = ("api", "mail", "refund")
DURABLE = "refund"
_TENANT = "acme"
_GATE = GateSettings(rules='[{"name": "all", "when": {"functions": ["acme/api"], "steps": ["update"]}}]')
_MAX_STEPS = 20


@contextlib.contextmanager
def start_world(*, has_gate):
    with contextlib.ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        portal = stack.enter_context(start_blocking_portal())
        world = ApplicationWorld(home, portal, _GATE if has_gate else GateSettings())
        stack.callback(portal.call, world.close)
        isolate_home(patch, home, world.folder)
        server = stack.enter_context(portal.wrap_async_context_manager(serving(world)))
        for name, value in {"SERVER": server.address, "TOKEN": TOKEN, "TENANT": _TENANT}.items():
            patch.setenv(f"KN_LAMBDA_{name}", value)

        def step_and_read(service, path, previous, seconds, query):
            assert world.step(), "the command waits for nothing"
            return service.request("GET", path, query=query)

        patch.setattr(Service, "wait_for_change", step_and_read)
        patch.setattr(
            upgrade, "time", SimpleNamespace(sleep=lambda _: world.step(), monotonic=time.monotonic)
        )
        yield world


class ApplicationWorld(RestHarness):
    """A version is a function's code, such as `v2`, and whether it reads the secret."""

    def __init__(self, home, portal, gates):
        super().__init__(
            home, gates=gates, settings={"rollout": RolloutPolicy(failures=FailureLimit(percent=5))}
        )
        self.write_tokens("name=ann rights=deploy", f"{OTHER} name=bob rights=approve")
        self.folder, self._portal, self._code = home / "shop", portal, {}
        self.folder.mkdir()
        git(self.folder, "init")
        git(self.folder, "remote", "add", "origin", "git@example.com:acme/shop.git")
        self.automation.secret_rotation._continue_soon = lambda: None  # Only `step` continues a change.
        event, sample = (
            TriggeringEvent(id="1", source="s", type="t"),
            {"headers": {}, "body": "{}", "mask": []},
        )
        record = InvocationRecord(at=milliseconds(self.clock()), ms=1, event=event, sample=sample)
        self.parts.invocation_history.list_invocations = lambda function: [record]

    # What a user does

    def write_folder(self, versions):
        for name in NAMES:
            shutil.rmtree(self.folder / name, ignore_errors=True)
        for name, (code, has_secret) in versions.items():
            spec = [
                *(["secrets: [KEY]"] if has_secret else []),
                *(["durable: {}"] if name == DURABLE else []),
            ]
            handler = f"# code: {code}\ndef handler(event):\n    return 1\n"
            write_files(
                self.folder / name, {"handler.py": handler, "function.yaml": f"spec: {{{', '.join(spec)}}}"}
            )

    def kn(self, line, text=""):
        self.clock.forward(seconds=1)
        out, err = io.StringIO(), io.StringIO()
        with (
            contextlib.redirect_stdout(out),
            contextlib.redirect_stderr(err),
            pytest.MonkeyPatch.context() as patch,
        ):
            patch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
            status = main(shlex.split(line))
        self._read_builds()
        return CliResult(status, out.getvalue(), err.getvalue())

    def approve(self, name):
        self.clock.forward(seconds=1)
        path = f"/plans/{self.state(name).pending_approval.plan_id}/approve"
        self._portal.call(client_of(self, bearer(OTHER)).post, path)
        self._read_builds()

    def start_run(self):
        """Let a durable run wait on the revision that serves, and return that revision's version."""
        state = self.state(DURABLE)
        self.parts.open_runs.add(state.function, OpenRun(state.serving.number, "run"))
        return self._version_of(state.serving)

    def invoke(self, failed_percent):
        for state in map(self.state, NAMES):
            if state.deployment and state.deployment.ready_at:
                self._observe(
                    state,
                    ready=True,
                    revision=state.deployment.revision,
                    calls=100,
                    failed_calls=failed_percent,
                )

    # What happens without a user

    def step(self):
        """End each function's start, replay test or build. Return whether anything was in progress."""
        self._read_builds()
        self.clock.forward(seconds=1)
        is_rotating = self._portal.call(self.automation.secret_rotation.continue_changes, lambda: False)
        return any([is_rotating, *(self._step(self.state(name)) for name in NAMES)])

    def settle(self):
        if all(self.step() for _ in range(_MAX_STEPS)):
            raise Violation("the platform comes to rest", f"it still changes after {_MAX_STEPS} steps")

    def _step(self, state):
        function, build, test = state.function, state.build, state.replay_test
        if state.rollout and state.rollout.is_starting:
            code, has_secret = self._version_of(state.applied)
            if code == "crash" or (has_secret and not self.secret):
                self._observe(state, ready=False, failed_since=self.clock(), final=True)
            else:
                self._observe(state, ready=True, revision=f"revision-{state.applied.number}")
        elif test and test.is_running:
            kind = "differs" if self._version_of(test.candidate)[0] in ("wrong", "crash") else "same"
            verdict = Verdict(groups=(Group(kind=kind, calls=1),))
            self.automation.updates.process_observation(
                function, ReplayTestEnded(id=test.id, verdict=verdict)
            )
        elif build and build.is_live:
            self.destination.pushed[build.image] = (
                f"sha256:{hashlib.sha256(build.job_name.encode()).hexdigest()}"
            )
            result = {"image_uri": build.image, "job_name": build.job_name}
            self.do(verified(BuildComplete(meta=self.meta("build.complete"), function=function, **result)))
        else:
            return False
        return True

    def _observe(self, state, **status):
        self.automation.updates.process_observation(
            state.function, RolloutObserved(number=state.applied.number, **status)
        )

    def _read_builds(self):
        for build in (self.state(name).build for name in NAMES):
            if build and build.content_hash not in self._code:
                archive = self.store.objects[self.settings.context_bucket, build.context_key]
                with tarfile.open(fileobj=io.BytesIO(archive)) as files:
                    text = b"".join(files.extractfile(file).read() for file in files if file.isfile())
                self._code[build.content_hash] = re.search(r"# code: (\w+)", text.decode())[1]

    # What a user can observe

    def state(self, name):
        return self.parts.state(FunctionId(_TENANT, name))

    @property
    def secret(self):
        return self.secret_storage.read(naming.shared_secret(_TENANT)).get("KEY", b"").decode()

    def list_serving(self, name):
        """Return the versions that have traffic."""
        state = self.state(name)
        return {
            self._version_of(each) for each in (state.serving, state.deployment) if each and each.ready_at
        }

    def list_pending(self, name, *, with_rollout=True):
        """Return the versions that can get traffic without another deployment."""
        state = self.state(name)
        build, test = state.build, state.replay_test
        starting = with_rollout and state.rollout and state.rollout.is_starting and state.deployment
        changes = (starting, build and build.is_live and build, test and test.is_open and test.candidate)
        return {
            *map(self._version_of, filter(None, changes)),
            *([("unapproved", False)] if state.pending_approval else []),
        }

    def _version_of(self, holder):
        return self._code[holder.content_hash], bool(holder.spec.configuration.secrets)
