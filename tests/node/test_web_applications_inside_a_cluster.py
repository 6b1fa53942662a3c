"""Tests building web applications and sending them requests in pods."""

import shutil
import urllib.request
from collections.abc import Iterator

import pytest

from tests.node import public_packages
from tests.node.conftest import Make
from tests.node.environment import Environment
from tests.node.web_projects import WEB_PROJECTS
from tests.support.registries import Registries
from tests.support.waiting import eventually

SERVING = "/apis/serving.knative.dev/v1/namespaces/{}/services"


@pytest.fixture(scope="module")
def environment(make: Make) -> Iterator[Environment]:
    """A separate environment, because other tests use up the shared one's function quota."""
    with make(buildRequestsMillicores="100", buildThirdPartyLimit="5") as created:
        yield created


@pytest.fixture(scope="module")
def started(
    environment: Environment, registries: Registries, tmp_path_factory: pytest.TempPathFactory
) -> dict[str, str]:
    """The Knative Service of each project whose language is here; all are built at once."""
    services = {}
    for name, project in WEB_PROJECTS.items():
        if shutil.which(project.tool):
            folder = tmp_path_factory.mktemp(name)
            for path, text in project.files.items():
                (folder / path).write_text(text)
            public_packages.mirror_dependencies(registries, folder, tmp_path_factory.mktemp("packages"))
            environment.put_files(name, project.files)
            services[name] = environment.send("build.start", name)["service_name"]
    return services


@pytest.mark.parametrize("name", WEB_PROJECTS)
@pytest.mark.downloads
def test_web_application_responds_and_has_metrics(
    environment: Environment, started: dict[str, str], name: str
) -> None:
    project = WEB_PROJECTS[name]
    if name not in started:
        pytest.skip(f"{project.tool} is not on the PATH")
    eventually(lambda: environment.reported("build.complete", name), seconds=180)
    template = environment.get(f"{SERVING}/{started[name]}")["spec"]["template"]
    metrics = "/metrics" if name.startswith("url-") else "/_knative-lambda/metrics"

    with environment.running(started[name], template) as url:
        response, exposition = (get(url + path) for path in (project.path, metrics))

    assert response == project.answer
    assert "knative_lambda_function_invocations_total" in exposition


def get(url: str) -> str:
    with urllib.request.urlopen(url, timeout=40) as response:
        return response.read().decode()
