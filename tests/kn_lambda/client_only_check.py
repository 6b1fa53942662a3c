"""Checks an installed client against a stand-in for the API. It needs no pytest, whose setup needs Unix."""

import importlib
import json
import os
import subprocess
import sys
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from kn_lambda import Client, platform_code
from kn_lambda.api.proxies import Endpoint
from kn_lambda.command_list import COMMANDS


class EmptyPlatform(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps({"tenants": [], "functions": [], "continue": None}).encode())


def main():
    platform_code.add_to_import_path()
    for module in {target.partition(":")[0] for _, target in COMMANDS.values()} - {"", "dev"}:
        importlib.import_module(f"kn_lambda.commands.{module}")
    assert Endpoint.for_url("https://lambda.example.com").server.hostname == "lambda.example.com"

    server = ThreadingHTTPServer(("127.0.0.1", 0), EmptyPlatform)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    url, token, cli = f"http://127.0.0.1:{server.server_port}", "t" * 32, [sys.executable, "-m", "kn_lambda"]
    os.environ.update(KN_LAMBDA_SERVER=url, KN_LAMBDA_TOKEN=token, KN_LAMBDA_CONTEXT="local")
    assert Client(url, token).list_tenants() == []
    assert json.loads(subprocess.check_output([*cli, "ls", "-o", "json"])) == []
    with tempfile.TemporaryDirectory(suffix=" é") as folder:
        subprocess.run([*cli, "init", Path(folder, "mine")], check=True)
        assert b"\r" not in Path(folder, "mine", "handler.py").read_bytes()


if __name__ == "__main__":
    main()
