"""Follows docs/get-started/install-with-pulumi.md on a new kind cluster."""

import os
import secrets
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

NODE_IMAGE = "kindest/node:v1.34.3@sha256:08497ee19eace7b4b5348db5c6a1591d7752b164530a36f855cb0f2bdcbadd48"
NAMESPACE = "knative-lambda-dev"
STACK_KEYS = {
    "operators": "all",
    "stores": "cluster",
    "observabilityEnabled": "false",
}
_USER_SETTING_PREFIXES = ("AWS_", "KIND_", "KN_LAMBDA_", "KUBE", "PULUMI_")


class Installation:
    """Keeps its kubeconfig, Pulumi state and CLI context in one folder, and ignores those of the user."""

    def __init__(self, folder: Path) -> None:
        self.cluster_name = f"kn-lambda-{secrets.token_hex(4)}"
        self._project = folder / "platform"
        self._project.mkdir()
        self._env = {
            name: value for name, value in os.environ.items() if not name.startswith(_USER_SETTING_PREFIXES)
        } | {
            "PATH": os.pathsep.join([str(Path(sys.executable).parent), *os.get_exec_path()]),
            "KUBECONFIG": str(folder / "kubeconfig"),
            "KUBECACHEDIR": str(folder / "cache" / "kubectl"),
            "XDG_CACHE_HOME": str(folder / "cache"),
            "XDG_CONFIG_HOME": str(folder / "config"),
            "XDG_STATE_HOME": str(folder / "state"),
            "PULUMI_HOME": str(folder / "pulumi"),
            "PULUMI_BACKEND_URL": folder.as_uri(),
            "PULUMI_CONFIG_PASSPHRASE": secrets.token_hex(16),
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            # The PATH can have the plugin that `make pulumi-cli` builds from source.
            "PULUMI_IGNORE_AMBIENT_PLUGINS": "true",
        }

    def run(self, *command: str, stdin: str = "") -> str:
        """Run a command in the project's folder, and return its stdout. Raises CalledProcessError."""
        sys.stdout.write(f"$ {shlex.join(command)}\n")
        result = subprocess.run(
            command, cwd=self._project, env=self._env, input=stdin, capture_output=True, text=True
        )
        sys.stdout.write(result.stdout + result.stderr)
        result.check_returncode()
        return result.stdout

    @contextmanager
    def create_cluster(self) -> Iterator[None]:
        """Create the cluster, and delete it afterwards. After a failure, print its state first."""
        name_flag = f"--name={self.cluster_name}"
        try:
            self.run("kind", "create", "cluster", name_flag, f"--image={NODE_IMAGE}", "--wait=5m")
            try:
                yield
            except BaseException:  # pytest's timeout is not an Exception
                self._print_cluster_state()
                raise
        finally:
            self.run("kind", "delete", "cluster", name_flag)

    def configure(self) -> None:
        """Create the project, the stack and a CLI context."""
        context, token = f"kind-{self.cluster_name}", secrets.token_hex(32)
        self.run("kn-lambda", "env", "new", ".")
        self.run("pulumi", "install")
        self.run("pulumi", "stack", "init", "dev")
        for key, value in {**STACK_KEYS, "kubernetes:context": context}.items():
            # Without the flag, Pulumi rejects a value that looks random, such as the context's name.
            self.run("pulumi", "config", "set", "--plaintext", key, value)
        self.run("pulumi", "config", "set", "--secret", "serviceApiTokens", stdin=f"{token} rights=deploy")
        flags = (f"--kube-context={context}", f"--namespace={NAMESPACE}", "--tenant=acme", "--token-stdin")
        self.run("kn-lambda", "context", "set", "kind", *flags, stdin=token)
        self.run("kn-lambda", "context", "use", "kind")

    def deploy_stack(self) -> None:
        """Run `pulumi up`, unless the doctor rejects the cluster, for example because it is too small."""
        self.run("kn-lambda", "env", "doctor")
        self.run("pulumi", "up", "--yes")

    def _print_cluster_state(self) -> None:
        for arguments in (
            "get pods --all-namespaces",
            "get events --all-namespaces --field-selector=type=Warning",
            f"logs --namespace={NAMESPACE} --selector=job-name --all-containers --prefix --tail=100",
            f"logs --namespace={NAMESPACE} deployment/knative-lambda-builder --tail=100",
        ):
            with suppress(subprocess.CalledProcessError):
                self.run("kubectl", *arguments.split(), "--request-timeout=30s")
