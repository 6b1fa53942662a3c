"""`deploy`: what it sends of one folder and of several, what it waits for, and what it says."""

import io
import json
import tarfile
from argparse import Namespace
from dataclasses import replace

import pytest

from automation.functions.description import describe
from automation.functions.state import BuildStatus
from kn_lambda.client import Service
from kn_lambda.durable_functions import infer_durable_spec
from kn_lambda.errors import Exit
from kn_lambda.git import commit_of, is_commit_missing
from kn_lambda.gitignore import remedy_for_missing
from tests.automation import worlds
from tests.automation.functions.rollouts import CANARY, image, look, run, sound
from tests.automation.tables import cases
from tests.kn_lambda.world import answer, archive, commit, ctrl_c, git, handlers, saying, stream, written

NEW, ENOUGH = answer(404), answer(422, error="enough")
STORED = answer(200, {"knative-lambda-bucket": "b", "knative-lambda-key": "k"})
"""The service has this code already."""
UPLOAD = answer(404), answer(201, bucket="b", key="k")
READY = {"revision": 2, "handler": "parser.handler", "ready_at": "2026-01-01T00:00:00Z"}
FIRST = run(worlds.absent(), "v1", 0)
SECOND, GIVEN_UP = look(run(FIRST, "v2", 100), 200), run(FIRST, "v2", 100, works=False)


@pytest.fixture
def deploy(cli):
    """Deploy the current folder, which has a handler, by these flags."""
    written(".", handlers("parser.py"))
    return lambda flags, *answers, **how: cli(f"deploy {flags}", *answers, **how)


def uploaded(server):
    (sent,) = server.asked("PUT")
    with tarfile.open(fileobj=io.BytesIO(sent.body)) as packed:
        return {*packed.getnames()}


def secret(name, place, key):
    return {"name": name, "valueFrom": {"secretKeyRef": {"name": place, "key": key}}}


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


def test_a_token_in_clear_text_is_not_sent(deploy, server):
    written(".", {".npmrc": "//npm.example.com/:_authToken=abc\n"})
    assert (deploy("", NEW), len(server.seen)) == (
        (Exit.MISUSED, "", saying(".npmrc contains a plaintext token")),
        1,
    )


@cases(("pass", {"parser.py"}), ("open('function.yaml')", {"parser.py", "function.yaml"}))
def test_function_yaml_is_code_only_where_the_code_names_it(code, sent, deploy, server):
    written(".", {"parser.py": f"def handler(event): {code}", "function.yaml": "spec: {}"})
    deploy("", NEW, *UPLOAD, ENOUGH)
    assert uploaded(server) == sent


OLD, FAILED = archive("parser.py .env data/rates.json"), READY | {"failure": "it failed to start"}
IN_A_MONOREPO = archive("apps/orders/parser.py apps/orders/.env", {".funcfolder": "apps/orders"})


@cases(
    as_before=([READY], [OLD], "", ".env data/rates.json"),
    monorepo=([READY], [IN_A_MONOREPO], "", ".env"),
    one_decided=([READY], [OLD], ".env\n", "data/rates.json"),
    not_had=([READY], [archive("parser.py")], "", ""),
    not_kept=([READY], [answer(404, error="it is not kept")], "", ""),
    newest_failed=([FAILED, READY | {"revision": 1}], [OLD], "data/", ".env"),
    new=([], [], "", ""),
)
def test_files_that_it_has_are_sent_until_funcignore_decides(revisions, code, own, kept, deploy, server):
    written(".", ".env data/rates.json", {".gitignore": "data/", ".funcignore": own})
    err = deploy("", answer(revisions=revisions), *code, *UPLOAD, ENOUGH).err
    assert uploaded(server) & {".env", "data/rates.json"} == {*kept.split()}
    said = err.partition("included because the deployed function has them: ")[2].partition(" (")[0]
    assert said.replace("data/", "data/rates.json") == ", ".join(kept.split())


@cases(
    ({}, "a.py", {}, {"durable": {}}, "a.py imports the AWS durable execution SDK"),
    ({}, "a.py", {"durable": {"retention_days": 3}}, {"durable": {"retention_days": 3}}, ""),
    ({"durable": {"retentionDays": 3}}, "a.py", {}, {}, ""),
    ({"durable": False}, "a.py", {}, {}, ""),
    ({}, "", {}, {}, ""),
    ({}, "", {"durable": {}}, {"durable": {}}, "remains durable"),
    ({"durable": {}}, "", {"durable": {}}, {}, ""),
)
def test_a_function_is_made_durable_only_where_nobody_has_said_otherwise(spec, file, now, added, notice):
    assert infer_durable_spec(spec, file, now) == (added, saying(notice))


def of(folder, image=None):
    return Namespace(folder=str(folder), image=image)


@pytest.fixture
def prices(here):
    """A function's folder in a repository, whose last commit is about something else."""
    git(here, "init")
    commit(here, "prices with VAT\n\nLong story.", {"prices [new]/parser.py": "", "prices [new]/vat.py": "1"})
    commit(here, "say more", "README")
    return here / "prices [new]"


def test_a_commit_is_the_last_one_that_changed_the_folder_and_tells_of_edits(prices, here, monkeypatch):
    with monkeypatch.context() as hook:
        hook.setenv("GIT_DIR", "/nowhere")
        found = commit_of(of(prices))["commit"]
        assert commit_of(of(here))["commit"]["subject"] == "say more"
    assert len(found.pop("id")) == 40
    assert found == {"author": "Ada Ö", "subject": "prices with VAT", "files": 2, "edited": False}
    written(here, {"README": "changed"})
    assert not commit_of(of(prices))["commit"]["edited"]
    commit(here, "")
    assert {"subject": "", "files": 1}.items() <= commit_of(of(here))["commit"].items()
    written(prices, {"parser.py": "changed"})
    assert [commit_of(of(one))["commit"]["edited"] for one in (prices, prices / "vat.py")] == [True, False]
    assert commit_of(of(prices, "registry/x:1")) == commit_of(of(written(here / "new", "parser.py"))) == {}


def test_a_colleagues_commit_is_missed_until_it_is_pulled(prices, here, home):
    git(here, "clone", ".", theirs := home / "theirs")
    commit(theirs, "new prices", "more")
    found = commit_of(of(theirs))["commit"]
    assert [is_commit_missing(of(folder), found) for folder in (here, theirs, home)] == [True, False, False]
    assert not is_commit_missing(of(theirs), found | {"id": found["id"][:7]})
    git(here, "fetch", theirs, "HEAD")
    assert is_commit_missing(of(here), found)
    git(here, "merge", "--ff-only", "FETCH_HEAD")
    assert not is_commit_missing(of(here), found)
    git(here, "config", "user.name", "Ada Ö")
    assert not is_commit_missing(of(here), found | {"id": "0" * 40}), (
        "who rewrote an own commit has its changes"
    )


@cases(("", "n", []), ("", "y", [STORED, ENOUGH]), ("--yes", "", [STORED, ENOUGH]))
def test_a_deployment_over_a_colleagues_commit_is_asked_for(flags, typed, answers, deploy, server):
    git(".", "init")
    theirs = READY | {"commit": {"id": "a1b2c3d" + "0" * 33, "author": "Ben", "subject": "new prices"}}
    err = deploy(flags, answer(revisions=[theirs]), *answers, typed=typed).err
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
def test_a_failure_for_want_of_a_file_that_stayed_here_names_the_way_out(reason, file):
    left_out = ["config/", "local_settings.py", "main.log", "prices.csv", "secrets.json", "shop/keys.py"]
    said = (
        file and f"; {file} was excluded from the upload: add the line !{file} to .funcignore to include it"
    )
    assert remedy_for_missing(reason, left_out) == saying(said)


def told(state, **parts):
    """Answer with a function, some of whose parts have other fields."""
    found = describe(state)
    return answer(200, {"etag": "seen"}, **found | {name: found[name] | parts[name] for name in parts})


def building(name, status, state=None):
    return replace(state or worlds.absent(), build=worlds.build(name, status))


def reply(status="done", **fields):
    return answer(status=status, message="it is on its way", **fields)


REBUILT = building("v3", BuildStatus.SUCCEEDED, run(building("v3", BuildStatus.RUNNING, GIVEN_UP), "v3", 300))
STARTING = image(sound(None))[0]
NO_NODE = told(STARTING, rollout={"waits": "0/1 nodes are available"})
NOT_YET = "revision 4 is not ready yet: 0/1 nodes are available; revision 3 is serving traffic"
OVERTAKEN = "your change was superseded by another change: "
QUEUED, BUILDS = building("v1", BuildStatus.QUEUED), building("v1", BuildStatus.RUNNING)
PLACES = [told(QUEUED, build={"queue": {"position": at, "waiting": 2}}) for at in (2, 1)]
IN_THE_QUEUE = "".join(f"  a build is queued: position {at} of 2 in the queue\n" for at in (2, 1))
OWN = {"build_id": BUILDS.build.build_id}
LOG = stream(waits={"why": "no node"}, message="COPY code", end={})
BUILT = told(look(run(BUILDS, "v1", 0), 50))


def ready(policy):
    return [reply(revision=4), told(look(image(sound(policy))[0], 5))]


@cases(
    (
        [reply(), told(GIVEN_UP)],
        Exit.FAILED,
        "revision 2 was aborted and rolled back to revision 1: exit code 1",
    ),
    (
        [reply(revision=1), told(SECOND)],
        Exit.FAILED,
        f"{OVERTAKEN}revision 2 of tp1/parser1 replaced revision 1",
    ),
    ([reply(build_id="mine"), told(worlds.building())], Exit.FAILED, f"{OVERTAKEN}your build of tp1/parser1"),
    ([reply(), told(building("v3", BuildStatus.RUNNING, GIVEN_UP)), told(REBUILT)], 0, "s)\nrevision 4 of"),
    ([reply(revision=4), NO_NODE, NO_NODE, told(look(STARTING, 5))], 0, f"s)\n  {NOT_YET}\nrevision 4 of"),
    ([reply("queued", **OWN), *PLACES, told(BUILDS), LOG, BUILT], 0, f"s)\n{IN_THE_QUEUE}  no node\n  COPY"),
    ([reply("started", **OWN), stream(error={"error": "away"}), BUILT], 0, "log is unavailable: away\n"),
    (ready(None), 0, "is ready: it receives all traffic (…)\n  next: kn-lambda invoke shop/hello '{}'"),
    (ready(CANARY), 0, "it receives 10% of traffic and advances to 50% automatically after 60 s"),
    (ready(replace(CANARY, pause_seconds=0)), 0, "to be promoted (…)\n  next: kn-lambda promote tp1/parser1"),
)
def test_a_deployment_says_once_what_it_waits_for_and_how_it_ends(answers, status, said, deploy, server):
    server.handler = lambda request: NEW
    ended = deploy("--image f:1", *answers)
    assert (ended.status, ended.err) == (status, saying(said))
    assert not (status and ended.out), "a script gets no address of what has failed"


def test_a_builds_log_is_not_followed_beyond_the_timeout(deploy, server):
    ended = deploy("--image f:1 --timeout 0s", reply("started", **OWN), (200, {}, b": nothing new\n\n"))
    assert (ended, len(server.seen)) == ((Exit.LATE, "", saying("s)\nerror: shop/hello is not ready yet")), 2)


def test_an_interrupted_wait_says_that_the_deployment_goes_on(deploy, clock):
    clock.events[0] = ctrl_c
    said = saying("continues\n…describe shop/hello --watch\n…build cancel b-1")
    assert deploy("--image f:1", reply("started", build_id="b-1"), None) == (Exit.INTERRUPTED, "", said)


@pytest.fixture
def steps(server):
    """What was sent, and seen to be ready. A function's name says what the service makes of it."""
    steps = []
    plan = {"plan_id": "plan-1", "changes": [], "reply": {"status": "skipped", "message": "the same"}}

    def handle(request):
        if request.method == "HEAD":
            return STORED
        if request.method == "GET":
            name = request.target.split("/")[3]
            if request.target.endswith("/waiting-runs"):  # asked for once a later revision is ready
                steps.append(f"ready:{name}")
                return NEW
            return told({"broken": GIVEN_UP, "first": look(FIRST, 50)}.get(name, SECOND))
        if (name := request.json()["data"]["metadata"]["name"]) == "refused":
            return answer(413)
        if request.json().get("dryrun"):
            differs = [{"about": "code", "text": "it differs", "attention": False}]
            return reply("planned", **plan, summary=[] if name in ("same", "broken") else differs)
        steps.append(f"sent:{name}")
        return reply("parked", **plan, gates=["cost"]) if name == "gated" else reply("started")

    server.handler = handle
    return steps


@cases(
    ("apps/new apps/same", Exit.DONE, "sent:new sent:same ready:new ready:same", "ready ready"),
    ("first apps/new", Exit.DONE, "sent:first sent:new ready:new", "ready ready"),
    ("apps/new ./apps/new/", Exit.DONE, "sent:new ready:new", "ready"),
    ("apps/new apps/same --no-wait", Exit.DONE, "sent:new sent:same", "started started"),
    ("apps --changed", Exit.DONE, "sent:new ready:new", "ready unchanged"),
    ("apps --changed --plan", Exit.DONE, "", "planned unchanged"),
    ("broken --changed", Exit.FAILED, "", "failed"),
    ("refused apps/new", Exit.MISUSED, "sent:new ready:new", "failed ready"),
    ("broken apps/new", Exit.FAILED, "sent:broken sent:new ready:new", "failed ready"),
    ("gated apps/new", Exit.WAITS, "sent:gated sent:new ready:new", "parked ready"),
    ("apps/new other/new", Exit.MISUSED, "", ""),
    ("apps/new nowhere", Exit.MISUSED, "", ""),
    ("apps/new apps/same --name one", Exit.MISUSED, "", ""),
    ("apps/new apps/same --timeout soon", Exit.MISUSED, "", ""),
)
def test_all_folders_are_sent_before_any_is_waited_for(words, status, done, results, steps, cli):
    apps = [f"apps/{name}" for name in ("new", "same", "new/inner", "node_modules/x", ".old/y")]
    for folder in (*apps, "other/new", "first", "refused", "broken", "gated"):
        written(folder, handlers("parser.py"))
    ended = cli(f"deploy {words} -o json")
    assert (ended.status, steps) == (status, done.split())
    assert [one["result"] for one in json.loads(ended.out or "[]")] == results.split()


@cases(
    ("", {"web/app.py": "from flask import Flask\napp = Flask('a')"}, "web", "…"),
    ("", {"ts/package.json": "{}", "ts/src/index.ts": "export function handler() {}"}, "ts", "…"),
    ("requirements.txt", handlers("src/jobs/one/parser.py"), "one", "…"),
    ("own/function.yaml own/Dockerfile", handlers("own/tools/parser.py"), "own", "…"),
    ("own/Dockerfile", handlers("one/parser.py"), "one", "no function found in below/own"),
)
def test_functions_are_found_below_a_folder(empty, files, sent, said, steps, cli):
    written("below", empty, files)
    assert (cli("deploy below --changed --no-wait").err, steps) == (saying(said), [f"sent:{sent}"])


def test_a_later_folder_is_retried_when_the_service_refuses_a_connection(steps, cli, monkeypatch):
    send, refusals = Service._request_once, [ConnectionRefusedError()]

    def refuse_once(*arguments):
        if steps == ["sent:new"] and refusals:
            raise refusals.pop()
        return send(*arguments)

    monkeypatch.setattr(Service, "_request_once", refuse_once)
    for folder in ("new", "same"):
        written(folder, handlers("parser.py"))
    assert (cli("deploy new same --no-wait").status, steps) == (Exit.DONE, ["sent:new", "sent:same"])
    assert not refusals
