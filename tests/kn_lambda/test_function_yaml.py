"""Tests parsing `function.yaml`: encodings, scalars and common mistakes."""

import json

import pytest

from kn_lambda.project.function_yaml import read_manifest
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import raises_command_error, write_files


@pytest.fixture
def read(tmp_path):
    return lambda text, name="function.yaml": read_manifest(write_files(tmp_path, {name: text}))


@cases("utf-8-sig", "utf-16")
def test_accepts_bom_and_utf16(encoding, read):
    assert read("metadata:\r\n  name: hello\r\n".encode(encoding)) == {"metadata": {"name": "hello"}}


PAYLOAD = "spec: {schedules: [{payload: %s}]}"


@cases(
    ("[", " is not valid YAML"),
    ("metadata: name: hello", " mapping values are not allowed in this context in line 1"),
    ("spec:\n  schedules:\n    - schedule: */5 * * * *", " in line 3; quote strings that start with *"),
    ("spec: {schedules: [{schedule: @daily}]}", " in line 1; quote strings that start with @"),
    ("spec:\n\ttimeoutSeconds: 5", " in line 2; indent with spaces, not tabs"),
    ("metadata: \x01", " control characters are not allowed"),
    ("- a", " must contain metadata and spec"),
    ("metadata: hello", " metadata must be a mapping"),
    ("spec: [a]", " spec must be a mapping"),
    ("spec: {scaling: 3}", " spec.scaling must be a mapping"),
    ("spec: {env: 3}", " spec.env must map names"),
    ("spec: {env: [MODE=fast]}", " spec.env must map names"),
    (PAYLOAD % "{v: 1.10}", 'spec.schedules[0].payload.v: 1.10 would … 1.1; quote it as "1.10", or'),
    (PAYLOAD % "{a: {b: [no]}}", '.a.b[0]: no would … false; quote it as "no", or write false'),
    ("spec: {env: {A: b}, env: {C: d}}", "spec.env: duplicate key"),
    ("spec: {env: [{name: A, value: b}, {name: A, value: c}]}", "spec.env: A is defined twice"),
    ("spec: {env: !!binary aGk=}", "spec.env: unsupported tag binary"),
    ("spec: {? [a] : b}", "spec: a key is a list or a mapping"),
    ("&a spec: &b {c: *b}", "refers to itself"),
    ("Spec: {}", "unknown key Spec; did you mean spec"),
    ("meta-data: {}", "unknown key meta-data; did you mean metadata"),
    ("env: {A: b}", "env is not allowed at the top level; move it under spec"),
    ("name: hello", "name is not allowed at the top level; move it under metadata"),
)
def test_errors_name_location_and_remedy(text, told, read):
    with raises_command_error(f"function.yaml…{told}"):
        read(text)


@cases("5", "0123", "1.10", "3.10", "0.5", "12:30", "2026-01-01", "yes", "true", "1_000", "134217728", '"no"')
def test_string_fields_are_kept_verbatim(text, read):
    manifest = """{"metadata": {"name": X}, "spec": {"runtime": {"version": X}, "env": {"A": X},
        "resources": {"limits": {"cpu": X, "memory": X}}, "schedules": [{"name": X}]}}"""
    assert read(manifest.replace("X", text)) == json.loads(manifest.replace("X", json.dumps(text.strip('"'))))


@cases(
    *((text, text) for text in ("12:30", "01234", "2026-01-01", "1_000", "0x1F", "+49", "1e3", "0 3 * * *")),
    *(("-5", -5), (".5", 0.5), ("2.5", 2.5), ("6.02e+23", 6.02e23), ("true", True), ("~", None)),
)
def test_payload_uses_json_scalars(text, value, read):
    assert read(PAYLOAD % f"{{yes: {text}}}") == {"spec": {"schedules": [{"payload": {"yes": value}}]}}


@cases(
    ("env: {NO: null}", {"env": {"NO": None}}),
    ("on: {no: a}", {"on": {"no": "a"}}),
    ("env: {<<: *shared, A: y}", {"env": {"A": "y", "B": "x"}}),
    ("build: {forceRebuild: yes}", {"build": {"forceRebuild": True}}),
    ("rollout: {steps: [10, 50]}", {"rollout": {"steps": [10, 50]}}),
    ("rollout: {pauseSeconds: 86_400}", {"rollout": {"pauseSeconds": 86_400}}),
    ("scaling: {maxReplicas: 0x10}", {"scaling": {"maxReplicas": 16}}),
    ("scaling: {minReplicas: 010}", {"scaling": {"minReplicas": "010"}}),
    ("timeoutSeconds: 1:30", {"timeoutSeconds": 90}),
    *((f"timeoutSeconds: {text}", {"timeoutSeconds": text}) for text in ("=", "2026-13-45", "2026-01-01")),
    ('timeoutSeconds: "5"', {"timeoutSeconds": "5"}),
    long=(f"timeoutSeconds: {'9' * 5000}", {"timeoutSeconds": "9" * 5000}),
)
def test_settings_accept_yaml_notations(text, spec, read):
    assert read(f"x-shared: &shared {{A: x, B: x}}\nspec:\n  {text}", "function.yml")["spec"] == spec
