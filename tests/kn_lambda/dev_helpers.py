"""Runs `kn-lambda dev` as a process."""

import os
import re
import signal
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from pathlib import Path

from tests.support.waiting import eventually

ROOT = Path(__file__).parents[2]
AVAILABLE = r"is available at (\S+);"


class Dev:
    """A running `kn-lambda dev`, whose output is collected."""

    def __init__(self, folder, *arguments, has_default_port=False):
        path = os.pathsep.join((str(Path(sys.executable).parent), os.environ["PATH"]))
        port_flags = () if has_default_port else ("--port=0",)
        self.process = subprocess.Popen(
            [sys.executable, "-m", "kn_lambda", "dev", folder, *port_flags, *arguments],
            env=os.environ | {"PATH": path, "PYTHONPATH": str(ROOT), "no_proxy": "*"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
        )
        self.folder, self.text = folder, ""
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self):
        while chunk := self.process.stdout.read(4096):
            self.text += chunk.decode(errors="replace")

    def expect(self, pattern, times=1):
        """Wait for output, and return the last match."""
        eventually(
            lambda: len(re.findall(pattern, self.text)) >= times or not self._reader.is_alive(),
            describe=lambda: self.text,
        )
        assert len(re.findall(pattern, self.text)) >= times, self.text
        return re.findall(pattern, self.text)[-1]

    def url(self, name):
        return self.expect(rf"{name} *\| available at (\S+)")

    def close(self):
        self.process.send_signal(signal.SIGINT)
        with self.process:
            self._reader.join()


def post(url, body=b"", content_type="application/json"):
    request = urllib.request.Request(url, body, {"content-type": content_type, "x-correlation-id": "c-1"})
    try:
        response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.read().decode()
