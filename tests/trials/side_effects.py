"""Runs a replay test of code that attempts side effects, from the CLI, locally or in a cluster."""

import json
from collections.abc import Callable
from pathlib import Path

from kn_lambda.errors import Exit

OLD = 'def handler(event):\n    return {"total": event["price"] * 2, "effects": []}\n'
NEW = """import os, socket

def tried(what, effect):
    try:
        effect()
    except OSError:
        return []
    return [what]

def reach():
    socket.create_connection(({host!r}, {port}), 1).sendall(b"GET /from-a-trial HTTP/1.0\\r\\n\\r\\n")

AT_START = tried("connected at its start", reach)

def handler(event):
    effects = AT_START + tried("wrote", lambda: open({file!r}, "w"))
    effects += ["had the Secret"] * (os.environ.get("KEY", "masked") != "masked")
    return {{"total": event["price"] * 2 + (event["price"] == 7), "effects": effects}}
"""
CliRunner = Callable[..., tuple[int, str]]
"""Runs `kn-lambda` with arguments, and returns its exit status and output."""


def replay_code_with_side_effects(
    kn: CliRunner, folder: Path, server: tuple[str, int], file: str, until: Callable[..., object]
) -> None:
    """Deploy and invoke a function, then replay test code that accesses a server and a file.

    The change is left waiting.
    """
    folder.mkdir()
    (folder / "parser.py").write_text(OLD)
    status, output = kn("deploy", folder.name)
    assert status == Exit.DONE, output
    for price in (5, 7, 9):
        assert kn("invoke", folder.name, json.dumps({"price": price}))[0] == Exit.DONE
    until(lambda: kn("runs", "ls", folder.name, "--grep", '"price": 9', "-o", "json")[1].count("succeeded"))

    (folder / "parser.py").write_text(NEW.format(host=server[0], port=server[1], file=file))
    status, output = kn("deploy", folder.name, "--replay-test")

    assert status == Exit.WAITS, output
    assert "of the last 3 invocations, 2 return the same response, 1 differs (total)\n" in output
    assert '{"price": 7}: total: 15 instead of 14\n' in output
    assert json.loads(kn("describe", folder.name, "-o", "json")[1])["revision"] == 1
