"""Sample projects as strings by path, and the build contexts made from them."""

import tarfile
from typing import NamedTuple

from automation.source import build_context, monorepos
from automation.source.code import in_memory
from automation.source.dockerfile_parts import Toolchain

TOOLS = Toolchain(base_image="base:1", run_image="run:1")
PY, JS = "def handler(event): ...\n", "exports.handler = () => 1;\n"


def code(files):
    """Return the code of texts or bytes by path, where None is no file; or of paths, as empty files."""
    files = dict.fromkeys(files.split(), "") if isinstance(files, str) else files
    present = {path: text for path, text in files.items() if text is not None}
    return in_memory(
        {path: text.encode() if isinstance(text, str) else text for path, text in present.items()}
    )


class Context(NamedTuple):
    handler: str
    content_hash: str
    archive: bytes
    files: dict
    base_layers_hash: str

    @property
    def dockerfile(self):
        return self.files["Dockerfile"].decode()


def context(files, tools=TOOLS, named="", wrapper=None):
    """Return the build context of a project, or of its code."""
    project = code(files) if isinstance(files, dict | str) else files
    folder, runtime = (
        monorepos.function_folder(project),
        build_context.Runtime(wrapper=wrapper or {}, tools=tools),
    )
    detected = build_context.detect(monorepos.files_under(project, folder), named=named)
    assembled = build_context.assemble(project, runtime, detected, folder=folder)
    with assembled.archive, tarfile.open(fileobj=assembled.archive) as tar:
        contents = {member.name: tar.extractfile(member).read() for member in tar}
        assembled.archive.seek(0)
        archive = assembled.archive.read()
    return Context(assembled.handler, assembled.content_hash, archive, contents, assembled.base_layers_hash)


def in_order(text, *parts):
    """Return whether a text has these parts, one after the other."""
    positions = [text.index(part) for part in parts]
    return positions == sorted(positions)
