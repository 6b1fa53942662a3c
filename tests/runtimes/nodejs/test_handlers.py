"""Which function of a JavaScript parser is called, what is refused at the start, and how an instance ends.

What Go calls is decided before it is compiled, in tests/automation/source.
"""

import subprocess

import pytest

from tests.runtimes.conftest import side_by_side

RUN, HANDLER = "exports.run = () => 'called'", "exports.handler = () => 'called'"
MODULE = {"package.json": '{"type": "module"}'}
OWN = {
    "parser.js": "exports.handler = () => require('mine') + require('./own')",
    "own.js": "module.exports = 'ed'",
}


@pytest.mark.parametrize(
    ("files", "wanted"),
    [
        ({"parser.js": HANDLER}, ""),
        ({"parser.js": RUN}, "parser.run"),
        ({"parser.js": RUN}, "run"),
        ({"main.js": HANDLER}, "index.handler"),
        ({"jobs/index.js": RUN}, "jobs.run"),
        ({"lib/jobs.cjs": RUN}, "lib/jobs.run"),
        ({"parser.js": "exports.parse = () => 'called'"}, "parser.nope"),
        ({"app.js": "exports.lambdaHandler = () => 'called'"}, "app.handler"),
        ({"parser.js": "module.exports = () => 'called'"}, ""),
        ({"parser.mjs": "export default () => 'called'"}, ""),
        ({"parser.mjs": "export const handler = () => 'called'"}, ""),
        ({"parser.js": "await 0; export const handler = () => 'called'", **MODULE}, ""),
        ({"parser.js": "exports.__esModule = true; exports.default = () => 'called'"}, ""),
        ({**OWN, "node_modules/mine/index.js": "module.exports = 'call'"}, ""),
    ],
)
def test_the_handler_is_found(functions, files, wanted):
    assert functions.run("nodejs", files, HANDLER=wanted).send({}).result == "called"


OTHERS = "none of the functions handler, main, parse, default, lambdaHandler; it exports work:"


@pytest.mark.parametrize(
    ("code", "wanted", "status", "told"),
    [
        ("console.log(1)", "", 78, ["parser exports no function; it seems"]),
        ("process.exit(3)", "", 78, ["ended itself with process.exit(3)"]),
        ("exports.Tea = class {}; exports.work = () => 1", "", 78, [OTHERS, "with --handler parser.work,"]),
        ("\nrequire('nope')", "", 78, ["is it in package.json?", "(parser.js, line 2)"]),
        ("require('./nope')", "", 78, ["is the file there"]),
        ({"parser.mjs": "import './own'", "own.js": ""}, "", 78, ["name its extension?"]),
        ("exports.handler = (", "", 78, ["SyntaxError"]),
        ("throw new Error('bad')", "", 1, ["Error: bad (parser.js, line 1)"]),
        ("throw 'bad'", "", 1, ["thrown: bad"]),
        ("JSON.parse('<p>')", "", 1, ["is not valid JSON"]),
        ({"other.js": ""}, "", 78, ["there is other.js: name the file parser.js, or deploy with"]),
        ("", "jobs.run", 78, ["no module jobs in the code folder"]),
        ("", "../wrapper/main.x", 78, ["no module ../wrapper/main"]),
        ("exports.handler = (e, c, done) => 1", "", 78, ["takes 3 arguments"]),
        ("exports.handler = function* () {}", "", 78, ["is a generator"]),
        ("exports.handler = class {}", "", 78, ["exports no function"]),
    ],
)
def test_a_handler_that_cannot_be_called_ends_the_start_with_a_reason(functions, code, wanted, status, told):
    """With 78 the platform waits for no restart; what ends with 1 may pass."""
    files = code if isinstance(code, dict) else {"parser.js": code}
    ended, why = functions.launch("nodejs", files, HANDLER=wanted).last_words()
    assert (ended, [words for words in told if words not in why]) == (status, [])


def test_typescript_runs_where_node_runs_it(functions):
    files = {"src/app.ts": "export const handler = (a: number): number => a + 1;"}
    function = functions.launch("nodejs", files, HANDLER="src/app.handler")
    ask = [functions.runtime("nodejs").command[0], "-p", "String(!!process.features.typescript)"]
    if subprocess.check_output(ask) == b"true\n":
        assert function.started().send(1).result == 2
    else:
        status, why = function.last_words()
        assert (status, "app.ts is TypeScript, which Node.js runs by itself from 22.18 on" in why) == (
            78,
            True,
        )


BUSY = """
exports.handler = async ({ id, busy, idle }) => {
  console.log(`begun ${id}`);
  for (const end = Date.now() + busy; Date.now() < end;);
  if (idle) await require('timers/promises').setTimeout(idle);
};
"""


def test_a_call_whose_caller_went_while_the_loop_was_held_up_does_not_begin(functions):
    function = functions.run("nodejs", {"parser.js": BUSY})
    first = function.send_later({"id": "first", "busy": 1000})
    function.wait_for_line("begun first")
    for number in range(5):
        function.begin({"id": f"gone-{number}", "busy": 200}).close()
    assert (function.send({"id": "last"}).status, first.result().status, function.stop()) == (200, 200, 0)
    assert [line for line in function.lines if line.startswith("begun")] == ["begun first", "begun last"]


def test_a_call_beside_an_endless_loop_is_answered_after_its_end(functions):
    function = functions.run("nodejs", {"parser.js": BUSY}, TIMEOUT_SECONDS="0.8")
    other = function.send_later({"id": "other", "idle": 200})
    function.wait_for_line("begun other")
    assert function.send({"busy": 1e9}).status == 504
    assert other.result().status in (200, 504), "its own time may be over, too"
    assert function.exit_status() == 1


STARVING = """
const threads = require('worker_threads');
if (threads.isMainThread) {
  threads.Worker = class extends threads.Worker {
    constructor(file, options) { super(file, { ...options, execArgv: ['--require', __filename] }); }
  };
} else {
  const tell = threads.parentPort.postMessage.bind(threads.parentPort);
  threads.parentPort.postMessage = (it) => (tell(it), Atomics.wait(new Int32Array(new SharedArrayBuffer(4))));
}
"""
"""A busy machine: the thread that ends a loop gets no further once it has told of that."""


def test_the_end_after_an_endless_loop_tells_of_no_debugger(functions):
    files, starved = {"parser.js": BUSY, "starving.js": STARVING}, "--require ./code/starving.js"
    function = functions.run("nodejs", files, TIMEOUT_SECONDS="0.1", NODE_OPTIONS=starved)
    assert (function.send({"id": "loop", "busy": 1e9}).status, function.exit_status()) == (504, 1)
    assert function.printed() == ["begun loop"]


@side_by_side(
    ("async () => { await require('timers/promises').setTimeout(300); console.log('flushed'); }", ""),
    ("() => setTimeout(() => { console.log('flushed'); process.exit(); }, 300)", ""),
    ("() => { console.log('flushed'); process.exit(0); }", ""),
    ("() => { console.log('flushed'); setInterval(() => 0, 10); }", "0.3"),
    languages=["nodejs"],
)
def test_listeners_of_the_function_finish_before_the_end_or_the_drain_time_does(run, listener, drain):
    code = f"process.on('SIGTERM', {listener}); exports.handler = () => process.exit(1);"
    function = run({"parser.js": code}, DRAIN_SECONDS=drain)
    assert function.send({}).status == 422
    assert function.stop() == 0
    assert "flushed" in function.lines
    assert drain or function.records()[-1].items() >= {"message": "stopped", "level": "info"}.items()
