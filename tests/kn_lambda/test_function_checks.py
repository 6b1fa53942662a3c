"""Tests the explanations for errors in function.yaml, and the warnings about a function's folder."""

from automation.errors import InvalidEvent
from automation.events.parser import parse
from kn_lambda.project.function_checks import find_warnings, validate_locally
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import Like, containing, json_response, write_files


@cases(
    (
        "timeout: 30",
        "spec.timeout: unknown field; did you mean timeoutSeconds?\n  example: timeoutSeconds: 30",
    ),
    (
        "memory: 1Gi",
        "did you mean resources.limits.memory?\n  example: resources: {limits: {cpu: 500m, memory",
    ),
    ("environment: {A: b}", "did you mean env?\n  example: env: {MODE: fast}"),
    ("secret: [KEY]", "did you mean secrets?\n  example: secrets: [WEBHOOK_KEY]"),
    ("schedule: '@daily'", "did you mean schedules?\n  example: schedules: [{name: nightly"),
    ("maxReplicas: 3", "did you mean scaling.maxReplicas?"),
    ("scaling: {maxReplica: 3}", "spec.scaling.maxReplica: unknown field; did you mean maxReplicas?"),
    ("zzz: 1", "spec.zzz: unknown field; allowed: source, runtime"),
    (
        'schedules: ["0 4 * * *"]',
        "allowed: an object\n  example: schedules: [{name: nightly, schedule: 0 4 * * *}]",
    ),
    ("env: {KEY: {secret: KEY}}", "example: env: [{name: KEY, valueFrom: {secretKeyRef"),
    ("timeout_seconds: 0", "example: timeoutSeconds: 30"),
)
def test_problem_has_line_suggestion_and_example(text, expected, tmp_path):
    folder = write_files(tmp_path, {"function.yaml": f"# A comment\nspec:\n  try: false\n  {text}"})
    assert validate_locally(folder) == [Like(f"{folder}/function.yaml:4: …{expected}…")]


def reject_like_control_plane(request):
    try:
        parse(request.json(), request.json()["data"], correlation_id="c", traceparent=None)
    except InvalidEvent as error:
        return json_response(400, error=error.message, details=list(error.details))


@cases("deploy", "plan")
def test_rejection_names_each_problem_once_in_the_order_of_the_file(command, cli, server):
    text = (
        'spec:\n  timeoutSeconds: "30"\n  resources:\n    limits:\n      memory: 512m\n  env: {URL: "${URL}"}'
    )
    write_files("f", {"function.yaml": text})
    server.handler = reject_like_control_plane
    status, _, errors = cli(f"{command} f --image registry.example/f:1")
    assert (status, errors.count("spec.timeoutSeconds"), "layers" in errors) == (2, 1, False)
    assert errors == containing(
        "warning: f/function.yaml:6: spec.env.URL: ${URL} is not expanded"
        "…error: f/function.yaml:2: spec.timeoutSeconds: …\nf/function.yaml:5: spec.resources.limits.memory: "
    )


@cases(
    ({"func.yaml": ""}, "func.yaml is ignored; move its settings to function.yaml"),
    ({"functions.yml": ""}, "functions.yml is ignored; rename it to function.yaml"),
    (
        {"function.yaml": "", "function.yml": ""},
        "function.yml is ignored, because the folder also has function.yaml",
    ),
    ({"requirements.TXT": ""}, "requirements.TXT is ignored; rename it to requirements.txt"),
    ({"Procfile.txt": ""}, "Procfile.txt is ignored; rename it to Procfile"),
    (
        {"function.yaml": "spec:\n  env:\n  - name: A\n    value: x${B:-c}"},
        "function.yaml:4: …${B:-c} is not expanded",
    ),
    ({"function.yml": "", "func.yaml": ""}, ""),
    ({"requirements.txt": "", "requirement.txt": ""}, ""),
    ({"function.yaml": "spec: {runtime: {command: 'serve ${PORT}'}, env: {PRICE: $5}}"}, ""),
)
def test_warns_about_ignored_files_and_placeholders(files, expected, tmp_path):
    assert find_warnings(write_files(tmp_path, files)) == ([containing(expected)] if expected else [])
