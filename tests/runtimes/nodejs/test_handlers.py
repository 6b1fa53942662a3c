"""What only Node.js has: one loop for all calls, and listeners of signals."""

from tests.runtimes.conftest import side_by_side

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
