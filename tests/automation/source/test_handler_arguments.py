"""Handlers that no wrapper could call are refused before a build, and only where there is no doubt."""

from pathlib import Path

import pytest

from automation.errors import InvalidEvent
from automation.source import handler_arguments
from automation.source.code import held
from runtimes.python.wrapper.handlers import FALLBACK_FUNCTIONS

ROOT = Path(__file__).resolve().parents[3]


def refuse(entry, text, name):
    handler_arguments.refuse_arguments(held({entry: text.encode()}), entry, f"module.{name}")


@pytest.mark.parametrize(
    ("entry", "text", "problem"),
    [
        ("main.py", "def handler(event, context, callback): ...", "handler with 3 arguments"),
        ("main.py", "async def handler(a: dict[str, int], b, /, c, d=(1, 2)): ...", "with 3 arguments"),
        ("main.py", "def handler(): ...", "handler with 0 arguments"),
        ("main.py", "# the handler\nprint('main')\n", "none of the functions handler, main, parse"),
        ("index.js", "exports.handler = async (event, context, callback) => {}", "with 3 arguments"),
        ("index.js", "module.exports.handler = function (a, { b, c }, d) {}", "with 3 arguments"),
        ("index.mjs", "export async function handler(req, res, next) {}", "with 3 arguments"),
        ("index.ts", "export const handler = (a: A, b: B, c?: C) => 1", "with 3 arguments"),
        ("index.js", "exports.hello = (req, res) => res.send('x')", "exports only hello"),
        ("index.js", "require('express')().listen(80)", "exports nothing"),
        ("a.go", "package a\nfunc handler(a, b string, c []int) error {}", "with 3 arguments"),
    ],
)
def test_a_handler_that_cannot_be_called_is_refused(entry, text, problem):
    with pytest.raises(InvalidEvent, match=f"{entry} .*{problem}.*(?:write|export) `"):
        refuse(entry, text, "handler")


@pytest.mark.parametrize(
    ("entry", "text"),
    [
        ("main.py", "def handler(event, context=None, sep=', '): ..."),
        ("main.py", "def handler(event, *rest, key=1, **more): ..."),
        ("main.py", "def handler(*_): ..."),
        ("main.py", "def handler(event,  # one, two, three\n    context): ..."),
        ("main.py", "@with_database\ndef handler(event, context, database): ..."),
        ("main.py", "def handler(a, b, c): ...\nhandler = partial(handler, 1)"),
        ("main.py", '"""\ndef handler(a, b, c): ...\n"""\ndef main(event): ...'),
        ("main.py", "from shop import *"),
        ("main.py", "def lambda_handler(event, context): ..."),
        ("index.js", "exports.handler = (event, context, extra = ',') => {}"),
        ("index.js", "exports.handler = (event, /* a, b, */ context) => {}"),
        ("index.js", "exports.handler = (a, b, c) => {}\nexports.handler = wrap(exports.handler)"),
        ("index.js", "exports.handler = (first, second, wrapped)(1)"),
        ("index.js", "module.exports = require('./app')"),
        ("index.js", "this.handler = () => 1"),
        ("index.ts", "export const handler = (a: Map<string, number>, b: B) => 1"),
        ("index.ts", "export function handler(this: void, a: A, b: B) {}"),
        ("a.go", "package a\n/*\nfunc handler(a, b, c int) {}\n*/\nvar handler = other"),
        ("a.go", "package a\nfunc handler(ctx context.Context, event map[string]any) {}"),
    ],
)
def test_a_handler_that_may_be_callable_is_not_refused(entry, text):
    refuse(entry, text, "handler")


def test_the_wrappers_look_for_the_same_functions():
    """A handler that only a wrapper knows would be refused."""
    script = (ROOT / "runtimes" / "nodejs" / "wrapper" / "handlers.js").read_text()

    assert handler_arguments.PYTHON == FALLBACK_FUNCTIONS
    assert f"const FALLBACKS = {list(handler_arguments.NODEJS)};" in script
