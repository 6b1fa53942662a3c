"""Tests Python-specific behavior: the main thread, child processes, signals and exit handlers."""

import contextlib
import time

import pytest

from tests.runtimes.conftest import side_by_side
from tests.runtimes.process import PERMANENT
from tests.support.waiting import eventually


@pytest.fixture
def run(functions):
    """Start the text of parser.py."""
    return lambda code, **env: functions.run("python", {"parser.py": code}, **env)


ALARM = """
import signal, time

def limited(function):
    def call(*values):
        heard = []
        signal.signal(signal.SIGALRM, lambda *_: heard.append(1))
        signal.setitimer(signal.ITIMER_REAL, 0.01)
        while not heard:
            time.sleep(0.01)
        return function(*values)
    return call
"""
STORE = """
db = sqlite3.connect(":memory:")

class Store:
    def __init__(self): self.db = db
    def mail(self): self.db.execute("select 1")
"""
LOOP = "def send(): asyncio.get_event_loop().run_until_complete(asyncio.sleep(0))\n"
TOP = "import asyncio, functools, os, signal, sqlite3\n"
CHARGE = "\ncharged = []\ndef handler(order):\n  charged.append(order)\n  mail()\n  return charged"
ASKS = """
import concurrent.futures, os, sys, types

def handler(code):
    module = types.ModuleType("asked")
    module.__file__ = os.path.abspath("asked.py")
    exec(compile(code, module.__file__, "exec"), vars(module))
    needs = sys.modules["knative-lambda.thread_affinity"].needs_main_thread
    return concurrent.futures.ThreadPoolExecutor().submit(needs, module.handler).result()
"""
CAREFUL = "def mail():\n try: asyncio.get_event_loop()\n except RuntimeError: asyncio.new_event_loop()"


@pytest.mark.parametrize(
    ("code", "needs"),
    [
        (ALARM + "@limited\ndef mail(): pass", True),
        ("import alarms\n@alarms.limited\ndef mail(): pass", True),  # which is installed
        ("import alarms\ndef mail(): alarms.limited(print)()", True),
        ("from app import limits\nmail = limits.limited(lambda: None)", True),
        (LOOP + "mail = send", True),
        (LOOP + "mail = functools.partial(send)", True),
        (LOOP + "mail = functools.cache(send)", True),
        (LOOP + "def mail(): {'mail': send}['mail']()", True),
        (STORE + "def mail(): db.execute('select 1')", True),
        (STORE + "cursor = db.cursor()\ndef mail(): cursor.execute('select 1')", True),
        (STORE + "store = Store()\ndef mail(): store.mail()", True),
        (STORE + "mail = Store().mail", True),
        (CAREFUL, False),
        ("async def send(): asyncio.get_event_loop()\ndef mail(): asyncio.run(send())", False),
        ("def main(): asyncio.get_event_loop()\ndef mail(): pass", False),
        ("def mail(): os.kill(os.getpid(), signal.SIGCONT)", False),
        ("db = sqlite3.connect(':memory:', check_same_thread=False)\ndef mail(): db.commit()", False),
        ("def mail(): sqlite3.connect(':memory:').execute('select 1')", False),
    ],
    ids=lambda value: str(value).rpartition("\n")[2],
)
def test_detects_handlers_that_need_main_thread(shared, code, needs):
    files = {"parser.py": ASKS, "site-packages/alarms.py": ALARM, "app/limits.py": ALARM}
    assert shared("python", files).send(TOP + code + CHARGE).result is needs


def test_main_thread_handler_starts_on_main_thread(run):
    function = run(TOP + ALARM + STORE + LOOP + "@limited\ndef mail(): send(), Store().mail()" + CHARGE)
    assert (function.send(17).result, function.send(18).result) == ([17], [17, 18])


@pytest.mark.parametrize(
    "code",
    [
        "import asyncio\ndef mail(): getattr(asyncio, 'get_event' + '_loop')().stop()",
        "import threading\nopened = threading.local()\nopened.session = 17\ndef mail(): opened.session",
    ],
)
def test_undetected_handler_fails_once_then_moves(run, code):
    assert (first := (function := run(code + CHARGE)).send(17)).failure == PERMANENT
    assert first.message.endswith("set spec.scaling.containerConcurrency to 1")
    assert function.send(18).result == [17, 18]


WORK = "async def work(): return 42\n"
RUN_WORK = "asyncio.get_event_loop().run_until_complete(work())"


@pytest.mark.parametrize("limit", ["1", "10"])
@pytest.mark.parametrize(
    "code",
    [
        f"import asyncio\nresult = {RUN_WORK}\ndef handler(event): return result",
        f"def handler(event):\n  import asyncio\n  return {RUN_WORK}",
        f"import asyncio\nasyncio.run(work())\ndef handler(event): return {RUN_WORK}",
        f"import asyncio\ndef handler(event): return asyncio.run(work()) and {RUN_WORK}",
        "import asyncio\nfuture = asyncio.Future()\nfuture.set_result(42)\n"
        "def handler(event): return asyncio.get_event_loop().run_until_complete(future)",
    ],
    ids=["at import", "late import", "run at import", "run in handler", "future"],
)
def test_main_thread_has_event_loop(run, code, limit):
    function = run(WORK + code, MAX_CONCURRENCY=limit)
    assert [function.send({}).result for _ in range(2)] == [42, 42]


def test_main_thread_has_event_loop_if_asyncio_is_preloaded(functions):
    files = {
        "site-packages/preload.pth": "import asyncio",
        "parser.py": f"import asyncio\n{WORK}def handler(event): return {RUN_WORK}",
    }
    assert functions.run("python", files).send({}).result == 42


def test_plain_handler_starts_without_asyncio(run):
    assert run("import sys\ndef handler(event): return 'asyncio' in sys.modules").send({}).result is False


ANNOTATED = """
import functools, os, sys
def traced(function): return functools.wraps(function)(lambda *values: function(*values))
# Before 3.14, annotations are lazy only on request.
exec(("from __future__ import annotations\\n" if sys.version_info < (3, 14) else "") + {!r})
"""


@pytest.mark.parametrize("handler", ["parser.handler", "web:parser.handler"])
@pytest.mark.parametrize(
    "code",
    [
        "def handler(event: Event, context: Context | None = None) -> Result: return 42",
        "@traced\ndef handler(event: os.Absent, context: 'Context' | None): return 42",
        "class Parser:\n  def __call__(self, event: Event[int]): return 42\nhandler = Parser()",
        "def parse(result: Result, event: Event): return result\nhandler = functools.partial(parse, 42)",
        "async def handler(event: Event, *rest: Context): return 42",
    ],
    ids=["default", "decorator", "object", "partial", "async"],
)
def test_annotations_are_not_resolved(run, code, handler):
    assert run(ANNOTATED.format(code), HANDLER=handler).send({}).status == 200


def test_annotations_of_application_are_not_resolved(run):
    code = "def app(environ: Environ, start: Start):\n  start('200 OK', [])\n  return [b'tea']"
    assert run(ANNOTATED.format(code), HANDLER="web:parser:app").request("GET", "/").body == b"tea"


def test_sqlite_thread_error_suggests_remedy(run):
    top = "import functools, sqlite3\nstore = functools.cache(sqlite3.connect)\n"
    function = run(top + "def handler(event): return store(':memory:').execute('select 1').fetchone()")
    with contextlib.closing(function.begin({})) as first:  # keeps its thread
        assert (first.getresponse().status, (second := function.send({})).failure) == (200, PERMANENT)
    assert second.message.endswith("set spec.scaling.containerConcurrency to 1")


SIGNALS = """
import logging, multiprocessing, os, signal, threading, time

processes = multiprocessing.get_context("fork")
signal.signal(signal.SIGUSR1, lambda *_: print("usr1", flush=True))

def double(n):
    logging.getLogger("child").warning("doubling")
    return 2 * n

def pool():
    with processes.Pool(2) as pool:
        return pool.map(double, [1, 2])

def rest():
    for _ in range(400):  # Python hears late of a signal that comes just before a sleep
        time.sleep(0.05)
        # This runs pending handlers. If a thread has forked, Python 3.14 does not do so by itself.
        signal.pthread_sigmask(signal.SIG_BLOCK, [])

def terminate():
    child = processes.Process(target=rest)
    child.start()
    child.terminate()
    child.join()
    return child.exitcode

def interrupt():
    reader, writer = os.pipe()
    if not (child := os.fork()):
        try:
            os.write(writer, b"!")
            rest()
        except KeyboardInterrupt:
            os._exit(7)
        os._exit(8)
    os.read(reader, 1)
    os.kill(child, signal.SIGINT)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])

def own():
    parent = os.getpid()
    signal.signal(signal.SIGTERM, lambda *_: print("told") if os.getpid() == parent else os._exit(9))
    return terminate()

def handler(text):
    return eval(text)
"""


@pytest.mark.parametrize(
    ("limit", "results"),
    [
        ("10", {"pool()": [2, 4], "terminate()": -15, "interrupt()": 7}),
        ("1", {"terminate()": -15}),
        ("1", {"own()": 9}),
    ],
)
def test_child_process_exit_does_not_stop_instance(run, limit, results):
    function = run(SIGNALS, MAX_CONCURRENCY=limit)
    for _ in range(10):
        assert {text: function.send(text).result for text in results} == results
    assert function.stop() == 0
    assert ("told" in function.lines) == ("own()" in results)
    messages = [record["message"] for record in function.records()]
    assert (messages.count("the event was handled"), messages[-1]) == (10 * len(results), "stopped")


POOL = """
import concurrent.futures
def double(n): return 2 * n
def handler(numbers):
    with concurrent.futures.ProcessPoolExecutor(1) as pool:
        return list(pool.map(double, numbers))
"""


def test_process_pool_works_with_default_start_method(run):
    assert run(POOL).send([1, 2]).result == [2, 4]


def test_signals_work_from_any_thread(run):
    function = run(SIGNALS)
    for kill in (
        "os.kill(os.getpid(), signal.SIGUSR1)",
        "signal.pthread_kill(threading.get_ident(), signal.SIGUSR1)",
    ):
        function.lines.clear()
        assert function.send(kill).status == 200
        function.wait_for_line("usr1")
    assert function.send("1").status == 200
    function.send("signal.pthread_kill(threading.get_ident(), signal.SIGTERM)")
    assert function.exit_status() == 0


@pytest.mark.real_time
def test_handler_finishing_at_timeout_gets_response(run):
    """The handler's end and the time limit race for the connection."""
    function = run("import time\ndef handler(seconds): time.sleep(seconds)", TIMEOUT_SECONDS="0.2")
    calls = [function.send_later(0.19 + n / 2000) for n in range(40)]
    assert {call.result().status for call in calls} <= {200, 504}
    assert function.request("GET", "/readyz").status == 200


PAUSES = """
import os, signal, time

def handler(event):
    os.kill(os.getpid(), signal.SIGSTOP)
    time.sleep(0.02)
"""


@pytest.mark.real_time
def test_pause_of_the_process_does_not_make_a_handler_stuck(run):
    """A throttled container notices a timeout late. The handler still gets its grace period."""
    function = run(PAUSES, TIMEOUT_SECONDS="0.2")
    call = function.send_later({})
    eventually(lambda: function.wrapper.status() == "stopped")
    time.sleep(0.8)  # the length of the pause: more than the timeout and the grace period together
    function.wrapper.resume()

    assert call.result().status in (200, 504)
    assert function.stop() == 0


def test_import_does_not_block_shutdown(functions):
    stuck = functions.launch("python", {"parser.py": "import time\nprint('importing')\ntime.sleep(3600)"})
    stuck.wait_for_line("importing")
    assert stuck.stop() == 0


ENDING = """
import atexit, signal, sys, threading, time

def say(text, after=0):
    time.sleep(after)
    print(text, flush=True)

signal.signal(signal.SIGTERM, lambda number, frame: (say(signal.Signals(number).name), sys.exit(0)))
{}
def handler(seconds):
    say("begun"), say("answered", seconds)
"""
ONE = {"MAX_CONCURRENCY": "1", "TIMEOUT_SECONDS": "0.2"}


@side_by_side(
    ("atexit.register(say, 'closed', 2.5)", {}, 0.5, (200, 0), "begun answered SIGTERM closed"),
    ("threading.Thread(target=say, args=('never', 3600)).start()", {}, 0, (200, 0), "begun answered SIGTERM"),
    ("", ONE, 3600, (504, 1), "begun"),  # stuck in the main thread
    languages=["python"],
)
def test_shutdown_waits_for_invocations_and_atexit(run, top, env, seconds, ends, printed):
    call = (function := run({"parser.py": ENDING.format(top)}, **env)).send_later(seconds)
    function.wait_for_line("begun")
    status = function.exit_status() if env else function.stop()
    assert ((call.result().status, status), function.printed()) == (ends, printed.split())
