"""The values of secrets are removed from errors and logs, and from nothing else."""

import contextlib
import hashlib
import json
import sys
from unittest.mock import ANY
from urllib.parse import quote_plus

import psutil
import pytest

from tests.runtimes.conftest import by_language, only
from tests.runtimes.process import FunctionProcess
from tests.support.waiting import eventually

SECRETS = {
    "RPC_URL": "https://node.test/v2/hidden-key?chain=1",
    "DATABASE": "postgres://shop:hidden-password@db.test/payments",
    "SPECIAL": 'hidden"+ /\\=',
    "LINES": "first-hidden\nsecond-hidden\n",
    "PREFIX": "12345678",
    "LONGER": "12345678-hidden",
    "SHORT": "1234567",
    "URLS": "http://eth-mainnet.g.nodes.test/v2/hidden-key-number-1,wss://b.test/v3/hidden-2; http://c.test:8545",
    "KEYS": "hidden-list-item-1|hidden.list/item.2 name=hidden-field-value;production",
    "OTHER_URLS": "https://hidden-user-name-1@d.test https://hidden-host-label-1.e.test "
    "https://f.test/api?chain=ethereum&key=hidden-query-value,amqp://a:hidden%40word@g.test",
    "JSON": '{"type": "service_account", "1": "http:\\/\\/h.test\\/hidden-3", '
    '"key": "hidden, with \\"quotes\\""}',
    "PRETTY": '{\n  "kind": "credential",\n  "pem": "BEGIN\\nhidden+base64/line=\\nEND"\n}',
    "SMALL_JSON": '{"pin":"hidden"}',
    "UNICODE": "a,hidden-schlüssel-ключ",
}
ENV = {**SECRETS, "KNATIVE_LAMBDA_SECRETS": ",".join([*SECRETS, "UNSET"]), "LOG_LEVEL": "debug"}
PYTHON = """
def handler(event):
    if "error" in event:
        raise RuntimeError(event["error"]) from OSError(event["error"])
    return event
"""
NODEJS = """
exports.handler = (event) => {
  if (event.error) throw new Error(event.error, { cause: new Error(event.error) });
  return event;
};
"""
GO = """
package parser

import "log"

func Handler(event map[string]string) (map[string]string, error) {
	if event["error"] != "" {
		panic(event["error"])
	}
	if event["log"] != "" {
		log.Print(event["log"])
	}
	return event, nil
}
"""
CODE = {
    "python": {"parser.py": PYTHON},
    "nodejs": {"parser.js": NODEJS},
    "go": {"parser.go": GO, "go.mod": "module parser\n"},
}


@pytest.fixture
def function(language, shared):
    return shared(language, CODE[language], HANDLER_EVENT="data", **ENV)


@pytest.mark.parametrize(
    "text",
    [
        *(value.strip() for name, value in SECRETS.items() if name != "SHORT"),
        "/v2/hidden-key?chain=1",
        "hidden-password",
        "second-hidden",
        json.dumps(SECRETS["SPECIAL"])[1:-1],
        quote_plus(SECRETS["SPECIAL"]),
        *("http://eth-mainnet.g.nodes.test/v2/hidden-key-number-1", "hidden-key-number-1", "/v3/hidden-2"),
        *("hidden-list-item-1", "hidden.list/item.2", "hidden-field-value", "hidden-schlüssel-ключ"),
        *("hidden-user-name-1", "hidden-host-label-1", "hidden-query-value", "hidden@word"),
        *("http://h.test/hidden-3", "/hidden-3", 'hidden, with "quotes"', "hidden+base64/line="),
    ],
)
def test_error_has_no_secret(function, text):
    reply = function.send({"error": f"<{text}>"})

    assert reply.message.endswith(": <[redacted]>")
    assert "hidden" not in str([reply.data, function.wait_for_record(level="error")])


def test_truncation_leaves_no_part_of_a_secret(function):
    for length in range(1950, 1970, 5):
        assert "node.test" not in str(function.send({"error": "x" * length + SECRETS["RPC_URL"]}).data)


def test_results_and_short_values_are_unchanged(function):
    assert function.send(SECRETS).result == SECRETS
    assert function.send({"error": "1234567 /payments"}).message.endswith("1234567 /payments")


def test_short_pieces_stay_readable(function):
    text = "eth-mainnet.g.nodes.test c.test:8545 production ethereum service_account credential /api"

    assert function.send({"error": text}).message.endswith(text)


def test_value_is_found_at_any_position(function):
    text = "".join(f"{'-' * length}12345678" for length in range(1, 12))

    assert function.send({"error": text}).message.endswith(text.replace("12345678", "[redacted]"))


@by_language(
    "code",
    python=[({"parser.py": "import os\nraise OSError(os.environ.pop('RPC_URL'))"},)],
    nodejs=[({"parser.js": "throw new Error(process.env.RPC_URL);"},)],
)
def test_startup_failure_has_no_secret(launch, code):
    function = launch(code, **ENV)

    assert "[redacted]" in function.fatal_error()[1]
    assert "hidden" not in str(function.records())


@only("go")
def test_logger_of_fatal_errors_has_no_secret(function):
    function.send({"log": f"dial {SECRETS['RPC_URL']}"})

    assert function.wait_for_record(message="dial [redacted]")


PRINTING = {
    "python": {
        "parser.py": """
import logging, os, subprocess, sys, traceback
VALUE = os.environ["RPC_URL"]
print("loading", VALUE)

def handler(event):
    print("printed", VALUE, {"special": os.environ["SPECIAL"]}, os.environ["LINES"])
    for character in f"parts {VALUE}\\n":
        print(character, end="", file=sys.stderr, flush=True)
    sys.stdout.buffer.write(f"binary {VALUE}\\n".encode())
    traceback.print_exception(OSError(VALUE))
    logging.info("logged %s", VALUE, extra={"url": VALUE, "nested": {"urls": [VALUE]}})
    subprocess.run(["sh", "-c", "echo child $RPC_URL; echo $RPC_URL >&2"])
    return subprocess.check_output(["printenv", "RPC_URL"], text=True).strip()
"""
    },
    "nodejs": {
        "parser.js": """
const VALUE = process.env.RPC_URL;
console.log('loading', VALUE);
exports.handler = async (event, context) => {
  console.log('printed', VALUE, { special: process.env.SPECIAL }, process.env.LINES);
  for (const character of `parts ${VALUE}\\n`) process.stderr.write(character);
  await new Promise((resolve) => process.stdout.write(Buffer.from(`binary ${VALUE}\\n`), resolve));
  console.error(new Error(VALUE));
  context.logger.info(`logged ${VALUE}`, { url: VALUE, nested: { urls: [VALUE] } });
  console.log(String(require('node:child_process').execSync('echo child $RPC_URL; echo $RPC_URL >&2')));
  return VALUE;
};
"""
    },
    "go": {
        "go.mod": "module parser\n",
        "parser.go": """
package parser

import ("fmt"; "log/slog"; "os"; "os/exec")

var value, captured = os.Getenv("RPC_URL"), os.Stdout

func Handler(map[string]string) (string, error) {
	fmt.Fprintln(captured, "loading", value)
	fmt.Printf("printed %s %q %s\\n", value, os.Getenv("SPECIAL"), os.Getenv("LINES"))
	for _, character := range "parts " + value + "\\n" {
		fmt.Fprint(os.Stderr, string(character))
	}
	os.Stdout.Write([]byte("binary " + value + "\\n"))
	slog.Info("logged "+value, "url", value, "nested", map[string][]string{"urls": {value}})
	child := exec.Command("/bin/sh", "-c", "echo child $RPC_URL; echo $RPC_URL >&2")
	child.Stdout, child.Stderr = os.Stdout, os.Stderr
	return value, child.Run()
}
""",
    },
}


def test_output_has_no_secret(run, language):
    function = run(PRINTING[language], **ENV)

    assert function.send({}).result == SECRETS["RPC_URL"]
    record = function.wait_for_record(message="logged [redacted]")
    function.stop()

    assert (record["url"], record["nested"]) == ("[redacted]", {"urls": ["[redacted]"]})
    assert "hidden" not in str(function.lines)
    for kind in ("loading", "printed", "parts", "binary", "child"):
        assert f"{kind} [redacted]" in str(function.lines)


@only("python", "nodejs")
def test_output_of_an_own_server_has_no_secret(launch, language):
    code = {"Procfile": "web: echo $RPC_URL; printf 'last words %s' $RPC_URL >&2; exit 3"}
    function = launch(code, HANDLER="web:Procfile", **ENV)

    assert "exited with status 3" in function.fatal_error()[1]
    assert "last words [redacted]" in str(function.lines)
    assert "hidden" not in str(function.lines)


BYPASSING = {
    "python": {
        "parser.py": """
import ctypes, os
VALUE = os.environ["RPC_URL"]
os.write(1, f"loading {VALUE}\\n".encode())

def handler(event):
    os.system("echo inherited $RPC_URL; echo reopened $RPC_URL >/dev/stderr")
    ctypes.PyDLL(None).write(1, b"x" * 300_000 + b"\\n", 300_001)  # It holds the GIL.
    os.write(2, f"last {VALUE}".encode())
    os.abort() if event["crash"] else os._exit(3)
"""
    },
    "nodejs": {
        "parser.js": """
const { Worker } = require('node:worker_threads');
const VALUE = process.env.RPC_URL;
require('node:fs').writeSync(1, `loading ${VALUE}\\n`);
exports.handler = async (event) => {
  const script = 'echo inherited $RPC_URL; echo reopened $RPC_URL >/dev/stderr';
  require('node:child_process').execSync(script, { stdio: 'inherit' });
  console.log('x'.repeat(300_000));
  const worker = new Worker("require('node:fs').writeSync(2, `last ${process.env.RPC_URL}`)", { eval: true });
  await require('node:events').once(worker, 'exit');
  event.crash ? process.kill(process.pid, 'SIGKILL') : process.reallyExit(3);
};
"""
    },
    "go": {
        "go.mod": "module a\n",
        "parser.go": """
package parser

import ("fmt"; "os"; "os/exec"; "strings")

var value = os.Getenv("RPC_URL")

func init() { println("loading", value) }

func Handler(event map[string]bool) error {
	child := exec.Command("/bin/sh", "-c", "echo inherited $RPC_URL; echo reopened $RPC_URL >/dev/stderr")
	child.Stdout, child.Stderr = os.Stdout, os.Stderr
	child.Run()
	fmt.Println(strings.Repeat("x", 300_000))
	if event["crash"] {
		go panic("last " + value)
		select {}
	}
	fmt.Print("last ", value)
	os.Exit(3)
	return nil
}
""",
    },
}


@pytest.mark.parametrize("crash", [False, True])
def test_raw_output_is_redacted_and_outlasts_the_function(run, language, crash):
    function = run(BYPASSING[language], HANDLER_EVENT="data", **ENV)

    with pytest.raises(ConnectionError):
        function.send({"crash": crash})

    assert function.exit_status() == ({"python": 134, "nodejs": 137, "go": 2}[language] if crash else 3)
    output = "\n".join(function.printed())
    assert "hidden" not in output
    assert output.count("x") >= 300_000
    for kind in ("loading", "inherited", "reopened", "last"):
        assert output.count(f"{kind} [redacted]") == 1


PRELOADING = {
    "python": {"sitecustomize.py": "import os\nprint('preloaded', os.environ['KEY'], flush=True)"},
    "nodejs": {"preload.js": "console.log('preloaded', process.env.KEY);"},
}


@only("python", "nodejs")
@pytest.mark.parametrize(("value", "shown"), [("hidden-key", "[redacted]"), ("short", "short")])
def test_preloaded_module_runs_once_and_is_redacted(run, language, value, shown):
    preloads = {"PYTHONPATH": "code", "NODE_OPTIONS": "--require ./code/preload.js"}
    function = run(CODE[language] | PRELOADING[language], KEY=value, KNATIVE_LAMBDA_SECRETS="KEY", **preloads)

    assert function.send({}).status == 200
    function.stop()

    assert function.printed() == [f"preloaded {shown}"]


def test_platforms_fields_are_unchanged(function):
    function.send({}, ce_id=SECRETS["LONGER"])

    event = {"id": SECRETS["LONGER"], "type": ANY, "source": ANY}
    assert function.wait_for_record(message="the event was handled", cloudevent=event)


@only("python", "nodejs")
@pytest.mark.parametrize(
    "script",
    [
        # Its start looks like one of the wrapper's own lines, which other output has interrupted.
        r"printf '\03610 {%s\n' $RPC_URL",
        # The value lies across the point at which a long line is passed on.
        "printf '%08388600d%s' 0 https://node; sleep 0.2; echo .test/v2/hidden-key?chain=1",
    ],
)
def test_unusual_line_has_no_secret(launch, script):
    function = launch({"Procfile": f"web: {script}; exit 3"}, HANDLER="web:Procfile", **ENV)

    assert function.exit_status() == 1
    (line,) = function.printed()
    assert line.endswith("[redacted]")
    assert "https" not in line


WRITING = {
    "python": {
        "parser.py": """
import os
def handler(event, context):
    if "print" in event:
        print(event["print"])
    if "log" in event:
        context.logger.info("logged", extra={"value": event["log"]})
    os.system(event.get("run", ""))
"""
    },
    "nodejs": {
        "parser.js": """
exports.handler = async (event, context) => {
  if (event.print) console.log(event.print);
  if (event.log) context.logger.info('logged', { value: event.log });
  if (event.run) require('node:child_process').execSync(event.run, { stdio: 'inherit' });
};
"""
    },
    "go": {
        "go.mod": "module parser\n",
        "parser.go": """
package parser

import ("fmt"; "log/slog"; "os"; "os/exec")

func Handler(event struct { Print, Run string; Log interface{} }) error {
	if event.Print != "" {
		fmt.Println(event.Print)
	}
	if event.Log != nil {
		slog.Info("logged", "value", event.Log)
	}
	child := exec.Command("/bin/sh", "-c", event.Run)
	child.Stdout, child.Stderr = os.Stdout, os.Stderr
	return child.Run()
}
""",
    },
}
linux_only = pytest.mark.skipif(sys.platform != "linux", reason="it needs /proc and subreapers")


@pytest.fixture
def writer(language, shared):
    return shared(language, WRITING[language], HANDLER_EVENT="data", **ENV)


def write(function, **event):
    """Return the first JSON line that a handler writes, without the line of its invocation."""
    seen, event_id = len(function.lines), f"e-{len(function.lines)}"
    function.send(event, ce_id=event_id)
    function.wait_for_record(
        message="the event was handled", cloudevent={"id": event_id, "type": ANY, "source": ANY}
    )
    return next(
        record for record in map(json.loads, function.lines[seen:]) if record.get("logger") != "wrapper"
    )


@pytest.mark.parametrize(
    ("line", "fields"),
    [
        ('{"level": "error", "chain": 12345678, "n": 1}', {"level": "error", "chain": "[redacted]", "n": 1}),
        ('{"a": [-912345678.5, "12345678 \\" b"]}', {"a": ["-9[redacted].5", '[redacted] " b']}),
        ('{"level": "error", "settings": {"pin":"hidden"}, "n": 1}', {"settings": "[redacted]", "n": 1}),
        ('{"kind": "credential", "pin": 1}', {"message": ANY}),
        (SECRETS["SMALL_JSON"], {"message": ANY}),
        (json.dumps({"a": "x" * 400_000, "chain": 12345678}), {"chain": "[redacted]"}),
    ],
    ids=["number", "part of a number", "object", "syntax", "whole line", "long"],
)
def test_printed_json_stays_valid(writer, line, fields):
    record = write(writer, print=line)

    assert {name: record.get(name) for name in fields} == fields
    assert "hidden" not in str(record)


@pytest.mark.parametrize("length", [1, 400_000, 4_500_000])
def test_logged_fields_stay_valid(writer, length):
    value = {"text": "x" * length, "chain": 12345678, "n": 1, "hidden-list-item-1": True}

    record = write(writer, log=value)

    assert record["value"] == {"text": "x" * length, "chain": "[redacted]", "n": 1, "[redacted]": True}


@linux_only
def test_output_of_the_first_process_is_redacted(writer):
    for number in (1, 2):
        writer.send({"run": f"echo first {number} $UNICODE $RPC_URL >/proc/{writer.process.pid}/fd/{number}"})
        writer.wait_for_line(f"first {number} [redacted] [redacted]")


@linux_only
def test_output_of_the_first_process_is_kept_without_secrets(run, language):
    function = run(WRITING[language])

    for number in (1, 2):
        function.send({"run": f"echo first {number} >/proc/{function.process.pid}/fd/{number}"})
        function.wait_for_line(f"first {number}")


@linux_only
def test_many_spellings_do_not_slow_down_the_relay(run, language):
    keys = "\n".join(hashlib.sha256(bytes(number)).hexdigest() for number in range(1800))
    function = run(WRITING[language], KEYS=keys, KNATIVE_LAMBDA_SECRETS="KEYS", TIMEOUT_SECONDS="60")
    relay = function.wrapper.parent()
    before = relay.cpu_times().user

    function.send({"run": f"seq -f 'processed the block number %g' 100000; echo last {keys[-64:]}"})
    function.wait_for_line("last [redacted]")

    assert relay.cpu_times().user - before < 3  # A search for each spelling takes over ten times as long.


def test_function_starts_without_its_temporary_folder(run, language, tmp_path):
    function = run(WRITING[language], TMPDIR=str(tmp_path / "missing"), **ENV)

    function.send({"run": "echo $RPC_URL"})
    function.wait_for_line("[redacted]")


@linux_only
@pytest.mark.parametrize(
    "env", [{}, {"KNATIVE_LAMBDA_SECRETS": "KEY", "KEY": "hidden-key"}], ids=["plain", "secret"]
)
def test_first_process_reaps_orphans(run, language, env):
    # A subreaper inherits orphans as PID 1 does.
    as_subreaper = (
        "import ctypes, os, sys; ctypes.CDLL(None).prctl(36, 1, 0, 0, 0); os.execv(sys.argv[1], sys.argv[1:])"
    )
    template = run(WRITING[language])
    command = [sys.executable, "-c", as_subreaper, *template.process.args]
    with contextlib.closing(FunctionProcess(command, template.folder, env)) as function:
        function.started().send({"run": "sleep 600 & echo orphan $!"})
        orphan = psutil.Process(int(eventually(function.printed)[0].split()[1]))
        assert orphan.ppid() == function.process.pid

        orphan.kill()

        eventually(lambda: not psutil.pid_exists(orphan.pid))
        assert (function.send({}).status, function.stop()) == (200, 0)
