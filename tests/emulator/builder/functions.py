"""Helpers that assemble a project's build context and invoke its image."""

import functools
from contextlib import closing

import pytest

from automation.builds import wrappers
from automation.source import build_context, monorepos
from automation.source.code import in_memory
from automation.source.dockerfile_parts import Toolchain
from local.emulator import installed_languages
from local.emulator.builder.base_images import programs_image
from tests.emulator.builder.conftest import BASE, REPO
from tests.runtimes.process import FunctionProcess
from tests.runtimes.toolchains import fill_go_cache

GREETING = {
    "parser.py": "import greeting\n\ndef handler(event):\n    return greeting.WORD\n",
    "requirements.txt": "greeting==1.0.0\n",
}


@functools.cache
def base_image(builder, language):
    """Register the language's base images and return the one for builds."""
    if language == "python":
        return BASE
    if reason := installed_languages.missing().get(language):
        pytest.skip(reason)
    if language == "go":
        fill_go_cache()
    installed = installed_languages.installed()[language]
    digest = builder.images.register_builtin(
        installed.images[0], programs_image(installed.folder, installed.env)
    )
    for reference in installed.images[1:]:
        builder.images.tag(reference, digest)
    return installed.images[0]


def assemble(builder, files, **tools):
    code = in_memory({path: text.encode() for path, text in files.items()})
    folder = monorepos.function_folder(code)
    detected = build_context.detect(monorepos.files_under(code, folder))
    language = detected.language.name
    images = {"base_image": base_image(builder, language), "run_image": installed_languages.GO_RUN_IMAGE}
    wrapper = wrappers.read_wrapper(REPO / "runtimes" / language / "wrapper")
    runtime = build_context.Runtime(wrapper=wrapper, tools=Toolchain(**images, **tools))
    return build_context.assemble(code, runtime, detected, folder=folder)


def context(builder, files, **tools):
    """Write a project's build context and return its URL."""
    with assemble(builder, files, **tools).archive as archive:
        (builder.root / "context.tar.gz").write_bytes(archive.read())
    return f"tar://{builder.root}/context.tar.gz"


def invoke_image(image, data=None):
    """Start an image as the node would, and call it."""
    command = [part.replace("/app", f"{image.rootfs}/app") for part in image.config.entrypoint]
    folder = image.rootfs / image.config.workdir.lstrip("/")
    with closing(FunctionProcess(command, folder, {**image.config.env, "PORT": "0"})) as function:
        return function.started().send(data or {}).data["result"]["body"]
