"""Follows the README on a company's laptop, which differs from the machines that run the other tests."""

import contextlib
import os
import pwd
import re
import shutil
import signal
import subprocess
import tempfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from local.emulator.builder.run_commands import passthrough_variables
from tests.docs.pages import ROOT, blocks, section
from tests.support.on_the_path import needs
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually

NEWEST_PYTHON = "python3.14"
"""The newest version for which all pinned packages have wheels."""
README = (ROOT / "README.md").read_text()

pytestmark = [pytest.mark.long, pytest.mark.downloads, needs(NEWEST_PYTHON)]


class RefusingProxy(BaseHTTPRequestHandler):
    """It implements no method, and records each request."""

    def log_request(self, *arguments):
        self.server.requests.append(self.requestline)


class Laptop:
    """An unprivileged user's shell in a new copy of the project."""

    def __init__(self, home):
        self.clone, self.user = home / "My Projects é", {}
        self.variables = passthrough_variables(os.environ) | {"HOME": str(home), "PATH": os.defpath}
        self.variables |= {"XDG_CACHE_HOME": str(home / ".cache"), "XDG_CONFIG_HOME": str(home / ".config")}
        shutil.copytree(ROOT, self.clone, ignore=shutil.ignore_patterns(".*", "__pycache__", "site", "tests"))
        script = "import sys; print(sys.base_prefix)"
        prefix = Path(subprocess.check_output([NEWEST_PYTHON, "-c", script], text=True).strip())
        if os.geteuid() == 0:
            if not all(folder.stat().st_mode & 1 for folder in prefix.parents):  # such as root's home
                prefix = shutil.copytree(prefix, home / "python", symlinks=True)
            nobody = pwd.getpwnam("nobody")
            self.user = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
            subprocess.run(["chown", "-R", "nobody", home], check=True)
        self.python = prefix / "bin" / NEWEST_PYTHON

    def start(self, script, *arguments, output=subprocess.PIPE):
        return subprocess.Popen(
            ["bash", "-ec", f"ulimit -Sn 256\n{script}", "bash", *arguments],
            cwd=self.clone,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
            **self.user,
        )

    def run(self, script, *arguments):
        process = self.start(script, *arguments)
        output, _ = process.communicate()
        assert process.returncode == 0, output
        return output


@pytest.fixture
def laptop():
    with tempfile.TemporaryDirectory() as home:  # Other users cannot enter pytest's folders.
        laptop = Laptop(Path(home).resolve())
        laptop.run('make .venv/.main PYTHON="$1"', laptop.python)  # A refusing proxy would prevent this.
        yield laptop


@pytest.fixture
def proxy(laptop):
    with serve_in_thread(ThreadingHTTPServer(("127.0.0.1", 0), RefusingProxy)) as server:
        server.requests = []
        for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
            url = "" if name == "no_proxy" else f"http://127.0.0.1:{server.server_port}"
            laptop.variables |= {name: url, name.upper(): url}
        yield server


@contextlib.contextmanager
def make_run(laptop, log, last_signal):
    """Yield the control plane's URL, in a copy whose folders have all been opened in Finder."""
    for folder, subfolders, _ in os.walk(laptop.clone):
        subfolders[:] = set(subfolders) - {".venv"}
        with contextlib.suppress(OSError):  # The previous platform may still be deleting folders.
            Path(folder, ".DS_Store").write_bytes(b"\xff")
    with log.open("w") as output, laptop.start("exec make run", output=output) as make:
        try:
            eventually(log.read_text, 500, until=lambda text: "--help" in text or make.poll() is not None)
            assert make.poll() is None, log.read_text()
            yield re.search(r"control plane +(http\S+)", log.read_text())[1]
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(make.pid, last_signal)


def test_first_steps_of_the_readme(laptop, proxy, tmp_path):
    events = section(README, "## Drive it with events or the client")
    (example,), (client,) = blocks(events, "sh"), blocks(events, "python")
    (commands,) = blocks(section(README, "## Deploy from a terminal"), "sh")

    with make_run(laptop, tmp_path / "first.txt", signal.SIGHUP) as url:
        assert re.search(r"^result .*42", laptop.run(example), re.MULTILINE)
        assert laptop.run('.venv/bin/python -c "$1"', client.replace("http://127.0.0.1:18080", url)) == "42\n"
        assert '"greeting": "Hello, Ada!"' in laptop.run(commands)
    with make_run(laptop, tmp_path / "second.txt", signal.SIGINT):
        assert "Hello" in laptop.run(".venv/bin/kn-lambda invoke mine")
        laptop.run(".venv/bin/kn-lambda init rusty --language rust")

    # The builds of some examples ask for packages.
    assert [line for line in proxy.requests if re.search(r"127\.|localhost|169\.254", line)] == []
