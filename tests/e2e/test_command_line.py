"""`kn-lambda` against a whole platform: every command as people type it, and as programs read it."""

import asyncio
import json
import os
import re
import shutil
import sys

import pytest

from kn_lambda.command_list import COMMANDS
from kn_lambda.errors import Exit
from local.api_tokens import tokens_file
from tests.projects import SHOP

pytestmark = pytest.mark.asyncio(loop_scope="session")


@pytest.fixture
def kn(session, tmp_path):
    """Runs a command in a folder and home of its own; returns (exit status, standard output, the rest)."""
    told = {
        **{name: value for name, value in os.environ.items() if name != "CI"},
        "HOME": str(tmp_path),
        "PYTHONPATH": os.getcwd(),
        "KN_LAMBDA_SERVER": session.addresses.service,
        "KN_LAMBDA_TOKEN": tokens_file(session.addresses).read_text().strip(),
        "KN_LAMBDA_THIRD_PARTY": "cli",
    }

    async def run(*words, stdin=b"", **variables):
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "kn_lambda", *words),
            env={**told, **variables},
            cwd=tmp_path,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        out, err = await process.communicate(stdin)
        return process.returncode, out.decode(), err.decode()

    return run


async def test_a_newcomer_makes_changes_and_takes_away_a_function(kn, tmp_path):
    assert (await kn("init", "first"))[0] == Exit.DONE

    status, url, told = await kn("deploy", "first")
    assert (status, url) == (Exit.DONE, url), told
    assert re.fullmatch(r"http://lambda-cli-first\S+\n", url), "nothing else is on the standard output"
    assert "is ready" in told
    assert json.loads((await kn("invoke", "first", '{"name": "Ada"}'))[1])["greeting"] == "Hello, Ada!"

    code = tmp_path / "first" / "parser.py"
    code.write_text(code.read_text().replace("Hello", "Howdy"))
    status, plan, _ = await kn("plan", "first", "--expect-no-changes")
    assert status == Exit.CHANGES
    assert plan.splitlines() == [
        "traffic  revision 2 takes all traffic from revision 1",
        "code     1 file, +1 \N{MINUS SIGN}1: parser.py",
        "cost     at most $33.67 a month, as now",
    ]
    told = (await kn("deploy", "first", "--env", "MODE=fast", "--canary", "50", "--reason", "ticket 42"))[2]
    assert "revision 2 of cli/first is ready: it has 50 % of the traffic and waits to be promoted" in told
    assert "has all of the traffic" in (await kn("promote", "first"))[1]
    assert "Howdy" in (await kn("invoke", "first", '{"name": "Ada"}'))[1]
    assert (await kn("plan", "first", "--expect-no-changes"))[0] == Exit.DONE

    _, diff, _ = await kn("diff", "first")
    assert ("Howdy" in diff, "MODE" in diff) == (True, True)
    plan = (await kn("rollback", "first", "--plan"))[1]
    assert re.search(r"^back to +what revision 1 was, deployed \S+ \S+ UTC by local$", plan, re.MULTILINE)
    assert "1 file, +1 \N{MINUS SIGN}1: parser.py" in plan
    assert (await kn("rollback", "first"))[0] == Exit.DONE
    assert "Hello" in (await kn("invoke", "first", '{"name": "Ada"}'))[1]
    status, _, told = await kn("rollback", "first")
    assert (status, "there is nothing to go back to" in told) == (Exit.MISUSED, True)
    assert re.search(r"^2 .* ticket 42 +was replaced$", (await kn("history", "first"))[1], re.MULTILINE)

    assert (await kn("delete", "first"))[0] == Exit.MISUSED, "nobody is there to say yes"
    assert (await kn("delete", "first", "--yes"))[0] == Exit.DONE
    assert (await kn("invoke", "first"))[0] == Exit.UNKNOWN


async def test_a_function_that_does_not_work_ends_its_deployment_with_the_reason(kn, tmp_path):
    await kn("init", "broken")
    (tmp_path / "broken" / "requirements.txt").write_text("no-such-package-at-all==1\n")
    status, out, told = await kn("deploy", "broken")
    assert (status, out) == (Exit.FAILED, "")
    assert re.search("broken: the last build failed: .*no-such-package-at-all", told)

    (tmp_path / "broken" / "requirements.txt").write_text("")
    (tmp_path / "broken" / ".gitignore").write_text("local_settings.py\n")
    (tmp_path / "broken" / "local_settings.py").write_text("DEBUG = False\n")
    (tmp_path / "broken" / "parser.py").write_text("import local_settings\n\ndef handler(event): return 1\n")
    status, _, told = await kn("deploy", "broken")
    assert (status, "a line !local_settings.py in .funcignore sends it" in told) == (Exit.FAILED, True)

    (tmp_path / "broken" / "parser.py").write_text(
        "def handler(event):\n    raise ValueError('on purpose')\n"
    )
    assert (await kn("deploy", "broken"))[0] == Exit.DONE
    status, _, told = await kn("invoke", "broken")
    assert (status, "ValueError: on purpose" in told) == (Exit.FAILED, True)


@pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed")
async def test_a_function_gets_secret_values_and_bytes(kn, session, tmp_path):
    (tmp_path / "vault").mkdir()
    code = (
        "import os\ndef handler(event):\n    return [os.environ['API_KEY'], str(type(event)), len(event)]\n"
    )
    (tmp_path / "vault" / "parser.py").write_text(code)
    (tmp_path / "photo").write_bytes(b"\xff\xd8\x00")
    cluster = {"KUBECONFIG": str(session.addresses.kubeconfig)}
    context = json.loads(session.addresses.kubeconfig.read_text())["current-context"]
    store = ("secret", "set", "vault", "API_KEY")

    status, _, told = await kn(*store, stdin=b"hunter2\n", **cluster)
    assert (status, "give --kube-context" in told) == (Exit.MISUSED, True), "kubectl's default may be any"
    assert (await kn(*store, "--kube-context", context, stdin=b"hunter2\n", **cluster))[0] == Exit.DONE
    assert (await kn("deploy", "vault", "--secret", "API_KEY"))[0] == Exit.DONE

    assert json.loads((await kn("invoke", "vault", "@photo"))[1]) == ["hunter2", "<class 'bytes'>", 3]
    told = (await kn("get", "vault", "-o", "json"))[1] + (await kn("history", "vault", "-o", "json"))[1]
    assert "hunter2" not in told + (session.data / "service.log").read_text()


async def test_a_function_is_deployed_with_the_packages_beside_its_folder(kn, tmp_path):
    files = {f"libs/{name}": text for name, text in SHOP.items()} | {
        "apps/orders/requirements.txt": "-e ../../libs/shop\n",
        "apps/orders/main.py": "from shop.sums import total\n\ndef handler(event): return total(event)\n",
        ".git/HEAD": "",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    status, _, told = await kn("deploy", "apps/orders")
    assert (status, "with ../../libs/shop" in told) == (Exit.DONE, True), told
    assert (await kn("invoke", "orders", "[1, 2]"))[1] == "3\n"
    assert "runs this content already" in (await kn("deploy", "apps/orders"))[2]


LOOKS = {
    "ls": [],
    "get": ["shown"],
    "history": ["shown"],
    "why": ["shown"],
    "build ls": ["shown"],
    "approve": [],
    "runs ls": [],
    "dead ls": [],
    "diff": ["shown", "--drift"],
    "doctor": [],
    "context ls": [],
    "console": ["shown"],
    "invoke": ["shown", "{}"],
    "send": ["io.knative.lambda.command.build.cancel", "--subject", "shown"],
}
"""Commands that print one document, with what they need."""


@pytest.fixture
async def shown(kn):
    """A function that is there to be looked at."""
    await kn("init", "shown")
    assert (await kn("deploy", "shown"))[0] == Exit.DONE


async def test_every_result_is_json_for_programs(kn, shown):
    for command, words in LOOKS.items():
        status, out, told = await kn(*command.split(), *words, "-o", "json")
        assert (command, status, told if status else "") == (command, Exit.DONE, "")
        json.loads(out)
    for command in ("events", "logs"):
        status, out, _ = await kn(command, "shown", "-o", "json")
        assert status == Exit.DONE
        assert all(json.loads(line) for line in out.splitlines())

    asked = {
        "login",
        "completion",
        "run",
        "demo",
        "env",
        "env restore",
        "dev",
        "reject",
        "dead show",
        "dead replay",
        "dead purge",
    }
    changes = {"init", "deploy", "plan", "rollback", "promote", "trial", "delete"}
    builds = {"build logs", "build cancel", "build retry"}
    secrets = {"secret set", "secret ls", "secret rm"}
    contexts = {"context use", "context set", "context rm"}
    known = {name for name, (_, does) in COMMANDS.items() if does}
    runs = {"runs show", "runs logs", "runs cancel", "runs retry", "runs callback"}
    runs |= {"runs check", "runs move"}
    assert known == {*LOOKS, "events", "logs", *asked, *changes, *builds, *secrets, *runs, *contexts}


REPORT = """
import time

def handler(event, context):
    if event.get("month") == 13:
        raise ValueError("there is no month 13")
    context.logger.info("half of it", extra={"progress": 0.5})
    time.sleep(event.get("seconds", 0))
    return event["month"]
"""


async def test_a_function_runs_as_a_job_and_what_failed_is_found_mended_and_tried_again(kn, tmp_path):
    folder = tmp_path / "report"
    folder.mkdir()
    (folder / "parser.py").write_text(REPORT)
    (folder / "function.yaml").write_text("spec: {jobs: {resources: {memory: 128Mi}}}")
    assert (await kn("deploy", "report"))[0] == Exit.DONE

    async def state(run, wanted):
        while True:
            found = json.loads((await kn("runs", "show", run, "-o", "json"))[1])
            if found["state"] in (wanted, "failed"):
                return found

    run = (await kn("invoke", "report", '{"month": 11}', "--job", "-o", "name"))[1].strip()
    found = await state(run, "succeeded")
    assert (found["state"], found["result"], found["kind"]) == ("succeeded", 11, "job")
    assert "half of it" in (await kn("runs", "logs", run))[1]

    long = (await kn("invoke", "report", '{"month": 1, "seconds": 600}', "--job", "-o", "name"))[1].strip()
    while (await state(long, "running"))["progress"] is None:
        await asyncio.sleep(0.2)
    assert "delete cli/report (1 run left to end): " in (await kn("delete", "report"))[2]
    assert (await kn("runs", "cancel", long))[0] == Exit.DONE
    assert (await state(long, "cancelled"))["state"] == "cancelled"

    status, _, told = await kn("invoke", "report", '{"month": 13}')
    assert status == Exit.FAILED
    failed = re.search(r"runs show (\w+)", told)[1]
    while "parser.py, line 6" not in (told := (await kn("runs", "show", failed))[1]):
        await asyncio.sleep(0.2)
    assert told.startswith("ValueError: there is no month 13")
    assert "there is no month 13" in (await kn("events", "report"))[1]
    (folder / "parser.py").write_text(REPORT.replace("== 13", "== 14"))
    assert (await kn("deploy", "report"))[0] == Exit.DONE
    assert (await kn("runs", "retry", failed))[0] == Exit.DONE
    assert (await state(failed, "succeeded"))["state"] == "succeeded"


async def test_an_event_is_followed_through_functions_and_what_failed_is_sent_again(kn, tmp_path):
    for name, code in {
        "stock": "print('stock', event['order'])",
        "bill": "print('pay', 9 / event['price'])",
    }.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "parser.py").write_text(f"def handler(event):\n    {code}\n")
        (tmp_path / name / "function.yaml").write_text("spec: {on: [order.followed]}")
        assert (await kn("deploy", name))[0] == Exit.DONE

    sent = '{"order": 17, "price": 3}'
    while "cli/bill" not in (told := (await kn("send", "order.followed", sent, "-o", "json"))[1]):
        await asyncio.sleep(0.2)  # a function's events are known some moments after it
    correlation = json.loads(told)["correlation_id"]
    way = ""
    while not {"cli/stock  stock 17", "cli/bill   pay 3.0"} <= {line[9:] for line in way.splitlines()}:
        way = (await kn("logs", "--correlation", correlation))[1]

    for _ in range(2):
        assert (await kn("invoke", "bill", sent.replace("3", "0")))[0] == Exit.FAILED
    while "2 failed calls" not in (await kn("runs", "retry", "--all", "bill", "--plan"))[2]:
        await asyncio.sleep(0.2)
    (tmp_path / "bill" / "parser.py").write_text("def handler(event):\n    return event['order']\n")
    assert (await kn("deploy", "bill"))[0] == Exit.DONE
    status, lines, told = await kn("runs", "retry", "--all", "bill", "--yes")
    assert (status, lines.count("succeeded")) == (Exit.DONE, 2), told
