"""Tests what `init` writes for editors and unit tests."""

import asyncio
import inspect
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from jsonschema import Draft202012Validator

import kn_lambda
from automation.source.languages import detect
from automation.specs.schema import build_schema, format_examples
from kn_lambda.project.function_checks import validate_locally
from kn_lambda.testing import FakeContext
from runtimes.python.wrapper.context import Context as RuntimeContext
from service.console.starter_code import TEMPLATES
from tests.automation.tables import cases
from tests.docs.generate.function_yaml import FIELDS, example_yaml
from tests.kn_lambda.cli_helpers import containing, write_files
from tests.runtimes import versions
from tests.runtimes.conftest import npm
from tests.runtimes.toolchains import GO_SETTINGS

ROOT = Path(__file__).parents[2]


def schema_errors(text):
    """Validate as an editor does, which reads YAML 1.2."""
    document = yaml.safe_load(re.sub(r"(?<![\w'])on:", "'on':", text))
    return [error.message for error in Draft202012Validator(build_schema()).iter_errors(document)]


def test_schema_accepts_documented_and_suggested_examples(tmp_path):
    Draft202012Validator.check_schema(build_schema())
    sections = build_schema()["properties"]["spec"]["properties"]
    suggested = [f"spec:\n  {line}" for section in sections for line in format_examples(section)]
    assert len(suggested) > 15
    for text in suggested:
        assert validate_locally(write_files(tmp_path, {"function.yaml": text})) == []
    for text in (*suggested, *map(example_yaml, FIELDS.values())):
        assert schema_errors(text) == [], text


@cases(
    (
        "env: {A: 4, B: true, C: , KEY: {valueFrom: {secretKeyRef: {name: function-a, key: b}}}}",
        True,
    ),
    ("runtime: {language: python, version: 3.12}", True),
    ("runtime: {command: serve}", True),
    ("on: order.paid", True),
    ("http:", True),
    ("timeout: 30", False),
    ("timeoutSeconds: 301", False),
    ("env: {PORT: '1'}", False),
    ("env: {KEY: {secret: KEY}}", False),
    ("schedules: ['@daily']", False),
)
def test_schema_agrees_with_validation(text, is_valid, tmp_path):
    for section in ("spec:", "functions:\n a:", "functions:\n a:\n  stages:\n   production:"):
        folder = write_files(tmp_path, {"function.yaml": (document := f"{section}\n    {text}")})
        assert (not schema_errors(document), not validate_locally(folder, "", "a")) == (is_valid, is_valid)


def starters():
    for name, template in TEMPLATES.items():
        for language in sorted({"python", "nodejs", "typescript", "go"} - set(template.lacks)):
            downloads = language == "typescript" or (language, name) == ("nodejs", "workflow")
            marks = [pytest.mark.long] * (downloads or language == "go") + [pytest.mark.downloads] * downloads
            yield pytest.param(name, language, marks=marks)


@pytest.fixture(scope="module")
def real_environment():
    """The variables before a test gets its own home, in which the tools would have no caches."""
    return dict(os.environ)


@pytest.mark.parametrize(("template", "language"), list(starters()))
def test_starter_has_passing_test_and_valid_manifest(
    template, language, real_environment, cli, here, monkeypatch
):
    program = {"python": sys.executable, "go": "go"}.get(language, "node")
    if not shutil.which(program):
        pytest.skip(f"{program} is not on the PATH")
    status, _, messages = cli(f"init shop --template {template} --language {language}")
    manifest = (here / "shop/function.yaml").read_text()
    schema_file = re.match(r"# yaml-language-server: \$schema=(\S+)\n", manifest)[1]
    assert json.loads((here / "shop" / schema_file).read_text()) == build_schema()
    assert (status, schema_errors(manifest), validate_locally(here / "shop")) == (0, [], [])
    monkeypatch.setattr(os, "environ", real_environment)
    if "npm install" in messages:
        (here / "shop/node_modules").symlink_to(npm("@aws/durable-execution-sdk-js@2.6.0") / "node_modules")
    arguments = messages.strip().rpartition("&& ")[2].split()[1:]
    done = subprocess.run(
        [versions.node("24") if language == "typescript" else program, *arguments],
        cwd=here / "shop",
        env=real_environment | GO_SETTINGS | {"PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
    )
    output = done.stdout + done.stderr
    assert (done.returncode, bool(re.search(r"Ran 1 test|pass [1-9]|^PASS", output, re.M))) == (0, True), (
        output
    )


@pytest.mark.parametrize("template", ["mcp", "mcp-gateway"])
def test_mcp_starter_is_valid_and_only_in_python(template, cli, here):
    assert cli(f"init shop --template {template} --language go")[::2] == (2, containing("allowed: python"))
    assert cli(f"init shop --template {template}")[::2] == (0, containing("secret set shop TOKEN…/mcp"))
    manifest = (here / "shop/function.yaml").read_text()
    assert (schema_errors(manifest), validate_locally(here / "shop")) == ([], [])


def test_update_writes_only_generated_files(cli, here):
    own = {"parser.ts": "code", "function.yaml": "spec:", "tests/context.mjs": "own helper"}
    write_files(".", own | {"kn-lambda.d.cts": "// outdated; kn-lambda init"})
    assert cli("init . --update")[::2] == (
        0,
        containing("context.mjs is not updated…add this line to the top"),
    )
    assert {name: (here / name).read_text() for name in own} == own
    assert "interface Context" in (here / "kn-lambda.d.cts").read_text()
    assert cli("init missing --update")[::2] == (2, containing("missing is not a folder"))


@pytest.mark.parametrize(
    ("source", "module"),
    [("shop.mjs", "kn-lambda.cjs"), ("shop.ts", "kn-lambda.cjs"), ("shop.go", "knlambda/knlambda.go")],
)
def test_update_adds_emit_module_that_is_not_taken_for_the_handler(source, module, cli, here):
    write_files(".", {source: ""})
    assert cli("init . --update")[0] == 0
    paths = [str(path.relative_to(here)) for path in here.rglob("*") if path.is_file()]
    assert (module in paths, detect(paths).entry) == (True, source)


def test_fake_context_collects_events_of_both_kinds_of_emit():
    with FakeContext() as context:
        assert context.emit("a", 1, id="mine") == "mine"
        kn_lambda.emit("b", subject="17")
        asyncio.run(kn_lambda.emit_async("c"))
    assert context.emitted == [
        {"type": "a", "data": 1, "id": "mine"},
        {"type": "b", "data": None, "subject": "17"},
        {"type": "c", "data": None},
    ]
    with pytest.raises(kn_lambda.EmitError, match="outside of a function"):
        kn_lambda.emit("d")


def test_python_types_describe_the_runtime():
    declared = kn_lambda.Context
    assert (
        declared.__annotations__.keys() <= RuntimeContext.__annotations__.keys() & vars(FakeContext()).keys()
    )
    for name, method in inspect.getmembers(declared, inspect.isfunction):
        assert inspect.signature(method) == inspect.signature(getattr(RuntimeContext, name))
