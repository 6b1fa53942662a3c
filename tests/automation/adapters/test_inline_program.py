"""Tests that the Automation API runs the Pulumi components, and that the embedded engine does not."""

import json
import subprocess
import sys

import pulumi

from automation.adapters.automation_api.inline_program import run_program
from components.build import BuildComponent
from components.function import FunctionComponent
from components.resources.declarations import Program
from components.resources.function_stack import build_component, function_component
from tests.components.examples import BUILD, FUNCTION
from tests.components.pulumi_mocks import ROOT, declare

FAST_PATH = """
import json, sys, tempfile
import service.__main__
from automation.adapters import engine_factory
from components.resources.declarations import Program
from components.resources.function_stack import function_component
from components.manifests.function import FunctionArgs
from tests.automation.environments import settings

names = "function_name namespace third_party_id parser_id image broker broker_url".split()
component = function_component("function", FunctionArgs(**dict.fromkeys(names, "a")))
with tempfile.TemporaryDirectory() as folder:
    stacks = engine_factory.create(settings(engine="embedded", backend_url=f"file://{folder}"))
    assert len(stacks.preview("fn-a", Program(components=(component,)))) == 4
    stacks.up("fn-a", Program(outputs={"name": "a"}), expect="", message="create")
print(json.dumps(list(sys.modules)))
"""


def test_inline_program_instantiates_the_components():
    components = (build_component("build", BUILD), function_component("function", FUNCTION))
    classes = {}

    def program():
        pulumi.runtime.register_stack_transformation(
            lambda args: classes.update({args.name: type(args.resource)})
        )
        run_program(Program(components=components, outputs={"phase": "ready"}))

    declared = declare(program)

    assert (classes["build"], classes["function"]) == (BuildComponent, FunctionComponent)
    resources = [resource for component in components for resource in component.resources]
    assert [declared[resource.name] for resource in resources] == [resource.inputs for resource in resources]
    assert declared.exports == {"phase": "ready"}


def test_built_in_engine_imports_no_resource_classes():
    result = subprocess.run([sys.executable, "-c", FAST_PATH], cwd=ROOT, capture_output=True, text=True)

    assert result.returncode == 0, result.stderr
    assert not {"pulumi_kubernetes", "components.resources.kubernetes_objects"} & set(
        json.loads(result.stdout)
    )
