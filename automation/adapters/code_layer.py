"""Makes an image of an earlier one with other code: pushes one layer, and at most compiles the code.

`python -m automation.adapters.code_layer CONTEXT REUSED IMAGE [COMPILER]` does so in a build's pod, in the
executor's place. CONTEXT is `s3://bucket/key` or a file, REUSED an image by digest, IMAGE one by tag in the
same repository, COMPILER what `compiler_cache` has kept. As Kaniko does, it leaves the new digest for the
monitor. After any error but one in the code the service has the code built. Imports little, as it starts for
each change of a function.
"""

import datetime
import json
import os
import platform
import sys
import tarfile
import tempfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import IO, Final

from automation.adapters.registry_client import ImageName, Repository, repository_of
from automation.errors import DependencyUnavailable
from automation.source import image_layers
from automation.source.image_layers import (
    NOT_COMPILED,
    NOT_REPLACEABLE,
    Layer,
    NotCompiled,
    NotReplaceable,
    Pushed,
)

_SPOOL_BYTES: Final = 8 * 1024 * 1024
_ARCHITECTURE: Final = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
"""Of this node, for which Go compiles, in the words of images."""


def push(
    repository: Repository, reused: str, image: str, context: IO[bytes], program: Path | None = None
) -> Pushed:
    """Push an image that is there by its digest as `image`, with a build context's code in its last layer.

    `program` was compiled of this code, and replaces the one in the image. Raises NotReplaceable and
    DependencyUnavailable.
    """
    manifest = repository.manifest(ImageName.parse(reused).digest)
    if manifest is None:
        raise DependencyUnavailable(f"image {reused} no longer exists")
    if "layers" not in manifest:
        raise NotReplaceable("the image is a manifest list")
    config = repository.config(manifest)
    place, now = image_layers.place_of_code(manifest, config), datetime.datetime.now(datetime.UTC)
    if bool(place.program) != bool(program):
        raise NotReplaceable(
            "the image contains a compiled binary"
            if place.program
            else "the image contains no compiled binary"
        )
    if program and config.get("architecture", _ARCHITECTURE) != _ARCHITECTURE:
        raise DependencyUnavailable(
            f"the image was built for {config['architecture']}, but this node is {_ARCHITECTURE}"
        )
    when = int(now.timestamp())
    new = {place.layer: _pushed(repository, partial(image_layers.code_layer, context, place.folder, when))}
    if program:
        writes = partial(image_layers.program_layer, program, place.program, when)
        new[place.layer + 1] = _pushed(repository, writes)
    new_config = image_layers.with_layers(config, new, now.isoformat().replace("+00:00", "Z"))
    changed = image_layers.with_parts(manifest, new, repository.push_config(new_config))
    size = sum(int(part["size"]) for part in (changed["config"], *changed["layers"]))
    return Pushed(digest=repository.push_manifest(ImageName.parse(image).tag, changed), image_bytes=size)


def _pushed(repository: Repository, writes: Callable[[IO[bytes]], Layer]) -> Layer:
    """Push a layer that is written to a file. Raises DependencyUnavailable."""
    with tempfile.SpooledTemporaryFile(_SPOOL_BYTES) as file:
        try:
            layer = writes(file)
        except (tarfile.TarError, EOFError, OSError) as error:
            raise DependencyUnavailable(f"cannot create the code layer: {error}") from error
        repository.push_blob(layer.digest, layer.size, file)
    return layer


def main(arguments: Sequence[str], environ: Mapping[str, str]) -> None:
    """Push an image, and tell the monitor of it.

    Raises NotReplaceable, NotCompiled and DependencyUnavailable.
    """
    context, reused, image, *compilers = arguments
    print(image_layers.told(reused, compiled=bool(compilers)), flush=True)  # noqa: T201
    with tempfile.TemporaryDirectory() as temporary:
        folder, file, program = Path(temporary), Path(context), None
        if context.startswith("s3://"):
            from automation.adapters.context_download import fetch

            file = folder / "context.tar.gz"
            fetch(context, file, environ)
        if compilers:
            from automation.adapters.compiler_cache import compiled, unpacked

            program = compiled(file, folder, unpacked(compilers[0], folder, environ))
        with file.open("rb") as archive:
            pushed = push(repository_of(image, environ), reused, image, archive, program)
        Path(environ["DIGEST_FILE"]).write_text(pushed.digest)
        done = json.dumps({"name": image, "digest": pushed.digest})
        Path(environ["BUILDER_OUTPUT"], "images").write_text(done)
        print(f"Pushed {image}@{pushed.digest}", flush=True)  # noqa: T201


if __name__ == "__main__":
    try:
        main(sys.argv[1:], os.environ)
    except NotReplaceable as error:
        print(f"Cannot reuse this image, falling back to a full build: {error}")  # noqa: T201
        sys.exit(NOT_REPLACEABLE)
    except NotCompiled as error:
        print(error)  # noqa: T201 - the last line of a build's log, after the compiler's
        sys.exit(NOT_COMPILED)
    except DependencyUnavailable as error:
        sys.exit(f"Failed to create the image, falling back to a full build: {error}")
