"""Stacks of functions are kept where the settings say, by the engine that they name."""

import pytest

from automation.adapters import function_stacks
from automation.errors import DependencyUnavailable
from automation.ports import StackMoved
from components.declarations import Program
from components.engines import AUTOMATION_API, EMBEDDED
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
            engine, other = (
                function_stacks.create(settings(backend_url=url, engine=one)) for one in (name, EMBEDDED)
            )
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
