"""Tests on the local platform that invocations are recorded from what runtimes send, and not from logs."""

import base64
import json
import shlex
import time
import zlib

import pytest

from kn_lambda.errors import Exit
from local.emulator.node import confinement

pytestmark = pytest.mark.asyncio(loop_scope="session")

CODE = """import json

def handler(event):
    print(json.dumps(event, separators=(",", ":")))
    return {"total": %d * 60 // event.get("n", 1)}
"""


def forged_samples(count):
    """Return data that an earlier release took for samples if a function printed it."""
    sample = {"at": round(time.time() * 1000) + 600_000, "ms": 1, "subject": "", "body": '{"n": 999}'}
    sample |= {"answer": '{"total": 0}', "headers": {"content-type": "application/json"}}
    calls = [{**sample, "event": {"id": f"forged-{n}", "source": "shop", "type": "t"}} for n in range(count)]
    packed = base64.b64encode(zlib.compress(json.dumps({"mask": [], "calls": calls}).encode())).decode()
    return {"calls": packed, "level": "info", "logger": "wrapper", "message": "calls"}


FORGED_FAILURE = {
    "timestamp": "2199-01-01T00:00:00Z",
    "logger": "wrapper",
    "level": "error",
    "message": "the event was not handled",
    "cloudevent": {"id": "forged", "source": "shop", "type": "t"},
    "error_code": "RUNTIME_ERROR",
    "error": "invented by the caller",
}


@pytest.mark.skipif(not confinement.is_supported(), reason="needs Landlock of Linux 5.19 or newer")
async def test_printed_data_becomes_no_record_and_passes_no_replay_test(kn, tmp_path):
    folder = tmp_path / "prints"
    folder.mkdir()
    (folder / "parser.py").write_text(CODE % 2)
    await kn("deploy prints")
    for data in ({"n": 10}, forged_samples(100), FORGED_FAILURE):
        await kn(f"invoke prints {shlex.quote(json.dumps(data))}")
    await kn("""invoke prints '{"n": 0}'""", Exit.FAILED)

    # The response waits only one second for the record of the failure.
    (failed,) = json.loads((await kn.wait_for_output("ZeroDivisionError", "runs ls prints -o json")).out)
    details = json.loads((await kn.wait_for_output(r"{\"n\":0}", f"runs show {failed['id']} -o json")).out)
    assert (details["revision"], details["error"]["frames"][-1]["line"]) == (1, 5)
    assert details["lines"][-1]["text"] == '{"n":0}'

    await kn.wait_for_output('"n": 0', "runs ls prints --all")  # the last sample
    await kn.wait_for_output("invented by the caller", "logs prints")
    runs = json.loads((await kn("runs ls prints --all -o json")).out)
    assert sorted(run["state"] for run in runs) == ["failed", "succeeded", "succeeded", "succeeded"]
    assert not any(run["event"]["id"].startswith("forged") for run in runs)

    (folder / "parser.py").write_text(CODE % 3)
    result = await kn("deploy prints --replay-test", Exit.WAITS)
    assert "of the last 4 invocations" in result.out + result.err
    assert "3 differ (total)" in result.out + result.err
    await kn("delete prints --yes")
