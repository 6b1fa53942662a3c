"""A stack key without a variable always has its default in the control plane, so no code may read it."""

import ast
import dataclasses
import inspect

from automation.settings import AutomationSettings
from components.settings.fields import Group
from kn_common.variables import with_variable
from tests.service.server_process import ROOT


def list_attributes(source):
    """Return the name of each attribute that is read, with the last name before it."""
    return {
        (getattr(node.value, "attr", None) or getattr(node.value, "id", ""), node.attr)
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Attribute)
    }


def list_unpassed(group):
    """Return the fields without a variable, and the properties and methods that read them."""
    names = {field.name for field in dataclasses.fields(group)} - with_variable(group).keys()
    methods = [node for node in ast.parse(inspect.getsource(group)).body[0].body if hasattr(node, "args")]
    reads = {method.name: list_attributes(ast.unparse(method)) for method in methods}
    for _ in methods:
        names |= {method for method, read in reads.items() if any(("self", name) in read for name in names)}
    return names


def test_no_process_reads_a_setting_that_it_does_not_get():
    settings = vars(AutomationSettings(backend_url="", registry="", monitor_image=""))
    groups = {name: type(value) for name, value in settings.items() if isinstance(value, Group)}
    unpassed = {(name, field) for name, group in groups.items() for field in list_unpassed(group)}
    assert ("delivery", "over_amqp") in unpassed

    paths = [path for package in ("automation", "service") for path in (ROOT / package).rglob("*.py")]
    reads = {str(path.relative_to(ROOT)): list_attributes(path.read_text()) & unpassed for path in paths}

    assert {path: names for path, names in reads.items() if names} == {}
