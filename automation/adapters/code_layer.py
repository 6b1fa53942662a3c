"""Creates an image by replacing the code layer of an existing image.

`python -m automation.adapters.code_layer CONTEXT REUSED IMAGE [COMPILER]` runs in a build pod instead of the
executor. CONTEXT is `s3://bucket/key` or a file. REUSED is an image by digest. IMAGE is a tag in the same
repository. COMPILER is an image that `compiler_cache` pushed, and is used to compile the code.

Like Kaniko, it writes the new digest for the build monitor. After any error other than a compile error, the
control plane falls back to a full build. It has few imports because it starts for every code change.
"""

import datetime
import json
import os
import sys
import tarfile
import tempfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import IO, Final

from automation.adapters.registry_client import ImageName, Repository
from automation.adapters.registry_credentials import create_repository_client
from automation.errors import DependencyUnavailable
from automation.source import image_layers
from automation.source.image_layers import (
    EXIT_COMPILE_ERROR,
    EXIT_NOT_REPLACEABLE,
    CompileError,
    Layer,
    NotReplaceable,
    PushedImage,
)
from kn_common.architecture import OWN_ARCHITECTURE
from kn_common.job_variables import BUILDER_OUTPUT, DIGEST_FILE

_SPOOL_BYTES: Final = 8 * 1024 * 1024


def push(
    repository: Repository,
    reused: str,
    image: str,
    context: IO[bytes],
    program: Path | None = None,
    *,
    architecture: str = "",
) -> PushedImage:
    """Push `reused` as `image`, with the build context's code as its last layer.

    `program` is the binary compiled from this code, and replaces the one in the image. The image must have
    `architecture`, or else that of this node, because the cluster may no longer have nodes of another. Raises
    NotReplaceable and DependencyUnavailable.
    """
    manifest = repository.manifest(ImageName.parse(reused).digest)
    if manifest is None:
        raise DependencyUnavailable(f"image {reused} no longer exists")
    if "layers" not in manifest:
        raise NotReplaceable("the image is a manifest list")
    config = repository.config(manifest)
    location, now = image_layers.find_code_layer(manifest, config), datetime.datetime.now(datetime.UTC)
    if bool(location.program) != bool(program):
        raise NotReplaceable(
            "the image contains a compiled binary"
            if location.program
            else "the image contains no compiled binary"
        )
    needed = architecture or OWN_ARCHITECTURE
    if config.get("architecture", needed) != needed:
        raise DependencyUnavailable(f"the image was built for {config['architecture']}, and not for {needed}")
    mtime = int(now.timestamp())
    new_layers = {
        location.layer: _push_layer(
            repository, partial(image_layers.write_code_layer, context, location.folder, mtime)
        )
    }
    if program:
        write_layer = partial(image_layers.write_program_layer, program, location.program, mtime)
        new_layers[location.layer + 1] = _push_layer(repository, write_layer)
    new_config = image_layers.config_with_layers(config, new_layers, now.isoformat().replace("+00:00", "Z"))
    new_manifest = image_layers.manifest_with_layers(manifest, new_layers, repository.push_config(new_config))
    size = sum(int(descriptor["size"]) for descriptor in (new_manifest["config"], *new_manifest["layers"]))
    digest = repository.push_manifest(ImageName.parse(image).tag, new_manifest)
    return PushedImage(digest=digest, image_bytes=size, architecture=config.get("architecture", ""))


def _push_layer(repository: Repository, write_layer: Callable[[IO[bytes]], Layer]) -> Layer:
    """Write a layer to a temporary file and push it. Raises DependencyUnavailable."""
    with tempfile.SpooledTemporaryFile(_SPOOL_BYTES) as file:
        try:
            layer = write_layer(file)
        except (tarfile.TarError, EOFError, OSError) as error:
            raise DependencyUnavailable(f"cannot create the code layer: {error}") from error
        repository.push_blob(layer.digest, layer.size, file)
    return layer


def main(arguments: Sequence[str], environ: Mapping[str, str]) -> None:
    """Push an image and report it to the build monitor.

    Raises NotReplaceable, CompileError and DependencyUnavailable.
    """
    context, reused, image, *compilers = arguments
    print(image_layers.reuse_message(reused, compiled=bool(compilers)), flush=True)  # noqa: T201
    with tempfile.TemporaryDirectory() as temporary:
        folder, file, program = Path(temporary), Path(context), None
        if context.startswith("s3://"):
            from automation.adapters.context_download import fetch

            file = folder / "context.tar.gz"
            fetch(context, file, environ)
        if compilers:
            from automation.adapters.compiler_cache import compile_context, download_compiler

            program = compile_context(file, folder, download_compiler(compilers[0], folder, environ))
        with file.open("rb") as archive:
            pushed = push(create_repository_client(image, environ), reused, image, archive, program)
        Path(environ[DIGEST_FILE]).write_text(pushed.digest)
        result_json = json.dumps({"name": image, "digest": pushed.digest})
        Path(environ[BUILDER_OUTPUT], "images").write_text(result_json)
        print(f"Pushed {image}@{pushed.digest}", flush=True)  # noqa: T201


if __name__ == "__main__":
    try:
        main(sys.argv[1:], os.environ)
    except NotReplaceable as error:
        print(f"Cannot reuse this image, falling back to a full build: {error}")  # noqa: T201
        sys.exit(EXIT_NOT_REPLACEABLE)
    except CompileError as error:
        print(error)  # noqa: T201 - the last line of a build's log, after the compiler's
        sys.exit(EXIT_COMPILE_ERROR)
    except DependencyUnavailable as error:
        sys.exit(f"Failed to create the image, falling back to a full build: {error}")
