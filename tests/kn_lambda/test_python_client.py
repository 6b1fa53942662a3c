"""`kn_lambda.Client` against a scripted control plane: retries, errors, names and archives."""

import io
import pickle
import subprocess
import sys
import tarfile
from urllib.parse import unquote

import pytest

from kn_lambda import (
    AccessDenied,
    Client,
    DeploymentFailed,
    InvalidRequest,
    InvocationFailed,
    JsonText,
    NotFound,
    Pending,
    Unavailable,
)
from kn_lambda.sdk import archives
from tests.kn_lambda.cli_helpers import ROOT, write_files
from tests.support.tinyserver import Response, TinyServer

NAME, TOKEN = "acme/parser", "backend-0123456789abcdef"
BUSY = Response(503, {"error": "storage is unavailable"}, {"Retry-After": "1"})


@pytest.fixture
def plane(clock, monkeypatch, capsys):
    monkeypatch.setattr("kn_lambda.sdk.polling.time", clock)
    with TinyServer() as plane:
        plane.client = Client(plane.url, TOKEN)
        yield plane
    assert capsys.readouterr() == ("", "")


def test_command_is_retried_with_its_id_until_the_timeout(plane):
    plane.handler = lambda request: BUSY

    with pytest.raises(Unavailable, match="storage is unavailable"):
        Client(plane.url, TOKEN, timeout=20.5).delete(NAME)

    assert (len(plane.requests), len({request.body["id"] for request in plane.requests})) == (21, 1)


@pytest.mark.parametrize(
    "call",
    [
        lambda client: client.invoke(NAME),
        lambda client: client.publish("order.paid", tenant="acme"),
        lambda client: client.set_secrets(NAME, {"KEY": "value"}),
    ],
)
def test_request_that_may_have_taken_effect_is_not_retried(plane, call):
    plane.answers = [Response(429, {"error": "slow down"}, {"Retry-After": "1"}), BUSY]

    with pytest.raises(Unavailable):
        call(plane.client)

    assert len(plane.requests) == 2


@pytest.mark.parametrize("text", ['{"é": 1.0, 1e3}', '{"é": 1.0, 1e3}'.encode()])
def test_json_text_is_published_without_being_read(plane, text):
    plane.answers = [Response(202, {"takers": [NAME]})]

    event = plane.client.publish("block", JsonText(text), tenant=None, source="chain", id='é "100%"')

    (request,) = plane.requests
    headers = {name.lower(): value for name, value in request.headers.items()}
    assert (request.body, headers["content-type"]) == ('{"é": 1.0, 1e3}', "application/json")
    assert (unquote(headers["ce-id"]), "ce-thirdpartyid" in headers) == (event.id, False)


@pytest.mark.parametrize(
    ("status", "kind"), [(400, InvalidRequest), (401, AccessDenied), (404, NotFound), (500, Unavailable)]
)
def test_error_is_typed_redacted_and_picklable(plane, status, kind):
    plane.answers = [Response(status, {"error": f"bad {TOKEN}", "error_type": "why", "correlation_id": "1"})]

    with pytest.raises(kind) as raised:
        plane.client.list_tenants()

    error = pickle.loads(pickle.dumps(raised.value))
    assert (str(error), error.status, error.code) == ("bad [token]", status, "why")


def test_wrong_server_is_unavailable(plane, nobody):
    plane.answers = [Response(200, {"hello": "world"})]
    for client in (plane.client, Client(nobody, TOKEN)):
        with pytest.raises(Unavailable):
            client.invoke(NAME)


@pytest.mark.parametrize("state", ["in_progress", "blocked"])
def test_ready_phase_is_not_an_outcome(plane, state):
    outcome = {"deployment": {"state": state, "message": "waiting"}}
    plane.handler = lambda request: Response(200, {"phase": "ready", **outcome})

    with pytest.raises(Pending) as raised:
        plane.client.wait(NAME, "event-1", timeout=3)

    assert (raised.value.id, len(plane.requests)) == ("event-1", 4 if state == "in_progress" else 1)


@pytest.mark.parametrize(
    ("state", "plans", "kind"), [("deleting", ["plan-1"], Pending), ("suspended", [], InvalidRequest)]
)
def test_gated_deletion_of_a_tenant_is_requested_once(plane, state, plans, kind):
    deleting = {"state": "deleting", "pending_approvals": []}
    ended = {"state": state, "pending_approvals": plans}
    plane.answers = [Response(202, deleting), Response(200, deleting), Response(200, ended)]

    with pytest.raises(kind):
        plane.client.delete_tenant("acme")

    assert [request.query.get("dry_run") for request in plane.requests] == [None, "true", "true"]


def test_invalid_argument_sends_nothing(plane, tmp_path):
    client = plane.client
    for call in (
        lambda: client.invoke("parser"),
        lambda: client.invoke("acme..test/parser"),
        lambda: client.invoke("acme/parser/drift"),
        lambda: client.invoke(NAME, stage=""),
        lambda: client.invoke(NAME, {1, 2}),
        lambda: client.deploy(NAME, tmp_path / "missing.zip"),
        lambda: client.publish("order.paid", tenant=""),
        lambda: client.publish("io.knative.lambda.command.service.delete", tenant="acme"),
        lambda: client.publish("order.paid", tenant="acme", id="half \ud83d"),
        lambda: client.publish("order.paid", JsonText({"order": 17}), tenant="acme"),
        lambda: client.publish("order.paid", JsonText(b""), tenant="acme"),
        lambda: client.publish("order.paid", {"order": JsonText("17")}, tenant="acme"),
        lambda: client.get_usage(""),
        lambda: client.get_event("acme", ""),
        lambda: client.get_event("acme..test", "order-1"),
        lambda: client.get_logs(NAME, event_id=""),
        lambda: client.list_runs(NAME, text=""),
        lambda: client.list_dead_letters(""),
        lambda: client.replay_dead_letter(NAME, None),
        lambda: client.pause("acme"),
        lambda: client.set_tenant(42),
        lambda: client.list_secrets(42),
        lambda: client.deploy(NAME, io.StringIO("text")),
        lambda: client.deploy(NAME, {"package.json": {}}),
        lambda: client.delete_tenant("acme/secrets/KEY"),
        lambda: Client("lambda.example", TOKEN),
        lambda: Client(plane.url, f"Bearer {TOKEN}"),
    ):
        with pytest.raises(InvalidRequest):
            call()
    assert plane.requests == []


def test_folder_is_packed_without_ignored_files_or_the_targets_of_links(tmp_path):
    write_files(tmp_path, {"private/key": "the backend's key"})
    folder = write_files(
        tmp_path / "code", "app.py .env .git/HEAD env/pyvenv.cfg dist/a.js lib/a.log lib/b.py"
    )
    write_files(
        folder, {".gitignore": "dist/\n.env", "lib/.gitignore": "*.log", ".funcignore": "!dist/\n.*ignore"}
    )
    (folder / "link").symlink_to(tmp_path / "private")

    with tarfile.open(fileobj=io.BytesIO(archives.pack(folder))) as archive:
        assert archive.getnames() == ["app.py", "dist/a.js", "lib/b.py", "link"]
        assert archive.getmember("link").issym()


def test_open_file_is_an_archive():
    assert archives.pack(io.BytesIO(b"PK")) == b"PK"


def test_failed_deployment_names_the_ignored_files(plane, tmp_path):
    write_files(tmp_path, "package.json dist/index.js .env")
    (tmp_path / ".gitignore").write_text("dist/\n.env", "utf-16")
    plane.answers = [Response(200, {"bucket": "b", "key": "k"}), Response(400, {"error": "no handler"})]

    with pytest.raises(DeploymentFailed, match=r"no handler\n  excluded: .env, dist/ \("):
        plane.client.deploy(NAME, tmp_path, spec={})


@pytest.mark.parametrize(
    "options", [{}, {"spec": {"runtime": {"handler": "out.app.run"}}}, {"use_function_yaml": True}]
)
def test_ignored_handler_is_uploaded_wherever_it_is_declared(plane, tmp_path, options):
    manifest = "spec: {runtime: {handler: out.app.run}}" if "use_function_yaml" in options else ""
    write_files(tmp_path, "out/app.py keys/a.py", {".gitignore": "out\nkeys", "function.yaml": manifest})
    plane.answers = [] if options else [Response(200, {"revisions": [{"handler": "out.app.run"}]})]
    plane.answers += [Response(200, {"bucket": "b", "key": "k"}), Response(400, {"error": "it failed"})]

    with pytest.raises(DeploymentFailed, match=r"excluded: keys/ \("):
        plane.client.deploy(NAME, tmp_path, **options)


@pytest.mark.parametrize(
    ("body", "kind"),
    [
        ({"error": "no route exists at this path", "error_type": "not_found"}, InvalidRequest),
        ({"error": "reworded", "error_type": "route_not_found"}, InvalidRequest),
        ({"error": "there is no run 'at this path'", "error_type": "not_found"}, NotFound),
        ({}, Unavailable),
    ],
)
def test_missing_route_is_not_a_missing_tenant(plane, body, kind):
    plane.answers = [Response(404, body)]

    with pytest.raises(kind):
        plane.client.delete_tenant("acme")


def test_list_of_functions_has_all_pages_of_one_stage_or_fails(plane):
    first, staged, last = (
        {"third_party_id": tenant, "phase": "ready"} for tenant in ("acme", "acme..test", "shop")
    )
    plane.answers = [
        Response(200, {"functions": [first, staged, first | {"phase": "deleted"}], "continue": "next"}),
        Response(200, {"functions": [last], "continue": None}),
        Response(200, {"functions": [], "continue": None, "unreadable": [NAME]}),
    ]

    assert plane.client.list_functions() == [first, last]
    assert plane.requests[1].query["continue"] == "next"
    with pytest.raises(Unavailable, match=NAME):
        plane.client.list_functions("acme")


def test_program_can_have_modules_with_the_names_of_the_platforms_packages(tmp_path):
    write_files(tmp_path, {f"{name}.py": "1 / 0" for name in ("service", "components", "automation")})
    program = "import sys; path = [*sys.path]; from kn_lambda import *; assert sys.path == path"

    subprocess.run([sys.executable, "-c", program], cwd=tmp_path, env={"PYTHONPATH": str(ROOT)}, check=True)


def test_token_that_contains_another_is_masked_whole(plane):
    client = Client(plane.url, token := f"outer-{TOKEN}")
    plane.answers = [Response(400, {"error": f"bad {token}"})]

    with pytest.raises(InvalidRequest, match=r"^bad \[token\]$"):
        client.list_tenants()


@pytest.mark.parametrize(("stage", "subject"), [("test", "acme..test/parser"), ("production", NAME)])
def test_delete_reaches_only_its_stage(plane, stage, subject):
    plane.answers = [Response(200, {"status": "deleted"})]

    plane.client.delete(NAME, stage=stage)

    assert [request.body["subject"] for request in plane.requests] == [subject]


def test_dry_run_of_a_tenant_deletion_sends_nothing_else(plane):
    plane.answers = [Response(200, {"state": "active"})]

    assert plane.client.delete_tenant("acme", dry_run=True) == {"state": "active"}
    assert [request.query for request in plane.requests] == [{"dry_run": "true"}]


def test_purge_continues_until_it_is_complete_or_makes_no_progress(plane):
    reports = ((1000, False), (7, True), (0, False))
    plane.answers = [Response(200, {"purged": count, "complete": is_done}) for count, is_done in reports]

    assert plane.client.purge_backlog(NAME) == 1007
    with pytest.raises(Unavailable):
        plane.client.purge_backlog(NAME)

    assert {(each.method, each.path) for each in plane.requests} == {("DELETE", f"/functions/{NAME}/backlog")}


def test_deployment_without_a_spec_keeps_the_settings(plane):
    for spec, command in ((None, "service.update"), ({}, "function.deploy")):
        plane.answers = [
            Response(200, {"bucket": "b", "key": "k"}),
            Response(202, {"status": "parked", "plan_id": "1"}),
        ]
        with pytest.raises(Pending):
            plane.client.deploy(NAME, b"{}", spec=spec)
        assert plane.requests[-1].body["type"] == f"io.knative.lambda.command.{command}"


def test_result_that_python_cannot_parse_is_the_functions_failure(plane):
    plane.answers = [Response(200, b'{"result":{"body":' + b"[" * 1_000_000 + b"]" * 1_000_000 + b"}}")]

    with pytest.raises(InvocationFailed, match="nested too deeply"):
        plane.client.invoke(NAME)


FAILED_TEST = [
    Response(200, {"error": {"code": "RUNTIME_ERROR", "message": "no"}}, {"ce-causationid": "e-1"}),
    Response(200, {"functions": [{"run_id": "f00", "error": None}]}),
]


def test_output_of_a_test_excludes_lines_that_may_be_another_invocations(plane):
    lines = [{"text": "mine"}, {"text": "whose?", "uncertain": True}, {"text": "", "ends_invocation": True}]
    plane.answers = [*FAILED_TEST, Response(200, {"lines": lines, "continue": None}), Response(200, {})]

    test = plane.client.test_invoke(NAME)

    assert (test.output, test.uncertain_output, test.is_complete) == (("mine",), ("whose?",), True)


def test_failed_test_is_dismissed_although_its_log_is_unreadable(plane):
    plane.answers = [*FAILED_TEST, Response(400, {"error": "no logs"}), Response(200, {})]

    assert not plane.client.test_invoke(NAME).is_complete
    assert plane.requests[-1].path == "/runs/f00/cancel"
