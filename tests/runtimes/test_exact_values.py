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

type deep struct{ base }

type shallow struct{ Fee big.Int }

type failure struct{ Reason error }

type counter struct{ calls *int }

func (c counter) MarshalJSON() ([]byte, error) {
	if *c.calls++; *c.calls > 1 {
		panic("encoded twice")
	}
	return []byte("1"), nil
}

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
	cycle := map[string]any{}
	cycle["a"], cycle["b"] = cycle, cycle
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
		"pointer":  &transfer{Note: []any{&amount, nil}},
		"lists":    [1][]big.Int{{amount}},
		"kinds": struct {
			Rat   big.Rat
			Words words
		}{*big.NewRat(1, 3), words{1, 2}},
		"depths": struct {
			deep
			shallow
		}{deep{base{*big.NewInt(21)}}, shallow{amount}},
		"hidden": struct {
			failure
			Reason string
		}{failure{errors.New("no")}, "text"},
		"once": struct {
			Count counter
			Wei   big.Int
		}{counter{new(int)}, amount},
		"in a map": transfer{Parts: parts},
		"in any":   []any{counter{new(int)}, shallow{amount}},
		"channel":  []any{counter{new(int)}, make(chan int)},
		"cycle":    cycle,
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
        ("pointer", {"Fee": 0, "amount": 0, "note": [WEI, None], "count": "0"}),
        ("lists", [[WEI]]),
        ("kinds", {"Rat": "1/3", "Words": 3}),
        ("depths", {"Fee": WEI}),
        ("hidden", {"Reason": "text"}),
        ("once", {"Count": 1, "Wei": WEI}),
        (
            "harmless",
            [{}, "0001-01-01T00:00:00Z", {"Children": [{"Children": None}]}, "\ufffd", "/w==", None],
        ),
    ],
)
def test_go_encodes_a_result_once_and_whole(go, name, result):
    assert go.send({"name": name}).result == result


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("error", "errors[1]: errors.errorString has no exported fields"),
        ("defined", "Amount: parser.wei has no exported fields"),
        ("in a map", "parts.a: a big.Int inside a map or an interface is not encoded; use *big.Int"),
        ("in any", "[1].Fee: a big.Int inside"),
        ("channel", "[1]: unsupported type: chan int"),
        ("cycle", "encountered a cycle"),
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
        ("JSON.stringify(event, ['wei'])", f'{{"wei":{WEI}}}'),
        ("let n = 0; JSON.stringify([1, event.wei], (key, item) => (n++, item)); n", 3),
        (
            "let n = 0; JSON.stringify([{ toJSON: () => ++n }, { get a() { return ++n; } }, 5n])",
            '[1,{"a":2},5]',
        ),
        ("let n = 0; [{ toJSON: () => ++n }, { get a() { return ++n; } }, null, 5n]", [1, {"a": 2}, None, 5]),
        ("let n = 0; ({ toJSON: () => (n++ ? NaN : [null, event.wei]) })", [None, WEI]),
        ("({ toJSON: () => event.wei })", WEI),
        (
            "JSON.stringify([{ toJSON: () => JSON.stringify(5n, (key, item) => typeof item) }, 6n])",
            r'["\"bigint\"",6]',
        ),
        (
            "try { JSON.stringify({ get a() { throw 1; } }); } catch {} "
            "[typeof 5n.toJSON, 'toJSON' in BigInt.prototype]",
            ["undefined", False],
        ),
        ("Response.json({ wei: event.wei + 1n })", {"wei": WEI + 1}),
    ],
)
def test_javascript_has_a_bigint_for_a_large_integer(common, expression, result):
    function = common({"parser.js": "exports.handler = (event) => eval(event.expression);"})
    assert function.send({"expression": expression, "wei": WEI, "safe": 2**53 - 1}).result == result


@only("nodejs")
@pytest.mark.parametrize(
    ("text", "types"),
    [
        ("JSON.stringify({ a: event.wei, b: 1.5e18, c: 1 })", ["bigint", "number", "number"]),
        ("Buffer.from(`${JSON.stringify({ a: event.wei }, null, 2)}\\n`)", ["bigint"]),
        ("`[${JSON.stringify(['}', event.wei])}, 1]`", ["string", "bigint", "number"]),
        ("JSON.stringify(event) && `[${event.wei}]`", ["number"]),
        ("JSON.stringify([1.5e18, 5n])", ["number", "number"]),
    ],
)
def test_javascript_parses_exactly_only_what_it_has_written(common, text, types):
    function = common({"parser.js": "exports.handler = (event) => eval(event.expression);"})
    for reviver in ("undefined", "(key, item) => item"):
        expression = f"Object.values(JSON.parse({text}, {reviver})).flat().map((item) => typeof item)"
        assert function.send({"expression": expression, "wei": WEI}).result == types


@only("nodejs")
def test_long_javascript_invocation_keeps_amounts_and_leaves_the_next_alone(common):
    function = common({"parser.js": "exports.handler = (event) => eval(event.expression);"})
    write = "for (let n = 0n; n < 100_001n; n++) globalThis.text = JSON.stringify([event.wei + n]);"
    read = "typeof JSON.parse(text)[0]"
    assert function.send({"expression": write + read, "wei": WEI}).result == "bigint"
    assert function.send({"expression": read}).result == "number"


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
