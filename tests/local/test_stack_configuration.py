"""The local control plane gets its settings from the local stack."""

import io
import sys
from pathlib import Path

import pytest
import yaml
from rich.console import Console

from components.settings import KEYS
from components.settings.tenant_quotas import Quota
from local import __main__, commands, stack_configuration
from local.client import source_prefix
from local.processes import Session, StartFailed
from local.settings import service_environment
from service.config.settings import read
from tests.kn_lambda.cli_helpers import isolate_home


@pytest.fixture
def write_stack(tmp_path, monkeypatch):
    monkeypatch.setattr(stack_configuration, "FILE", path := tmp_path / "Pulumi.local.yaml")
    return lambda **keys: path.write_text(
        yaml.safe_dump({"config": {f"knative-lambda:{key}": value for key, value in keys.items()}})
    )


def read_settings(addresses, **overrides):
    return read(service_environment(addresses, 80, stack_configuration.load(overrides).settings)).automation


def test_keys_reach_the_control_plane(here, write_stack):
    write_stack(schedulerUri="http://127.0.0.1:1", emits=["audit"], buildMaxFileMib=2)

    settings = read_settings(here)

    assert settings.delivery.emits == ("audit",)
    assert (settings.delivery.scheduler_uri, settings.source_max_file_bytes) == ("http://127.0.0.1:1", 2**21)


def test_tenants_are_isolated_and_limited_by_default(here):
    settings = read_settings(here)

    assert (settings.tenants.isolation, settings.quota_of("acme", Quota.FUNCTIONS)) == (True, 40)


def test_command_line_overrides_the_file_and_the_file_overrides_defaults(write_stack):
    write_stack(engine="embedded", tenantIsolation=False)

    settings = stack_configuration.load({"engine": "automation-api"}).settings

    assert (settings.engine, settings.tenants.isolation) == ("automation-api", False)


def test_every_key_that_the_emulator_replaces_is_reported(here):
    declared, actual = stack_configuration.load().settings.variables(), service_environment(here, 80)
    variables = {name for name, value in actual.items() if value != declared.get(name)}
    replaced = {name: "value" for name, key in KEYS.items() if key.setting.variable in variables}

    assert "brokerUri" in replaced
    assert stack_configuration.load(replaced).ignored_keys == tuple(replaced)


@pytest.fixture
def failing_start(monkeypatch):
    async def fail(*arguments, **options):
        raise StartFailed("not started")

    monkeypatch.setattr(Session, "start", fail)


async def test_warns_about_ignored_keys(write_stack, failing_start, tmp_path):
    write_stack()
    plain = stack_configuration.load()
    write_stack(**(keys := {"environment": "prd", "namespace": "a", "serviceApiTokens": {"secure": "v1:a"}}))

    await commands.demo(Console(file=(output := io.StringIO())), tmp_path)

    assert all(f"the local platform ignores {key};" in output.getvalue() for key in keys)
    assert stack_configuration.load().values == plain.values


@pytest.mark.parametrize(
    ("text", "flags", "message"),
    [
        ("config: {eventingDelivery: triggers, defaults: v0.5}", [], "CHANGELOG.md"),
        ("config: {tenantIsolaton: true}", [], "did you mean tenantIsolation"),
        ("config: {}", ["--config=defaults=v0.5"], "unknown key defaults"),
        ("config: {}", ["--engine=pulumi"], "engine is 'pulumi'"),
        ("config: {engine: 2026-01-01}", [], "engine is not a plain value"),
        ("config: {", [], "cannot read"),
        ("", [], "has no mapping `config`"),
    ],
)
@pytest.mark.usefixtures("write_stack")
def test_invalid_configuration_changes_nothing(here, text, flags, message, tmp_path, monkeypatch, capsys):
    isolate_home(monkeypatch, tmp_path, tmp_path)
    stack_configuration.FILE.write_text(text)
    monkeypatch.setattr(sys, "argv", ["local", f"--work={Path(here.data).parent}", "run", "--fresh", *flags])

    assert __main__.main() == 1

    output = capsys.readouterr().out
    assert message in output
    assert str(stack_configuration.FILE) in output
    assert "objects.jsonl" not in output
    assert Path(here.data).exists()


@pytest.mark.parametrize(
    ("keys", "folder"),
    [
        ({}, "global"),
        ({"tenantIsolation": False}, "global"),
        ({"buildSourcePlace": "own"}, "third-party/demo"),
    ],
)
def test_examples_are_copied_where_builds_read(write_stack, keys, folder):
    write_stack(**keys)

    assert source_prefix("hello") == f"{folder}/parser/hello/"
