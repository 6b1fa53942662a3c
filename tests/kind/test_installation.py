"""An installation without stand-ins: published images and release files, Kourier, and Pulumi's binaries."""

import json
import shutil
from pathlib import Path

import pytest

from tests.kind.installation import Installation

EXAMPLE = Path(__file__).parents[2] / "examples" / "hello"
PROGRAMS = ("docker", "kind", "kubectl", "pulumi", "pulumi-language-python")


@pytest.mark.timeout(3600)
def test_function_responds_through_kourier_and_preview_has_no_changes(tmp_path, pytestconfig):
    if pytestconfig.option.markexpr != "kind":  # a plain `pytest` must not create a cluster
        pytest.skip("this test runs only with `make test-kind`")
    # A skip for a missing program would let the workflow pass without an installation.
    if missing := [program for program in PROGRAMS if not shutil.which(program)]:
        remedy = "install Docker, kind, kubectl and an official release of Pulumi"
        pytest.fail(f"not on the PATH: {', '.join(missing)}; {remedy}", pytrace=False)
    function = shutil.copytree(EXAMPLE, tmp_path / "hello")
    (function / "requirements.txt").write_text("six==1.17.0\n")  # a dependency needs a build by Kaniko
    installation = Installation(tmp_path)

    with installation.create_cluster():
        installation.configure()
        installation.deploy_stack()
        installation.run("kn-lambda", "env", "test", "--timeout=10m")
        url = installation.run("kn-lambda", "deploy", str(function)).strip()

        assert "Hello, Ada!" in post_through_kourier(installation, url, {"name": "Ada"})
        installation.run("pulumi", "preview", "--expect-no-changes", "--diff")


def post_through_kourier(installation, url, event):
    """Send the request from the node, which reaches the gateway's cluster IP without a load balancer."""
    service = installation.run(
        "kubectl", "get", "service/kourier-internal", "--namespace=knative-serving", "--output=json"
    )
    gateway_ip = json.loads(service)["spec"]["clusterIP"]
    return installation.run(
        *("docker", "exec", f"{installation.cluster_name}-control-plane"),
        *("curl", "--silent", "--show-error", "--fail-with-body", "--max-time", "120"),
        *("--connect-to", f"::{gateway_ip}:80", "--json", json.dumps(event), url),
    )
