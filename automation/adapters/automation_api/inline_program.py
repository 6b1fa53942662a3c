"""The inline Pulumi program of a function's stack."""

import pulumi

from automation.function_stacks.checkpoint import OBJECT_VERSIONS
from components.build import BuildArgs, BuildComponent
from components.function import FunctionArgs, FunctionComponent
from components.resources.declarations import Component, Program
from components.resources.kubernetes_objects import DeclaredComponent, declare, metadata_of, version


def run_program(program: Program) -> None:
    """Instantiate the program's BuildComponent and FunctionComponent, and export its outputs."""
    declare(program, _create_component)


def apply_program(program: Program) -> None:
    """Run the program, and also export the versions of its objects."""
    resources: dict[str, pulumi.CustomResource] = {}

    def collect(args: pulumi.ResourceTransformationArgs) -> None:
        if isinstance(args.resource, pulumi.CustomResource):
            resources[args.name] = args.resource

    pulumi.runtime.register_stack_transformation(collect)
    run_program(program)
    versions = {
        name: pulumi.Output.concat(metadata_of(resource)["uid"], "/", version(resource))
        for name, resource in resources.items()
    }
    pulumi.export(OBJECT_VERSIONS, pulumi.Output.json_dumps(versions))


def _create_component(component: Component) -> DeclaredComponent:
    if isinstance(component.args, BuildArgs):
        return BuildComponent(component.name, component.args)
    if isinstance(component.args, FunctionArgs):
        return FunctionComponent(component.name, component.args)
    return DeclaredComponent(component)
