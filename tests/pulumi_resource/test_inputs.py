"""Inputs, configuration and schema of the provider. These tests need no platform."""

import inspect
import json
import socket
import sys
import tempfile

import pytest
from pulumi.runtime.proto import provider_pb2

from engine.errors import Unsupported
from engine.provider import ProviderError
from engine.values import UNKNOWN, Secret
from engine.values.wire import from_struct, to_struct
from kn_lambda.pulumi import Function, Provider
from kn_lambda.pulumi.connection import CONFIG_KEYS, check_config
from kn_lambda.pulumi.declarations import Declaration, SharedDeclarations
from kn_lambda.pulumi.embedded import provider_factory
from kn_lambda.pulumi.inputs import CONFIRM_TARGET, INPUT_TYPES, compare
from kn_lambda.pulumi.provider import FunctionProvider
from kn_lambda.pulumi.resources import FUNCTION_TYPE
from kn_lambda.pulumi.server import _Servicer
from tests.docs.pages import first_cells, read_page, section
from tests.kn_lambda.cli_helpers import ROOT, write_files

URN = f"urn:pulumi:dev::shop::{FUNCTION_TYPE}::shop"
SCHEMA = json.loads((ROOT / "kn_lambda/pulumi/schema.json").read_text())


def check(inputs, **config):
    provider = FunctionProvider()
    provider.configure(config)
    return provider.check(urn=URN, olds={}, news=inputs, random_seed=b"")


@pytest.fixture
def unreachable(home):
    """An address that refuses connections. The working folder has a function in `code`."""
    write_files(home, {"code/handler.py": "def handler(event): return 1"})
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}"


@pytest.mark.parametrize(
    ("inputs", "path", "reason"),
    [
        ({"path": None}, "path", "path is required"),
        ({"path": 1}, "path", "path must be a string, not int"),
        ({"folder": "code"}, "folder", "allowed: path, env, spec, name, tenant"),
        ({"env": ["A"]}, "env", "env must be a map, not list"),
        ({"env": {"A": Secret(12345)}}, "env.A", "env.A must be a string, not int"),
        ({"env": {"A=B": "c"}}, "env.A=B", "invalid environment variable name 'A=B'"),
        ({"env": Secret({"A": "a\0b"})}, "env.A", "cannot contain NUL bytes"),
        ({"spec": {"env": {}}}, "spec.env", "use the input env"),
        ({"spec": {"source": {}}}, "spec.source", "use the input path"),
        ({"spec": {"schedules": [{"payload": Secret("x")}]}}, "spec", "must not contain a secret"),
        ({"spec": {"schedules": [{"payload": -(2.0**53)}]}}, "spec.schedules[0].payload", "as a string"),
        ({"stage": "Staging"}, "stage", "invalid stage 'Staging'"),
        ({"spec": {"secrets": "KEY"}}, "spec.secrets", "must be a list of names"),
        ({"name": Secret("shop")}, "name", "must not contain a secret"),
    ],
)
def test_invalid_input(inputs, path, reason):
    (failure,) = check({"path": "code", **inputs}).failures

    assert failure.property == path
    assert reason in failure.reason


def test_missing_tenant(unreachable):
    (failure,) = check({"path": "code"}, server=unreachable).failures

    assert "kn-lambda:tenant" in failure.reason


def test_unreachable_control_plane(unreachable):
    with pytest.raises(ProviderError, match=r"127\.0\.0\.1:\d+ is not responding"):
        check({"path": "code"}, server=unreachable, tenant="demo")


def test_no_control_plane_is_configured(home):
    with pytest.raises(ProviderError, match="no control plane is configured"):
        check({"path": "code"})


def test_context_is_found_as_the_cli_finds_it(unreachable, home):
    contexts = {"contexts": {"prd": {"server": unreachable, "third_party": "acme"}}}
    write_files(home, {".config/kn-lambda/config.yaml": json.dumps(contexts)})

    assert check({"path": "code", "spec": UNKNOWN}, context="prd").inputs["tenant"] == "acme"
    with pytest.raises(ProviderError, match="context 'dev' not found"):
        check({"path": "code"}, context="dev")


@pytest.mark.parametrize(
    ("config", "reason"),
    [
        ({"url": "http://a"}, "unknown configuration key url; allowed: context,"),
        ({"server": "example.test"}, "invalid URL 'example.test'"),
        ({"server": "https://ada:password@example.test"}, "must not contain credentials"),
        ({"tenant": 1}, "tenant must be a string"),
    ],
)
def test_invalid_configuration(config, reason):
    (failure,) = check_config(config).failures

    assert reason in failure.reason


def test_token_becomes_secret_and_nothing_is_added(monkeypatch):
    monkeypatch.setenv("KN_LAMBDA_SERVER", "http://example.test")
    request = provider_pb2.CheckRequest(news=to_struct({"token": "plain", "version": "1.0.0"}))

    response = _Servicer(FunctionProvider(), None).CheckConfig(request, None)

    assert from_struct(response.inputs) == {"token": Secret("plain"), "version": "1.0.0"}


@pytest.mark.parametrize(
    ("change", "detailed"),
    [
        ({"path": "moved"}, {}),
        ({"env": {"A": Secret("a")}}, {"env.A": "update"}),
        ({"env": {"B": UNKNOWN}}, {"env.A": "delete", "env.B": "add"}),
        ({"env": UNKNOWN}, {"env": "update"}),
        ({"sourceHash": UNKNOWN}, {"sourceHash": "update"}),
        ({"tenant": "other"}, {"tenant": "update-replace"}),
    ],
)
def test_diff(change, detailed):
    olds = {"path": "code", "name": "shop", "tenant": "demo", "env": {"A": "a"}, "sourceHash": "1"}

    result = compare(olds, olds | change)

    assert {path: item.kind for path, item in result.detailed.items()} == detailed
    assert result.changes == bool(detailed)


def test_declarations_are_shared_within_a_run_while_their_process_lives(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    writer, reader, other_run = (SharedDeclarations(f"127.0.0.1:{port}") for port in (1, 1, 11))
    declaration = Declaration(urn=URN, namespace="n", name="a/shop", is_new=False, has_default_tenant=False)

    writer.add(declaration)
    assert (reader.read(), other_run.read()) == ([declaration], [])

    [path] = tmp_path.iterdir()
    content = path.read_text()
    writer.close()
    assert not path.exists()
    path.write_text(content)  # A killed process leaves its file.
    assert reader.read() == []


def test_schema_classes_and_guide_agree():
    def keywords(resource):
        parameters = inspect.signature(resource).parameters.values()
        return {parameter.name for parameter in parameters if parameter.kind is parameter.KEYWORD_ONLY}

    def snake_case(names):
        return {"".join(f"_{c.lower()}" if c.isupper() else c for c in name) for name in names}

    function, reference = SCHEMA["resources"][FUNCTION_TYPE], read_page("reference/pulumi.md")

    assert set(function["inputProperties"]) == {*INPUT_TYPES, CONFIRM_TARGET}
    assert snake_case(function["inputProperties"]) == keywords(Function)
    assert snake_case(function["properties"]) == set(Function.__annotations__)
    assert (
        set(SCHEMA["config"]["variables"]) == set(SCHEMA["provider"]["inputProperties"]) == set(CONFIG_KEYS)
    )
    assert snake_case(CONFIG_KEYS) == keywords(Provider)
    assert first_cells(section(reference, "## Inputs and outputs")) == {
        "id",
        *keywords(Function),
        *Function.__annotations__,
    }
    assert first_cells(section(reference, "## Provider configuration")) == {
        f"kn-lambda:{key}" for key in CONFIG_KEYS
    }


def test_built_in_engine_names_conflicting_module(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(write_files(tmp_path, "service.py"))
    monkeypatch.delitem(sys.modules, "service")

    with pytest.raises(Unsupported, match=r"service\.py has the same name; rename that module, or use"):
        provider_factory()
