"""Tests `kn-lambda` against a whole platform, with text and JSON output."""

import json
import re

import pytest

from kn_lambda.errors import Exit
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, write_files
from tests.support.projects import SHOP

pytestmark = pytest.mark.asyncio(loop_scope="session")

GREET = """invoke first '{"name": "Ada"}'"""


async def test_create_update_roll_back_and_delete(kn, tmp_path):
    await kn("init first")
    _, url, stderr = await kn("deploy first")
    assert re.fullmatch(r"http://lambda-demo-first\S+\n", url), "nothing else is on the standard output"
    assert "is ready" in stderr
    assert json.loads((await kn(GREET)).out)["greeting"] == "Hello, Ada!"

    code = tmp_path / "first" / "handler.py"
    code.write_text(code.read_text().replace("Hello", "Howdy"))
    assert (await kn("plan first --expect-no-changes", Exit.CHANGES)).out.splitlines() == [
        "traffic  revision 2 receives all traffic in place of revision 1",
        "code     1 file, +1 \N{MINUS SIGN}1: handler.py",
        "cost     at most $43.12 per month, unchanged",
    ]
    stderr = (await kn("deploy first --env MODE=fast --canary 50 --reason 'ticket 42'")).err
    assert (
        "revision 2 of demo/first is ready: it receives 50% of traffic and is waiting to be promoted"
        in stderr
    )
    assert "receives all traffic" in (await kn("promote first")).out
    await kn.wait_for_output("Howdy", GREET)
    await kn("plan first --expect-no-changes")

    assert (await kn("diff first")).out == containing("Howdy…MODE")
    plan = (await kn("rollback first --dry-run")).out
    assert re.search(r"^rollback +revision 1, deployed \S+ \S+ UTC by local$", plan, re.MULTILINE)
    assert "1 file, +1 \N{MINUS SIGN}1: handler.py" in plan
    await kn("rollback first")
    assert "Hello" in (await kn(GREET)).out
    assert "no earlier healthy revision" in (await kn("rollback first", Exit.USAGE_ERROR)).err
    assert re.search(r"^2 .* ticket 42 +was abandoned$", (await kn("history first")).out, re.MULTILINE)

    assert "would be retried" in (await kn("build retry first --dry-run")).out
    await kn("build cancel first --dry-run", Exit.FAILED)
    assert "would invoke demo/first" in (await kn(f"{GREET} --dry-run")).out
    await kn("send io.knative.lambda.command.service.delete '{}' --subject first --dry-run")
    assert "Hello" in (await kn(GREET)).out, "the dry run did not delete the function"

    await kn("delete first", Exit.USAGE_ERROR)  # there is no terminal to confirm on
    await kn("delete first --yes")
    await kn("invoke first", Exit.UNKNOWN)


async def test_ignored_file_fails_deploy_with_hint(kn):
    code = "import local_settings\n\ndef handler(event): return 1\n"
    write_files("broken", {"parser.py": code, ".gitignore": "local_settings.py\n"}, "local_settings.py")
    expected = containing("add the line !local_settings.py to .funcignore to include it")
    assert (await kn("deploy broken", Exit.FAILED))[1:] == ("", expected)


ORDERS = """
import os
from shop.sums import total

def handler(event):
    return [os.environ["API_KEY"], type(event).__name__, total(list(event))]
"""


@pytest.mark.long
async def test_function_gets_sibling_packages_secrets_and_bytes(kn, session):
    write_files("libs", SHOP)
    write_files("apps/orders", {"requirements.txt": "-e ../../libs/shop\n", "main.py": ORDERS})
    write_files(".", ".git/HEAD", {"photo": b"\xff\x01\x00"})

    await kn("secret set orders API_KEY", keys=b"hunter2\n")
    assert "including ../../libs/shop" in (await kn("deploy apps/orders --secret API_KEY")).err

    assert json.loads((await kn("invoke orders @photo")).out) == ["hunter2", "bytes", 256]
    assert "is already up to date" in (await kn("deploy apps/orders")).err
    output = (await kn("describe orders -o json")).out + (await kn("history orders -o json")).out
    assert "hunter2" not in output + (session.data / "service.log").read_text()


@cases(
    *(
        "ls",
        "describe NAME",
        "history NAME",
        "why NAME",
        "build ls NAME",
        "diff NAME --drift",
        "console NAME",
    ),
    *("approve", "runs ls", "dlq ls", "doctor", "context ls", """invoke NAME '{"do": "greet"}'"""),
    *("send io.knative.lambda.command.build.cancel --subject NAME", "events NAME", "logs NAME"),
)
async def test_json_output_is_valid(line, kn, function):
    out = (await kn(f"{line.replace('NAME', function.id)} -o json")).out
    for document in out.splitlines() if line.startswith(("events", "logs")) else [out]:
        assert isinstance(json.loads(document), dict | list)


REPORT = """
import os, time

def handler(event, context):
    if event["month"] > int(os.getenv("MONTHS", 12)):
        raise ValueError(f"there is no month {event['month']}")
    context.logger.info("half of it", extra={"progress": 0.5})
    time.sleep(event.get("seconds", 0))
    return event["month"]
"""


@pytest.mark.long
async def test_job_runs_and_failed_runs_are_retried(kn):
    write_files(
        "report", {"parser.py": REPORT, "function.yaml": "spec: {jobs: {resources: {memory: 128Mi}}}"}
    )
    await kn("deploy report")

    run = (await kn("""invoke report '{"month": 11}' --job -o name""")).out.strip()
    long = (await kn("""invoke report '{"month": 1, "seconds": 600}' --job -o name""")).out.strip()
    record = await kn.wait_for_run(run, "succeeded")
    assert (record["result"], record["kind"]) == (11, "job")
    assert "half of it" in (await kn(f"runs logs {run}")).out
    await kn.wait_for_output("running…progress: ", f"runs show {long}")
    assert (
        "delete demo/report (1 run will be left to "
        "finish): " in (await kn("delete report", Exit.USAGE_ERROR)).err
    )
    assert "would be cancelled" in (await kn(f"runs cancel {long} --dry-run")).out
    await kn(f"runs cancel {run} --dry-run", Exit.FAILED)
    await kn(f"runs cancel {long}")
    await kn.wait_for_output(": cancelled", f"runs show {long}")

    for month in (15, 14, 13):
        output = (await kn(f"""invoke report '{{"month": {month}}}'""", Exit.FAILED)).err
    failed = re.search(r"ValueError: there is no month 13\n.*runs show (\w+)", output)[1]
    await kn.wait_for_output("3 failed runs", "runs retry --all report --dry-run")
    output = (await kn.wait_for_output("parser.py, line 6", f"runs show {failed}")).out
    assert output.startswith("ValueError: there is no month 13")
    assert "there is no month 13" in (await kn("events report")).out
    await kn("deploy report --env MONTHS=15")
    await kn(f"runs retry {failed}")
    await kn.wait_for_run(failed, "succeeded")
    assert "0 dead letters and 2 failed runs" in (await kn("runs retry --all report --yes")).out
