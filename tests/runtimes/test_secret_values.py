"""The values of secrets are removed from errors and logs, and from nothing else."""

import json
from unittest.mock import ANY
from urllib.parse import quote_plus

import pytest

from tests.runtimes.conftest import by_language, only

SECRETS = {
    "RPC_URL": "https://node.test/v2/hidden-key?chain=1",
    "DATABASE": "postgres://shop:hidden-password@db.test/payments",
    "SPECIAL": 'hidden"+ /\\=',
    "LINES": "first-hidden\nsecond-hidden\n",
    "PREFIX": "12345678",
    "LONGER": "12345678-hidden",
    "SHORT": "1234567",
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
        "printf '%0300000d%s' 0 https://node; sleep 0.2; echo .test/v2/hidden-key?chain=1",
    ],
)
def test_unusual_line_has_no_secret(launch, script):
    function = launch({"Procfile": f"web: {script}; exit 3"}, HANDLER="web:Procfile", **ENV)

    assert function.exit_status() == 1
    (line,) = function.printed()
    assert line.endswith("[redacted]")
    assert "https" not in line
