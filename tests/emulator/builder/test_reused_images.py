"""Ordinary projects answer, and their image with other code put in is the one that a build gives.

tests/node builds and calls the same projects in pods.
"""

import gzip
import io
import subprocess

import pytest
import urllib3

from automation.adapters import code_layer
from automation.adapters.compiler_cache import compiled
from automation.adapters.registry_client import Repository
from automation.source import go, image_layers
from emulator.builder.context import tarfile
from tests import image_registry
from tests.emulator.builder.functions import GREETING, answer, assemble
from tests.projects import PROJECTS, Project

ALL = {**PROJECTS, "a package from an index": Project(GREETING, "hello")}
ALWAYS_BUILT = {"an editable package with a command", "a folder of a monorepo, with a package beside it"}
"""Projects in which something else than the code comes last."""


def changed(files):
    """Return a project with a changed file, a new one in a new folder, a program, and one that is gone."""
    source = min((path for path in files if path.endswith((".py", ".js", ".go"))), key=len)
    kept = {path: text for path, text in files.items() if not path.endswith((".csv", "tea.txt"))}
    new = {"new/folder/ä file.txt": "new", "run.sh": "#!/bin/sh\n", "long/" * 30 + "name.txt": "long"}
    comment = "# changed\n" if source.endswith(".py") else "// changed\n"
    return kept | new | {source: files[source] + comment}


def unpacked(archive, folder):
    archive.seek(0)
    with tarfile.open(fileobj=archive) as files:
        files.extractall(folder, filter="fully_trusted")
    return folder


def packed(folder):
    with tarfile.open(fileobj=(raw := io.BytesIO()), mode="w:gz", compresslevel=1) as files:
        files.add(folder, arcname="")
    return raw.getvalue()


def contents(folder):
    def content(path):
        return path.readlink() if path.is_symlink() else path.is_file() and path.read_bytes()

    return {path.relative_to(folder): (path.lstat().st_mode, content(path)) for path in folder.rglob("*")}


def configuration(image, dockerfile):
    """Return an image's configuration with the history that Kaniko writes."""
    last = dockerfile[dockerfile.rfind("\nFROM") + 1 :].splitlines()
    kept = [line for line in last if line in image_layers.PLACES or line.startswith("COPY --from")]
    history = [{"created_by": line, "empty_layer": line not in kept} for line in last]
    settings = {"Env": [f"{name}={value}" for name, value in image.config.env.items()]}
    settings |= {"Entrypoint": list(image.config.entrypoint), "WorkingDir": image.config.workdir}
    rootfs = {"type": "layers", "diff_ids": ["sha256:below", *(f"sha256:{line}" for line in kept)]}
    return {"config": settings, "rootfs": rootfs, "history": [{"created_by": "the base"}, *history]}


def program_of(archive, builder):
    """Return the program that a context's code is compiled to, with this machine's Go for the kept one."""
    archive.seek(0)
    (file := builder.root / "context.tar.gz").write_bytes(archive.read())
    root = subprocess.check_output(["go", "env", "GOROOT"], text=True).strip()
    tools = {"GOROOT": root, "GOCACHE": builder.environ["GOCACHE"], "GOMODCACHE": f"{builder.root}/modules"}
    return compiled(file, builder.root, tools)


@pytest.mark.parametrize("name", ALL)
def test_a_project_answers_and_changed_code_gives_the_image_of_a_build(builder, tmp_path, name):
    project = ALL[name]
    first, second = assemble(builder, project.files), assemble(builder, changed(project.files))
    with first.archive, second.archive, image_registry.serving() as registry:
        folder = unpacked(first.archive, tmp_path / "first")
        dockerfile, image = (folder / "Dockerfile").read_text(), builder.built(folder, "--cache")
        assert (answer(image, project.data), not first.below_code) == (project.answer, name in ALWAYS_BUILT)
        if name in ALWAYS_BUILT:
            return
        assert first.below_code == second.below_code

        place = next(line for line in reversed(dockerfile.splitlines()) if line in image_layers.PLACES)
        (folder / "Dockerfile").write_text(dockerfile.rpartition(place)[0])
        image_layers.code_layer(first.archive, image_layers.PLACES[place], 0, code := io.BytesIO())
        program = program_of(second.archive, builder) if go.compilation_of(dockerfile) else None
        below = packed(builder.built(folder, "--cache").rootfs)
        layers = [below, code.getvalue(), *[b"program"] * bool(program)]
        digest = registry.add(layers, configuration(image, dockerfile), "old")
        repository = Repository(urllib3.PoolManager(), registry.address, "functions", dict, insecure=True)
        at = f"{registry.address}/functions"
        pushed = code_layer.push(repository, f"{at}@{digest}", f"{at}:new", second.archive, program)
        wanted = builder.built(unpacked(second.archive, tmp_path / "second"), "--cache")

    layers, config = registry.image(pushed.digest)
    for layer in layers:
        unpacked(io.BytesIO(layer), tmp_path / "new")
    assert contents(tmp_path / "new") == contents(wanted.rootfs)
    assert config["config"] == configuration(wanted, dockerfile)["config"]
    unpacked_code = image_registry.digest_of(gzip.decompress(layers[1]))
    assert config["rootfs"]["diff_ids"][:2] == ["sha256:below", unpacked_code]
    assert pushed.digest == image_registry.digest_of(registry.manifests["new"])
