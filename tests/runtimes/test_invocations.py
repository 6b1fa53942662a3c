"""Tests what Python and JavaScript handlers can receive, return, raise and log.

The handlers evaluate the expression in the event.
"""

import fcntl
from urllib.parse import quote

import pytest

from tests.runtimes.conftest import by_language, only
from tests.runtimes.process import EVENT, EXHAUSTED, INVALID, PERMANENT, TRANSIENT

PYTHON = """
import asyncio, concurrent.futures, contextvars, datetime, decimal, errno, json, logging, socket, subprocess
import sys, threading, types, uuid
import events, installed, numpy, wrapper
from shop.sums import total

logging.getLogger("mine").warning("at import")
shop = contextvars.ContextVar("shop")
shop.set("tea")
decimal.getcontext().rounding = decimal.ROUND_HALF_UP
numpy.seterrobj([8192, 3, None])
pool, circle = concurrent.futures.ThreadPoolExecutor(1), []
circle.append(circle)
NAME, TOKEN = "CheckpointToken", "c2Vj" * 20 + "%3D"

class Rude(Exception):
    def __str__(self): raise ValueError("no")

def like(*names):
    kind = Exception
    for name in reversed(names):
        kind = type(name, (kind,), {})
    return kind

def answered(status):
    error = OSError(f"status {status}")
    error.response = types.SimpleNamespace(status_code=status, headers={})
    return error

def throw(error): raise error
def run(*command): return subprocess.check_output(command, text=True).strip()
def soon(*call): asyncio.get_running_loop().call_soon(*call)
def pooled(work): return pool.submit(work).result()

def threads(work, number=1):
    started = [threading.Thread(target=work) for _ in range(number)]
    [each.start() for each in started], [each.join() for each in started]

async def later(work):
    await asyncio.sleep(0)
    return work()

def handler(event, context):
    if isinstance(event, dict) and "do" in event:
        return eval(event["do"], globals() | {"event": event, "context": context})
    print(type(event).__mro__[-2].__name__, "of", event.source, event.data, flush=True)
    return later(lambda: event) if event.subject == "async" else event
"""
NUMPY = """
import threading

_errors = threading.local()  # as numpy 1 keeps its error state

def geterrobj(): return getattr(_errors, "mode", [8192, 521, None])
def seterrobj(mode): _errors.mode = mode
"""
JAVASCRIPT = """
const { Readable } = require('stream');
const { EventEmitter } = require('events');
const PNG = Buffer.from([0x89, 0x50, 0x4e, 0x47]);
const circle = {};
circle.self = circle;
const lost = new Error('no answer', { cause: new Error('refused') });
const raise = (error) => { throw error; };
const fail = () => raise(new TypeError('astray'));
const like = (name, message = 'bad') => Object.assign(new Error(message), { name });
const answered = (status) => Object.assign(new Error('bad'), { response: { status, headers: {} } });
const typed = (type, more) => ({ headers: { 'Content-Type': type }, ...more });
class Money { #cents = 5; get cents() { return this.#cents; } }
class Options { constructor(more) { Object.assign(this, more); } check() {} }
const back = (event) => (event?.[0] === 'behind' ? [event.length, event.data.length, event.type] : event);
exports.handler = (event, context) => (event?.do ? eval(`(${event.do})`) : back(event));
"""
FILES = {
    "parser.py": PYTHON,
    "parser.js": JAVASCRIPT,
    "numpy.py": NUMPY,
    "prices.json": '{"tea": 3}',
    "wrapper.py": "NAME = 'mine'",
    "events.py": "NAME = 'mine too'",
    "src/shop/__init__.py": "",
    "src/shop/sums.py": "total = sum",
    "site-packages/uuid.py": "this is no Python",
    "site-packages/installed.py": "NAME = 'found'",
    "site-packages/more.pth": "elsewhere\n",
    "site-packages/elsewhere/editable.py": "print('also found')",
    "bin/greet": "#!/bin/sh\necho hello\n",
    "wrapper.js": "module.exports = 'mine'",
    "server.js": "module.exports = 'too'",
    "node_modules/.bin/tool": "#!/bin/sh\necho found\n",
}
LOST = "Error: no answer; cause: Error: refused"
BUFFER = {"type": "Buffer", "data": [137, 80, 78, 71]}
MIXED, KEYS = {"HANDLER_EVENT": "mixed"}, ["do", "a", "source", "time"]
HINT = "or set HANDLER_EVENT to mixed"


@pytest.fixture
def do(common):
    """Have an expression evaluated, which is also the call's correlation id."""
    return lambda text, **env: common(FILES, **env).send({"do": text}, x_correlation_id=quote(text)[:256])


@pytest.fixture
def logged(do, common):
    """Have an expression evaluated, and return its call's first record with these fields."""

    def record(text, **fields):
        return common(FILES).wait_for_record(correlation_id=do(text).data["correlationId"], **fields)

    return record


@by_language(
    "text, result",
    python=[
        ("json.load(open('prices.json'))", {"tea": 3}),
        ("[wrapper.NAME, events.NAME, installed.NAME, total([1, 2])]", ["mine", "mine too", "found", 3]),
        ("run('python', '-c', 'import editable, wrapper; print(wrapper.NAME)')", "also found\nmine"),
        ("run('greet')", "hello"),
        ("{'a': [datetime.date(2026, 1, 31), datetime.time(7, 32)]}", {"a": ["2026-01-31", "07:32:00"]}),
        ("[datetime.datetime(2026, 1, 31, 7, 32, tzinfo=datetime.UTC)]", ["2026-01-31T07:32:00+00:00"]),
        ("[type('Mine', (datetime.datetime,), {})(2026, 1, 31)]", ["2026-01-31T00:00:00"]),
        ("[__import__('decimal').Decimal('0.10')]", ["0.10"]),
        ("[uuid.UUID(int=1)]", ["00000000-0000-0000-0000-000000000001"]),
        ("'\\ud800 ü'", "\ud800 ü"),
    ],
    nodejs=[
        ("require('fs').readFileSync('./prices.json', 'utf8')", '{"tea": 3}'),
        ("require('child_process').execSync('tool').toString()", "found\n"),
        ("[require('./wrapper'), require('./server')]", ["mine", "too"]),
        ("{ 0: 'first', a: null, b: {}, gone: undefined }", {"0": "first", "a": None, "b": {}}),
        ("((same) => [same, same, Object.create(null), Object(1)])({})", [{}, {}, {}, 1]),
        ("[new Options(), new Options({ a: null })]", [{}, {"a": None}]),
        ("[new URL('http://a/'), new Date(0)]", ["http://a/", "1970-01-01T00:00:00.000Z"]),
        ("{ type: 'Buffer', copy: JSON.parse(JSON.stringify(PNG)) }", {"type": "Buffer", "copy": BUFFER}),
    ],
)
def test_handler_uses_project_and_returns_json(do, text, result):
    assert do(text).result == result


@only("nodejs")
def test_bigint_becomes_an_integer(do):
    assert do("{ wei: [-(2n ** 64n), null, 1] }").result == {"wei": [-(2**64), None, 1]}
    assert "[1] is NaN" in do("[1n, NaN]").message


@only("nodejs")
@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("new Request('http://a/')", "a Request"),
        ("new ReadableStream()", "a ReadableStream"),
        ("Readable.from(['a'])", "a Readable"),
        ("PNG", "a Buffer"),
        ("new Uint8Array(2)", "a Uint8Array"),
        ("new ArrayBuffer(2)", "an ArrayBuffer"),
        ("(function* () { yield 1; })()", "a Generator"),
        ("new Money()", "a Money"),
        ("new Date(NaN)", "an invalid Date"),
        ("new Map([[1, 2]])", "a Map"),
        ("new BigInt64Array(2)", "a BigInt64Array"),
    ],
)
def test_unserializable_value_is_named_with_path(do, text, name):
    for reply, path in ((do(f"Promise.resolve({text})"), "it"), (do(f"{{ a: [{text}] }}"), "a[0]")):
        assert reply.failure == PERMANENT
        assert f"not JSON-serializable: {path} is {name};" in reply.message


@by_language(
    "text, failure, told",
    python=[
        ("{'orders': [{'id': 1}, {'id': 1j}]}", PERMANENT, "contains a complex at ['orders'][1]['id']"),
        ("{'price': float('nan')}", PERMANENT, "at ['price']"),
        ("[0, {(1, 2): 3}]", PERMANENT, "at [1]"),
        ("float('nan')", PERMANENT, "not JSON compliant"),
        ("{(1, 2): 3}", PERMANENT, "keys must be"),
        ("b'raw'", PERMANENT, "it contains a bytes"),
        ("circle", PERMANENT, "Circular"),
        ("event.source", PERMANENT, HINT),
        ("event['type']", PERMANENT, HINT),
        ("event['price']", PERMANENT, "KeyError: 'price'"),
        ("throw(ValueError('blockId is missing'))", INVALID, "ValueError: blockId is missing"),
        ("throw(TypeError('bad'))", INVALID, ""),
        ("throw(ImportError('bad'))", PERMANENT, ""),
        ("throw(KeyboardInterrupt())", PERMANENT, ""),
        ("throw(Rude())", PERMANENT, ""),
        ("throw(TimeoutError('bad'))", TRANSIENT, ""),
        ("throw(socket.gaierror(8, 'bad'))", TRANSIENT, ""),
        ("throw(MemoryError('bad'))", EXHAUSTED, ""),
        ("throw(OSError('no image'))", PERMANENT, ""),
        ("throw(OSError(errno.ENOTEMPTY, 'bad'))", PERMANENT, ""),
        ("throw(like('ConnectError', 'NetworkError')('bad'))", TRANSIENT, ""),
        ("throw(like('ServerSelectionTimeoutError', 'AutoReconnect')('bad'))", TRANSIENT, ""),
        ("throw(like('AuthenticationError', 'ConnectionError')('bad'))", PERMANENT, ""),
        ("throw(like('OperationalError')('Connection refused'))", TRANSIENT, ""),
        ("throw(like('OperationalError')('no such table: connections'))", PERMANENT, ""),
        ("throw(answered(404))", PERMANENT, ""),
        ("throw(answered(503))", TRANSIENT, ""),
    ],
    nodejs=[
        ("{ a: [1, { 'b c': NaN }] }", PERMANENT, 'a[1]["b c"] is NaN'),
        ("{ b: circle }", PERMANENT, "b.self is a circular reference"),
        ("{ later: Promise.resolve(1) }", PERMANENT, "later is a Promise"),
        ("[new Error('x')]", PERMANENT, "[0] is an Error"),
        ("[Response.json(1)]", PERMANENT, "[0] is a Response;"),
        (
            "new Response(new ReadableStream({ start: (it) => it.error(lost) }))",
            PERMANENT,
            "Error: no answer",
        ),
        ("new Promise(() => setTimeout(fail))", INVALID, "TypeError: astray"),
        ("event.envelope.type", INVALID, HINT),
        ("raise('no tea')", PERMANENT, "thrown: no tea"),
        ("raise(like('APIConnectionTimeoutError'))", TRANSIENT, "bad"),
        ("raise(like('MongoNetworkError'))", TRANSIENT, "bad"),
        ("raise(like('Error', 'Connection terminated unexpectedly'))", TRANSIENT, "terminated"),
        ("raise(like('ConnectionStringError'))", PERMANENT, "bad"),
        ("raise(answered(404))", PERMANENT, "bad"),
        ("raise(answered(503))", TRANSIENT, "bad"),
        ("raise(lost)", PERMANENT, LOST),
    ],
)
def test_failure_has_message_and_retryability(do, text, failure, told):
    assert (reply := do(text)).failure == failure
    assert told in reply.message
    assert (HINT in reply.message) == (told == HINT)


@by_language(
    "text, stack",
    python=[
        ("throw(ValueError('bad'))", "in throw"),
        ("later(lambda: soon(asyncio.create_task, later(lambda: throw(OSError('task')))))", "OSError: task"),
        ("threading.Thread(target=lambda: 1 / 0).start()", "ZeroDivisionError: division by zero"),
    ],
    nodejs=[
        ("raise(lost)", "[cause]: Error: refused\n    at"),
        ("void Promise.reject(new Error('astray'))", "Error: astray\n    at"),
        ("void setTimeout(fail)", "TypeError: astray\n    at"),
        ("void setImmediate(() => new EventEmitter().emit('error', like('Error', 'astray')))", "astray"),
    ],
)
def test_late_error_is_logged_with_its_invocation(do, logged, text, stack):
    assert stack in logged(text, level="error")["stack"]
    assert do("1").result == 1


@only("python")
def test_late_exit_does_not_affect_other_invocations(do):
    assert (do("later(lambda: soon(sys.exit, 3))").status, do("later(lambda: 1)").result) == (200, 1)


def response_result(status, kind, body, **more):
    return {"statusCode": status, "headers": {"content-type": kind} if kind else {}, "body": body, **more}


TEXT, FORM = "text/plain;charset=UTF-8", "application/x-www-form-urlencoded;charset=UTF-8"
OWN_JSON = "application/x+json"
IMAGE = response_result(200, "image/png", "iVBORw==", isBase64Encoded=True)
SHOP = response_result(201, "", {"id": 7}, headers={"content-type": "application/json", "x-shop": "tea"})
COOKIES = "{ headers: ['a=1', 'b=2'].map((it) => ['Set-Cookie', it]) }"


@only("nodejs")
@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("Response.json({ id: 7 }, { status: 201, headers: { 'X-Shop': 'tea' } })", SHOP),
        ("Promise.resolve(new Response('hello'))", response_result(200, TEXT, "hello")),
        ("new Response(PNG, typed('image/png'))", IMAGE),
        ("new Response(null, { status: 204 })", response_result(204, "", None)),
        ("new Response(new URLSearchParams({ a: 'b c' }))", response_result(200, FORM, "a=b+c")),
        (f"new Response('[1]', typed('{OWN_JSON}', {{ status: 404 }}))", response_result(404, OWN_JSON, [1])),
        (f"new Response('', {COOKIES})", response_result(200, TEXT, None, cookies=["a=1", "b=2"])),
    ],
)
def test_response_keeps_status_headers_and_body(do, text, result):
    assert do(text).data["result"] == result


@only("nodejs")
def test_response_body_is_subject_to_timeout(do):
    assert do("new Response(new ReadableStream())", TIMEOUT_SECONDS="0.2").status == 504


THROTTLED = """
const { prototype } = require('node:http').ServerResponse;
const { end } = prototype;
const never = new Int32Array(new SharedArrayBuffer(4));
prototype.end = function (...given) {
  for (const until = Date.now() + 1500; Date.now() < until; ) Atomics.wait(never, 0, 0, 50);
  return end.apply(this, given);
};
exports.handler = () => new Promise(() => {});
"""


@only("nodejs")
def test_watchdog_lets_slow_timeout_response_finish(run):
    assert run({"parser.js": THROTTLED}, TIMEOUT_SECONDS="0.2").send({}).status == 504


@by_language(
    "text, result",
    python=[
        ("[event['data']['a'], event['type']]", [1, "t.parser.start"]),
        ("[event.id, event.source, event.type]", ["e-1", "network.notifi.acme", "t.parser.start"]),
        ("[event.subject, event.time, event['time']]", [None, None, "mine"]),
        ("[event.get('nope', 5), event.get('source', 5)]", [5, None]),
        ("list(event)", KEYS),
    ],
    nodejs=[
        ("[event.data.a, event.type, event.source, event.time]", [1, "t.parser.start", None, "mine"]),
        ("event.id = 'mine', Object.keys(JSON.parse(JSON.stringify(event)))", [*KEYS, "id"]),
        ("Object.keys({ ...event })", KEYS),
        ("[PNG, new Uint8Array(2), new Date(NaN), new Money()]", [BUFFER, {"0": 0, "1": 0}, None, {}]),
        ("Response.json({ id: 7 })", {"id": 7}),
    ],
)
def test_mixed_events_stay_compatible(common, text, result):
    data = {"do": text, "a": 1, "source": None, "time": "mine"}
    assert common(FILES, **MIXED).send(data).result == result


@only("python")
def test_python_mixed_event_round_trips_any_data(common):
    function = common(FILES, **MIXED)
    for data, kind in (([1], "list"), ("a", "str"), (1.5, "float"), (True, "int"), (None, "dict")):
        assert function.send(data).result == function.send(data, ce_subject="async").result == data
        function.wait_for_line(f"{kind} of network.notifi.acme {data}")
    function.request("POST", "/", b"\xff", EVENT | {"content-type": "x/y"})
    function.wait_for_line("bytes of network.notifi.acme b'\\xff'")


@only("nodejs")
def test_nodejs_mixed_event_round_trips_any_data(common):
    function = common(FILES, **MIXED)
    for data in ([1, 2], "a", 0, False, None):
        assert function.send(data).result == data
    assert function.send(["behind", 2]).result == [2, 2, EVENT["ce-type"]]


@only("python")
@pytest.mark.parametrize("env", [{}, {"MAX_CONCURRENCY": "1"}], ids=["threads", "main thread"])
@pytest.mark.parametrize("way", ["{}", "later(lambda: {})"], ids=["sync", "async"])
def test_module_context_is_fresh_per_invocation(do, env, way):
    numbers = "str(round(decimal.Decimal('2.665'), 2)), str(decimal.Decimal(1) / 3)"
    changing = "[shop.set('coffee'), setattr(decimal.getcontext(), 'prec', 4)][1]"
    assert do(way.format(changing), **env).status == 200
    values = do(way.format(f"[shop.get(), numpy.geterrobj()[1], {numbers}]"), **env).result
    assert values == ["tea", 3, "2.67", "0." + "3" * 28]


@only("python")
def test_default_decimal_context_applies(run):
    top = "import decimal\ndecimal.Decimal(1) / 3\ndecimal.DefaultContext.prec = 2\n"
    function = run({"parser.py": top + "def handler(event): return str(decimal.Decimal(1) / 3)"})
    assert function.send({}).result == "0.33"


@by_language(
    "reported, expected",
    python=[
        ("'x', extra={'thing': object}", {"thing": "<class 'object'>"}),
        ("'odd \\ud800'", {"message": "odd \ud800"}),
        ("'x', extra={'name': 'Ada'}", {"level": "info", "name": "Ada"}),
        ("'x', extra={'places': {(1, 2): 'tea'}}", {"places": {"(1, 2)": "tea"}}),
        ("'x', extra={'circle': circle, 'order': 17}", {"circle": ["…"], "order": 17}),
        ("'x', extra={'share': [float('nan'), 1]}", {"share": ["nan", 1]}),
        ("'x', extra={'rude': Rude(), 'order': 17}", {"rude": "<Rude>", "order": 17}),
        ("'x', extra={'error': KeyError()}", {"error": "KeyError()"}),
        ("'%d orders', 'no'", {"message": "%d orders ('no',)"}),
    ],
    nodejs=[
        ("'seen', { order: 17 }", {"message": "seen", "order": 17}),
        ("{ order: 17 }, 'seen'", {"message": "seen", "order": 17}),
        ("{ order: 17, message: 'seen' }", {"message": "seen", "order": 17}),
        ("{ order: 17 }", {"message": "", "order": 17}),
        ("'seen', 17, [18]", {"message": "seen 17 [ 18 ]"}),
        ("'seen', undefined", {"message": "seen"}),
        ("lost", {"message": LOST}),
        ("'failed', lost", {"message": "failed", "error": LOST}),
        ("'failed', { error: lost }", {"message": "failed", "error": LOST}),
        ("new AggregateError([lost], 'all')", {"message": f"AggregateError: all; cause: {LOST}"}),
        ("'x', { name: 'Ada' }", {"level": "info", "name": "Ada"}),
        ("'x', { odd: [NaN, 1n, new Map([['a', new Set([1])]])] }", {"odd": ["NaN", "1", {"a": [1]}]}),
        ("'x', { circle, order: 17 }", {"circle": "<ref *1> { self: [Circular *1] }", "order": 17}),
    ],
)
def test_logger_serializes_any_arguments(logged, reported, expected):
    record = logged(f"context.logger.info({reported})", logger="function")
    assert expected.items() <= record.items()
    assert "lost" not in reported or record["stack"].count("parser.js") > 1


@only("python")
@pytest.mark.parametrize("way", ["later(lambda: {})", "threads(lambda: {})", "pooled(lambda: {})"])
def test_records_from_threads_and_tasks_have_ids(common, logged, way):
    for n in (1, 2):  # a pool's thread outlives the call that has started it
        record = logged(way.format(f"logging.getLogger('mine').info('logged %s', {n})"), logger="mine")
        assert (record["message"], record["cloudevent"]["id"]) == (f"logged {n}", "e-1")
    assert "correlation_id" not in common(FILES).wait_for_record(message="at import")


@only("python")
def test_concurrent_lines_do_not_interleave(logged, common):
    talk = "[(print('printed', 'line'), logging.info('talked')) for _ in range(50)]"
    logged(f"threads(lambda: {talk}, 4)", message="the event was handled")
    assert sum(record["message"] == "talked" for record in common(FILES).records()) == 200
    assert "".join(common(FILES).printed()).count("printed line") == 200


@only("nodejs")
def test_lines_stay_whole_with_slow_reader(run):
    function = run(FILES)
    talk = "console.log('printed'.repeat(1000)), context.logger.info('x'.repeat(6000))"
    fcntl.fcntl(function.process.stdout, fcntl.F_SETPIPE_SZ, 4096)
    function.send({"do": f"Array(50).fill().forEach(() => ({talk}))"})
    function.wait_for_record(message="the event was handled")
    assert function.lines.count("printed" * 1000) == 50
    assert sum(record["message"] == "x" * 6000 for record in function.records()) == 50


@only("python")
def test_records_mask_checkpoint_tokens(logged):
    error = "OSError(f'http://p/state?{NAME}={TOKEN}&Marker=1')"
    record = logged(f"logging.error({{NAME: TOKEN}}, exc_info={error})", logger="root")
    assert record["message"] == "{'CheckpointToken': 'hidden'}"
    assert "http://p/state?CheckpointToken=hidden&Marker=1" in record["stack"]


@only("python")
def test_log_level_applies_to_handler(launch):
    code = "import logging\nlogging.info('quiet')\nlogging.error('loud')\nraise SystemExit"
    function = launch({"parser.py": code}, LOG_LEVEL="error")
    assert (function.exit_status(), function.records()[0]["message"]) == (78, "loud")


ALEMBIC = """
[loggers]
keys = root
[handlers]
keys = console
[formatters]
keys =
[logger_root]
level = WARNING
handlers = console
[handler_console]
class = StreamHandler
"""


@only("python")
@pytest.mark.parametrize(
    "configuring",
    [
        "logging.config.dictConfig({'version': 1})",
        "logging.config.fileConfig('alembic.ini')",
        "logging.basicConfig(force=True, stream=sys.stdout, level='ERROR')",
        "logging.disable(), logging.getLogger().handlers.clear()",
    ],
)
def test_platform_logs_survive_logging_configuration(run, configuring):
    code = f"import logging.config, sys\n{configuring}\ndef handler(by, context):\n  {configuring}\n"
    code += "  context.logger.info('seen', extra={'order': 17})\n  return 1 / by"
    function = run({"parser.py": code, "alembic.ini": ALEMBIC})
    assert (function.send(0).status, function.send(1).status) == (422, 200)
    function.wait_for_record(message="the event was handled")
    assert "parser.py" in function.wait_for_record(message="the event was not handled")["stack"]
    assert [record["order"] for record in function.records() if record["message"] == "seen"] == [17, 17]
    assert not [line for line in function.printed() if "seen" in line]
