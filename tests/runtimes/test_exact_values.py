"""Tests that a value which a language's own JSON would change arrives whole, or fails the invocation."""

import base64
import json

import pytest

from tests.runtimes.conftest import only
from tests.runtimes.parity_cases import AS_STRUCTURED, STRUCTURED
from tests.runtimes.process import EVENT, INVALID, JSON, PERMANENT
from tests.runtimes.test_web_routes import CUSTOM_SERVER

WEI = 1234567890123456789

GO = """package parser

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"time"
)

type base struct{ Fee big.Int }

type transfer struct {
	base
	Amount big.Int            `json:"amount"`
	Parts  map[string]big.Int `json:"parts,omitempty"`
	Note   any                `json:"note,omitempty"`
	Count  int                `json:"count,string"`
	Hidden error              `json:"-"`
}

type words [2]uint64

func (w *words) MarshalJSON() ([]byte, error) { return json.Marshal(w[0] + w[1]) }

type wei big.Int

type tree struct{ Children []tree }

type Request struct {
	Name   string
	Any    any
	Lists  map[string][]any
	Inner  *struct{ Any any }
	Number json.Number
}

func Handler(request Request) any {
	amount := *big.NewInt(1234567890123456789)
	parts := map[string]big.Int{"a": amount}
	return map[string]any{
		"types": func() string {
			if request.Inner == nil {
				return ""
			}
			item := request.Lists["a"][0]
			return fmt.Sprintf("%T %T %T %T", request.Any, item, request.Inner.Any, request.Number)
		}(),
		"request":  request,
		"value":    amount,
		"struct":   transfer{base: base{amount}, Amount: amount, Hidden: errors.New("no")},
		"pointer":  &transfer{Parts: parts, Note: []any{amount, nil}},
		"lists":    []any{[1]big.Int{amount}, []map[int]big.Int{{7: amount}, nil}},
		"kinds":    []any{*big.NewRat(1, 3), *big.NewFloat(1.5), words{1, 2}},
		"harmless": []any{struct{}{}, time.Time{}, tree{[]tree{{}}}, "\\uFFFD", []byte{255}, (*big.Int)(nil)},
		"error":    map[string]any{"errors": []error{nil, errors.New("no")}},
		"defined":  struct{ Amount wei }{wei(amount)},
		"text":     []string{"é"[:1]},
	}[request.Name]
}
"""


@pytest.fixture
def go(shared):
    return shared("go", {"parser.go": GO, "go.mod": "module parser\n\ngo 1.24\n"})


@pytest.mark.parametrize(
    ("name", "result"),
    [
        ("value", WEI),
        ("struct", {"Fee": WEI, "amount": WEI, "count": "0"}),
        ("pointer", {"Fee": 0, "amount": 0, "parts": {"a": WEI}, "note": [WEI, None], "count": "0"}),
        ("lists", [[WEI], [{"7": WEI}, None]]),
        ("kinds", ["1/3", "1.5", 3]),
        (
            "harmless",
            [{}, "0001-01-01T00:00:00Z", {"Children": [{"Children": None}]}, "\ufffd", "/w==", None],
        ),
    ],
)
def test_go_encodes_big_numbers_wherever_they_are(go, name, result):
    assert go.send({"name": name}).result == result


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("error", "errors[1]: errors.errorString has no exported fields"),
        ("defined", "Amount: parser.wei has no exported fields"),
        ("text", "[0]: a string is not UTF-8"),
    ],
)
def test_go_rejects_a_result_that_would_lose_content(go, name, reason):
    assert (reply := go.send({"name": name})).failure == PERMANENT
    assert reason in reply.message


def test_go_any_has_a_float_except_for_a_large_integer(go):
    request = {"Any": WEI, "Lists": {"a": [1, [-WEI]]}, "Inner": {"Any": 0.5}, "Number": 7}
    assert go.send({"Name": "types", **request}).result == "json.Number float64 float64 json.Number"
    assert go.send({"Name": "request", **request}).result == {"Name": "request", **request}


def test_go_rejects_an_unpaired_surrogate_only_if_the_handler_gets_it(go):
    assert go.send({"name": "request", "any": "\ud800"}).failure == INVALID
    for text in ("😀\ufffd", "\\ud800\ufffd"):
        assert go.send({"name": "request", "any": text}).result["Any"] == text
    assert go.send({"name": "value", "unread": "\ud800"}).result == WEI


@only("nodejs")
@pytest.mark.parametrize(
    ("expression", "result"),
    [
        ("[typeof event.wei, typeof event.safe]", ["bigint", "number"]),
        ("JSON.stringify([event.wei])", f"[{WEI}]"),
        ("JSON.stringify({ a: event.wei }, (key, item) => item, 1)", json.dumps({"a": WEI}, indent=1)),
        ("JSON.stringify([event.wei], (key, item) => typeof item === 'bigint' ? 'mine' : item)", '["mine"]'),
        ("Response.json({ wei: event.wei + 1n })", {"wei": WEI + 1}),
    ],
)
def test_javascript_has_a_bigint_for_a_large_integer(common, expression, result):
    function = common({"parser.js": "exports.handler = (event) => eval(event.expression);"})
    assert function.send({"expression": expression, "wei": WEI, "safe": 2**53 - 1}).result == result


@only("python", "nodejs")
def test_web_application_gets_the_digits_of_fractions(run):
    function, data = run("own_server", **CUSTOM_SERVER), '{"data":[12345678901234567.89,1.10,"}\\"é,:"]}'
    encoded = base64.b64encode(data.encode()).decode()
    assert function.request("POST", "/", data.encode(), EVENT | JSON).result[2] == data
    for members in (f'"data" : {data} , "x": 1', f'"data": null, "data_base64": "{encoded}"'):
        body = f"{json.dumps(STRUCTURED)[:-1]}, {members}}}".encode()
        assert function.request("POST", "/", body, {"content-type": AS_STRUCTURED}).result[2] == data


POOL = """
import multiprocessing
from concurrent.futures import ProcessPoolExecutor

from .maths import double

def handler(method):
    with ProcessPoolExecutor(1, multiprocessing.get_context(method)) as pool:
        return list(pool.map(double, [1, 2]))
"""


@only("python")
@pytest.mark.parametrize(
    "files",
    [
        {"maths.py": "def double(n): return 2 * n"},
        {"maths.py": "from . import TWO\ndef double(n): return TWO * n", "__init__.py": "TWO = 2"},
    ],
)
def test_process_pool_works_with_relative_imports(run, files):
    function = run({"parser.py": POOL, **files})
    assert [function.send(method).result for method in ("forkserver", "spawn")] == [[2, 4]] * 2
