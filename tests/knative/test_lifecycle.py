"""Deploys, invokes and deletes a function with the CLI."""

import json
from functools import partial

from kn_lambda.errors import Exit
from tests.knative import gateway
from tests.knative.functions import SECONDS, Function
from tests.support.waiting import eventually

SERVING = "/apis/serving.knative.dev/v1"


def test_deploy_invoke_and_delete(environment, server, tmp_path):
    kn, function = partial(environment.kn, tmp_path), Function(environment, "hello")
    assert kn("init", "hello")[0] == Exit.DONE

    status, output = kn("deploy", "hello")
    assert status == Exit.DONE, output
    status, output = kn("invoke", "hello", json.dumps({"name": "Ada"}))
    assert (status, "Ada" in output) == (Exit.DONE, True), output

    (service,) = function.list_objects(SERVING, "services")
    host = service["status"]["url"].removeprefix("http://")
    assert gateway.get_from_outside(server, host)[0] == 404, "a private function must be cluster-local"
    assert function.list_objects(SERVING, "revisions")

    status, output = kn("delete", "hello", "--yes")
    assert status == Exit.DONE, output
    for api, plural in ((SERVING, "services"), (SERVING, "revisions"), ("/apis/apps/v1", "deployments")):
        eventually(lambda api=api, plural=plural: not function.list_objects(api, plural), SECONDS)
    eventually(lambda: not environment.pods("function", "hello"), SECONDS)
    assert kn("invoke", "hello", "{}")[0] != Exit.DONE


def test_smoke_test_passes(environment, tmp_path):
    status, output = environment.kn(tmp_path, "env", "test")

    assert status == Exit.DONE, output
    phases = [line.split()[1] for line in output.splitlines()]
    assert phases == ["connect", "plan", "deploy", "invoke", "event", "logs", "network", "delete"]
