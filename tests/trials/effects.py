"""A trial from the command line, whose new code tries to have effects: on a laptop or in a cluster."""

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
Typing = Callable[..., tuple[int, str]]
"""Runs `kn-lambda` with words; returns its exit status and what it prints."""


def try_effects(
    kn: Typing, folder: Path, server: tuple[str, int], file: str, until: Callable[..., object]
) -> None:
    """Deploy a folder, call it, and try code that reaches for a server and a file; it is left waiting."""
    folder.mkdir()
    (folder / "parser.py").write_text(OLD)
    assert kn("deploy", folder.name)[0] == Exit.DONE
    for price in (5, 7, 9):
        assert kn("invoke", folder.name, json.dumps({"price": price}))[0] == Exit.DONE
    until(lambda: kn("runs", "ls", folder.name, "--grep", '"price": 9', "-o", "json")[1].count("succeeded"))

    (folder / "parser.py").write_text(NEW.format(host=server[0], port=server[1], file=file))
    status, said = kn("deploy", folder.name, "--try")

    assert status == Exit.WAITS, said
    assert "of the last 3 invocations, 2 return the same response, 1 differs (total)\n" in said
    assert '{"price": 7}: total: 15 instead of 14\n' in said
    assert json.loads(kn("get", folder.name, "-o", "json")[1])["revision"] == 1
