"""The values of secrets are removed from errors, and from nothing else."""

import json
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
