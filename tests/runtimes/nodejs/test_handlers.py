"""Which function of a JavaScript parser is called, what is refused at the start, and how an instance ends.

What Go calls is decided before it is compiled, in tests/automation/source.
"""

import re
import subprocess

import pytest

from tests.runtimes.conftest import side_by_side, write

RUN, HANDLER = "exports.run = () => 'called'", "exports.handler = () => 'called'"
MODULE = {"package.json": '{"type": "module"}'}
OWN = {"own.js": "module.exports = 'ed'", "node_modules/mine/index.js": "module.exports = 'call'"}
LOADER = """
const { HandlerError, load } = require('../wrapper/handlers');
const why = (error) => (error instanceof HandlerError ? error.message : 'an error that explains nothing');
exports.handler = ({ wanted, folder }) =>
  load(wanted || 'parser.handler', folder).then(({ call }) => call(), why);
"""


def files_of(code):
    return code if isinstance(code, dict) else {"parser.js": code}


@pytest.fixture
def load(shared, tmp_path):
    """Load files as a start does, in one process for all; return the handler's result, or why it is none."""

    def loaded(code, wanted):
        folder = write(tmp_path / "code", files_of(code))
        return shared("nodejs", {"parser.js": LOADER}).send({"wanted": wanted, "folder": str(folder)}).result

    return loaded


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
        ({"parser.js": "exports.handler = () => require('mine') + require('./own')", **OWN}, ""),
    ],
)
def test_the_handler_is_found(load, files, wanted):
    assert load(files, wanted) == "called"


OTHERS = "none of the functions handler, main, parse, default, lambdaHandler; it exports work:"


@pytest.mark.parametrize(
    ("code", "wanted", "told"),
    [
        ("exports.Tea = class {}; exports.work = () => 1", "", f"{OTHERS} .*with --handler parser.work,"),
        ("require('./nope')", "", "is the file there"),
        ({"other.js": ""}, "", "there is other.js: name the file parser.js, or deploy with"),
        ("", "jobs.run", "no module jobs in the code folder"),
        ({"parser.js": "", "../outside.js": RUN}, "../outside.run", "no module ../outside"),
        ("exports.handler = (e, c, done) => 1", "", "takes 3 arguments"),
        ("exports.handler = function* () {}", "", "is a generator"),
        ("exports.handler = class {}", "", "parser exports no function; it seems"),
    ],
)
def test_a_handler_that_cannot_be_called_is_refused_with_a_reason(load, code, wanted, told):
    assert re.search(told, load(code, wanted))


@pytest.mark.parametrize(
    ("code", "status", "told"),
    [
        ("process.exit(3)", 78, "ended itself with process.exit(3)"),
        ("\nrequire('nope')", 78, "(parser.js, line 2); is it in package.json?"),
        ({"parser.mjs": "import './own'", "own.js": ""}, 78, "name its extension?"),
        ("exports.handler = (", 78, "SyntaxError"),
        ("throw new Error('bad')", 1, "Error: bad (parser.js, line 1)"),
        ("throw 'bad'", 1, "thrown: bad"),
        ("JSON.parse('<p>')", 1, "is not valid JSON"),
    ],
)
def test_a_refusal_ends_the_start_and_its_status_says_whether_it_may_pass(functions, code, status, told):
    """With 78 the platform waits for no restart; what ends with 1 may pass."""
    ended, why = functions.launch("nodejs", files_of(code)).last_words()
    assert (ended, told in why) == (status, True), why


def test_typescript_runs_where_node_runs_it(functions):
    files = {"src/app.ts": "export const handler = (a: number): number => a + 1;"}
    function = functions.launch("nodejs", files, HANDLER="src/app.handler")
    ask = [functions.runtime("nodejs").command[0], "-p", "String(!!process.features.typescript)"]
    if subprocess.check_output(ask) == b"true\n":
        assert function.started().send(1).result == 2
    else:
        status, why = function.last_words()
        assert status == 78
        assert "app.ts is TypeScript, which Node.js runs by itself from 22.18 on" in why


BUSY = """
exports.handler = ({ id, busy, idle }) => {
  console.log(`begun ${id}`);
  const never = new Int32Array(new SharedArrayBuffer(4));
  for (const end = Date.now() + busy; Date.now() < end;) Atomics.wait(never, 0, 0, 50);
  if (idle) return require('timers/promises').setTimeout(idle);
};
exports.later = async (event) => exports.handler(event);
"""


@side_by_side(["handler"], ["later"], languages=["nodejs"])
def test_a_call_whose_caller_went_while_the_loop_was_held_up_does_not_begin(run, name):
    function = run({"parser.js": BUSY}, HANDLER=f"parser.{name}")
    first = function.send_later({"id": "first", "busy": 1000})
    function.wait_for_line("begun first")
    for number in range(5):
        function.begin({"id": f"gone-{number}", "busy": 200}).close()
    assert (function.send({"id": "last"}).status, first.result().status, function.stop()) == (200, 200, 0)
    assert [line for line in function.lines if line.startswith("begun")] == ["begun first", "begun last"]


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


def test_a_call_beside_an_endless_loop_is_answered_after_its_end_and_no_debugger_is_told_of(functions):
    files, starved = {"parser.js": BUSY, "starving.js": STARVING}, "--require ./code/starving.js"
    function = functions.run("nodejs", files, TIMEOUT_SECONDS="0.8", NODE_OPTIONS=starved)
    other = function.send_later({"id": "other", "idle": 200})
    function.wait_for_line("begun other")
    assert function.send({"id": "loop", "busy": 1e9}).status == 504
    assert other.result().status in (200, 504), "its own time may be over, too"
    assert (function.exit_status(), function.printed()) == (1, ["begun other", "begun loop"])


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
