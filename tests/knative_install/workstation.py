"""A user's machine that has the wheel and a kubeconfig, but neither kubectl nor Pulumi's CLI."""

import json
import os
import subprocess
import sysconfig
import tempfile
import time
from pathlib import Path
from typing import Any

from kn_common.kubernetes_client.kubeconfig import Source, active_context
from tests.docs.pages import blocks, read_page, section
from tests.kn_lambda.installation import ROOT, UV, Installed, build_wheel


class Workstation:
    """Runs `kn-lambda`. pytest shows each command and its output if the test fails, or with `-s`."""

    def __init__(self, home: Path, kubeconfig: Path, source: Path = ROOT) -> None:
        installed = Installed(home, str(build_wheel(home / "dist", source)))
        # Provide the dependencies of the `platform` extra, as pinned in this environment.
        (installed.packages / "platform.pth").write_text(sysconfig.get_path("purelib") + "\n")
        self.home, self._programs = home, installed.packages.parents[2] / "bin"
        self._env = {"HOME": str(home), "PATH": str(self._programs), "KUBECONFIG": str(kubeconfig)}

    def install(self, keys: dict[str, str], *arguments: str) -> str:
        """Run the first `env up`, and return its output."""
        flags = [f"--config={key}={value}" for key, value in keys.items()]
        context = active_context(Source(self._env["KUBECONFIG"]))
        return self.run("env", "up", "--yes", f"--kube-context={context}", *flags, *arguments)

    def switch_release(self, source: Path = ROOT) -> None:
        """Replace the package and the project's program, as the upgrade guide says."""
        folder = Path(tempfile.mkdtemp(dir=self.home))
        options = ("--quiet", "--offline", "--no-deps")  # The cluster's network has no package index.
        wheel = build_wheel(folder / "dist", source)
        subprocess.run(
            [UV, "pip", "install", *options, "--python", self._programs / "python", wheel], check=True
        )
        guide = section(read_page("operations/upgrade.md"), "## Upgrade the platform")
        (commands,) = blocks(guide.replace("\n   ", "\n"), "sh")  # They are indented in a list.
        env = self._env | {"PATH": f"{self._programs}:{os.defpath}", "TMPDIR": str(folder)}
        subprocess.run(["sh", "-ec", commands], cwd=self.home / "platform", env=env, check=True)

    def run(self, *arguments: str, check: bool = True) -> str:
        """Run a command in the project's folder if it exists. Return all its output."""
        started_at, project = time.monotonic(), self.home / "platform"
        with subprocess.Popen(
            [self._programs / "kn-lambda", *arguments],
            cwd=project if project.exists() else self.home,
            env=self._env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            lines = [print(line, end="", flush=True) or line for line in process.stdout]  # noqa: T201
        print(f"[kn-lambda {' '.join(arguments[:3])}: {time.monotonic() - started_at:.0f} s]")  # noqa: T201
        assert process.returncode == 0 or not check, "".join(lines)
        return "".join(lines)

    def query(self, *arguments: str) -> Any:
        """Run a command that must succeed, and return the JSON that it prints."""
        command = [self._programs / "kn-lambda", *arguments]
        done = subprocess.run(command, env=self._env, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)

    def deploy(self, name: str, spec: dict[str, Any], files: dict[str, str]) -> None:
        folder = self.home / name
        folder.mkdir()
        for file, text in {"function.yaml": json.dumps({"spec": spec}), **files}.items():
            (folder / file).write_text(text)
        self.run("deploy", str(folder))
