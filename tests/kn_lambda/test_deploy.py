"""Tests what `deploy` uploads, waits for and prints, for one folder and for several."""

import io
import json
import tarfile
from argparse import Namespace
from dataclasses import replace

import pytest

from automation.functions.description import describe
from automation.functions.state import BuildStatus
from kn_lambda.api.client import Service
from kn_lambda.deployments.plans import notes_of
from kn_lambda.errors import Exit
from kn_lambda.project.applications import find_application
from kn_lambda.project.durable_functions import infer_durable_spec
from kn_lambda.project.git import commit_of, is_commit_missing
from kn_lambda.project.missing_files import remedy_for_missing
from tests.automation import factories
from tests.automation.functions.rollouts import CANARY, after_ready, healthy_state, image, run
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import (
    commit,
    containing,
    ctrl_c,
    git,
    handlers,
    json_response,
    stream,
    with_status,
    write_files,
)

NEW, ENOUGH = json_response(404), json_response(422, error="enough")
STORED = json_response(200, {"knative-lambda-bucket": "b", "knative-lambda-key": "k"})
"""The control plane already has this code."""
UPLOAD = json_response(404), json_response(201, bucket="b", key="k")
READY = {"revision": 2, "handler": "parser.handler", "ready_at": "2026-01-01T00:00:00Z"}
FIRST = run(factories.absent(), "v1", 0)
SECOND, ABORTED = after_ready(run(FIRST, "v2", 100), 200), run(FIRST, "v2", 100, works=False)


@pytest.fixture
def deploy(cli):
    """Deploy the current folder, which has a handler, by these flags."""
    write_files(".", handlers("parser.py"))
    return lambda flags, *responses, **options: cli(f"deploy {flags}", *responses, **options)


def uploaded(server):
    (sent,) = server.asked("PUT")
    with tarfile.open(fileobj=io.BytesIO(sent.body)) as tar:
        return {*tar.getnames()}


def secret(name, secret_name, key):
    return {"name": name, "valueFrom": {"secretKeyRef": {"name": secret_name, "key": key}}}


@cases(
    ("--runtime python3.10", "runtime", {"language": "python", "version": "3.10"}),
    ("--runtime nodejs20.x", "runtime", {"language": "nodejs", "version": "20"}),
    ("--runtime go", "runtime", {"language": "go", "version": ""}),
    ("--force", "build", {"forceRebuild": True}),
    ("--secret A --secret B=s/k", "env", [secret("A", "function-shop-hello", "A"), secret("B", "s", "k")]),
)
def test_flags_become_settings(flags, field, expected, deploy, server):
    server.handler = lambda request: {"GET": NEW, "HEAD": STORED, "POST": ENOUGH}[request.method]
    deploy(flags)
    assert server.seen[-1].json()["data"]["spec"][field] == expected


def test_rejects_plaintext_token(deploy, server):
    write_files(".", {".npmrc": "//npm.example.com/:_authToken=abc\n"})
    assert (deploy("", NEW), len(server.seen)) == (
        (Exit.USAGE_ERROR, "", containing(".npmrc contains a plaintext token")),
        1,
    )


@cases(("pass", {"parser.py"}), ("open('function.yaml')", {"parser.py", "function.yaml"}))
def test_uploads_function_yaml_only_if_referenced(code, sent, deploy, server):
    write_files(".", {"parser.py": f"def handler(event): {code}", "function.yaml": "spec: {}"})
    deploy("", NEW, *UPLOAD, ENOUGH)
    assert uploaded(server) == sent


def test_excludes_files_that_the_deployed_function_has(deploy, server):
    write_files(".", ".env data/rates.json", {".gitignore": "data/"})
    err = deploy("", json_response(revisions=[READY]), *UPLOAD, ENOUGH).err
    assert not uploaded(server) & {".env", "data/rates.json"}
    assert "excluded: .env, data/ (" in err


@cases(
    ({}, "a.py", {}, {"durable": {}}, "a.py imports the AWS durable execution SDK"),
    ({}, "a.py", {"durable": {"retention_days": 3}}, {"durable": {"retention_days": 3}}, ""),
    ({"durable": {"retentionDays": 3}}, "a.py", {}, {}, ""),
    ({"durable": False}, "a.py", {}, {}, ""),
    ({}, "", {}, {}, ""),
    ({}, "", {"durable": {}}, {"durable": {}}, "remains durable"),
    ({"durable": {}}, "", {"durable": {}}, {}, ""),
)
def test_durable_is_inferred_unless_specified(spec, file, now, added, notice):
    assert infer_durable_spec(spec, file, now) == (added, containing(notice))


def deploy_arguments(folder):
    return Namespace(folder=str(folder), image=None)


@pytest.fixture
def prices(here):
    """A function's folder in a repository, whose last commit is about something else."""
    git(here, "init")
    commit(here, "prices with VAT\n\nLong story.", {"prices [new]/parser.py": "", "prices [new]/vat.py": "1"})
    commit(here, "say more", "README")
    return here / "prices [new]"


def test_commit_is_last_change_to_folder(prices, here, monkeypatch):
    with monkeypatch.context() as hook:
        hook.setenv("GIT_DIR", "/nowhere")
        info = commit_of([prices])["commit"]
        assert commit_of([here])["commit"]["subject"] == "say more"
    assert len(info.pop("id")) == 40
    assert info == {"author": "Ada Ö", "subject": "prices with VAT", "files": 2, "edited": False}
    write_files(here, {"README": "changed"})
    assert not commit_of([prices])["commit"]["edited"]
    commit(here, "")
    assert {"subject": "", "files": 1}.items() <= commit_of([here])["commit"].items()
    write_files(prices, {"parser.py": "changed"})
    assert [commit_of([path])["commit"]["edited"] for path in (prices, prices / "vat.py")] == [True, False]
    assert commit_of([]) == commit_of([write_files(here / "new", "parser.py")]) == {}


def test_detects_unpulled_commit(prices, here, home):
    git(here, "clone", ".", theirs := home / "theirs")
    commit(theirs, "new prices", "more")
    info = commit_of([theirs])["commit"]
    assert [is_commit_missing(deploy_arguments(folder), info) for folder in (here, theirs, home)] == [
        True,
        False,
        False,
    ]
    assert not is_commit_missing(deploy_arguments(theirs), info | {"id": info["id"][:7]})
    git(here, "fetch", theirs, "HEAD")
    assert is_commit_missing(deploy_arguments(here), info)
    git(here, "merge", "--ff-only", "FETCH_HEAD")
    assert not is_commit_missing(deploy_arguments(here), info)
    git(here, "config", "user.name", "Ada Ö")
    assert not is_commit_missing(deploy_arguments(here), info | {"id": "0" * 40}), (
        "who rewrote an own commit has its changes"
    )


@cases(("", "n", []), ("", "y", [STORED, ENOUGH]), ("--yes", "", [STORED, ENOUGH]))
def test_confirms_overwriting_unpulled_commit(flags, typed, answers, deploy, server):
    git(".", "init")
    theirs = READY | {"commit": {"id": "a1b2c3d" + "0" * 33, "author": "Ben", "subject": "new prices"}}
    err = deploy(flags, json_response(revisions=[theirs]), *answers, typed=typed).err
    assert "2 of shop/hello has a commit that is not in this folder: new prices (a1b2c3d, Ben)" in err
    assert len(server.seen) == 1 + len(answers)


@cases(
    ("ModuleNotFoundError: No module named 'local_settings' (main.py, line 1)", "local_settings.py"),
    ("ModuleNotFoundError: No module named 'shop.keys' (main.py, line 1)", "shop/keys.py"),
    ("ModuleNotFoundError: No module named 'config'", "config/"),
    ("ModuleNotFoundError: No module named 'config.prod'", "config/"),
    ("FileNotFoundError: [Errno 2] No such file or directory: 'secrets.json'", "secrets.json"),
    ("FileNotFoundError: [Errno 2] No such file or directory: '/app/code/config/a.json'", "config/"),
    ("Error: Cannot find module './secrets.json' (index.js, line 1)", "secrets.json"),
    ("Error: Cannot find module '/app/code/shop/keys' imported from /app/code/index.js", "shop/keys.py"),
    ("Error: ENOENT: no such file or directory, open 'prices.csv'", "prices.csv"),
    ("panic: open prices.csv: no such file or directory", "prices.csv"),
    ("parser.go:9:12: pattern prices.csv: no matching files found", "prices.csv"),
    ("main.go:4:2: package parser/config is not in std", "config/"),
    ("main cannot be imported: ModuleNotFoundError: No module named 'requests' (main.py, line 1)", ""),
    ("main cannot be imported: ValueError: local_settings (main.py, line 1)", ""),
    ("Error: Cannot find module 'keys'", ""),
)
def test_missing_file_error_suggests_funcignore(reason, file):
    left_out = ["config/", "local_settings.py", "main.log", "prices.csv", "secrets.json", "shop/keys.py"]
    expected = (
        file and f"; {file} was excluded from the upload: add the line !{file} to .funcignore to include it"
    )
    assert remedy_for_missing(reason, left_out) == containing(expected)


def function_response(state, **overrides):
    """Return a response that describes a function, with some fields overridden."""
    description = describe(state)
    return json_response(
        200,
        {"etag": "seen"},
        **with_status(description | {name: description[name] | overrides[name] for name in overrides}),
    )


def building(name, status, state=None):
    return replace(state or factories.absent(), build=factories.build(name, status))


def reply(status="done", **fields):
    return json_response(status=status, message="it is on its way", **fields)


REBUILT = building("v3", BuildStatus.SUCCEEDED, run(building("v3", BuildStatus.RUNNING, ABORTED), "v3", 300))
STARTING = image(healthy_state(None))[0]
NO_NODE = function_response(STARTING, rollout={"waits": "0/1 nodes are available"})
NOT_YET = "revision 4 is not ready yet: 0/1 nodes are available; revision 3 is serving traffic"
SUPERSEDED = "your change was superseded by another change: "
QUEUED, BUILDS = building("v1", BuildStatus.QUEUED), building("v1", BuildStatus.RUNNING)
QUEUE_POSITIONS = [
    function_response(QUEUED, build={"queue": {"position": at, "waiting": 2}}) for at in (2, 1)
]
IN_THE_QUEUE = "".join(f"  a build is queued: position {at} of 2 in the queue\n" for at in (2, 1))
OWN_BUILD = {"build_id": BUILDS.build.build_id}
LOG = stream(waits={"why": "no node"}, message="COPY code", end={})
BUILT = function_response(after_ready(run(BUILDS, "v1", 0), 50))
ON_PYTHON = factories.with_spec(factories.running(), runtime="python3.13")


def ready(policy):
    return [reply(revision=4), function_response(after_ready(image(healthy_state(policy))[0], 5))]


@cases(
    (
        [reply(), function_response(ABORTED)],
        Exit.FAILED,
        "revision 2 was aborted and rolled back to revision 1: exit code 1",
    ),
    (
        [reply(revision=1), function_response(SECOND)],
        Exit.FAILED,
        f"{SUPERSEDED}revision 2 of tp1/parser1 replaced revision 1",
    ),
    (
        [reply(build_id="mine"), function_response(factories.building())],
        Exit.FAILED,
        f"{SUPERSEDED}your build of tp1/parser1",
    ),
    (
        [
            reply(),
            function_response(building("v3", BuildStatus.RUNNING, ABORTED)),
            function_response(REBUILT),
        ],
        0,
        "s)\nrevision 4 of",
    ),
    (
        [reply(revision=4), NO_NODE, NO_NODE, function_response(after_ready(STARTING, 5))],
        0,
        f"s)\n  {NOT_YET}\nrevision 4 of",
    ),
    (
        [reply("queued", **OWN_BUILD), *QUEUE_POSITIONS, function_response(BUILDS), LOG, BUILT],
        0,
        f"s)\n{IN_THE_QUEUE}  no node\n  COPY",
    ),
    (
        [reply("started", **OWN_BUILD), stream(error={"error": "away"}), BUILT],
        0,
        "log is unavailable: away\n",
    ),
    (ready(None), 0, "is ready: it receives all traffic (…)\n  next: kn-lambda invoke shop/hello '{}'"),
    (
        [reply(), function_response(ON_PYTHON)],
        0,
        "\n  its runtime is python3.13\n  next: kn-lambda invoke",
    ),
    (
        [reply(), json_response(**with_status(describe(ABORTED) | {"unproven_runtime": "python3.14"}))],
        Exit.FAILED,
        "exit code 1\nThe platform chose python3.14. If the code needs another version, … --runtime",
    ),
    (ready(CANARY), 0, "it receives 10% of traffic and advances to 50% automatically after 60 s"),
    (ready(replace(CANARY, pause_seconds=0)), 0, "to be promoted (…)\n  next: kn-lambda promote tp1/parser1"),
)
def test_reports_progress_once_and_outcome(answers, status, reported, deploy, server):
    server.handler = lambda request: NEW
    result = deploy("--image f:1", *answers)
    assert (result.status, result.err) == (status, containing(reported))
    assert not (status and result.out), "a script gets no address of what has failed"


def test_plan_shows_the_notes_on_its_settings_and_its_code():
    plan = {"status": "planned", "notes": ["on the code"], "reply": {"notes": ["on the settings"]}}
    assert notes_of(plan) == ["on the settings", "on the code"]


def test_build_log_stops_at_timeout(deploy, server):
    result = deploy(
        "--image f:1 --timeout 0s", reply("started", **OWN_BUILD), (200, {}, b": nothing new\n\n")
    )
    assert (result, len(server.seen)) == (
        (Exit.LATE, "", containing("s)\nerror: shop/hello is not ready yet")),
        2,
    )


def test_interrupt_says_deployment_continues(deploy, clock):
    clock.events[0] = ctrl_c
    expected = containing("continues\n…describe shop/hello --watch\n…build cancel b-1")
    assert deploy("--image f:1", reply("started", build_id="b-1"), None) == (Exit.INTERRUPTED, "", expected)


@pytest.fixture
def steps(monkeypatch, server):
    """Records what was sent and what became ready. A function's name selects its response."""
    steps = []
    plan = {"plan_id": "plan-1", "changes": [], "reply": {"status": "skipped", "message": "the same"}}

    def handle(request):
        if request.method == "HEAD":
            return STORED
        if "application=" in request.target:
            return json_response(functions=[], **{"continue": None})
        if request.method == "GET":
            name = request.target.partition("?")[0].split("/")[3]
            return function_response({"broken": ABORTED, "first": after_ready(FIRST, 50)}.get(name, SECOND))
        if (name := request.json()["data"]["metadata"]["name"]) == "refused":
            return json_response(413)
        if request.json().get("dryrun"):
            differs = [{"about": "code", "text": "it differs", "attention": False}]
            is_same = name in ("same", "broken")
            return reply(
                "planned",
                **plan,
                summary=[] if is_same else differs,
                effect="none" if is_same else "function",
            )
        steps.append(f"sent:{name}")
        return reply("parked", **plan, gates=["cost"]) if name == "gated" else reply("started")

    def record_ready(service, name, *_):
        steps.append(f"ready:{name.partition('/')[2]}")

    for module in ("deploy", "deploy_release"):
        monkeypatch.setattr(f"kn_lambda.commands.{module}.print_waiting_runs", record_ready)
    server.handler = handle
    return steps


@cases(
    ("apps/new apps/same", Exit.DONE, "sent:new sent:same ready:new ready:same", "ready ready"),
    ("first apps/new", Exit.DONE, "sent:first sent:new ready:first ready:new", "ready ready"),
    ("apps/new ./apps/new/", Exit.DONE, "sent:new ready:new", "ready"),
    ("apps/new apps/same --no-wait", Exit.DONE, "sent:new sent:same", "started started"),
    ("apps --changed", Exit.DONE, "sent:new ready:new", "ready unchanged"),
    ("apps --changed --dry-run", Exit.DONE, "", "planned unchanged"),
    ("broken --changed", Exit.FAILED, "", "failed"),
    ("refused apps/new", Exit.USAGE_ERROR, "sent:new ready:new", "failed ready"),
    ("broken apps/new", Exit.FAILED, "sent:broken sent:new ready:new", "failed ready"),
    ("gated apps/new", Exit.WAITS, "sent:gated sent:new ready:new", "parked ready"),
    ("apps/new other/new", Exit.USAGE_ERROR, "", ""),
    ("apps/new nowhere", Exit.USAGE_ERROR, "", ""),
    ("apps/new apps/same --name one", Exit.USAGE_ERROR, "", ""),
    ("apps/new apps/same --timeout soon", Exit.USAGE_ERROR, "", ""),
)
def test_sends_all_folders_before_waiting(words, status, done, results, steps, cli):
    apps = [f"apps/{name}" for name in ("new", "same", "new/inner", "node_modules/x", ".old/y")]
    for folder in (*apps, "other/new", "first", "refused", "broken", "gated"):
        write_files(folder, handlers("parser.py"))
    result = cli(f"deploy {words} -o json")
    assert (result.status, steps) == (status, done.split())
    assert [outcome["result"] for outcome in json.loads(result.out or "[]")] == results.split()


@cases(
    ("", {"web/app.py": "from flask import Flask\napp = Flask('a')"}, "web", "…"),
    ("", {"ts/package.json": "{}", "ts/src/index.ts": "export function handler() {}"}, "ts", "…"),
    ("requirements.txt", handlers("src/jobs/one/parser.py"), "one", "…"),
    ("own/function.yaml own/Dockerfile", handlers("own/tools/parser.py"), "own", "…"),
    ("own/Dockerfile", handlers("one/parser.py"), "one", "no function found in below/own"),
)
def test_finds_functions_in_subfolders(empty, files, sent, reported, steps, cli):
    write_files("below", empty, files)
    assert (cli("deploy below --changed --no-wait").err, steps) == (containing(reported), [f"sent:{sent}"])


def test_retries_later_folder_on_refused_connection(steps, cli, monkeypatch):
    send, refusals = Service._request_once, [ConnectionRefusedError()]

    def refuse_once(*arguments):
        if steps == ["sent:new"] and refusals:
            raise refusals.pop()
        return send(*arguments)

    monkeypatch.setattr(Service, "_request_once", refuse_once)
    for folder in ("new", "same"):
        write_files(folder, handlers("parser.py"))
    assert (cli("deploy new same --no-wait").status, steps) == (Exit.DONE, ["sent:new", "sent:same"])
    assert not refusals


WEB_APPLICATION = "from flask import Flask\napp = Flask('a')"


@cases(
    handlers=(handlers("a/parser.py b/parser.py"), "a b"),
    one_handler=(handlers("a/parser.py"), "a"),
    web_applications=({"a/app.py": WEB_APPLICATION, "b/app.py": WEB_APPLICATION}, "a b"),
    declared=({"a/app.py": WEB_APPLICATION, "a/function.yaml": ""} | handlers("b/parser.py"), "a b"),
    with_examples=(handlers("parser.py a/parser.py b/parser.py"), ""),
    own_function_yaml=({"function.yaml": ""} | handlers("a/parser.py b/parser.py"), ""),
    own_dockerfile=({"Dockerfile": "FROM a", "a/function.yaml": "", "b/function.yaml": ""}, ""),
    own_start_command=(
        {"Procfile": "web: gunicorn a.app:app", "a/app.py": WEB_APPLICATION, "b/function.yaml": ""},
        "",
    ),
    only_a_dockerfile=(
        {"a/Dockerfile": "FROM a", "a/function.yaml": "spec: {runtime: {protocol: http}}"},
        "a",
    ),
    with_a_script=(
        {"seed.py": "print(1)", "requirements.txt": "", "a/function.yaml": ""}
        | handlers("a/parser.py b/parser.py"),
        "a b",
    ),
    own_handler=({"job.py": "def handle(event): pass", "requirements.txt": "", "a/function.yaml": ""}, ""),
    nested_web_application=({"a/app.py": WEB_APPLICATION}, ""),
)
def test_folder_is_an_application_unless_it_is_one_function(files, names, here):
    found = find_application(write_files(here, files), [])
    assert [folder.name for folder in found] == names.split()


def test_terminal_shows_one_line_for_each_function(steps, cli, monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    write_files(".", handlers("first/parser.py broken/parser.py"))
    result = cli("deploy first broken", typed="")
    assert (result.status, result.err) == (
        Exit.FAILED,
        containing("\nfirst   ready\nbroken  …\n\x1b[2F\x1b[J"),
    )
