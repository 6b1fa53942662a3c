"""The examples and the manual's handlers answer as they say, and functions run on every version.

Examples with dependencies are tried by `make demo`. Other tests take the versions on the PATH, or others by
`RUNTIMES="python3.13 nodejs24 go1.27" pytest tests/runtimes`.
"""

import contextlib
import json
import re

import pytest

from automation.source.languages import LANGUAGES, detect
from local.deploy import missing
from tests.runtimes.process import EVENT, INVALID, JSON, TRANSIENT
from tests.runtimes.toolchains import ROOT, toolchains
from tests.runtimes.versions import Missing

EXAMPLES = {path.name: path for path in (ROOT / "examples").iterdir() if path.is_dir()}
ALONE = ["hello", "hello-nodejs", "hello-go", "async-fanout"]


def language_of(name):
    return detect([path.name for path in EXAMPLES[name].iterdir()]).language.name


def read(name, file):
    return json.loads((EXAMPLES[name] / file).read_text())


def test_examples_are_whole_and_every_language_has_one_with_and_one_without_dependencies():
    kinds = {(language_of(name), name in ALONE) for name in EXAMPLES}
    assert kinds == {(language, alone) for language in LANGUAGES for alone in (True, False)}
    for name, folder in EXAMPLES.items():
        assert {path.name for path in folder.iterdir()} >= {"README.md", "event.json"}
        assert read(name, "expected.json")["result"]


@pytest.mark.parametrize("name", ALONE)
def test_an_example_answers_as_expected(shared, name):
    reply = shared(language_of(name), EXAMPLES[name]).send(read(name, "event.json"))
    assert missing(read(name, "expected.json"), reply.data) == []


@pytest.mark.parametrize("name", ALONE[:3])
@pytest.mark.parametrize("sent", [None, b"null", "\ufeff".encode()])
def test_a_handler_with_optional_fields_needs_no_data(shared, name, sent):
    reply = shared(language_of(name), EXAMPLES[name]).request("POST", "/", sent, EVENT | JSON)
    assert reply.result == {"greeting": "Hello, world!", "received": {}}


@pytest.mark.parametrize(("sources", "failure"), [([], INVALID), (["busy"], TRANSIENT)])
def test_the_errors_that_the_fanout_example_shows(shared, sources, failure):
    assert shared("python", EXAMPLES["async-fanout"]).send({"sources": sources}).failure == failure


@pytest.mark.parametrize(
    ("language", "fence", "file", "beside"),
    [
        ("python", "python", "parser.py", {}),
        ("nodejs", "js", "parser.js", {}),
        ("go", "go", "parser.go", {"go.mod": "module parser\n\ngo 1.24\n"}),
    ],
)
def test_the_handlers_of_the_manual_do_the_same_in_every_language(functions, language, fence, file, beside):
    blocks = re.findall(rf"(?ms)^```{fence}\n(.*?)^```", (ROOT / "docs/functions.md").read_text())
    function = functions.run(language, {file: next(one for one in blocks if "order seen" in one), **beside})
    assert function.send({"order": "17"}).result == {"order": "17", "sender": "network.notifi.acme"}
    assert function.send({}).failure == INVALID
    assert function.wait_for_record(message="order seen", order="17")["cloudevent"]["id"] == "e-1"


@pytest.mark.long
@pytest.mark.timeout(400)
@pytest.mark.parametrize(
    ("language", "version"), [(name, one) for name in LANGUAGES for one in LANGUAGES[name].versions]
)
def test_a_function_runs_on_every_version_that_is_built(tmp_path, language, version):
    """It fetches what is missing, and compiles Go's standard library with each."""
    try:
        runtime = toolchains(tmp_path, [f"{language}{version}"])[language]
    except Missing as error:
        pytest.skip(str(error))
    with contextlib.closing(runtime.start("actions", {})) as function:
        assert function.started().send({"do": "echo", "value": [1, "ü"]}).result == {"data": [1, "ü"]}
        assert function.send({"do": "validation"}).failure == INVALID
        assert function.stop() == 0, function.lines
