"""`kn-lambda env up` from a wheel, on an empty cluster, with neither kubectl nor Pulumi's CLI."""

import re
import subprocess
import sysconfig

import pytest

from tests.kn_lambda.installation import Installed, build_wheel

pytestmark = pytest.mark.knative

SMALL = {
    "eventingDelivery": "amqp",
    "tlsEnabled": "false",
    "scanImage": "none",
    "buildRequestsMillicores": "100",
    "buildRequestsMib": "256",
    "serviceRequestsMillicores": "100",
}
"""Everything must fit on a node with two cores, and cert-manager has only its CRDs."""


def test_one_command_ends_with_a_response(layout, empty_cluster, mirror_keys, tmp_path):
    installed = Installed(tmp_path, str(build_wheel(tmp_path / "dist")))
    # Provide the dependencies of the `platform` extra, as pinned in this environment.
    (installed.packages / "platform.pth").write_text(sysconfig.get_path("purelib") + "\n")
    programs = installed.packages.parents[2] / "bin"
    env = {"HOME": str(tmp_path), "PATH": str(programs), "KUBECONFIG": str(layout.kubeconfig)}

    def run(*arguments):
        command = [programs / "kn-lambda", *arguments]
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        with subprocess.Popen(command, cwd=tmp_path, env=env, stdin=subprocess.DEVNULL, **options) as process:
            lines = [print(line, end="", flush=True) or line for line in process.stdout]  # noqa: T201
        assert process.returncode == 0
        return "".join(lines)

    context = re.search(r"current-context\W+([\w-]+)", layout.kubeconfig.read_text())[1]
    keys = [f"--config={key}={value}" for key, value in (SMALL | mirror_keys).items()]
    output = run("env", "up", "--yes", f"--kube-context={context}", *keys)

    assert re.findall(r"^ok +(\w+)", output, re.M)[-5:] == ["deploy", "invoke", "event", "logs", "delete"]
    serving = empty_cluster.call("/apis/operator.knative.dev/v1beta1/knativeservings")["items"]
    assert [item["status"]["version"] for item in serving] == ["1.23.0"]
    control_plane = empty_cluster.call(
        "/apis/apps/v1/namespaces/knative-lambda-dev/deployments/knative-lambda-builder"
    )
    image = control_plane["spec"]["template"]["spec"]["containers"][0]["image"]
    assert re.fullmatch(r"localhost:5001/\S+@sha256:[0-9a-f]{64}", image)
    assert "no functions found" in run("ls")

    run("env", "up", "--yes", "--skip-test", "--expect-no-changes")

    run("env", "destroy", "--yes", "--cwd=platform")
    claims = empty_cluster.call("/api/v1/persistentvolumeclaims")["items"]
    assert sorted(claim["metadata"]["name"] for claim in claims) == ["registry", "storage"]
    assert not empty_cluster.call("/apis/apps/v1/deployments")["items"]
