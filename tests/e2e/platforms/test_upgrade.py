"""Tests that data survives an upgrade and a restore, and that the previous release runs beside this one.

Each release runs its own local platform and CLI, on the same data folder.
"""

import contextlib
import datetime
import gzip
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest
import urllib3

from kn_common.ports import reserve_port
from kn_lambda.api.client import Service
from kn_lambda.child_processes import with_parent_death_signal
from kn_lambda.config.settings import Settings
from kn_lambda.deployments import restoration
from kn_lambda.errors import Exit
from local.emulator.node import confinement
from tests.kn_lambda.cli_helpers import write_files
from tests.support.releases import PREVIOUS, ROOT, extract_release
from tests.support.waiting import eventually

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(1800),  # It builds a dozen images, and starts the platform five times.
    pytest.mark.skipif(not confinement.is_supported(), reason="needs Landlock of Linux 5.19 or newer"),
]

DRIVER = str(Path(__file__).with_name("release_driver.py"))
RENAMED = "report-20240"
"""Ends like the name of a Knative Revision, so the function gets a fallback name."""
HANDLER = """
import os

def handler(event):
    print("received", event)
    if event.get("needs", "PATH") not in os.environ:
        raise ValueError("a variable is missing")
    return os.environ.get("MODE", "") + os.environ.get("KEY", "")
"""
PROJECTS = {
    "plain/handler.py": HANDLER,
    "worker/handler.py": HANDLER,
    "worker/function.yaml": "spec: {secrets: [KEY], jobs: {}}",
    "shop/handler.py": HANDLER,
    "order/function.yaml": "spec: {durable: {}}",
    "order/requirements.txt": (ROOT / "examples/refund/requirements.txt").read_text(),
    "order/handler.py": """
from aws_durable_execution_sdk_python import durable_execution

@durable_execution
def handler(event, context):
    price = context.step(lambda _: 500, name="price")
    return [price, context.wait_for_callback(lambda *_: None, name="approval")]
""",
}
SHOP = """
spec: {env: {MODE: VERSION}}
functions: {front: {runtime: {handler: handler.handler}}, back: {runtime: {handler: handler.handler}}}
"""
OVER_QUOTA = {
    "specversion": "1.0",
    "id": "over-quota",
    "source": "test",
    "type": "io.knative.lambda.command.function.deploy",
    "data": {
        "metadata": {"namespace": "small", "name": "second"},
        "spec": {
            "runtime": {"language": "python"},
            "source": {"type": "inline", "inline": {"code": HANDLER}},
        },
    },
}
VOLATILE = re.compile(r"(/builds (timestamp|duration)|/usage\S* (until|missing|complete)|age_seconds)$")
"""Values that depend on the time of the request."""
RELEASE_CHANGES = (
    r" deceivable: False became '\(missing\)'$",
    r" remedies command: '.*\btrial .*' became '.*\breplay-test ",
    r"^ /tenants tenants quotas \S+ limit: None became",
    r" remedies page: 'dead-letters' became 'dead-letters\?",
    r"^ /api/dlq/letters letters (event_id|source|subject|type): ",
    r" runs (event subject: None|title: '\S+') became 'worker'$",
)
"""A removed key, renamed commands and links, the default quotas, and the sender's view of an event."""
NEW_INSTANCES = (
    r" knative_revision: '\S+' became '",
    r" healed_at: None became",
    r" (rollout (began|ready)_at|status conditions since): '\S+' became '",
)
"""The functions of a platform without tenant isolation get new Knative Revisions, which are isolated."""


@dataclass(frozen=True)
class Release:
    """The code of a release, and the control plane and token that its CLI uses."""

    code: Path
    work: Path
    url: str = ""
    token: str = ""
    variables: dict = field(default_factory=dict)
    """Additional variables of the control plane."""

    @property
    def data(self):
        return self.work / "run"

    @contextlib.contextmanager
    def start(self, command="run_platform", *arguments):
        """Run a server of this release, and yield a copy that is connected to it."""
        line = with_parent_death_signal(
            [sys.executable, DRIVER, command, str(self.data), *arguments], signal.SIGTERM
        )
        variables = os.environ | {
            "PYTHONPATH": str(self.code),
            "SERVICE_VARIABLES": json.dumps(self.variables),
        }
        with subprocess.Popen(
            line, cwd=self.code, env=variables, stdout=subprocess.PIPE, text=True
        ) as server:
            try:
                url = server.stdout.readline().strip()
                assert url, "the server has exited"
                connected = replace(self, url=url, token=(self.data / "api-token").read_text().strip())
                eventually(lambda: connected.fetch_status("/readyz") == 200)
                if "DEAD_LETTERS_URL" not in self.variables:  # Otherwise, the caller starts that service.
                    eventually(lambda: connected.fetch_status("/api/dlq") == 200)
                yield connected
            finally:
                server.terminate()

    def run_python(self, *arguments, status=Exit.DONE, stdin=""):
        variables = {"PATH": os.environ["PATH"], "HOME": str(self.work), "PYTHONPATH": str(self.code)}
        variables |= {"KN_LAMBDA_SERVER": self.url, "KN_LAMBDA_TOKEN": self.token, "KN_LAMBDA_TENANT": "acme"}
        result = subprocess.run(
            [sys.executable, *arguments],
            cwd=self.work,
            env=variables,
            input=stdin,
            capture_output=True,
            text=True,
            check=False,
        )
        assert result.returncode == status, f"{arguments}\n{result.stdout}{result.stderr}"
        return result.stdout.strip() or result.stderr

    def kn(self, line, **options):
        return self.run_python("-m", "kn_lambda", *shlex.split(line), **options)

    def invoke(self, arguments):
        return self.kn(f"invoke {arguments}").strip('"')

    def request(self, path, method="GET", **options):
        headers = {"Authorization": f"Bearer {self.token}"} | options.pop("headers", {})
        with urllib3.PoolManager(retries=False) as http:
            return http.request(method, self.url + path, headers=headers, **options)

    def fetch_status(self, path):
        with contextlib.suppress(urllib3.exceptions.HTTPError):
            return self.request(path).status

    def get(self, path):
        response = eventually(lambda: self.request(path), until=lambda each: each.status != 429)
        assert response.status == 200, (path, response.data)
        if "event-stream" in response.headers["Content-Type"]:
            lines = re.findall(r"^id: .*\ndata: (.*)", response.data.decode(), re.MULTILINE)
            # An instance can start at any time, and stop before its first line is stored.
            parse = str if path.startswith("/builds/") else json.loads
            return [parse(line) for line in lines if "start_ms" not in line]
        if "gzip" in response.headers["Content-Type"]:
            return gzip.decompress(response.data)  # The compressed bytes vary by release and processor.
        return response.json() if "json" in response.headers["Content-Type"] else response.data

    def wait_for_runs(self, name, state):
        """Wait until a function has runs in the state, and return their IDs."""
        path = f"/runs?third_party_id=acme&parser_id={name}&all=true"
        return eventually(
            lambda: [run["id"] for run in self.get(path)["runs"] if run["state"] == state],
            describe=lambda: self.get(path),
        )

    def wait_for_response(self, name, expected):
        eventually(lambda: self.invoke(name), until=lambda response: response == expected)

    def list_revisions(self):
        functions = self.get("/functions")["functions"]
        return {(item["third_party_id"], item["parser_id"]): item["revision"] for item in functions}

    def is_suspended(self, name):
        conditions = self.get(f"/functions/{name}")["status"]["conditions"]
        return any(condition["reason"] == "Suspended" for condition in conditions)

    def approve_oldest_plan(self):
        plan = min(self.get("/plans")["plans"], key=lambda plan: plan["parked_at"])
        replace(self, token=(self.data / "reviewer-token").read_text().strip()).kn(
            f"approve {plan['plan_id']}"
        )


def create_state(old):
    """Use every feature that stores data, and leave work unfinished. Returns a tenant's token."""
    write_files(old.work, PROJECTS)
    old.kn("secret set worker KEY", stdin="first")
    old.kn("deploy worker")
    old.kn("deploy worker --env MODE=bad")
    old.kn("rollback worker --yes")
    old.kn("secret set worker KEY", stdin="second")
    old.kn("invoke worker --job")
    old.wait_for_runs("worker", "succeeded")
    old.kn("""invoke worker '{"needs": "MODE"}' --async""")
    old.wait_for_runs("worker", "failed")
    eventually(lambda: old.get("/api/dlq/letters")["letters"])

    old.kn(f"deploy plain --name {RENAMED} --tenant globex --env MODE=stable")
    old.kn(f"deploy plain --name {RENAMED} --tenant globex --env MODE=canary --canary 10,50")

    old.kn("deploy plain --env MODE=recorded")
    old.invoke("plain")
    old.wait_for_runs("plain", "succeeded")
    old.kn("deploy plain --env MODE=tested --replay-test", status=Exit.WAITS)

    for version in ("v1", "v2"):
        write_files(old.work, {"shop/function.yaml": SHOP.replace("VERSION", version)})
        old.kn("deploy shop --stage staging")
        old.kn("deploy shop --from-stage staging")
    old.kn("deploy plain --stage pr-1 --ttl 3d --env MODE=preview")

    old.kn("deploy order")
    old.kn("invoke order --async")
    old.wait_for_runs("order", "waiting")

    old.kn("secret set --shared KEY", stdin="shared")
    old.kn("deploy worker --name gated", status=Exit.WAITS)
    old.approve_oldest_plan()
    eventually(lambda: old.get("/functions/acme/gated")["phase"] == "ready")
    old.kn("secret set --shared KEY", stdin="rotated", status=Exit.WAITS)
    old.kn("deploy worker --name gated --env MODE=approved-", status=Exit.WAITS)

    old.run_python(DRIVER, "leave_reservation", old.data)
    return old.kn("token create ci --tenant acme --permissions deploy")


def read_state(release, *more_paths):
    """Return the API's responses by path."""
    # A restarted replica counts the slot of a finished build until its reservation expires.
    eventually(
        lambda: release.get("/tenants")["tenants"],
        until=lambda tenants: not any(tenant["quotas"]["builds"]["used"] for tenant in tenants),
    )
    paths = ["/functions", "/plans", "/stages", "/tenants", "/tokens", "/builds", "/runs"]
    yesterday = datetime.datetime.now(datetime.UTC) - datetime.timedelta(days=1)
    paths += [f"/usage?since={yesterday:%Y-%m-%dT%H:00:00Z}"]
    paths += ["/releases?third_party_id=acme", "/tenants/acme/secrets", "/api/dlq/letters"]
    paths += ["/functions/acme/order/waiting-runs", *more_paths]
    for (tenant, name), number in release.list_revisions().items():
        revision = f"/revisions/{number}"
        parts = ("", "/secrets", "/logs", f"{revision}/provenance", f"{revision}/code")
        paths += [f"/functions/{tenant}/{name}{part}" for part in parts]
        paths.append(runs := f"/runs?third_party_id={tenant}&parser_id={name}&all=true")
        paths += [
            f"/runs/{run['id']}{part}"
            for run in release.get(runs)["runs"]
            for part in ("", "/trace", "/logs")
        ]
    for build in release.get("/builds")["builds"]:
        paths += [f"/builds/{build['build_id']}{part}" for part in ("", "/logs", "/attestation")]
    paths += [
        f"/secret-changes/{plan['plan_id']}"
        for plan in release.get("/plans")["plans"]
        if "secret" in plan["type"]
    ]
    return {path: release.get(path) for path in paths}


def find_losses(before, after, path=""):
    """Yield each value that has changed or is gone. New fields and list items are allowed."""
    if VOLATILE.search(path):
        return
    if isinstance(before, dict) and isinstance(after, dict):
        for key, value in before.items():
            yield from find_losses(value, after.get(key, "(missing)"), f"{path} {key}")
    elif isinstance(before, list) and isinstance(after, list) and after:
        for item in before:
            yield from min((list(find_losses(item, candidate, path)) for candidate in after), key=len)
    elif path.endswith("_hours") and (before or 0) <= (after or 0):
        return  # Usage grows while instances run.
    elif before != after:
        yield f"{path}: {before!r} became {after!r}"


def assert_preserved(state, release, expected_changes=()):
    eventually(
        lambda: list(find_losses(state, {path: release.get(path) for path in state})),
        until=lambda losses: all(
            any(re.search(each, loss) for each in (*RELEASE_CHANGES, *expected_changes)) for loss in losses
        ),
    )


def continue_work(new, token):
    """Finish what `create_state` has left unfinished."""
    assert replace(new, token=token).invoke("worker") == "second"
    assert replace(new, token=token).fetch_status(f"/functions/globex/{RENAMED}") in (403, 404)
    assert new.invoke("plain --stage pr-1") == "preview"
    response = new.request(
        "/events", "POST", json=OVER_QUOTA, headers={"Content-Type": "application/cloudevents+json"}
    )
    assert (response.status, b"reserved" in response.data) == (409, True), response.data
    for arguments in ("worker", "order", "shop --from-stage staging"):
        new.kn(f"plan {arguments} --expect-no-changes")

    (run,) = new.wait_for_runs("order", "waiting")
    new.kn(f"runs callback {run} approval true")
    assert new.wait_for_runs("order", "succeeded") == [run]
    assert "500" in str(new.get(f"/runs/{run}")["result"])

    new.approve_oldest_plan()
    new.wait_for_response("gated", "rotated")
    eventually(lambda: new.get("/functions/acme/gated")["phase"] == "ready")
    new.approve_oldest_plan()
    new.wait_for_response("gated", "approved-rotated")
    new.kn(f"promote globex/{RENAMED} --all")
    new.wait_for_response(f"globex/{RENAMED}", "canary")
    new.kn(f"promote plain --replay-test {new.get('/functions/acme/plain/trial')['id']}")
    new.wait_for_response("plain", "tested")
    new.kn("rollback --release --yes")
    assert new.invoke("front") == new.invoke("back") == "v1"

    (failed,) = new.wait_for_runs("worker", "failed")
    new.kn("rollback worker 2 --yes")
    new.kn("dlq replay --all-tenants --yes")
    eventually(lambda: new.get(f"/runs/{failed}")["state"], until=lambda state: state == "succeeded")

    new.kn("deploy shop --stage staging")  # Rebuilds the unchanged code with the new runtime wrapper.
    revisions = new.list_revisions()
    new.kn("deploy shop --stage staging")
    assert new.list_revisions() == revisions


def add_state(new):
    """Store data with this release. Returns an expired token."""
    write_files(
        new.work, {"fresh/handler.py": HANDLER, "fresh/function.yaml": "spec: {retries: {attempts: 2}}"}
    )
    new.kn("deploy fresh")
    new.kn("deploy fresh --tenant initech --env MODE=resumed")
    new.kn("tenant suspend initech")
    eventually(lambda: new.is_suspended("initech/fresh"))
    token = new.kn("token create brief --tenant acme --ttl 1s")
    eventually(lambda: new.get("/tokens")["count"] == 1)
    return token


def run_side_by_side(old, new, expired_token):
    """Use a replica and the CLI of each release, as during a rolling update."""
    assert old.list_revisions() == new.list_revisions()
    assert "/functions/acme/fresh" in read_state(old)
    for replica in (old, new):
        assert replace(replica, token=expired_token).fetch_status("/functions") == 401

    old.kn("restart fresh")
    assert new.get("/functions/acme/fresh")["configuration"]["retry_attempts"] == 2
    old.kn("restart initech/fresh --no-wait")
    assert "suspended" in new.kn("invoke initech/fresh", status=Exit.UNREACHABLE)
    new.kn("tenant resume initech")
    eventually(lambda: not new.is_suspended("initech/fresh"))
    assert new.invoke("initech/fresh") == "resumed"

    old_cli = replace(new, code=old.code)
    old_cli.kn("deploy plain --env MODE=old-cli")
    assert old_cli.invoke("plain") == old.invoke("plain") == "old-cli"


def restore_backup(current, state, expected_changes=()):
    """Replace the storage with the old backup, and apply its records as `env restore --from` does."""
    for name in ("buckets", "state"):
        shutil.rmtree(current.data / name)
    shutil.copytree(current.work / "saved-state", current.data / "state")
    with current.start("run_restored_platform") as new:
        paths = filter(re.compile(r"^/(builds/|releases)|/(code|provenance|waiting-runs)$").search, state)
        assert_preserved({path: state[path] for path in paths}, new, expected_changes)
        with Service(Settings(server=new.url, token=new.token)) as service:
            plans = restoration.reapply_running(service, restoration.load_plans(service))
            pending = [plan for plan in plans if plan["action"] != "none"]
            assert [
                plan for plan in restoration.run_plans(service, pending) if plan["action"] != "none"
            ] == []
        new.wait_for_response("front", "v2")
        new.wait_for_response("plain", "recorded")


def save_state(release):
    """Create the state and its backup. Returns the API's responses and a tenant's token."""
    with release.start() as old:
        token = create_state(old)
    with release.start() as old:  # After a restart, no logs or usage are only in memory.
        old.run_python(DRIVER, "back_up", old.data)
        state = read_state(old, "/functions/acme/plain/trial")
    shutil.copytree(release.data / "state", release.work / "saved-state")  # a bucket in a cluster
    assert "received" in str(state["/functions/acme/worker/logs"])
    assert all(response for path, response in state.items() if path.startswith("/builds/"))
    assert state[f"/functions/globex/{RENAMED}"]["renamed_to"]
    return state, token


def test_data_folder_and_backup_of_0_3_0_open(tmp_path):
    old = Release(extract_release("87cda612", tmp_path / "release"), tmp_path / "work")
    current = replace(old, code=ROOT)
    state, token = save_state(old)

    with current.start() as new:
        assert_preserved(state, new, NEW_INSTANCES)
        continue_work(new, token)

    restore_backup(current, state, NEW_INSTANCES)


def test_state_of_previous_release_survives_upgrade_and_downgrade(tmp_path):
    """This is a single scenario, because creating the state takes most of the time."""
    previous = Release(extract_release(PREVIOUS, tmp_path / "release"), tmp_path / "work")
    current = replace(previous, code=ROOT)
    state, token = save_state(previous)

    with current.start() as new:
        assert_preserved(state, new)
        continue_work(new, token)
        expired_token = add_state(new)
        with reserve_port() as port, previous.start("run_replica", str(port)) as old:
            run_side_by_side(old, new, expired_token)
        revisions = new.list_revisions()

    with previous.start() as old:
        assert old.list_revisions() == revisions
        assert replace(old, token=token).invoke("gated") == "approved-rotated"
        old.kn("rollback plain --yes")
        assert old.invoke("plain") == "tested"

    restore_backup(current, state)
