"""Tests `kn-lambda` against a control plane in a cluster, with a real build pod."""

import json
from functools import partial
from pathlib import Path

from kn_lambda.errors import Exit
from tests.node.environment import Environment
from tests.support.waiting import eventually


def test_deploy_describe_and_delete(environment: Environment, tmp_path: Path) -> None:
    kn = partial(environment.kn, tmp_path)

    assert kn("doctor")[0] == Exit.DONE
    assert kn("init", "typed")[0] == Exit.DONE
    status, plan = kn("deploy", "typed", "--dry-run", "-o", "json")
    assert (status, json.loads(plan)["changes"]) == (Exit.DONE, {"create": 5})

    # There is no Knative here that would make a revision ready.
    status, started = kn("deploy", "typed", "--no-wait", "-o", "json")
    assert (status, json.loads(started)["status"]) == (Exit.DONE, "started")
    status, log = kn("build", "logs", "typed")
    assert (status, any(word in log for word in ("handler", "parser", "COPY"))) == (Exit.DONE, True)
    eventually(lambda: json.loads(kn("describe", "typed", "-o", "json")[1])["revision"] == 1)
    assert "tp/typed" in kn("ls", "-o", "name")[1].split()

    assert kn("delete", "typed", "--yes")[0] == Exit.DONE
