"""Runs a user's Pulumi project with either command line."""

import contextlib
import io
import json
import os
import signal
import subprocess
import sys
import textwrap

from engine.cli.main import main as run_engine
from tests.kn_lambda.cli_helpers import ROOT, write_files

ENGINE, PULUMI = "engine", "pulumi"
HEADER = "import pulumi\nfrom kn_lambda.pulumi import Function, Provider\n"
NON_INTERACTIVE = dict.fromkeys(("up", "refresh", "destroy"), ("--yes", "--skip-preview"))


class Stack:
    """The stack `dev` of a project in a folder. `printed` has the output of all its commands."""

    def __init__(self, folder, command_line):
        self.folder, self.command_line, self.printed = folder, command_line, ""
        write_files(folder, {"Pulumi.yaml": "name: shop\nruntime: python\n"})
        self.run("stack", "init", "dev", command_line=ENGINE)

    def write(self, program):
        (self.folder / "__main__.py").write_text(HEADER + textwrap.dedent(program))

    def run(self, *words, fails=False, command_line=None):
        """Run a command and return its output. The standalone engine runs in this process, to save time."""
        if (command_line or self.command_line) == PULUMI:
            with self.start(*words) as process:
                text, status = process.communicate()[0], process.returncode
        else:
            stream = io.StringIO()
            with contextlib.redirect_stdout(stream), contextlib.redirect_stderr(stream):
                status = run_engine(self._arguments(words))
            text = stream.getvalue()
        self.printed += text
        assert bool(status) == fails, text
        return text

    @contextlib.contextmanager
    def start(self, *words):
        """Start a command in a process of its own."""
        program = ["pulumi"] if self.command_line == PULUMI else [sys.executable, "-P", "-m", "engine"]
        with subprocess.Popen(
            [*program, *self._arguments(words)],
            env={**os.environ, "PYTHONPATH": str(ROOT)},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as process:
            try:
                yield process
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)

    def _arguments(self, words):
        selection = [] if words[:2] == ("stack", "init") else ["--stack", "dev"]
        return [*words, *NON_INTERACTIVE.get(words[0], ()), *selection, "--cwd", str(self.folder)]

    def outputs(self):
        return json.loads(self.run("stack", "output", "--json", command_line=ENGINE))

    def functions(self):
        """Return the recorded functions by ID."""
        deployment = json.loads(self.run("stack", "export", command_line=ENGINE))["deployment"]
        assert not deployment.get("pending_operations")
        resources = deployment.get("resources", ())
        return {resource["id"]: resource for resource in resources if resource["type"].endswith(":Function")}


def files_containing(text, folder):
    """Return the files below a folder that contain the text."""
    matches = []
    for path in folder.rglob("*"):
        with contextlib.suppress(OSError):  # The platform deletes files while it runs.
            if path.is_file() and text.encode() in path.read_bytes():
                matches.append(path)
    return matches
