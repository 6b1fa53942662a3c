"""Tests how the local platform detects installed languages and reserves ports."""

import os
import runpy
import socket
import subprocess
import sys

from kn_common import free_ports
from local.emulator import installed_languages
from local.emulator.node.pod_addresses import Addresses


def load_fresh(module):
    """Return a module's globals as a new process would have them, with empty caches."""
    return runpy.run_path(module.__file__)


def test_detects_languages_and_explains_missing(tmp_path, monkeypatch):
    def install(program, version):
        (tmp_path / program).write_text(f"#!/bin/sh\necho {version}\n")
        (tmp_path / program).chmod(0o755)

    monkeypatch.setenv("PATH", str(tmp_path))
    install("go", "go version go1.19.2")
    missing = load_fresh(installed_languages)["missing"]()
    assert missing == {"nodejs": "node is not on the PATH", "go": "go version go1.19.2 is older than 1.24"}
    install("node", "v22.4.1")
    install("npm", "10.0.0")
    assert load_fresh(installed_languages)["service_environment"]()["NODE_BASE_IMAGE"] == "node:22-slim"


def test_uses_requested_port_only_if_free():
    reserved, other = free_ports.free_port(0), load_fresh(free_ports)
    assert free_ports.free_port(reserved) == free_ports.preferred_or_any(reserved) == reserved
    assert (other["preferred_or_any"](reserved), other["free_port"](reserved) in (0, reserved)) == (0, False)
    with socket.create_server(("127.0.0.1", 0)) as server:
        used = server.getsockname()[1]
        assert (free_ports.preferred_or_any(used), free_ports.free_port(used) in (0, used)) == (0, False)


def test_never_chooses_a_port_twice(monkeypatch):
    ports = [free_ports.free_port(0) for _ in range(8)]
    for port in ports:
        free_ports.release(port)
    monkeypatch.setattr(free_ports.random, "sample", lambda *_: ports)

    assert free_ports.free_port(0) != free_ports.free_port(0)


def test_pod_keeps_its_mapped_ports_until_it_is_released():
    addresses, other = Addresses(), load_fresh(free_ports)
    address = addresses.allocate([8080, 9090], wildcard_ports=[8080, 9090])
    assert [other["try_reserve"](port) for port in address.ports.values()] == [False, False]

    addresses.release(address)

    assert [other["try_reserve"](port) for port in address.ports.values()] == [True, True]
    for port in address.ports.values():
        other["release"](port)


def test_reservation_applies_to_process_with_other_temporary_folder(tmp_path):
    reserved = free_ports.free_port(0)
    program = f"import runpy; print(runpy.run_path({free_ports.__file__!r})['preferred_or_any']({reserved}))"
    variables = {**os.environ, "TMPDIR": str(tmp_path), "HOME": str(tmp_path)}

    assert subprocess.check_output([sys.executable, "-c", program], env=variables, text=True) == "0\n"
