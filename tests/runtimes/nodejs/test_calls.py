"""What only JavaScript can be given, return, throw and log. The handler evaluates what an event says."""

import fcntl

import pytest

from tests.runtimes.process import EVENT, FOR_GOOD, TRANSIENT

PARSER = """
const { Readable, Writable } = require('stream');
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

function kind(event) {
  if (event?.[0] === 'behind') return [event.length, event.data.length, event.type];
  if (Buffer.isBuffer(event)) return ['bytes', event.toString('latin1')];
  return [Array.isArray(event) ? 'list' : typeof event, event];
}

exports.handler = (event, { logger }) => (event?.do ? eval(`(${event.do})`) : kind(event));
"""
FILES = {
    "parser.js": PARSER,
    "prices.json": '{"tea": 3}',
    "wrapper.js": "module.exports = 'mine'",
    "server.js": "module.exports = 'too'",
    "node_modules/.bin/tool": "#!/bin/sh\necho found\n",
}
LOST = "Error: no answer; cause: Error: refused"
BUFFER = {"type": "Buffer", "data": [137, 80, 78, 71]}


@pytest.fixture
def project(shared):
    return lambda **env: shared("nodejs", FILES, **env)


@pytest.mark.parametrize(
    ("text", "result"),
    [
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
def test_a_function_runs_as_at_home_and_returns_what_json_can_hold(do, text, result):
    assert do(text).result == result


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("new Request('http://a/')", "a Request"),
        ("new Headers({ a: 1 })", "a Headers"),
        ("new URLSearchParams('a=1')", "a URLSearchParams"),
        ("new FormData()", "a FormData"),
        ("new Blob(['x'])", "a Blob"),
        ("new ReadableStream()", "a ReadableStream"),
        ("Readable.from(['a'])", "a Readable"),
        ("new Writable()", "a Writable"),
        ("PNG", "a Buffer"),
        ("new Uint8Array(2)", "a Uint8Array"),
        ("new Float32Array(0)", "a Float32Array"),
        ("new ArrayBuffer(2)", "an ArrayBuffer"),
        ("(function* () { yield 1; })()", "a Generator"),
        ("(async function* () { yield 1; })()", "an AsyncGenerator"),
        ("/a/", "a RegExp"),
        ("new Money()", "a Money"),
        ("new Date(NaN)", "an invalid Date"),
        ("new Set([1])", "a Set"),
        ("new Map([[1, 2]])", "a Map"),
        ("1n", "a BigInt"),
    ],
)
def test_values_that_json_would_empty_are_named_with_their_place(do, text, name):
    for reply, place in ((do(f"Promise.resolve({text})"), "it"), (do(f"{{ a: [{text}] }}"), "a[0]")):
        assert reply.failure == FOR_GOOD
        assert f"not JSON: {place} is {name};" in reply.message


@pytest.mark.parametrize(
    ("text", "failure", "told"),
    [
        ("{ a: [1, { 'b c': NaN }] }", FOR_GOOD, 'a[1]["b c"] is NaN'),
        ("{ b: circle }", FOR_GOOD, "b.self is an object that it is in itself"),
        ("{ later: Promise.resolve(1) }", FOR_GOOD, "later is a Promise"),
        ("[new Error('x')]", FOR_GOOD, "[0] is an Error"),
        ("[Response.json(1)]", FOR_GOOD, "[0] is a Response;"),
        ("new Response(new ReadableStream({ start: (it) => it.error(lost) }))", FOR_GOOD, "Error: no answer"),
        ("new Promise(() => setTimeout(fail))", FOR_GOOD, "TypeError: astray"),
        ("event.envelope.type", FOR_GOOD, "or in the data by HANDLER_EVENT: mixed"),
        ("raise('no tea')", FOR_GOOD, "thrown: no tea"),
        ("raise(like('APIConnectionTimeoutError'))", TRANSIENT, "bad"),
        ("raise(like('MongoNetworkError'))", TRANSIENT, "bad"),
        ("raise(like('Error', 'Connection terminated unexpectedly'))", TRANSIENT, "terminated"),
        ("raise(like('ConnectionStringError'))", FOR_GOOD, "bad"),
        ("raise(answered(503))", TRANSIENT, "bad"),
        ("raise(answered(404))", FOR_GOOD, "bad"),
    ],
)
def test_a_failure_says_why_and_whether_to_try_again(do, text, failure, told):
    assert (reply := do(text)).failure[::2] == failure[::2]
    assert told in reply.message


def test_an_error_tells_its_causes(do, logged):
    assert do("raise(lost)").message == LOST
    assert "[cause]: Error: refused\n    at" in logged("raise(lost)")["stack"]


@pytest.mark.parametrize(
    "text",
    [
        "void Promise.reject(new Error('astray'))",
        "void setTimeout(fail)",
        "void setImmediate(() => new EventEmitter().emit('error', like('Error', 'astray')))",
    ],
)
def test_a_late_error_is_logged_with_its_call_and_costs_no_other(do, logged, text):
    record = logged(text, level="error")
    assert "astray" in record["error"]
    assert "parser.js" in record["stack"]
    assert do(text).status == 200


def answer(status, kind, body, **more):
    return {"statusCode": status, "headers": {"content-type": kind} if kind else {}, "body": body, **more}


TEXT, FORM = "text/plain;charset=UTF-8", "application/x-www-form-urlencoded;charset=UTF-8"
OWN_JSON = "application/x+json"
IMAGE = answer(200, "image/png", "iVBORw==", isBase64Encoded=True)
SHOP = answer(201, "", {"id": 7}, headers={"content-type": "application/json", "x-shop": "tea"})
COOKIES = "{ headers: ['a=1', 'b=2'].map((it) => ['Set-Cookie', it]) }"


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("Response.json({ id: 7 }, { status: 201, headers: { 'X-Shop': 'tea' } })", SHOP),
        ("Promise.resolve(new Response('hello'))", answer(200, TEXT, "hello")),
        ("new Response(PNG, typed('image/png'))", IMAGE),
        ("new Response(Readable.toWeb(Readable.from([PNG])), typed('image/png'))", IMAGE),
        ("new Response(null, { status: 204 })", answer(204, "", None)),
        ("new Response(new URLSearchParams({ a: 'b c' }))", answer(200, FORM, "a=b+c")),
        (f"new Response('[1]', typed('{OWN_JSON}', {{ status: 404 }}))", answer(404, OWN_JSON, [1])),
        (f"new Response('', {COOKIES})", answer(200, TEXT, None, cookies=["a=1", "b=2"])),
    ],
)
def test_a_response_is_served_with_its_status_headers_and_body(do, text, result):
    assert do(text).data["result"] == result


def test_a_response_has_to_end_within_the_calls_time(functions):
    function = functions.run("nodejs", FILES, TIMEOUT_SECONDS="0.2")
    assert function.send({"do": "new Response(new ReadableStream())"}).failure == (504, "TIMEOUT_ERROR", True)


def test_older_functions_keep_what_their_callers_read(do):
    values = "[PNG, new Uint8Array(2), new Date(NaN), new Money()]"
    assert do(values, HANDLER_EVENT="mixed").result == [BUFFER, {"0": 0, "1": 0}, None, {}]
    assert do("Response.json({ id: 7 })", HANDLER_EVENT="mixed").result == {"id": 7}


def test_data_of_any_kind_is_the_event_itself(project):
    function, mixed = project(), project(HANDLER_EVENT="mixed")
    for data, kind in (([1, 2], "list"), ("a", "string"), (0, "number"), (False, "boolean")):
        assert function.send(data).result == mixed.send(data).result == [kind, data]
    assert [each.send(None).result for each in (function, mixed)] == [["object", {}], ["object", None]]
    raw = function.request("POST", "/", b"\xff\x00", EVENT | {"content-type": "x/y"})
    assert raw.result == ["bytes", "\xff\x00"]
    assert function.request("POST", "/", None, EVENT).result == ["object", {}], "no data is no null"


def test_mixed_data_keeps_its_own_values_and_the_envelope_stays_behind(project):
    text = "event.id = 'mine', [event.type, event.source, { ...event }, JSON.parse(JSON.stringify(event))]"
    own = {"do": text, "type": "own", "id": "mine"}
    found = project(HANDLER_EVENT="mixed").send({"do": text, "type": "own"}).result
    assert (found, [*found[2]]) == (["own", "network.notifi.acme", own, own], [*own])
    assert project(HANDLER_EVENT="mixed").send(["behind", 2]).result == [2, 2, EVENT["ce-type"]]


@pytest.mark.parametrize(
    ("said", "expected"),
    [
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
def test_all_that_is_logged_arrives(logged, said, expected):
    record = logged(f"void logger.info({said})", logger="function")
    assert expected.items() <= record.items()
    assert "lost" not in said or record["stack"].count("parser.js") > 1


def test_lines_stay_whole_while_their_reader_is_late(functions):
    function = functions.run("nodejs", FILES)
    talk = "console.log('printed'.repeat(1000)), logger.info('x'.repeat(6000))"
    fcntl.fcntl(function.process.stdout, fcntl.F_SETPIPE_SZ, 4096)
    function.send({"do": f"Array(50).fill().forEach(() => ({talk}))"})
    function.wait_for_record(message="the event was handled")
    assert function.lines.count("printed" * 1000) == 50
    assert sum(record["message"] == "x" * 6000 for record in function.records()) == 50
