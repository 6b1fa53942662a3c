"""The inline Pulumi program of a function's stack."""

from components.build import BuildArgs, BuildComponent
from components.declarations import Component, Program
from components.function import FunctionArgs, FunctionComponent
from components.kubernetes_objects import DeclaredComponent, declare


def run_program(program: Program) -> None:
    """Instantiate the program's BuildComponent and FunctionComponent, and export its outputs."""
    declare(program, _create_component)


def _create_component(component: Component) -> DeclaredComponent:
    if isinstance(component.args, BuildArgs):
        return BuildComponent(component.name, component.args)
    if isinstance(component.args, FunctionArgs):
        return FunctionComponent(component.name, component.args)
    return DeclaredComponent(component)
