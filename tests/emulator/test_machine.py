"""What the local platform takes from the machine: languages, ports, and files that outlast it."""

import runpy
import socket

from emulator import installed_languages, ports


def afresh(module):
    """Return a module's names as another process has them, which remembers nothing."""
    return runpy.run_path(module.__file__)


def test_languages_are_found_with_their_version_or_missed_with_the_reason(tmp_path, monkeypatch):
    def install(program, version):
        (tmp_path / program).write_text(f"#!/bin/sh\necho {version}\n")
        (tmp_path / program).chmod(0o755)

    monkeypatch.setenv("PATH", str(tmp_path))
    install("go", "go version go1.19.2")
    missing = afresh(installed_languages)["missing"]()
    assert missing == {"nodejs": "node is not on the PATH", "go": "go version go1.19.2 is older than 1.24"}
    install("node", "v22.4.1")
    install("npm", "10.0.0")
    assert afresh(installed_languages)["service_environment"]()["NODE_BASE_IMAGE"] == "node:22-slim"


def test_a_wanted_port_is_taken_unless_it_is_in_use_or_another_platform_has_reserved_it():
    reserved, other = ports.free_port(0), afresh(ports)
    assert ports.free_port(reserved) == ports.preferred_or_any(reserved) == reserved
    assert (other["or_any"](reserved), other["free_port"](reserved) in (0, reserved)) == (0, False)
    with socket.create_server(("127.0.0.1", 0)) as server:
        used = server.getsockname()[1]
        assert (ports.preferred_or_any(used), ports.free_port(used) in (0, used)) == (0, False)
