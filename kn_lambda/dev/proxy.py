"""Runs the program of a function with its own Dockerfile for `dev`, without building the image.

The user names the command that starts the program on this machine. The proxy in front of it is the real one.
"""

import shlex
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from automation.source import go, protocols, proxy_builds
from automation.source.languages import DOCKERFILE
from automation.source.protocols import HTTP, LAMBDA, Proxy
from components.manifests.function import WEB
from kn_lambda import child_processes, platform_code
from kn_lambda.errors import CommandError, Exit

_SET_PROTOCOL: Final = "set spec.runtime.protocol to http or lambda in function.yaml"


def format_local_setting(specs: Mapping[str, Mapping[str, Any]], command: str) -> dict[str, str]:
    """Return the name of the only function with a proxy, and the handler setting that runs a command for it.

    Raises CommandError.
    """
    settings = {
        name: protocols.format_setting(protocol, command)
        for name, spec in specs.items()
        if (protocol := (spec.get("runtime") or {}).get("protocol")) in (HTTP, LAMBDA)
    }
    if not settings:
        raise CommandError(
            f"--run is for a function with its own Dockerfile; {_SET_PROTOCOL}", Exit.USAGE_ERROR
        )
    if len(settings) > 1:
        raise CommandError(
            f"--run starts one program, but {', '.join(settings)} each have a protocol; run `dev` in the "
            "folder of one of them",
            Exit.USAGE_ERROR,
        )
    return settings


def prepare_proxy(
    folder: Path, work_dir: Path, setting: str, report: Callable[[str], None]
) -> tuple[list[str], str]:
    """Compile the proxy once, and return the function's command and handler. Raises CommandError."""
    protocol, command = protocols.parse_setting(setting)
    if not command:
        quoted_folder, has_proxy = shlex.quote(str(folder)), protocol in (HTTP, LAMBDA)
        raise CommandError(
            f"{folder.name} has its own Dockerfile, which this command cannot build; use a container engine: "
            f"docker build {quoted_folder}; or {'' if has_proxy else f'{_SET_PROTOCOL}, and '}start its "
            f"program on this machine: kn-lambda dev {quoted_folder} --run COMMAND",
            Exit.USAGE_ERROR,
        )
    executable = work_dir / "proxy"
    if not executable.exists():
        report("compiling the proxy")
        wrapper = platform_code.ROOT / "runtimes" / "go" / "wrapper"
        child_processes.run(["go", "build", "-o", str(executable), f"./{go.GO_PROXY_PACKAGE}"], wrapper)
    _, *arguments = Proxy(protocol=protocol, program=proxy_builds.in_shell(command)).command
    return [str(executable), *arguments], f"{WEB if protocol == HTTP else ''}{DOCKERFILE.manifest}"
