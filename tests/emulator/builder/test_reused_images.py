"""Tests that replacing the code layer of an image gives the same image as a full build.

tests/node builds and invokes the same projects in pods.
"""

import gzip
import io
import itertools
import subprocess
import tarfile

import pytest
import urllib3

from automation.adapters import code_layer
from automation.adapters.compiler_cache import compile_context
from automation.adapters.registry_client import Repository
from automation.source import go_compilation, image_layers
from tests.emulator.builder.functions import GREETING, assemble, invoke_image
from tests.support import image_registry
from tests.support.projects import PROJECTS, Project

SHARED_CODE = {
    ".funcfolder": "orders\n",
    "orders/requirements.txt": GREETING["requirements.txt"],
    "orders/parser.py": "from shared.words import handler\n",
    "shared/words.py": GREETING["parser.py"],
}
WITH_PACKAGES = {
    "a package from an index": Project(GREETING, "hello"),
    "shared code, and a package from an index": Project(SHARED_CODE, "hello"),
}
ALL = PROJECTS | WITH_PACKAGES
EDITABLE = ("an editable package with a command", "a folder of a monorepo, with a package beside it")
"""Projects whose last layer is not the code. test_projects.py builds one of them."""
COMPILED = ("a module of a monorepo in Go", "a Go module with a package and a file")
LONG = dict.fromkeys((*COMPILED, *WITH_PACKAGES), pytest.mark.long)
UNUSUAL = {"new/folder/ä file.txt": "new", "run.sh": "#!/bin/sh\n", "long/" * 30 + "name.txt": "long"}


def previous_version(files):
    """Return an earlier version of a project, with one changed file and one extra file."""
    source = min((path for path in files if path.endswith((".py", ".js", ".go"))), key=len)
    comment = "# earlier\n" if source.endswith(".py") else "// earlier\n"
    return files | {source: files[source] + comment, "gone.csv": ""}


def extract(archive, folder):
    archive.seek(0)
    with tarfile.open(fileobj=archive) as files:
        files.extractall(folder, filter="fully_trusted")
    return folder


def compress(folder):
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
    from_code = itertools.dropwhile(lambda line: line not in image_layers.CODE_FOLDERS, last)
    layer_lines = [line for line in from_code if line.startswith("COPY ")]
    history = [{"created_by": line, "empty_layer": line not in layer_lines} for line in last]
    settings = {"Env": [f"{name}={value}" for name, value in image.config.env.items()]}
    settings |= {"Entrypoint": list(image.config.entrypoint), "WorkingDir": image.config.workdir}
    rootfs = {"type": "layers", "diff_ids": ["sha256:below", *(f"sha256:{line}" for line in layer_lines)]}
    return {"config": settings, "rootfs": rootfs, "history": [{"created_by": "the base"}, *history]}


def compile_program(archive, builder, folder):
    """Compile a context's code, using this machine's Go instead of the cached toolchain."""
    archive.seek(0)
    (file := folder / "context.tar.gz").write_bytes(archive.read())
    root = subprocess.check_output(["go", "env", "GOROOT"], text=True).strip()
    caches = {name: builder.environ[name] for name in ("GOCACHE", "GOMODCACHE")}
    return compile_context(file, folder, {"GOROOT": root, **caches})


def layers_of(archive, builder, folder):
    """Return the layers of a context's image up to that of the code."""
    dockerfile = (extract(archive, folder) / "Dockerfile").read_text()
    copy_line = next(line for line in reversed(dockerfile.splitlines()) if line in image_layers.CODE_FOLDERS)
    (folder / "Dockerfile").write_text(dockerfile.rpartition(copy_line)[0])
    image_layers.write_code_layer(archive, image_layers.CODE_FOLDERS[copy_line], 0, code := io.BytesIO())
    return [compress(builder.build_image(folder, "--cache").rootfs), code.getvalue()]


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=LONG.get(name, ())) for name in ALL if name not in EDITABLE]
)
def test_code_only_image_equals_full_build(shared_builder, tmp_path, name):
    builder, project = shared_builder, ALL[name]
    old, new = assemble(builder, previous_version(project.files)), assemble(builder, project.files | UNUSUAL)
    with old.archive, new.archive, image_registry.serving() as registry:
        folder = extract(new.archive, tmp_path / "new")
        dockerfile, built = (folder / "Dockerfile").read_text(), builder.build_image(folder, "--cache")
        assert invoke_image(built, project.data) == project.answer
        assert old.base_layers_hash == new.base_layers_hash != ""

        program = (
            compile_program(new.archive, builder, tmp_path)
            if go_compilation.parse_compilation(dockerfile)
            else None
        )
        layers = layers_of(old.archive, builder, tmp_path / "old") + [b"program"] * bool(program)
        digest = registry.add(layers, configuration(built, dockerfile), "old")
        repository = Repository(urllib3.PoolManager(), registry.address, "functions", dict, insecure=True)
        at = f"{registry.address}/functions"
        pushed = code_layer.push(repository, f"{at}@{digest}", f"{at}:new", new.archive, program)

    layers, config = registry.image(pushed.digest)
    for layer in layers:
        extract(io.BytesIO(layer), tmp_path / "pushed")
    assert contents(tmp_path / "pushed") == contents(built.rootfs)
    assert config["config"] == configuration(built, dockerfile)["config"]
    unpacked_code = image_registry.digest_of(gzip.decompress(layers[1]))
    assert config["rootfs"]["diff_ids"][:2] == ["sha256:below", unpacked_code]
    assert pushed.digest == image_registry.digest_of(registry.manifests["new"])


@pytest.mark.parametrize("name", EDITABLE)
def test_editable_package_forces_full_build(shared_builder, name):
    assembled = assemble(shared_builder, ALL[name].files)
    assembled.archive.close()
    assert assembled.base_layers_hash == ""
