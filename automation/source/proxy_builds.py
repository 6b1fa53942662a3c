"""Adds the proxy to a function's own Dockerfile. The module has no side effects.

The stage that compiles the proxy is inserted before the last stage, so references to stages by number stay
valid. The last instruction copies the proxy into the image. The result is in a folder of the build context
that belongs to the platform, and the user's files are unchanged.
"""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from automation.source import go
from automation.source.code import Code
from automation.source.dockerfile_parts import IMAGE, Toolchain, require_match
from automation.source.manifest_files import InvalidManifest, decode_text, parse_once, read_text
from automation.source.protocols import PROXY_PATH, Proxy

FOLDER: Final = ".kn-lambda-proxy/"
"""The folder of the platform's files in the build context."""
DOCKERFILE: Final = f"{FOLDER}Dockerfile"

_STAGE: Final = "kn-lambda-proxy"
_IGNORE_FILES: Final = ("Dockerfile.dockerignore", ".dockerignore")
"""Only the first one that exists applies."""
_HEREDOC: Final = re.compile(r"""(?<=\s)<<-?["']?([A-Za-z_]\w*)""")


class _Instruction(NamedTuple):
    line: int
    """Index of its first line."""
    name: str
    arguments: str


def generate_files(
    code: Code, wrapper: Mapping[str, bytes], tools: Toolchain, proxy: Proxy
) -> dict[str, bytes]:
    """Return the files that the build context gets in addition to the user's. Raises InvalidManifest."""
    if any(f"{path}/".startswith(FOLDER) for path in code):
        raise InvalidManifest(f"the name {FOLDER.rstrip('/')} is reserved for the proxy; rename the folder")
    lines = _read_lines(code)
    last_stage = _parse_last_stage(lines)[0].line
    extended = [
        *lines[:last_stage],
        f"FROM {require_match('base_image', tools.base_image, IMAGE)} AS {_STAGE}",
        "WORKDIR /build",
        f"COPY {FOLDER}wrapper ./",
        f"RUN CGO_ENABLED=0 go build {go.FLAGS} -ldflags=-s -o {_STAGE} ./{go.GO_PROXY_PACKAGE}"
        f" && {go.MOVE_TOOLCHAIN}",
        *lines[last_stage:],
        "ENV KNATIVE_LAMBDA_IMAGE_PORT=${PORT}",  # Knative replaces PORT itself.
        # Another protocol or command must result in another content hash, and so in another build.
        f"# {json.dumps([proxy.protocol, *proxy.program])}",
        f"COPY --from={_STAGE} /build/{_STAGE} {PROXY_PATH}",
    ]
    ignored = next((read_text(code, name) for name in _IGNORE_FILES if name in code), "")
    return {
        DOCKERFILE: "".join(f"{line}\n" for line in extended).encode(),
        f"{DOCKERFILE}.dockerignore": f"{ignored}\n!{FOLDER}\n".encode(),
        **{f"{FOLDER}wrapper/{path}": data for path, data in wrapper.items()},
    }


def find_declared_command(code: Code) -> tuple[str, ...]:
    """Return the ENTRYPOINT and CMD of the last stage, without those of its base image.

    Raises InvalidManifest.
    """
    arguments = {name: text for _, name, text in _parse_last_stage(_read_lines(code))}
    command = (
        *_parse_command(arguments.get("ENTRYPOINT", "[]")),
        *_parse_command(arguments.get("CMD", "[]")),
    )
    if not command:
        raise InvalidManifest("the Dockerfile's last stage has no CMD or ENTRYPOINT; add one")
    return command


def in_shell(command: str) -> tuple[str, ...]:
    """Return the arguments that run a command as a Dockerfile's shell form does."""
    return "/bin/sh", "-c", command


def _parse_command(text: str) -> tuple[str, ...]:
    try:
        words = json.loads(text)
    except (ValueError, RecursionError):
        return in_shell(text)
    is_exec_form = isinstance(words, list) and all(isinstance(word, str) for word in words)
    return tuple(words) if is_exec_form else in_shell(text)


def _read_lines(code: Code) -> list[str]:
    return re.split(r"\r?\n", parse_once(code, "Dockerfile", decode_text).rstrip())


def _parse_last_stage(lines: list[str]) -> list[_Instruction]:
    """Return the instructions of the last stage, starting with its FROM. Raises InvalidManifest."""
    instructions = list(_parse_instructions(lines))
    stages = [index for index, instruction in enumerate(instructions) if instruction.name == "FROM"]
    if not stages:
        raise InvalidManifest("the Dockerfile has no FROM instruction; add one")
    return instructions[stages[-1] :]


def _parse_instructions(lines: list[str]) -> Iterator[_Instruction]:
    """Yield the instructions. A continuation line or a here-document may also begin with `from`."""
    numbered, parts, first = enumerate(lines), list[str](), 0
    for index, line in numbered:
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        first = first if parts else index
        parts.append(line.rstrip().removesuffix("\\"))
        if line.rstrip().endswith("\\"):
            continue
        name, *arguments = "".join(parts).split(maxsplit=1)
        yield _Instruction(first, name.upper(), "".join(arguments))
        for delimiter in _HEREDOC.findall("".join(arguments)):
            for _, text in numbered:
                if text.strip() == delimiter:
                    break
        parts.clear()
    if parts:
        raise InvalidManifest("the Dockerfile's last line ends with a backslash; remove it")
