"""Build contexts: contents, reproducibility, limits, safe Dockerfiles and image layers."""

import errno
import gzip
import hashlib
import io
import random
import tarfile
import tempfile
from dataclasses import replace

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from automation.errors import DependencyUnavailable
from automation.functions.program import build_args
from automation.source import build_context, go, nodejs, python, python_dependencies
from automation.source.code import Code, Member
from automation.source.dockerfile_parts import Toolchain
from automation.source.image_layers import CodeLocation, NotReplaceable, find_code_layer
from automation.source.languages import PYTHON, DetectedHandler
from automation.source.limits import MAX_TEXT_BYTES, SourceLimits, problems
from automation.source.nodejs_project import Packages
from components.manifests.kaniko import job
from local.emulator.builder import arguments, dockerfile
from local.emulator.builder.build_steps import Run, plan
from local.emulator.images import Image, ImageConfig
from service.console_pages.code import MAX_EDITABLE_BYTES, ArchiveFiles, edit_archive
from tests.automation import factories
from tests.automation.environments import settings
from tests.automation.source.projects import PY, TOOLS, code, context
from tests.automation.tables import cases, expect_error

CODE, WRAPPER = {"parser.py": PY}, {"__init__.py": b"", "__main__.py": b"run()\n"}
DOCKERFILE = """FROM base:1
ENV PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 PORT=8080
WORKDIR /app
COPY wrapper ./wrapper
RUN python wrapper/precompile.py wrapper && test . -ef /app && python wrapper/precompile.py --library || true
COPY code/requirements.txt ./requirements.txt
RUN python wrapper/install_packages.py requirements.txt pip install --no-cache-dir --disable-pip-version-check
COPY code ./code
ENV HANDLER="parser.handler"
WORKDIR /app/code
ENV HOME=/tmp
USER 1000:1000
EXPOSE 8080
ENTRYPOINT ["/bin/sh", "/app/wrapper/start.sh", "/app/venv/bin/python", "/app/wrapper"]
"""


def pack(files, piece=2**30):
    """Return hash and archive of files that come in pieces of this size."""
    pieces = {at: [data[n : n + piece] for n in range(0, len(data), piece)] for at, data in files.items()}
    digest, archive = build_context.pack((at, len(files[at]), pieces[at]) for at in files)
    with archive:
        return digest, archive.read()


def members(archive):
    with tarfile.open(fileobj=archive) as tar:
        return {member.name: (tar.extractfile(member).read(), member.mode) for member in tar}


def test_context_has_code_wrapper_and_dockerfile():
    long = ("/".join(["d" * 95, "e" * 95, "f.py"]), "/".join(["d" * 255, "ü" * 127, "e" * 255, "f" * 255]))
    files = code(CODE | {"requirements.txt": 'six >= 1 ; python_version < "4"\n'} | dict.fromkeys(long, "x"))
    assert context(files, wrapper=WRAPPER).files == {
        "Dockerfile": DOCKERFILE.encode(),
        **{f"wrapper/{path}": data for path, data in WRAPPER.items()},
        **{f"code/{path}": data for path, data in files.items()},
    }


def test_archive_is_reproducible():
    files = {**CODE, "a/b.txt": "1", "a.txt": "2"}
    built = context(files, wrapper=WRAPPER)
    assert built == context(dict(reversed(files.items())), wrapper=dict(reversed(WRAPPER.items())))
    with tarfile.open(fileobj=io.BytesIO(built.archive)) as tar:
        assert {member.mtime for member in tar} == {318_211_200}, "zip begins with 1980"
    assert built.archive[4:8] == bytes(4), "gzip has no time"
    assert gzip.decompress(built.archive).endswith(bytes(2 * tarfile.BLOCKSIZE)), "the end of a tar"
    noise = {"a": random.Random(7).randbytes(350_000).hex().encode()}
    assert pack(noise, 1000) == pack(noise, 2**20) == pack(noise, 300_001)


def test_hash_is_stable_and_covers_all_inputs():
    released = hashlib.sha256("7:a/ü.txt:1:11:b:2:23".encode()).hexdigest()
    assert pack({"a/ü.txt": b"1", "b": b"23"})[0] == released
    changes = {}, {"parser.py": PY + "#"}, {"requirements.txt": "six"}, {"ab": "c"}, {"a": "bc"}
    contexts = [context(CODE | change) for change in changes]
    contexts += [context(CODE, replace(TOOLS, base_image="b:2")), context(CODE, wrapper=WRAPPER)]
    assert len({built.content_hash for built in contexts}) == len(contexts)


@cases((b"#!/bin/sh", 0o755), (b"\x7fELF\x02", 0o755), (b"# !", 0o644), (b"MZ", 0o644), (b"", 0o644))
def test_executables_are_detected_by_content(content, mode):
    assert members(io.BytesIO(pack({"a": content})[1])) == {"a": (content, mode)}


def test_large_archive_spools_and_full_disk_is_retryable(monkeypatch):
    def full(*_, **__):
        raise OSError(errno.ENOSPC, "No space left on device")

    noise = random.Random(7).randbytes(2 * build_context.SPOOL_BYTES)
    monkeypatch.setattr(tempfile, "TemporaryFile", full)
    assert pack({"small": noise[:500_000]})
    with expect_error("No space left", DependencyUnavailable):
        pack({"big": noise})


@cases(
    *((CODE | {path: ""}, f"path {path!r} is not allowed") for path in ("../evil.py", "/etc/passwd")),
    *((CODE | {path: ""}, "is not allowed") for path in ("a//b.py", "a\nRUN evil", "lib/..", "\udcfc.txt")),
    (CODE | {"ü" * 128: ""}, "has a name of 256 bytes; the limit is 255"),
    (CODE | {f"{'d/' * 512}a.json": ""}, "d/a.json has a path of 1030 bytes"),
    (CODE | {"lib": "", "lib/a.py": ""}, "lib is both a file and a directory; remove one of them"),
    (CODE | {f"{number}.txt": "" for number in range(10_001)}, "10002 files; the limit is 10000"),
    ({"my parser.py": ""}, "may contain only letters"),
    ({}, "no files found; add handler.py, handler.js or handler.go"),
)
def test_rejects_invalid_files(files, problem):
    with expect_error(problem):
        context(files)


def test_default_limits_allow_200_mb():
    assert problems({f"f{number}": 40_000 for number in range(5000)}, SourceLimits()) == []


def assemble(sizes, read, *limits):
    """Pack files that a store lists with these sizes, and gives by `read`."""
    listed = Code({path: Member(size=size, place=path) for path, size in sizes.items()}, read)
    runtime = build_context.Runtime(wrapper={}, tools=TOOLS)
    build_context.assemble(listed, runtime, DetectedHandler(language=PYTHON, entry="parser.py"), *limits)


@cases(9, 11)
def test_size_change_during_read_is_retryable(size):
    with expect_error("10 bytes when listed", DependencyUnavailable):
        assemble({"parser.py": 10}, lambda wanted: ([bytes(size)] for _ in wanted))


@cases(
    ({"a": 101}, SourceLimits(file_bytes=100), "a has 101 bytes; the limit is 100"),
    ({"a": 99, "b": 99}, SourceLimits(total_bytes=150), "198 bytes in total; the limit is 150"),
    (dict.fromkeys("abcdef", 1), SourceLimits(files=5), "7 files; the limit is 5"),
    ({"requirements.txt": 2**22 + 1}, SourceLimits(), "requirements.txt has 4194305 bytes; the limit is"),
    ({"pyproject.toml": 2**20 + 1}, SourceLimits(), "pyproject.toml has 1048577 bytes; the limit is 1048576"),
    ({"pylock.toml": MAX_TEXT_BYTES + 1}, SourceLimits(), "pylock.toml … reduce their size"),
)
def test_rejects_oversized_code_before_reading(sizes, limits, problem):
    with expect_error(problem):
        assemble({"parser.py": 0, **sizes}, lambda wanted: map(pytest.fail, wanted), limits)


def test_browser_edits_preserve_other_files():
    others = {
        "latin.txt": b"caf\xe9",
        "long.txt": b"x" * (MAX_EDITABLE_BYTES + 1),
        "a.png": bytes(range(256)),
    }
    _, archive = pack({**others, "run.sh": b"#!/bin/sh\n", "windows.py": b"A = 1\r\nB = 2\r\n"})
    parsed = ArchiveFiles.from_archive(io.BytesIO(archive))
    assert parsed.texts == {"run.sh": "#!/bin/sh\n", "windows.py": "A = 1\nB = 2\n"}
    assert parsed.others == {name: len(data) for name, data in others.items()}
    texts = {"windows.py": "A = 1\nB = 3\n", "new/more.py": "C = 1\n"}
    (digest, first), (again, second) = (edit_archive(io.BytesIO(archive), texts) for _ in range(2))
    with first, second:
        changed = {"new/more.py": (b"C = 1\n", 0o644), "windows.py": (b"A = 1\r\nB = 3\r\n", 0o644)}
        assert (digest, members(first)) == (again, members(io.BytesIO(archive)) | changed)


# What the Dockerfiles of all languages have in common.


def of_python(tools, handler):
    return python.dockerfile(tools, handler, python_dependencies.PythonDependencies(("m",), alone=True))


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
def test_values_cannot_inject_dockerfile_instructions(base, run, mirror, handler):
    baseline = replace(TOOLS, mirror="https://m" if mirror else "")
    for make in DOCKERFILES:
        try:
            text = make(Toolchain(base_image=base, run_image=run, mirror=mirror), handler)
        except ValueError as error:
            assert "it must match" in str(error)  # noqa: PT017 - either is right
        else:
            assert shape(text) == shape(make(baseline, "parser.handler"))


@cases(
    (of_python, "https://pypi.test:8443/a1._~+-/", "--index-url={}"),
    (of_python, "http://pypi.test:80/simple", "--trusted-host=pypi.test:80"),
    (of_nodejs, "http://npm.test/a1._~+-/", "--registry={}"),
    (of_go, "https://go.test|https://other.test:8/a1._~+-/,direct", "GOPROXY={}"),
)
def test_mirror_is_passed_to_package_manager(make, mirror, option):
    text = make(Toolchain(base_image="aB1._:/-", run_image="run", mirror=mirror), "aB1._/-")
    assert option.format(mirror) in text
    assert ("--trusted-host" in text) == ("--trusted-host" in option)


def pod(secret):
    args = replace(
        build_args(factories.building(), factories.build(), settings(environment="local")),
        packages_secret=secret,
    )
    return job(args)["spec"]["template"]["spec"]


@cases(*DOCKERFILES)
def test_package_credentials_stay_out_of_image(make, tmp_path):
    for file in ("code/m", "wrapper/install_packages.py", "generated/a"):
        (tmp_path / file).parent.mkdir()
        (tmp_path / file).touch()
    parsed = dockerfile.parse(make(replace(TOOLS, private=True), "parser.handler"))
    bases = [Image("sha256:0", ImageConfig(), tmp_path)] * len(parsed.stages)
    arguments_given = arguments.parse(pod("credentials")["containers"][0]["args"]).build_args
    planned = plan(parsed, bases, tmp_path, arguments_given)
    actions = [step.action for stage in (planned, *planned.earlier) for step in stage.steps]
    files = {"PIP_CONFIG_FILE": "pip.conf", "NPM_CONFIG_USERCONFIG": ".npmrc", "NETRC": ".netrc"}
    for name, file in files.items():
        assert {action.env[name] for action in actions if isinstance(action, Run)} == {
            f"/kaniko/packages/{file}"
        }
        assert name not in planned.config.env
    assert "ARG" not in make(TOOLS, "parser.handler")


def test_credentials_are_mounted_only_in_executor():
    spec, name = pod("credentials"), "package-credentials"
    executor, *others = spec["containers"]
    assert [volume["secret"]["secretName"] for volume in spec["volumes"] if volume["name"] == name] == [
        "credentials"
    ]
    assert {"name": name, "mountPath": "/kaniko/packages", "readOnly": True} in executor["volumeMounts"]
    assert (name in str(others), "/kaniko/packages" in str(pod(""))) == (False, False)


# Images whose code can be replaced without a build.

FILES, NO_FILES = "sha256:" + "b" * 64, "sha256:" + hashlib.sha256(bytes(1024)).hexdigest()


@cases(
    (["RUN a", "COPY code ./code", "USER 1000:1000"], ""),
    (["COPY code ./code", "RUN npm run build"], "last layer of the image comes from 'RUN npm run build"),
    (
        ["RUN apk add curl", "COPY --from=build /build/a ./a"],
        "last layer of the image comes from 'COPY --from=build",
    ),
    (["USER 1000:1000"], "last layer of the image comes from 'USER 1000:1000"),
    ([], "last layer of the image comes from 'an unknown step"),
)
def test_last_layer_must_be_code(steps, problem):
    """Kaniko makes a layer for each step, also for one without files."""
    ids = [FILES if step.startswith(("RUN", "COPY")) else NO_FILES for step in steps]
    layers = [{"mediaType": "application/vnd.oci.image.layer.v1.tar+gzip"} for _ in steps]
    config = {"history": [{"created_by": step} for step in steps], "rootfs": {"diff_ids": ids}}
    with expect_error(problem, NotReplaceable):
        assert find_code_layer({"layers": layers}, config) == CodeLocation(1, "app/code")
