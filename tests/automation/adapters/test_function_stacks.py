"""Stacks of functions by the engine that the settings name. tests/contract tries Pulumi's own further."""

import pytest

from automation.adapters import function_stacks
from automation.adapters.automation_api import function_stacks as pulumi_stacks
from automation.errors import DependencyUnavailable
from automation.ports import StackMoved
from components.declarations import Program
from components.engines import AUTOMATION_API, EMBEDDED
from engine.values.signatures import SECRET, SIGNATURE
from tests import emulated_aws, s3server
from tests.automation.environments import settings
from tests.automation.tables import cases, refused
from tests.on_the_path import needs


@pytest.mark.parametrize("name", [EMBEDDED, pytest.param(AUTOMATION_API, marks=needs("pulumi"))])
def test_either_engine_finds_what_the_other_has_written_in_a_folder_or_a_bucket(name, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "test")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "test")
    with emulated_aws.running() as address:
        for url in (f"file://{tmp_path}/state", s3server.fresh(address, "functions")):
            engine = function_stacks.create(settings(backend_url=url, engine=name))
            other = function_stacks.create(settings(backend_url=url, engine=EMBEDDED))
            engine.check()
            first = engine.up("fn-a", Program(outputs={"name": "a"}), expect="", message="one")
            assert (other.outputs("fn-a"), [one.name for one in other.listed()]) == (first, ["fn-a"])
            with pytest.raises(StackMoved):
                engine.up("fn-a", Program(outputs={"name": "b"}), expect="", message="late")
            second = engine.record("fn-a", {"name": "c"}, expect=first.version, message="two")
            assert other.outputs("fn-a") == second
            other.remove("fn-a", expect=second.version)
            assert not list(engine.listed())
            engine.close(0)
        with pytest.raises(DependencyUnavailable):
            function_stacks.create(settings(backend_url=s3server.url(address, "nowhere"))).check()


@cases(
    *(({"backend_url": url}, "backend_url: ") for url in ("gs://bucket", "s3://", "s3://bucket?nonsense=1")),
    ({"engine": "terraform"}, "engine is 'terraform'; set it to one of embedded, automation-api"),
    ({"engine": AUTOMATION_API}, "no `pulumi` on the PATH…PulumiCommand.install…embedded"),
)
def test_settings_that_lead_to_no_engine_end_the_start_with_the_remedy(wrong, problem, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with refused(problem, ValueError):
        function_stacks.create(settings(**wrong))


def step(op="update", kind="kubernetes:core/v1:ConfigMap", logical=True, **inputs):
    """Return what the engine tells of a step that changes the inputs of an object."""
    old, new = ({"custom": True, "id": "ns/settings", "inputs": each} for each in ({}, inputs))
    urn = f"urn:pulumi:a::b::{kind}::settings"
    return {"op": op, "type": kind, "urn": urn, "old": old, "new": new, "logical": logical}


def test_a_plan_by_pulumis_engine_has_the_objects_that_change_once_each_without_secrets():
    others = step("same"), step("create", "pulumi:providers:kubernetes"), step("replace", logical=False)
    assert [pulumi_stacks.counts(one) for one in (step("create"), *others)] == [True, False, False, False]
    told = pulumi_stacks.step(step(data={"mode": "new", "key": {SIGNATURE: SECRET, "ciphertext": "x"}}))
    assert (told.name, told.id, told.before) == ("settings", "ns/settings", {})
    assert told.after == {"data": {"mode": "new", "key": "[secret]"}}
