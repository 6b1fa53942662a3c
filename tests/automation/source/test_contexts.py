"""Build contexts: their files, equal bytes for equal files, limits, safe Dockerfiles, and images' layers."""

import errno
import gzip
import hashlib
import io
import random
import shlex
import tarfile
import tempfile
from dataclasses import replace

from hypothesis import example, given
from hypothesis import strategies as st

from automation.errors import DependencyUnavailable
from automation.functions.program import build_args
from automation.source import build_context, go, image_layers, nodejs, python
from automation.source.code import PIECE_BYTES, Code, Member
from automation.source.image_layers import CodePlace, Layer, NotReplaceable, place_of_code
from automation.source.language_versions import Toolchain
from automation.source.languages import PYTHON, Detected
from automation.source.limits import MAX_TEXT_BYTES, Limits, problems
from automation.source.nodejs_project import Packages
from components.manifests.kaniko import job
from emulator.builder import arguments, dockerfile
from emulator.builder.build_steps import Run, plan
from emulator.builder.dockerfile_variables import expand
from emulator.images import Image, ImageConfig
from service.console_pages.code import EDITED_BYTES, Texts, differences, edited
from tests.automation import worlds
from tests.automation.environments import settings
from tests.automation.source.projects import PY, TOOLS, code, context
from tests.automation.tables import cases, refused

CODE, WRAPPER = {"parser.py": PY}, {"__init__.py": b"", "__main__.py": b"run()\n"}
DOCKERFILE = """FROM base:1
ENV PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 PORT=8080
WORKDIR /app
COPY wrapper ./wrapper
RUN python -m compileall -q --invalidation-mode=unchecked-hash wrapper || true
COPY code/requirements.txt ./requirements.txt
RUN python wrapper/install_packages.py requirements.txt pip install --no-cache-dir --disable-pip-version-check
COPY code ./code
ENV HANDLER="parser.handler"
WORKDIR /app/code
ENV HOME=/tmp
USER 1000:1000
EXPOSE 8080
ENTRYPOINT ["/app/venv/bin/python", "/app/wrapper"]
"""


def pack(files, piece=2**30, **options):
    """Return hash and archive of files that come in pieces of this size."""
    pieces = {at: [data[n : n + piece] for n in range(0, len(data), piece)] for at, data in files.items()}
    digest, archive = build_context.pack(((at, len(files[at]), pieces[at]) for at in files), **options)
    with archive:
        return digest, archive.read()


def members(archive):
    with tarfile.open(fileobj=archive) as tar:
        return {one.name: (tar.extractfile(one).read(), one.mode) for one in tar}


def test_a_context_holds_the_code_as_it_is_the_wrapper_and_a_dockerfile():
    long = ("/".join(["d" * 95, "e" * 95, "f.py"]), "/".join(["d" * 255, "ü" * 127, "e" * 255, "f" * 255]))
    files = code(CODE | {"requirements.txt": 'six >= 1 ; python_version < "4"\n'} | dict.fromkeys(long, "x"))
    assert context(files, wrapper=WRAPPER).files == {
        "Dockerfile": DOCKERFILE.encode(),
        **{f"wrapper/{path}": data for path, data in WRAPPER.items()},
        **{f"code/{path}": data for path, data in files.items()},
    }


def test_a_folder_with_its_own_dockerfile_is_the_context():
    files = code({"Dockerfile": "FROM scratch\n", "a/server": "1", "b": "2"})
    made = build_context.of_folder(files)
    with made.archive:
        assert made.handler == "Dockerfile"
        assert members(made.archive) == {at: (files[at], 0o644) for at in files}


@cases(0, 1, 2, 3)
def test_the_archive_equals_that_of_tarfile_without_times_and_owners(shared):
    files = {"Dockerfile": b"FROM x\n", "code/" + "d" * 120 + "/f": b"y" * 513, "code/g": b""}
    with tarfile.open(fileobj=(raw := io.BytesIO()), mode="w", format=tarfile.GNU_FORMAT) as tar:
        for path, data in files.items():
            member = tarfile.TarInfo(path)
            member.size, member.mode, member.mtime = len(data), 0o644, 318_211_200  # zip begins with 1980
            tar.addfile(member, io.BytesIO(data))
    digest, archive = pack(dict([*files.items()][shared:]), 100, shared=(*files.items(),)[:shared])
    assert gzip.decompress(archive).rstrip(b"\0") == raw.getvalue().rstrip(b"\0"), "tarfile fills up 10 KB"
    assert gzip.decompress(archive).endswith(bytes(2 * tarfile.BLOCKSIZE))
    assert (digest, archive[4:8]) == (pack(files)[0], bytes(4)), "gzip has no time either"


def test_the_archive_depends_neither_on_the_order_of_files_nor_on_their_pieces():
    files = {**CODE, "a/b.txt": "1", "a.txt": "2"}
    noise = {"a": random.Random(7).randbytes(350_000).hex().encode()}
    backwards = context(dict(reversed(files.items())), wrapper=dict(reversed(WRAPPER.items())))
    assert context(files, wrapper=WRAPPER) == backwards
    assert pack(noise, 1000) == pack(noise, 2**20) == pack(noise, 300_001)


def test_the_hash_is_that_of_released_versions_and_changes_with_every_input_of_the_image():
    released = hashlib.sha256("7:a/ü.txt:1:11:b:2:23".encode()).hexdigest()
    assert pack({"a/ü.txt": b"1", "b": b"23"})[0] == released
    changes = {}, {"parser.py": PY + "#"}, {"requirements.txt": "six"}, {"ab": "c"}, {"a": "bc"}
    made = [context(CODE | change) for change in changes]
    made += [context(CODE, replace(TOOLS, base_image="b:2")), context(CODE, wrapper=WRAPPER)]
    assert len({one.content_hash for one in made}) == len(made)


@cases((b"#!/bin/sh", 0o755), (b"\x7fELF\x02", 0o755), (b"# !", 0o644), (b"MZ", 0o644), (b"", 0o644))
def test_programs_can_be_executed_without_an_archive_that_says_so(content, mode):
    assert members(io.BytesIO(pack({"a": content})[1])) == {"a": (content, mode)}


def test_a_big_archive_is_on_the_disk_and_a_full_disk_is_a_retryable_error(monkeypatch):
    def full(*_, **__):
        raise OSError(errno.ENOSPC, "No space left on device")

    noise = random.Random(7).randbytes(2 * build_context.SPOOL_BYTES)
    monkeypatch.setattr(tempfile, "TemporaryFile", full)
    assert pack({"small": noise[:500_000]})
    with refused("No space left", DependencyUnavailable):
        pack({"big": noise})


@cases(
    *((CODE | {path: ""}, f"path {path!r} is not allowed") for path in ("../evil.py", "/etc/passwd")),
    *((CODE | {path: ""}, "is not allowed") for path in ("a//b.py", "a\nRUN evil", "lib/..", "\udcfc.txt")),
    (CODE | {"ü" * 128: ""}, "has a name of 256 bytes; at most 255"),
    (CODE | {f"{'d/' * 512}a.json": ""}, "d/a.json has a path of 1030 bytes"),
    (CODE | {"lib": "", "lib/a.py": ""}, "lib is a file and a folder; keep one"),
    (CODE | {f"{number}.txt": "" for number in range(10_001)}, "10002 files"),
    ({"my parser.py": ""}, "its name is not of letters"),
    ({}, "there are no files"),
)
def test_files_that_cannot_be_packed_are_refused(files, problem):
    with refused(problem):
        context(files)


def test_the_usual_limits_allow_200_megabytes_in_5000_files():
    assert problems({f"f{number}": 40_000 for number in range(5000)}, Limits()) == []


class Store:
    """Makes up files of any size, and remembers which were opened."""

    def __init__(self, sizes, off_by=0):
        self.code = Code({path: Member(size=size, place=path) for path, size in sizes.items()}, self.open)
        self.opened, self.off_by = [], off_by

    def open(self, wanted):
        for member in wanted:
            self.opened.append(member.place)
            size = member.size + self.off_by
            yield (b"a" * min(PIECE_BYTES, size - at) for at in range(0, size, PIECE_BYTES))

    def assemble(self, *limits):
        runtime = build_context.Runtime(wrapper={"w.py": b""}, tools=TOOLS)
        found = Detected(language=PYTHON, entry="parser.py")
        return build_context.assemble(self.code, runtime, found, *limits)


def test_manifests_are_read_before_the_other_files_are_streamed_once_and_whole():
    store = Store({"parser.py": 10, "requirements.txt": 6, "data/a": 3 * PIECE_BYTES + 1})
    with store.assemble().archive as archive:
        found = members(archive)
    assert store.opened == ["requirements.txt", "data/a", "parser.py"]
    assert " ".join(found) == "wrapper/w.py Dockerfile code/data/a code/parser.py code/requirements.txt"
    assert found["code/data/a"][0] == b"a" * (3 * PIECE_BYTES + 1)


@cases(-1, 1)
def test_a_file_that_changes_its_size_while_it_is_read_is_a_retryable_error(off_by):
    with refused("10 bytes when listed", DependencyUnavailable):
        Store({"parser.py": 10}, off_by).assemble()


@cases(
    ({"a": 101}, Limits(file_bytes=100), "a has 101 bytes; at most 100 are allowed"),
    ({"a": 99, "b": 99}, Limits(total_bytes=150), "198 bytes in all; at most 150 are allowed"),
    (dict.fromkeys("abcdef", 1), Limits(files=5), "7 files; at most 5"),
    ({"requirements.txt": MAX_TEXT_BYTES + 1}, Limits(), "requirements.txt … make them smaller"),
)
def test_what_is_too_big_is_refused_before_a_file_is_read(sizes, limits, problem):
    store = Store({"parser.py": 0, **sizes})
    with refused(problem):
        store.assemble(limits)
    assert store.opened == []


def test_texts_are_edited_in_a_browser_and_all_else_of_the_archive_stays():
    others = {"latin.txt": b"caf\xe9", "long.txt": b"x" * (EDITED_BYTES + 1), "a.png": bytes(range(256))}
    _, archive = pack({**others, "run.sh": b"#!/bin/sh\n", "windows.py": b"A = 1\r\nB = 2\r\n"})
    found = Texts.of(io.BytesIO(archive))
    assert found.texts == {"run.sh": "#!/bin/sh\n", "windows.py": "A = 1\nB = 2\n"}
    assert found.others == {name: len(data) for name, data in others.items()}
    texts = {"windows.py": "A = 1\nB = 3\n", "new/more.py": "C = 1\n"}
    (digest, made), (again, second) = (edited(io.BytesIO(archive), texts) for _ in range(2))
    with made, second:
        changed = {"new/more.py": (b"C = 1\n", 0o644), "windows.py": (b"A = 1\r\nB = 3\r\n", 0o644)}
        assert (digest, members(made)) == (again, members(io.BytesIO(archive)) | changed)
    shown = differences({"a": "1\n2\n", "b": "same"}, {"a": "1\n3\n", "b": "same"})
    assert shown == ["--- a", "+++ a", "@@ -1,2 +1,2 @@", " 1", "-2", "+3"]


# What the Dockerfiles of all languages have in common.


def of_python(tools, handler):
    return python.dockerfile(tools, handler, python.Needs(("m",), alone=True))


def of_nodejs(tools, handler):
    return nodejs.dockerfile(tools, handler, Packages(manifests=("m",)))


def of_go(tools, handler):
    return go.dockerfile(tools, handler, go.Dependencies(manifests=("m",), install=True), in_code=True)


DOCKERFILES = of_python, of_nodejs, of_go
ANY = st.text(max_size=40) | st.text(alphabet="a1.:/@-_\\\"'$`;|&<>(){}[]#= \n\t\r", max_size=40)


def shape(text):
    """Return the instructions, each with the number of its words and without what quoting is about."""
    assert not set(text) & set("$`\\\r\t;<>#"), text
    return [(line.split(" ")[0], line.count(" "), line.count('"')) for line in text.splitlines()]


@given(ANY, ANY, ANY, ANY)
@example("a\nRUN evil", "run", "", "parser.handler")
@example("a", "run AS x", "", "parser.handler")
@example("a", "run", "https://user:secret@host/", "parser.handler")
@example("a", "run", "https://host/$(evil)", "parser.handler")
@example("a", "run", "", 'x" USER="root')
def test_values_cannot_add_instructions_to_a_dockerfile(base, run, mirror, handler):
    usual = replace(TOOLS, mirror="https://m" if mirror else "")
    for make in DOCKERFILES:
        try:
            text = make(Toolchain(base_image=base, run_image=run, mirror=mirror), handler)
        except ValueError as error:
            assert "allowed is" in str(error)  # noqa: PT017 - either is right
        else:
            assert shape(text) == shape(make(usual, "parser.handler"))


@cases(
    (of_python, "https://pypi.test:8443/a1._~+-/", ["--index-url={}"]),
    (of_python, "http://pypi.test:80/simple", ["--index-url={}", "--trusted-host=pypi.test:80"]),
    (of_nodejs, "http://npm.test/a1._~+-/", ["--registry={}"]),
    (of_go, "https://go.test|https://other.test:8/a1._~+-/,direct", ["GOPROXY={}"]),
    (of_go, "off", ["GOPROXY={}"]),
)
def test_images_mirrors_and_handlers_reach_the_builder_unchanged(make, mirror, options):
    image, handler = "aB1._:/-", "aB1._/-"
    text = make(Toolchain(base_image=image, run_image=image, mirror=mirror), handler)
    stages = dockerfile.parse(text).stages
    steps = [step for stage in stages for step in stage.steps]
    words = {f"{name}={expand(value, {})}" for step in steps for name, value in step.pairs}
    words |= {word for step in steps if step.name == "RUN" for word in shlex.split(step.text)}
    assert {stage.base.words[0] for stage in stages} == {image}
    assert {f"HANDLER={handler}", *(one.format(mirror) for one in options)} <= words
    assert ("--trusted-host" in text) == (len(options) == 2)


def pod(secret):
    args = replace(build_args(worlds.building(), worlds.build(), settings()), packages_secret=secret)
    return job(args)["spec"]["template"]["spec"]


@cases(*DOCKERFILES)
def test_credentials_of_package_managers_are_files_for_the_build_and_not_in_the_image(make, tmp_path):
    for file in ("code/m", "wrapper/install_packages.py", "generated/a"):
        (tmp_path / file).parent.mkdir()
        (tmp_path / file).touch()
    parsed = dockerfile.parse(make(replace(TOOLS, private=True), "parser.handler"))
    bases = [Image("sha256:0", ImageConfig(), tmp_path)] * len(parsed.stages)
    given = arguments.parse(pod("credentials")["containers"][0]["args"]).build_args
    planned = plan(parsed, bases, tmp_path, given)
    actions = [step.action for stage in (planned, *planned.earlier) for step in stage.steps]
    files = {"PIP_CONFIG_FILE": "pip.conf", "NPM_CONFIG_USERCONFIG": ".npmrc", "NETRC": ".netrc"}
    for name, file in files.items():
        assert {one.env[name] for one in actions if isinstance(one, Run)} == {f"/kaniko/packages/{file}"}
        assert name not in planned.config.env
    assert "ARG" not in make(TOOLS, "parser.handler")


def test_their_secret_is_mounted_in_the_executor_alone_below_the_folder_that_no_layer_gets():
    found, name = pod("credentials"), "package-credentials"
    executor, *others = found["containers"]
    assert [one["secret"]["secretName"] for one in found["volumes"] if one["name"] == name] == ["credentials"]
    assert {"name": name, "mountPath": "/kaniko/packages", "readOnly": True} in executor["volumeMounts"]
    assert (name in str(others), "/kaniko/packages" in str(pod(""))) == (False, False)


# Images whose code can be replaced without a build.

FILES, NO_FILES = "sha256:" + "b" * 64, "sha256:" + hashlib.sha256(bytes(1024)).hexdigest()
PROGRAM = "COPY --from=build /build/code/knative_lambda/program ./knative_lambda"


def image(*steps):
    """Return manifest and configuration of an image as Kaniko makes them: a layer for each step."""
    ids = [FILES if step.startswith(("RUN", "COPY")) else NO_FILES for step in steps]
    layers = [{"mediaType": "application/vnd.oci.image.layer.v1.tar+gzip", "digest": one} for one in ids]
    config = {"history": [{"created_by": step} for step in steps], "rootfs": {"diff_ids": ids}}
    return {"config": {"digest": "sha256:old"}, "layers": layers}, config


def test_the_layer_of_code_is_found_before_a_program_and_steps_without_files_and_is_replaced():
    manifest, config = image("RUN a", "COPY code ./code", "USER 1000:1000")
    new = {1: Layer(digest="sha256:new", size=7, diff_id="sha256:newer")}
    parts = image_layers.with_parts(manifest, new, {"digest": "sha256:config", "size": 9})
    assert place_of_code(manifest, config) == CodePlace(1, "app/code")
    assert [one["digest"] for one in parts["layers"]] == [FILES, "sha256:new", NO_FILES]
    changed = image_layers.with_layers(config, new, "now")
    assert changed["rootfs"]["diff_ids"] == [FILES, "sha256:newer", NO_FILES]
    compiled = image("RUN a", "COPY code ./", PROGRAM, "WORKDIR /app/orders")
    assert place_of_code(*compiled) == CodePlace(1, "app", "app/knative_lambda")


@cases(
    (["COPY code ./code", "RUN npm run build"], "RUN npm run build"),
    (["RUN apk add curl", "COPY --from=build /build/a ./a"], "COPY --from=build"),
    (["USER 1000:1000"], "USER 1000:1000"),
    ([], "an unknown step"),
)
def test_an_image_that_does_not_end_with_its_code_is_refused(steps, last):
    with refused(f"last files are of '{last}", NotReplaceable):
        place_of_code(*image(*steps))
