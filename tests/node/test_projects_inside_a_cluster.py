"""Ordinary projects are built and called in pods; tests/emulator/builder has the same on one machine."""

import shutil
from concurrent.futures import ThreadPoolExecutor

from tests.node.environment import Environment
from tests.support.projects import PROJECTS
from tests.support.waiting import eventually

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

    def invoke_when_built(name: str) -> object:
        eventually(lambda: environment.reported("build.complete", name), seconds=300)
        function = environment.get(f"{SERVING}/{started[name]}")["spec"]["template"]
        with environment.running(started[name], function) as url:
            return environment.post(url, "parser.start", name, names[name].data)["result"]["body"]

    with ThreadPoolExecutor(3) as threads:
        responses = dict(zip(names, threads.map(invoke_when_built, names), strict=True))

    assert responses == {name: project.answer for name, project in names.items()}
