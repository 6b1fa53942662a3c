"""The builder as Kaniko's executor: flags, contexts, its log, its commands' environment, and signals."""

import io
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tarfile

import pytest

from emulator.objectstore import ObjectStore
from tests.emulator.builder.conftest import BASE, DESTINATION, Builder
from tests.emulator.node.world import alive
from tests.emulator.objectstore.conftest import serving
from tests.waiting import wait_for

WITHOUT_EFFECT = """--insecure --skip-tls-verify --cache-repo=r/cache --cleanup --compressed-caching=false
    --snapshot-mode=redo --use-new-run --single-snapshot --cache-dir /cache --push-retry=3"""


def archive(**member):
    """Return a context whose image has the file `x`, with one more member of these attributes."""
    packed, more = io.BytesIO(), tarfile.TarInfo("more")
    contents = {"Dockerfile": f"FROM {BASE}\nCOPY x x".encode(), "x": os.urandom(5000)}
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        for name, content in contents.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
        for name, value in member.items():
            setattr(more, name, value)
        tar.addfile(more)
    return packed.getvalue()


def test_flags_work_in_both_forms_and_the_log_reads_like_kanikos(builder, tmp_path):
    names = {"a": "digest", "b": "image-name-with-digest", "c": "image-name-tag-with-digest"}
    flags = [f"--{flag}-file={tmp_path / file}" for file, flag in names.items()] + WITHOUT_EFFECT.split()
    flags += shlex.split("--dockerfile own -v debug --cache true --cache-ttl=24h --label team=a -d two:2")
    context = builder.context("", {"deep/own": f"FROM {BASE}\nRUN echo said"})
    image = builder.built(f"dir://{context}", "--context-sub-path=deep", *flags)

    digest, repository = image.digest, DESTINATION.removesuffix(":p1")
    written = [digest, f"{repository}@{digest}\ntwo@{digest}\n", f"{DESTINATION}@{digest}\ntwo:2@{digest}\n"]
    assert [(tmp_path / file).read_text() for file in names] == written
    assert (image.config.labels, builder.images.resolve("two:2").digest) == ({"team": "a"}, digest)
    lines = [
        r"WARN\[0000\] Ignoring the argument 'true'",
        r"DEBU\[",
        rf"INFO\[\d{{4}}\] Retrieving image manifest {BASE}",
    ]
    lines += ["RUN echo said", r"Running: \[/bin/sh -c echo said\]\nsaid", f"Pushing image to {DESTINATION}"]
    assert re.search(".*".join([*lines, f"Pushed {repository}@{digest}"]), builder.log, re.DOTALL), (
        builder.log
    )


def test_a_destination_is_needed_unless_nothing_is_pushed(builder, tmp_path):
    context, images = builder.context(""), builder.images.list()
    assert "you must provide --destination" in builder.failure(context, to="")
    assert builder.run(context, "--no-push", f"--digest-file={tmp_path}/digest", to="") == 0
    assert builder.images.list() == images
    assert (tmp_path / "digest").read_text() == builder.built(context).digest


@pytest.mark.parametrize(
    ("flag", "told", "with_usage"),
    [
        ("--nosuch", "unknown flag: --nosuch", True),
        ("-x", "unknown shorthand flag: 'x' in -x", True),
        ("--cache=maybe", 'invalid argument "maybe" for "--cache" flag: expected true or false', True),
        ("--cache-ttl=soon", 'invalid argument "soon" for "--cache-ttl" flag', True),
        ("--build-arg=a", 'invalid argument "a" for "--build-arg" flag: expected key=value', True),
        ("--snapshot-mode=odd", "expected one of full, redo, time", True),
        ("--tar-path=x.tar", "--tar-path is not supported by the local builder", True),
        ("--digest-file", "flag needs an argument: --digest-file", True),
        ("--dockerfile=nosuch", "error resolving dockerfile path", False),
        ("--context-sub-path=..", "leads out of the context", False),
    ],
)
def test_wrong_flags_are_named(builder, flag, told, with_usage):
    assert told in builder.failure(builder.context(""), flag)
    assert ("Usage:" in builder.log) == with_usage


def test_a_failed_command_ends_as_with_kaniko_and_leaves_no_layer(builder):
    told = (
        "error building image: error building stage: failed to execute command: waiting for process to exit"
    )
    assert builder.failure(builder.context("RUN echo why >&2; exit 3"), "--cache") == f"{told}: exit status 3"
    assert ("\nwhy\n" in builder.log, os.listdir(builder.cache / "layers")) == (True, [])


def test_a_context_is_an_archive_in_a_file_on_stdin_or_in_object_storage(builder, tmp_path, monkeypatch):
    file = tmp_path / "objects/contexts/a.tar.gz"
    file.parent.mkdir(parents=True)
    file.write_bytes(archive())
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(file.read_bytes())))
    with serving(ObjectStore(tmp_path / "objects")) as store:
        builder.environ |= {
            "S3_ENDPOINT": store.url,
            "S3_FORCE_PATH_STYLE": "true",
            "AWS_REGION": "us-west-2",
        }
        builder.environ |= {"AWS_ACCESS_KEY_ID": "local", "AWS_SECRET_ACCESS_KEY": "local-secret"}
        images = [
            builder.built(place) for place in (f"tar://{file}", "tar://stdin", "s3://contexts/a.tar.gz")
        ]
        missing = builder.failure("s3://contexts/none")
        denied = builder.failure("s3://contexts/a.tar.gz", AWS_SECRET_ACCESS_KEY="wrong")

    assert ({one.digest for one in images}, os.listdir(images[0].rootfs)) == ({images[0].digest}, ["x"])
    assert re.match("error resolving source context: failed to get s3://contexts/none.*NoSuchKey", missing)
    assert ("status code: 403" in denied, "SignatureDoesNotMatch" in denied) == (True, True)


def test_an_archive_that_reaches_out_or_is_damaged_is_refused(builder, tmp_path):
    link = archive(type=tarfile.SYMTYPE, linkname=str(tmp_path))
    for packed in (archive(name="../../evil"), link, archive()[:2500], b"garbage" + archive()):
        (tmp_path / "context").write_bytes(packed)
        assert builder.failure(f"tar://{tmp_path}/context").startswith(
            "error resolving source context: failed to unpack"
        )


def test_commands_get_the_package_settings_of_the_pod_and_of_the_platforms_user_and_nothing_else(
    tmp_path, monkeypatch
):
    monkeypatch.setenv("PIP_INDEX_URL", index := "https://user:password@packages.example")
    builder, given = (
        Builder(tmp_path),
        {"AWS_SECRET_ACCESS_KEY": "x", "TOKEN": "x", "HTTPS_PROXY": "z", "HOME": "/pod"},
    )
    rootfs = builder.built(builder.context("ENV OWN=1\nRUN env > seen"), **given).rootfs
    seen = dict(line.partition("=")[::2] for line in (rootfs / "app/seen").read_text().splitlines())

    assert (
        seen.items()
        >= {"OWN": "1", "PIP_INDEX_URL": index, "HTTPS_PROXY": "z", "HOME": os.environ["HOME"]}.items()
    )
    assert not {"AWS_SECRET_ACCESS_KEY", "TOKEN", "PYTHONPATH", "LOCAL_IMAGE_STORE"} & seen.keys()
    assert (builder.cache / "environment.json").stat().st_mode & 0o777 == 0o600
    assert "password" not in json.dumps(builder.executor)


def spawn(builder, context, *flags):
    with (builder.root / "log").open("a") as log:
        return subprocess.Popen(builder.command(context, *flags), env=builder.environ, stderr=log)


@pytest.mark.parametrize(
    ("number", "command", "status"),
    [
        (signal.SIGTERM, "sleep 300 & echo $! > {}; wait", 143),
        (signal.SIGKILL, "echo $$ > {}; exec sleep 300", -9),
    ],
)
def test_a_command_ends_with_its_builder_which_cleans_up_if_it_can(
    builder, tmp_path, number, command, status
):
    (pid := tmp_path / "pid").touch()
    images = builder.images.list()
    with spawn(builder, builder.context(f"RUN {command.format(pid)}"), "-d", DESTINATION) as process:
        wait_for(pid.read_text)
        process.send_signal(number)
    wait_for(lambda: not alive(int(pid.read_text())))
    is_clean = "context canceled" in (tmp_path / "log").read_text() and not os.listdir(builder.cache / "work")
    assert (process.returncode, is_clean, builder.images.list()) == (status, status > 0, images)


def test_builders_that_need_the_same_layer_at_once_run_its_command_once(builder, tmp_path):
    steps = f"RUN echo ran >> {tmp_path}/runs; sleep 0.3\nCOPY code ./"
    codes = {"a:1": "same", "b:1": "same", "c:1": "other"}
    processes = [
        spawn(builder, builder.context(steps, {"code": code}), "--cache", "-d", tag)
        for tag, code in codes.items()
    ]
    assert [process.wait(60) for process in processes] == [0, 0, 0]
    assert (tmp_path / "runs").read_text() == "ran\n"
    same, again, other = (builder.images.resolve(tag).digest for tag in codes)
    assert same == again != other
