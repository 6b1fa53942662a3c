"""Which function of a Python parser is called, in which thread, what is refused at the start, and the end."""

import contextlib

import pytest

from tests.runtimes.conftest import side_by_side, write
from tests.runtimes.process import FOR_GOOD

LOADER = """
import concurrent.futures, sys

def handler(asked, context):
    handlers, affinity = (sys.modules[f"knative-lambda.{name}"] for name in ("handlers", "thread_affinity"))
    before, sys.path[:1] = set(sys.modules), [asked["folder"], asked["installed"]]
    try:
        found = handlers.load(asked["wanted"] or "parser.handler", asked["folder"])
        if asked["question"] == "result":
            return found(1, context)
        with concurrent.futures.ThreadPoolExecutor() as other:
            return other.submit(affinity.needs_main_thread, found.function).result()
    except handlers.HandlerError as error:
        return str(error)
    finally:
        del sys.path[0]
        for name in sys.modules.keys() - before:
            if name.partition(".")[0] not in sys.stdlib_module_names:
                del sys.modules[name]
"""


def files_of(code):
    return code if isinstance(code, dict) else {"parser.py": code}


@pytest.fixture
def load(shared, tmp_path):
    """Load files as a start does, in one process for all; return the handler's result, or why it is none."""

    def loaded(code, wanted="", question="result"):
        loader = shared("python", {"loader.py": LOADER}, HANDLER="loader.handler")
        folder = write(loader.folder / "code" / tmp_path.name, files_of(code))
        places = {"folder": str(folder), "installed": str(write(tmp_path, {"alarms.py": ALARM}))}
        return loader.send(places | {"wanted": wanted, "question": question}).result

    return loaded


@pytest.fixture
def launch(functions):
    """Start files, or the text of parser.py, and do not wait for them."""
    return lambda code, **env: functions.launch("python", files_of(code), **env)


@pytest.fixture
def run(launch):
    return lambda code, **env: launch(code, **env).started()


RUN, HANDLER, MAIN = (f"def {name}(event): return __name__" for name in ("run", "handler", "main"))
PRICES = {"prices.py": "def tea(event): return 'prices'"}
SHOP = {"src/shop/__init__.py": "", "src/shop/prices.py": RUN}


@pytest.mark.parametrize(
    ("code", "wanted", "result"),
    [
        (HANDLER, "", "parser"),
        (RUN, "parser.run", "parser"),
        (RUN, "run", "parser"),
        (MAIN, "", "parser"),
        ({"main.py": HANDLER}, "index.handler", "main"),
        ({"jobs.py": RUN}, "jobs.run", "jobs"),
        ({"pkg/__init__.py": "", "pkg/jobs.py": RUN}, "pkg.jobs.run", "pkg.jobs"),
        ({"pkg/__init__.py": RUN}, "pkg.run", "pkg"),
        ({"lib/jobs/go.py": RUN}, "lib.jobs.go.run", "lib.jobs.go"),
        ({"lambda_function.py": "def lambda_handler(e, c): return 'aws'"}, "lambda_function.handler", "aws"),
        (PRICES | {"parser.py": "from .prices import tea as handler"}, "parser.handler", "prices"),
        (PRICES | {"shop/app.py": "from ..prices import tea"}, "shop.app.tea", "prices"),
        ("def handler(event, context=None): return context.parser_id", "", "p1"),
        ("def handler(event, ctx=None): return ctx.parser_id", "", "p1"),
        ("def handler(event, retries=3): return retries", "", 3),
        ("def handler(*args): return len(args)", "", 2),
        ("def handler(event, **options): return len(options)", "", 0),
        ("async def handler(event): return event", "", 1),
        ("async def handler(event, context): return context.parser_id", "", "p1"),
        ("class H:\n  def __call__(self, event): return event\nhandler = H()", "", 1),
    ],
)
def test_the_handler_is_found_and_its_arguments_follow_its_signature(load, code, wanted, result):
    assert load(code, wanted) == result


@pytest.mark.parametrize(
    ("code", "wanted", "module"),
    [
        ({"json.py": RUN}, "json.run", "json"),
        ({"wrapper.py": RUN}, "wrapper.run", "wrapper"),
        ({"src/queue.py": "def go(event): return 'queue'"}, "queue.go", "queue"),
        ({**SHOP, "src/shop/app.py": "from .prices import run"}, "shop.app.run", "shop.prices"),
        ({"site-packages/shop/app.py": RUN}, "shop.app.run", "shop.app"),
    ],
)
def test_a_start_finds_modules_in_src_among_what_is_installed_and_by_any_name(run, code, wanted, module):
    assert run(code, HANDLER=wanted).send({}).result == module


def test_another_function_than_the_one_named_is_taken_with_a_warning_also_from_a_package(run):
    files = {"parser.py": "from . import tea as parse", "__init__.py": "from .prices import tea"}
    function = run(PRICES | files, HANDLER="parser.nope")
    record = function.wait_for_record(level="warning", logger="wrapper.handlers")
    assert (record["wanted"], record["found"]) == ("parser.nope", "parser.parse")
    function.wait_for_record(message="ready", handler="parser.parse")
    assert function.send({}).result == "prices"


def importing(line):
    return {"parser.py": "import prices", "prices.py": line, "teas.py": "TEA = 3"}


@pytest.mark.parametrize(
    ("code", "wanted", "told"),
    [
        ("def work(e): pass", "", "it has work"),
        ({"other.py": ""}, "", "there is other"),
        ("", "jobs.run", "no module jobs in the code folder; there is parser"),
        ("def handler(): pass", "", "takes 0 arguments"),
        ("def handler(a, b, c): pass", "", "takes 3 arguments"),
        ("def handler(a, *, b): pass", "", "needs the keyword argument b"),
        ("def handler(event): yield 1", "", "is a generator"),
        ("async def handler(event): yield 1", "", "is a generator"),
        ("class handler:\n  def __init__(self, e): pass", "", "defines no function"),
        (importing("from .teas import TEA"), "", "line 1); leave the dots out: `from teas import TEA`"),
        (importing("from . import teas"), "", "(prices.py, line 1); leave the dots out: `import teas`"),
    ],
)
def test_a_handler_that_cannot_be_called_is_refused_with_a_reason(load, code, wanted, told):
    assert told in load(code, wanted)


@pytest.mark.parametrize(
    ("code", "status", "told"),
    [
        ("print('done')", 78, "parser defines no function; it seems to be a plain script"),
        ("import sys; sys.exit(3)", 78, "ended itself with sys.exit(3)"),
        ("import nope", 78, "No module named 'nope' (parser.py, line 1); is it in requirements.txt?"),
        ("def handler(:", 78, "SyntaxError"),
        ("1/0", 1, "ZeroDivisionError: division by zero (parser.py, line 1)"),
        ("eval('1 +')", 1, "SyntaxError: invalid syntax"),
    ],
)
def test_a_refusal_ends_the_start_and_its_status_says_whether_it_may_pass(launch, code, status, told):
    """With 78 the platform waits for no restart; what ends with 1 may pass."""
    ended, why = (function := launch(code)).last_words()
    assert (ended, told in why) == (status, True), why
    assert "Traceback" not in "".join(function.lines)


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
def test_the_code_of_a_handler_tells_whether_it_needs_the_main_thread(load, code, needs):
    assert load({"parser.py": TOP + code + CHARGE, "app/limits.py": ALARM}, question="main thread") is needs


@pytest.mark.parametrize("limit", ["10", "1"])
def test_a_handler_that_needs_the_main_thread_begins_there(run, limit):
    code = TOP + ALARM + STORE + LOOP + "@limited\ndef mail(): send(), Store().mail()" + CHARGE
    function = run(code, MAX_CONCURRENCY=limit)
    assert (function.send(17).result, function.send(18).result) == ([17], [17, 18])


@pytest.mark.parametrize(
    "code",
    [
        "import asyncio\ndef mail(): getattr(asyncio, 'get_event' + '_loop')().stop()",
        "import threading\nopened = threading.local()\nopened.session = 17\ndef mail(): opened.session",
    ],
)
def test_a_handler_whose_need_nothing_told_is_not_called_again_but_moves_to_the_main_thread(run, code):
    assert (first := (function := run(code + CHARGE)).send(17)).failure == FOR_GOOD
    assert first.message.endswith("set spec.scaling.containerConcurrency to 1")
    assert function.send(18).result == [17, 18]


def test_a_database_that_an_earlier_call_has_opened_says_what_helps(run):
    top = "import functools, sqlite3\nstore = functools.cache(sqlite3.connect)\n"
    function = run(top + "def handler(event): return store(':memory:').execute('select 1').fetchone()")
    with contextlib.closing(function.begin({})) as first:  # keeps its thread
        assert (first.getresponse().status, (second := function.send({})).failure) == (200, FOR_GOOD)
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
        ("1", {"pool()": [2, 4], "terminate()": -15}),
        ("1", {"own()": 9}),
    ],
)
def test_the_end_of_a_child_process_is_not_that_of_the_instance_which_ends_in_order(run, limit, results):
    function = run(SIGNALS, MAX_CONCURRENCY=limit)
    for _ in range(10):
        assert {text: function.send(text).result for text in results} == results
    assert function.stop() == 0
    assert ("told" in function.lines) == ("own()" in results)
    messages = [record["message"] for record in function.records()]
    assert (messages.count("the event was handled"), messages[-1]) == (10 * len(results), "stopped")


def test_signals_reach_the_parser_or_stop_the_server_whichever_thread_the_kernel_hands_them_to(run):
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


def test_a_handler_that_ends_with_its_time_is_answered_all_the_same(run):
    """The handler's end and the time limit race for the connection."""
    function = run("import time\ndef handler(seconds): time.sleep(seconds)", TIMEOUT_SECONDS="0.2")
    calls = [function.send_later(0.19 + n / 2000) for n in range(40)]
    assert {call.result().status for call in calls} <= {200, 504}
    assert function.request("GET", "/readyz").status == 200


def test_an_import_does_not_hold_up_the_end(launch):
    (stuck := launch("import time\nprint('importing')\ntime.sleep(3600)")).wait_for_line("importing")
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
def test_the_end_waits_for_calls_and_exit_handlers_but_not_for_ever(run, top, env, seconds, ends, printed):
    call = (function := run({"parser.py": ENDING.format(top)}, **env)).send_later(seconds)
    function.wait_for_line("begun")
    status = function.exit_status() if env else function.stop()
    assert ((call.result().status, status), function.printed()) == (ends, printed.split())
