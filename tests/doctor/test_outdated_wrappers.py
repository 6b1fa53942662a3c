"""`ls`, `get` and both doctor commands name the public functions that need a rebuild."""

import os
import shutil

import pytest

from automation.events.model import FunctionId
from automation.function_stacks.function_list import summary
from components.settings.functions import FunctionSettings
from doctor import outdated_wrappers
from local.emulator.objectstore import ObjectStore
from tests.automation.factories import NOW
from tests.automation.test_public_access import PRIVATE, TOKEN_A, Site
from tests.doctor.test_checks import cluster, format_findings, make_object
from tests.emulator.objectstore.conftest import serving
from tests.kn_lambda.cli_helpers import Like, containing, isolate_home, json_response, page, run_command_line
from tests.kn_lambda.cli_helpers import serving as scripted_service
from tests.public_addresses import domain_mapping

DOMAIN_MAPPING = ("serving.knative.dev/v1beta1", "DomainMapping")
SERVICE_PATH = "/apis/apps/v1/namespaces/own/deployments/knative-lambda-builder"
REBUILD = "kn-lambda deploy FOLDER --name tp1/old --force"


@pytest.fixture
async def site(tmp_path):
    """A public function from an earlier release, a private one, and a public one that is up to date."""
    site = Site(tmp_path / "state", functions=FunctionSettings(domain="fn.example.com"))
    for name, configuration in (("old", TOKEN_A), ("private", PRIVATE), ("current", TOKEN_A)):
        site.function = FunctionId("tp1", name)
        site.run(configuration)
        if name != "current":
            site.record(strict_wrappers=())
    yield site
    await site.automation.close(5)


@pytest.fixture
def check(site, tmp_path, monkeypatch):
    """Run the environment's check for the addresses of these functions, with the states in a bucket."""
    monkeypatch.setattr(os, "environ", os.environ.copy())
    shutil.copytree(tmp_path / "state" / ".pulumi", tmp_path / "buckets" / "states" / ".pulumi")

    def run(*names, secret_key="local-secret"):
        variables = {
            "ENVIRONMENT": "local",
            "PULUMI_BACKEND_URL": f"s3://states?endpoint={store.url}&use_path_style=true&region=local",
            "ECR_REGISTRY": "registry.test",
            "MONITOR_IMAGE": "registry.test/monitor:1",
            "KANIKO_IMAGE": "registry.test/kaniko:1",
            "S3_ENDPOINT": store.url,
            "S3_SOURCE_BUCKET": "sources",
            "S3_TMP_BUCKET": "contexts",
        }
        for prefix in ("AWS", "STORAGE"):
            variables |= {f"{prefix}_ACCESS_KEY_ID": "local", f"{prefix}_SECRET_ACCESS_KEY": secret_key}
        env = [{"name": name, "value": value} for name, value in variables.items()]
        service = make_object(
            "own/knative-lambda-builder", spec={"template": {"spec": {"containers": [{"env": env}]}}}
        )
        mappings = [domain_mapping("issued", NOW, function=("tp1", name)) for name in names]
        mappings.append(make_object("own/made-by-hand.example.com"))
        live = cluster(DOMAIN_MAPPING, domainmappings=mappings, **{SERVICE_PATH: service})
        return format_findings(outdated_wrappers.check(live, [make_object("own/knative-lambda-builder")]))

    with serving(ObjectStore(tmp_path / "buckets")) as store:
        yield run


async def test_env_doctor_names_function_and_command(check):
    assert check("old", "current") == f"missing: tp1/old has an outdated runtime wrapper → {REBUILD}"
    assert check("current") == "ok: no outdated runtime wrappers"
    assert check() == ""


async def test_unreadable_bucket_is_a_note(check):
    assert check("old", secret_key="wrong") == Like("note: …cannot check… → kn-lambda doctor")


async def test_cli_names_function_and_command(site, tmp_path, monkeypatch, capsys):
    functions = [FunctionId("tp1", name) for name in ("current", "old", "private")]
    responses = {
        "/functions": page(
            "functions", [summary(site.automation.deps.state(function)) for function in functions]
        ),
        "/functions/tp1/old": json_response(**site.describe(functions[1])),
    }
    healthy = json_response(version="", name="me", rights=["read", "deploy"], status="acknowledged")
    isolate_home(monkeypatch, tmp_path, tmp_path)
    with scripted_service() as service:
        service.handler = lambda request: responses.get(request.target.partition("?")[0], healthy)
        monkeypatch.setenv("KN_LAMBDA_SERVER", service.url)
        for command, status in (("ls", 0), ("get tp1/old", 0), ("doctor", 3)):
            result = run_command_line(command, capsys)
            assert (result.status, result.out + result.err) == (
                status,
                containing(f"wrapper is outdated…{REBUILD}"),
            )
            assert result.out.count("wrapper is outdated") == 1
