"""What only Python can be given, return, raise and log. The handler evaluates what an event says."""

import pytest

from tests.runtimes.process import EVENT, EXHAUSTED, FOR_GOOD, INVALID, JSON, TRANSIENT

PARSER = """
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

def like(*names, **more):
    kind = Exception
    for name in reversed(names):
        kind = type(name, (kind,), more)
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
        return eval(event["do"], globals() | {"event": event, "log": context.logger.info})
    print(type(event).__mro__[-2].__name__, "of", event.source, event.data, flush=True)
    return later(lambda: event) if event.subject == "async" else event
"""
NUMPY = """
import threading

_errors = threading.local()  # as numpy 1 keeps its error state

def geterrobj(): return getattr(_errors, "mode", [8192, 521, None])
def seterrobj(mode): _errors.mode = mode
"""
FILES = {
    "parser.py": PARSER,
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
}


@pytest.fixture
def project(shared):
    return lambda **env: shared("python", FILES, **env)


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("json.load(open('prices.json'))", {"tea": 3}),
        ("[wrapper.NAME, events.NAME, installed.NAME, total([1, 2])]", ["mine", "mine too", "found", 3]),
        ("run('python', '-c', 'import editable, wrapper; print(wrapper.NAME)')", "also found\nmine"),
        ("run('greet')", "hello"),
        ("{'a': [datetime.date(2026, 1, 31), datetime.time(7, 32)]}", {"a": ["2026-01-31", "07:32:00"]}),
        ("[datetime.datetime(2026, 1, 31, 7, 32)]", ["2026-01-31T07:32:00"]),
        ("[datetime.datetime(2026, 1, 31, 7, 32, tzinfo=datetime.UTC)]", ["2026-01-31T07:32:00+00:00"]),
        ("[type('Mine', (datetime.datetime,), {})(2026, 1, 31)]", ["2026-01-31T00:00:00"]),
        ("[uuid.UUID(int=1)]", ["00000000-0000-0000-0000-000000000001"]),
        ("'\\ud800 ü'", "\ud800 ü"),
    ],
)
def test_a_function_runs_as_at_home_and_returns_what_json_can_hold(do, text, result):
    assert do(text).result == result


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("{'orders': [{'id': 1}, {'id': 1j}]}", "holds a complex at ['orders'][1]['id']"),
        ("{'price': float('nan')}", "at ['price']"),
        ("[0, {(1, 2): 3}]", "at [1]"),
        ("datetime.timedelta(1)", "it holds a timedelta"),
        ("{'a': {1, 2}}", "it holds a set"),
        ("float('nan')", "not JSON compliant"),
        ("{(1, 2): 3}", "keys must be"),
        ("(n for n in [1])", "it holds a generator"),
        ("b'raw'", "it holds a bytes"),
        ("circle", "Circular"),
    ],
)
def test_a_result_that_is_not_json_is_named_with_its_place(do, text, told):
    reply = do(text)
    assert reply.failure == FOR_GOOD
    assert "the handler's result is not JSON" in reply.message
    assert told in reply.message


@pytest.mark.parametrize(
    ("error", "failure"),
    [
        ("TypeError('bad')", INVALID),
        ("ImportError('bad')", FOR_GOOD),
        ("FileNotFoundError('bad')", FOR_GOOD),
        ("KeyboardInterrupt()", FOR_GOOD),
        ("Rude()", FOR_GOOD),
        ("like('Chosen', retryable=False)()", FOR_GOOD),
        ("TimeoutError('bad')", TRANSIENT),
        ("socket.gaierror(8, 'bad')", TRANSIENT),
        ("MemoryError('bad')", EXHAUSTED),
        ("OSError('no image')", FOR_GOOD),
        ("OSError(errno.ENOTEMPTY, 'bad')", FOR_GOOD),
        ("like('ConnectError', 'NetworkError')('bad')", TRANSIENT),
        ("like('ServerSelectionTimeoutError', 'AutoReconnect')('bad')", TRANSIENT),
        ("like('AuthenticationError', 'ConnectionError')('bad')", FOR_GOOD),
        ("like('OperationalError')('Connection refused')", TRANSIENT),
        ("like('OperationalError')('no such table: connections')", FOR_GOOD),
        ("answered(404)", FOR_GOOD),
        ("answered(503)", TRANSIENT),
    ],
)
def test_exceptions_of_python_have_a_code_and_a_status(do, error, failure):
    assert do(f"throw({error})").failure == failure


def test_an_error_names_itself_and_has_its_stack_in_the_log(do, logged):
    text = "throw(ValueError('blockId is missing'))"
    assert do(text).message == "ValueError: blockId is missing"
    assert "in throw" in logged(text, error_code="VALIDATION_ERROR")["stack"]


@pytest.mark.parametrize(
    ("text", "hinted"),
    [("event.source", True), ("event['type']", True), ("event.price", False), ("event['price']", False)],
)
def test_an_error_about_an_attribute_of_the_event_names_the_variable(do, text, hinted):
    assert (reply := do(text)).failure == FOR_GOOD
    assert reply.message.endswith("or in the data by HANDLER_EVENT: mixed") is hinted


def test_json_nested_too_deeply_is_refused_with_that_reason(project):
    """Python's parser ends with a RecursionError, which would say nothing to the sender."""
    assert "nested too deeply" in project().request("POST", "/", b"[" * 100_000, EVENT | JSON).message


@pytest.mark.parametrize(
    ("text", "result"),
    [
        ("[event['data']['a'], event['type']]", [1, "t.parser.start"]),
        ("[event.id, event.source, event.type]", ["e-1", "network.notifi.acme", "t.parser.start"]),
        ("[event.subject, event.time, event['time']]", [None, None, "mine"]),
        ("[event.get('nope', 5), event.get('source', 5)]", [5, None]),
        ("list(event)", ["do", "a", "source", "time"]),
    ],
)
def test_a_mixed_event_is_its_data_with_the_attributes_behind_it(project, text, result):
    data = {"do": text, "a": 1, "source": None, "time": "mine"}
    assert project(HANDLER_EVENT="mixed").send(data).result == result


@pytest.mark.parametrize(
    ("data", "kind"),
    [([1, 2], "list"), ("tea", "str"), (7, "int"), (1.5, "float"), (True, "int"), (None, "dict")],
)
def test_any_data_is_a_mixed_event_and_is_given_back_as_it_came(project, data, kind):
    function = project(HANDLER_EVENT="mixed")
    assert function.send(data).result == function.send(data, ce_subject="async").result == data
    function.wait_for_line(f"{kind} of network.notifi.acme {data}")


def test_bytes_are_a_mixed_event_too(project):
    function = project(HANDLER_EVENT="mixed")
    assert "holds a _Bytes" in function.request("POST", "/", b"\xff", EVENT | {"content-type": "x/y"}).message
    function.wait_for_line("bytes of network.notifi.acme b'\\xff'")


@pytest.mark.parametrize("env", [{}, {"MAX_CONCURRENCY": "1"}], ids=["threads", "main thread"])
@pytest.mark.parametrize("way", ["{}", "later(lambda: {})"], ids=["sync", "async"])
def test_what_a_module_sets_holds_in_each_call_whatever_the_one_before_has_set(do, env, way):
    numbers = "str(round(decimal.Decimal('2.665'), 2)), str(decimal.Decimal(1) / 3)"
    changing = "[shop.set('coffee'), setattr(decimal.getcontext(), 'prec', 4)][1]"
    assert do(way.format(changing), **env).status == 200
    found = do(way.format(f"[shop.get(), numpy.geterrobj()[1], {numbers}]"), **env).result
    assert found == ["tea", 3, "2.67", "0." + "3" * 28]


def test_what_a_module_sets_for_all_threads_holds_as_well(functions):
    top = "import decimal\ndecimal.Decimal(1) / 3\ndecimal.DefaultContext.prec = 2\n"
    files = {"parser.py": top + "def handler(event): return str(decimal.Decimal(1) / 3)"}
    assert functions.run("python", files).send({}).result == "0.33"


@pytest.mark.parametrize(
    ("said", "expected"),
    [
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
)
def test_all_that_is_logged_arrives(logged, said, expected):
    assert expected.items() <= logged(f"log({said})", logger="function").items()


@pytest.mark.parametrize("way", ["{}", "later(lambda: {})", "threads(lambda: {})", "pooled(lambda: {})"])
def test_records_of_own_loggers_tasks_threads_and_pools_carry_the_ids_of_the_call(logged, way):
    for n in (1, 2):  # a pool's thread outlives the call that has started it
        said = f"logging.getLogger('mine').info('logged %s', {n}, extra=dict(n={n}))"
        record = logged(way.format(said), logger="mine")
        assert (record["message"], record["level"], record["n"]) == (f"logged {n}", "info", n)
        assert record["cloudevent"]["id"] == "e-1"
        assert (record["service"]["name"], record["parser_id"]) == ("lambda-acme-p1", "p1")


def test_records_outside_of_calls_have_no_ids_of_calls(project):
    assert "correlation_id" not in project().wait_for_record(message="at import")


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("later(lambda: soon(asyncio.create_task, later(lambda: throw(OSError('task')))))", "OSError: task"),
        ("threading.Thread(target=lambda: 1 / 0).start()", "ZeroDivisionError: division by zero"),
    ],
)
def test_errors_after_the_answer_are_logged_with_their_call(do, logged, text, error):
    assert error in logged(text, level="error")["stack"]
    assert do(text).status == 200


def test_an_exit_after_the_answer_costs_no_other_call(do):
    assert (do("later(lambda: soon(sys.exit, 3))").status, do("later(lambda: 1)").result) == (200, 1)


def test_lines_of_many_threads_never_mix(logged, project):
    talk = "[(print('printed', 'line'), logging.info('talked')) for _ in range(50)]"
    logged(f"threads(lambda: {talk}, 4)", message="the event was handled")
    assert sum(record["message"] == "talked" for record in project().records()) == 200
    assert "".join(project().printed()).count("printed line") == 200


def test_records_hide_tokens_of_durable_runs(logged):
    error = "OSError(f'http://p/state?{NAME}={TOKEN}&Marker=1')"
    record = logged(f"logging.error({{NAME: TOKEN}}, exc_info={error})", logger="root")
    assert record["message"] == "{'CheckpointToken': 'hidden'}"
    assert "http://p/state?CheckpointToken=hidden&Marker=1" in record["stack"]


def test_the_log_level_holds_for_the_parser_as_well(functions):
    code = "import logging\nlogging.info('quiet')\nlogging.error('loud')\nraise SystemExit"
    function = functions.launch("python", {"parser.py": code}, LOG_LEVEL="error")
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


@pytest.mark.parametrize(
    ("at_import", "in_call"),
    [
        ("logging.config.dictConfig({'version': 1, 'root': {'level': 'ERROR', 'handlers': []}})", ""),
        ("logging.config.dictConfig({'version': 1})", ""),
        ("logging.config.fileConfig('alembic.ini')", ""),
        ("", "logging.config.fileConfig('alembic.ini')"),
        ("logging.basicConfig(force=True, stream=sys.stdout, level='ERROR')", ""),
        ("logging.disable()", ""),
        ("logging.getLogger().handlers.clear()", ""),
    ],
)
def test_lines_of_context_and_platform_come_whatever_configures_logging(functions, at_import, in_call):
    code = f"import logging.config, sys\n{at_import}\ndef handler(by, context):\n  {in_call}\n"
    code += "  context.logger.info('seen', extra={'order': 17})\n  return 1 / by"
    function = functions.run("python", {"parser.py": code, "alembic.ini": ALEMBIC})
    assert (function.send(0).status, function.send(1).status) == (422, 200)
    function.wait_for_record(message="the event was handled")
    assert "parser.py" in function.wait_for_record(message="the event was not handled")["stack"]
    assert [record["order"] for record in function.records() if record["message"] == "seen"] == [17, 17]
    assert not [line for line in function.printed() if "seen" in line]
