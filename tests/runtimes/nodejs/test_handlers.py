"""Which function of a JavaScript parser is called; and what is refused at the start, with a text that helps.

What Go calls is decided before it is compiled (tests/automation/source/test_go.py).
"""

import json
import subprocess

import pytest

from tests.runtimes.nodejs.conftest import result

ONE = "exports.{name} = (event) => '{name}';\n"


@pytest.mark.parametrize(
    ("files", "wanted", "called"),
    [
        pytest.param({"parser.js": ONE.format(name="handler")}, "", "handler", id="default"),
        pytest.param({"parser.js": ONE.format(name="run")}, "parser.run", "run", id="as-named"),
        pytest.param({"parser.js": ONE.format(name="run")}, "run", "run", id="function-only"),
        pytest.param({"main.js": ONE.format(name="handler")}, "index.handler", "handler", id="other-file"),
        pytest.param({"jobs/index.js": ONE.format(name="run")}, "jobs.run", "run", id="folder"),
        pytest.param({"lib/jobs.cjs": ONE.format(name="run")}, "lib/jobs.run", "run", id="path"),
        pytest.param({"parser.js": ONE.format(name="parse")}, "parser.nope", "parse", id="fallback-parse"),
        pytest.param({"app.js": ONE.format(name="lambdaHandler")}, "app.handler", "lambdaHandler", id="aws"),
        pytest.param({"parser.js": "module.exports = () => 'itself'"}, "", "itself", id="module-itself"),
        pytest.param({"parser.mjs": "export default () => 'default'"}, "", "default", id="default-export"),
        pytest.param({"parser.mjs": "export const handler = () => 'esm'"}, "", "esm", id="ecmascript"),
        pytest.param(
            {
                "parser.js": "await 0; export const handler = () => 'esm'",
                "package.json": '{"type": "module"}',
            },
            "",
            "esm",
            id="type-module",
        ),
        pytest.param(
            {"parser.js": "exports.__esModule = true; exports.default = () => 'ts'"},
            "",
            "ts",
            id="transpiled",
        ),
        pytest.param(
            {
                "parser.js": "const mine = require('mine'); exports.handler = () => mine + require('./own')",
                "own.js": "module.exports = 2",
                "node_modules/mine/index.js": "module.exports = 1",
            },
            "",
            3,
            id="packages-and-own-modules",
        ),
    ],
)
def test_the_function_that_is_called(begin, files, wanted, called) -> None:
    function = begin(files, HANDLER=wanted).started()

    assert function.send({}).data["result"]["body"] == called


@pytest.mark.parametrize(
    ("files", "wanted", "text"),
    [
        pytest.param(
            {"parser.js": "console.log(1)"}, "", "parser exports no function; it seems", id="script"
        ),
        pytest.param({"parser.js": "process.exit(3)"}, "", "ended itself with process.exit(3)", id="exits"),
        pytest.param(
            {"parser.js": "exports.work = () => 1"}, "", "with --handler parser.work,", id="other-name"
        ),
        pytest.param(
            {"parser.js": "exports.Tea = class {}; exports.work = () => 1"},
            "",
            "none of the functions handler, main, parse, default, lambdaHandler; it exports work:",
            id="other-name-beside-a-class",
        ),
        pytest.param({"parser.js": "\nrequire('nope')"}, "", "is it in package.json?", id="missing"),
        pytest.param({"parser.js": "\nrequire('nope')"}, "", "(parser.js, line 2)", id="place"),
        pytest.param({"parser.js": "require('./nope')"}, "", "is the file there", id="missing-file"),
        pytest.param(
            {"parser.mjs": "import './own'", "own.js": ""}, "", "name its extension?", id="no-extension"
        ),
        pytest.param({"parser.js": "exports.handler = ("}, "", "SyntaxError", id="syntax"),
        pytest.param(
            {"parser.js": "throw new Error('bad')"}, "", "Error: bad (parser.js, line 1)", id="throws"
        ),
        pytest.param({"parser.js": "throw 'bad'"}, "", "thrown: bad", id="throws-text"),
        pytest.param({"parser.js": "JSON.parse('<p>')"}, "", "is not valid JSON", id="data"),
        pytest.param(
            {"other.js": ""}, "", "there is other.js: name the file parser.js, or deploy with", id="no-module"
        ),
        pytest.param({"parser.js": ""}, "jobs.run", "no module jobs in the code folder", id="named-module"),
        pytest.param({"parser.js": ""}, "../wrapper/main.x", "no module ../wrapper/main", id="outside"),
        pytest.param(
            {"parser.js": "exports.handler = (e, c, done) => 1"}, "", "takes 3 arguments", id="callback"
        ),
        pytest.param(
            {"parser.js": "exports.handler = function* () {}"}, "", "is a generator", id="generator"
        ),
        pytest.param({"parser.js": "exports.handler = class {}"}, "", "exports no function", id="class"),
    ],
)
def test_handlers_that_cannot_be_called_end_the_start_with_a_reason(begin, files, wanted, text) -> None:
    function = begin(files, HANDLER=wanted)

    may_pass = ": bad" in text or "JSON" in text
    assert function.exit_status() == (1 if may_pass else 78), "78 has the platform wait for no restart"
    last = function.records()[-1]
    assert last["level"] == "critical"
    assert text in last["message"]


def test_typescript_runs_where_node_runs_it(begin, runtimes):
    code = "export const handler = (a: number): number => a + 1;"
    function = begin({"src/app.ts": code}, HANDLER="src/app.handler")
    known = subprocess.run(
        [runtimes["nodejs"].command[0], "-p", "JSON.stringify(!!process.features.typescript)"],
        capture_output=True,
        check=True,
    )

    if json.loads(known.stdout):
        assert result(function.started().send(1)) == 2
    else:
        assert function.exit_status() == 78
        assert (
            "app.ts is TypeScript, which Node.js runs by itself from 22.18 on"
            in function.records()[-1]["message"]
        )
