"""Ordinary projects are built and called in pods; tests/emulator/builder has the same on one machine."""

import shutil

from tests.node.environment import Environment
from tests.projects import PROJECTS
from tests.waiting import eventually

SERVING = "/apis/serving.knative.dev/v1/namespaces/{}/services"


def test_projects_build_and_respond(environment: Environment) -> None:
    programs = {"package.json": "node", "go.mod": "go"}
    missing = {manifest for manifest, program in programs.items() if not shutil.which(program)}
    possible = [candidate for candidate in PROJECTS.values() if not missing & candidate.files.keys()]
    names = {f"project{number}": project for number, project in enumerate(possible)}
    started = {}
    for name, project in names.items():
        environment.put_files(name, project.files)
        started[name] = environment.send("build.start", name)["service_name"]

    responses = {}
    for name, project in names.items():
        eventually(lambda name=name: environment.reported("build.complete", name), seconds=180)
        function = environment.get(f"{SERVING}/{started[name]}")["spec"]["template"]
        with environment.running(started[name], function) as url:
            responses[name] = environment.post(url, "parser.start", name, project.data)["result"]["body"]

    assert responses == {name: project.answer for name, project in names.items()}
