"""`deploy` of several folders: which are sent, in which order they are waited for, and how it ends."""

import json
from pathlib import Path

import pytest

from kn_lambda.commands import deploy_folders
from kn_lambda.errors import CommandError, Exit
from kn_lambda.main import main
from tests.kn_lambda.conftest import written

CODE = "def handler(event): ..."
FOLDERS = ("apps/new", "apps/same", "apps/new/inner", "apps/node_modules/x", "apps/.old/y", "other/new")


@pytest.fixture
def done(home, monkeypatch):
    """What is sent and waited for. A function's name says what the service makes of it."""
    done = []
    written(Path.cwd(), {f"{name}/parser.py": CODE for name in (*FOLDERS, "refused", "broken", "gated")})
    monkeypatch.setenv("KN_LAMBDA_SERVER", "http://127.0.0.1:1")
    monkeypatch.setenv("KN_LAMBDA_THIRD_PARTY", "a")

    def deploy(given, output):
        name = Path(given.folder).name
        if name == "refused":
            raise CommandError("no handler", Exit.MISUSED)
        if given.plan:
            is_same = name in ("same", "broken")
            output.result({"status": "planned", "summary": not is_same, "reply": {"status": "skipped"}})
            return Exit.DONE
        done.append(f"sent:{name}")
        output.result({"status": "parked" if name == "gated" else "started"})
        return Exit.WAITS if name == "gated" else Exit.DONE

    def wait(service, name, *_):
        if name == "a/broken":
            raise CommandError("it does not start")
        return {"revision": 1}

    monkeypatch.setattr(deploy_folders, "deploy", deploy)
    monkeypatch.setattr("kn_lambda.rollout.wait", wait)
    monkeypatch.setattr("kn_lambda.rollout.report", lambda name, *_: done.append(f"ready:{name[2:]}"))
    return done


@pytest.mark.parametrize(
    ("words", "status", "steps", "results"),
    [
        ("apps/new apps/same", Exit.DONE, "sent:new sent:same ready:new ready:same", "ready ready"),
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
    ],
)
def test_all_are_sent_before_any_is_waited_for(done, capsys, words, status, steps, results):
    assert main(["deploy", *words.split(), "-o", "json"]) == status

    assert done == steps.split()
    assert [one["result"] for one in json.loads(capsys.readouterr().out or "[]")] == results.split()


@pytest.mark.parametrize(
    ("files", "sent", "said"),
    [
        ({"web/app.py": "from flask import Flask\napp = Flask('a')"}, "web", ""),
        ({"ts/package.json": "{}", "ts/src/index.ts": "export function handler() {}"}, "ts", ""),
        ({"requirements.txt": "", "src/jobs/one/parser.py": CODE}, "one", ""),
        ({"own/function.yaml": "", "own/Dockerfile": "", "own/tools/parser.py": CODE}, "own", ""),
        ({"one/parser.py": CODE, "own/Dockerfile": ""}, "one", "no function was found in here/own"),
    ],
)
def test_functions_are_found_below_a_folder(done, capsys, files, sent, said):
    written(Path("here"), files)

    main(["deploy", "here", "--changed", "--no-wait"])

    assert done == [f"sent:{sent}"]
    assert said in capsys.readouterr().err
