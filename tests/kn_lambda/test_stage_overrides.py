"""Tests the overrides under `stages` in function.yaml."""

import pytest
import yaml
from jsonschema import Draft202012Validator

from automation.specs.schema import build_schema
from automation.specs.variables import variables_of
from kn_lambda.errors import CommandError
from kn_lambda.project.function_checks import find_warnings, validate_locally
from kn_lambda.project.function_yaml import read_manifest
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import Like, containing, raises_command_error, write_files
from tests.kn_lambda.test_function_checks import reject_like_control_plane


def merge(folder, text, stage):
    spec = read_manifest(write_files(folder, {"function.yaml": text}), stage)["spec"]
    return spec | ({"env": variables_of(spec["env"])} if "env" in spec else {})


@cases(
    (
        "scaling: {minReplicas: 1, maxReplicas: 9}",
        "scaling: {maxReplicas: 2}",
        {"scaling": {"minReplicas": 1, "maxReplicas": 2}},
    ),
    ("connections: [a, b]", "connections: [c]", {"connections": ["c"]}),
    ("http: {public: true}, try: true", "http: null", {"try": True}),
    ("http: ", "http: {public: true, tokenFrom: null}", {"http": {"public": True}}),
    ("timeout_seconds: 5", "timeoutSeconds: 6", {"timeoutSeconds": 6}),
    ("scaling: {minScale: 1}", "scaling: {minReplicas: null}", {"scaling": {}}),
    (
        "env: {A: a, B: b, C: c}",
        "env: [{name: B, value: x}, {name: C, value: null}]",
        {"env": {"A": "a", "B": "x"}},
    ),
    ("env: [{name: A, valueFrom: {secretKeyRef: {}}}]", "env: {A: a}", {"env": {"A": "a"}}),
    ("env: {A: a}", "env: null", {"env": {}}),
    ("secrets: [A, B]", "env: {A: fake}", {"secrets": ["B"], "env": {"A": "fake"}}),
    ("env: {A: fake}", "secrets: [A]", {"secrets": ["A"], "env": {}}),
    (
        "",
        "env: {A: no, B: 010}, runtime: {version: 3.10}, timeoutSeconds: 1:30",
        {"env": {"A": "no", "B": "010"}, "runtime": {"version": "3.10"}, "timeoutSeconds": 90},
    ),
    ("", "schedules: [{payload: {a: null}}]", {"schedules": [{"payload": {"a": None}}]}),
)
def test_override_is_merged_into_spec(spec, override, expected, tmp_path):
    assert merge(tmp_path, f"spec: {{{spec}}}\nstages: {{staging: {{{override}}}}}", "staging") == expected


@cases(("pr-12", "exact"), ("pr-13", "pr-1"), ("pr-2", "any"), ("", "spec"), ("preview", "pr"))
def test_patterns_apply_in_file_order_before_the_exact_name(stage, expected, tmp_path):
    text = """
spec: {env: {A: spec}}
stages:
  pr-12: {env: {A: exact}}
  pr-*: {env: {A: previews}}
  "*": {env: {A: any}}
  pr*w: {env: {A: pr}}
  pr-1*: {env: {A: pr-1}}
  production:
"""
    assert merge(tmp_path, text, stage) == {"env": {"A": expected}}


def test_production_applies_without_a_stage(tmp_path):
    text = "stages: {production: {try: true}}"
    assert (merge(tmp_path, text, ""), merge(tmp_path, text, "staging")) == ({"try": True}, {})


@cases(
    ("spec:\n  stages: {staging: {}}", ":2: spec.stages is not allowed; move it to the top…example: stages:"),
    ("stages:\n  staging:\n    spec: {}", ":3: stages.staging.spec is not allowed; put…example: stages:"),
    ("stages: [staging]", ":1: stages must be a mapping\n  example: stages:"),
    ("stages:\n  staging: true", ":2: stages.staging must be a mapping"),
    ("stages:\n  Staging: {}", ":2: stages: invalid stage 'Staging'; allowed: "),
    ("stages:\n  qa:\n    env: [A]", ":3: stages.qa.env must map names to values\n  example: env:"),
    ("stages:\n  qa:\n    scaling: 3", ":3: stages.qa.scaling must be a mapping\n  example: scaling:"),
    ("stages:\n  qa:\n    secrets: A", ":3: stages.qa.secrets must be a list of names\n  example: secrets:"),
)
def test_malformed_stages_are_rejected_for_every_stage(text, expected, tmp_path):
    with raises_command_error(expected):
        read_manifest(write_files(tmp_path, {"function.yaml": text}))


def test_keys_of_other_tools_are_ignored(tmp_path):
    text = "stage: prod\nstatus: {a: b}\ntags: {a: b}"
    assert "spec" not in read_manifest(write_files(tmp_path, {"function.yaml": text}))


BASE = """\
spec:
  scaling: {minReplicas: 1}
  env: [{name: A, value: a}, {name: B, value: b}]
  schedules: [{name: daily, schedule: "@daily"}]
stages:
  staging:
    try: false
"""


@cases(
    (
        "scaling: {maxReplica: 3}",
        "stages.staging.scaling.maxReplica: unknown field; did you mean maxReplicas?",
    ),
    ("timeout: 3", "stages.staging.timeout: unknown field; did you mean timeoutSeconds?\n  example: "),
    ("timeout_seconds: 0", "stages.staging.timeoutSeconds: "),
    ("schedules: [{name: daily}]", "stages.staging.schedules[0].schedule: "),
    ("env: [{name: 1C, value: c}]", "stages.staging.env.1C: "),
    ("env: {B: {secret: KEY}}", "stages.staging.env.B.secret: unknown field"),
    ("env: {PORT: 1}", "stages.staging.env.PORT: PORT is reserved"),
)
def test_problem_has_the_line_of_the_override(text, expected, tmp_path):
    folder = write_files(tmp_path, {"function.yaml": f"{BASE}    {text}"})
    problem = f"{folder}/function.yaml:8: {expected}…"

    assert validate_locally(folder, "staging") == [Like(problem)]
    assert (validate_locally(folder), find_warnings(folder, "staging")) == ([], [])
    assert find_warnings(folder) == [Like(f"the stage staging cannot be deployed: {problem}")]


def test_inherited_problem_has_the_line_in_spec(tmp_path):
    text = "spec:\n  scaling: {minReplicas: -1}\nstages:\n  staging: {scaling: {maxReplicas: 2}}"
    folder = write_files(tmp_path, {"function.yaml": text})

    assert validate_locally(folder, "staging") == [containing(":2: spec.scaling.minReplicas: ")]
    assert find_warnings(folder) == []


@cases("deploy", "plan")
def test_rejection_by_the_control_plane_has_the_line_of_the_override(command, cli, server):
    write_files(
        "f", {"function.yaml": "spec: {timeoutSeconds: 5}\nstages:\n  production: {timeoutSeconds: 0}"}
    )
    server.handler = reject_like_control_plane
    status, _, errors = cli(f"{command} f --image registry.example/f:1")
    assert (status, errors) == (2, containing("f/function.yaml:3: stages.production.timeoutSeconds: "))


@cases(
    ("stagign", "staging"),
    ("prod", "production"),
    ("pr12", "pr-*"),
    *((stage, "") for stage in ("staging", "pr-12", "qa", "")),
)
def test_warns_about_a_near_miss_of_a_declared_stage(stage, suggestion, tmp_path):
    folder = write_files(tmp_path, {"function.yaml": "stages: {staging: , production: , pr-*: , '*': }"})
    expected = [containing(f"stages.{suggestion} does not apply to the stage {stage},")] if suggestion else []
    assert find_warnings(folder, stage) == expected


@cases(
    *(
        (f"{key}: {{}}", "", f":2: stages.{key} does not apply to production")
        for key in ("prod", "prd", "prod*")
    ),
    ("production*: {}", "", "stages.production* does not apply to production"),
    ("default: {}", "qa", "stages.default applies only to a stage named default"),
    ("qa: {env: }", "qa", ":2: stages.qa.env has no value, which removes the setting"),
    ("q*: {env: {MODE: }}", "qa", "stages.q*.env.MODE has no value"),
    ("production: {http: {tokenFrom: }}", "", "stages.production.http.tokenFrom has no value"),
    ("qa: {secrets: [B, C]}", "qa", "stages.qa.secrets replaces the inherited list, so this stage loses A;"),
    ("prod: {}, production: {}", "", ""),
    ("pr-*: {}, '*': {}, preprod: {}", "", ""),
    ("prod: {}", "prod", ""),
    ("pr-*: {}", "prod", ""),
    ("qa: {env: }", "staging", ""),
    ("qa: {env: null, secrets: []}", "qa", ""),
    ("qa: {secrets: [B], env: {A: null}}", "qa", ""),
)
def test_warns_about_entries_that_do_not_apply_or_remove_settings(entries, stage, warning, tmp_path):
    text = f"spec: {{env: {{MODE: live}}, secrets: [A, B]}}\nstages: {{{entries}}}"
    warnings = find_warnings(write_files(tmp_path, {"function.yaml": text}), stage)
    assert warnings == ([containing(warning)] if warning else [])


@cases(
    ("staging: {scaling: {maxReplicas: 2}, env: {A: 1, B: null}, secrets: [KEY]}", True),
    ("pr-*: {schedules: null, http: {tokenFrom: null}, rollout: {failures: {minCalls: 5}}}", True),
    ("staging: {runtime: {version: 3.12}}", True),
    ("staging: ", True),
    ("Staging: {}", False),
    ("staging: {spec: {}}", False),
    ("staging: {timeoutSeconds: 301}", False),
    ("staging: {schedules: [{name: daily}]}", False),
    ("staging: {secrets: [A-B]}", False),
)
def test_schema_covers_overrides(text, is_valid):
    assert Draft202012Validator(build_schema()).is_valid(yaml.safe_load(f"stages: {{{text}}}")) == is_valid


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("stage: {staging: {}}", ":1: unknown key stage; did you mean stages?\n  example: stages:"),
        *(
            (f"{name}: {{}}", f":1: {name} is not allowed at the top level; move it under spec")
            for name in ("secrets", "emits", "history", "retries", "allowLoop", "replay_test")
        ),
    ],
)
def test_misplaced_section_is_an_error(text, message, tmp_path):
    (tmp_path / "function.yaml").write_text(text)

    with pytest.raises(CommandError) as raised:
        find_warnings(tmp_path)

    assert message in raised.value.message
