"""Implements `breakpoint()` under `kn-lambda dev`, which shows pdb's prompts in its terminal."""

import io
import json
import os
import pdb
import sys
import urllib.request
from importlib import import_module

_http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class _RemoteTerminal(io.StringIO):
    """Collects pdb's output, and exchanges it for the user's next line."""

    def readline(self, size: int = -1, /) -> str:  # type: ignore[override]
        body = json.dumps({"output": self.getvalue()}).encode()
        self.seek(0)
        self.truncate()
        url = os.environ["KNATIVE_LAMBDA_TERMINAL"]
        with _http.open(urllib.request.Request(url, body, {"Content-Type": "application/json"})) as response:  # noqa: S310
            return str(json.load(response)["line"])


def set_trace(*, header: str = "") -> None:
    """Stop in the caller's frame. The current invocation no longer times out."""
    if context := import_module("knative-lambda.context").current_invocation():
        context.is_debugged = True
    terminal = _RemoteTerminal()
    terminal.write(header and f"{header}\n")
    pdb.Pdb(stdin=terminal, stdout=terminal, nosigint=True).set_trace(sys._getframe(1))
