"""Ordinary projects are built and called in pods; tests/emulator/builder has the same on one machine."""

import shutil

import pytest

from tests.cluster.server import eventually
from tests.node.environment import Environment
from tests.projects import PROJECTS

SERVING = "/apis/serving.knative.dev/v1/namespaces/{}/services"

pytestmark = pytest.mark.timeout(450)


def test_ordinary_projects_answer_as_at_home(environment: Environment) -> None:
    programs = {"package.json": "node", "go.mod": "go"}
    missing = {manifest for manifest, program in programs.items() if not shutil.which(program)}
    possible = [each for each in PROJECTS.values() if not missing & each.files.keys()]
    names = {f"project{number}": project for number, project in enumerate(possible)}
    started = {}
    for name, project in names.items():
        environment.put_files(name, project.files)
        started[name] = environment.send("build.start", name)["service_name"]

    answers = {}
    for name, project in names.items():
        eventually(lambda name=name: environment.reported("build.complete", name), seconds=180)
        function = environment.get(f"{SERVING}/{started[name]}")["spec"]["template"]
        with environment.running(started[name], function) as url:
            answers[name] = environment.post(url, "parser.start", name, project.data)["result"]["body"]

    assert answers == {name: project.answer for name, project in names.items()}
