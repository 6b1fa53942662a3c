"""The builder as Kaniko's executor: flags, contexts, its log, its commands' environment, and signals."""

import io
import json
import os
import re
import signal
import subprocess
import tarfile

import pytest

from local.emulator.builder import run_commands
from local.emulator.objectstore import ObjectStore
from tests.emulator.builder.conftest import BASE, DESTINATION, Builder
from tests.emulator.node.harness import alive
from tests.emulator.objectstore.conftest import serving
from tests.support.waiting import eventually


def archive(**member):
    """Return a context whose image has the file `x`, with one more member of these attributes."""
    buffer, more = io.BytesIO(), tarfile.TarInfo("more")
    contents = {"Dockerfile": f"FROM {BASE}\nCOPY x x".encode(), "x": os.urandom(5000)}
    with tarfile.open(fileobj=buffer, mode="w:gz") as tar:
        for name, content in contents.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
        for name, value in member.items():
            setattr(more, name, value)
        tar.addfile(more)
    return buffer.getvalue()


def test_accepts_job_flags_and_logs_like_kaniko(builder, tmp_path):
    flags = f"--dockerfile own --digest-file={tmp_path}/digest --insecure --push-retry=3 --cache=true"
    digest = builder.build_image(
        builder.context("", {"own": f"FROM {BASE}\nRUN echo said"}), *flags.split()
    ).digest
    lines = [rf"INFO\[\d{{4}}\] Retrieving image manifest {BASE}", r"Running: \[/bin/sh -c echo said\]\nsaid"]
    lines += [f"Pushing image to {DESTINATION}", f"Pushed {DESTINATION.removesuffix(':p1')}@{digest}"]
    assert re.search(".*".join(lines), builder.log, re.DOTALL), builder.log
    assert (tmp_path / "digest").read_text() == digest


@pytest.mark.parametrize(
    ("flag", "told"),
    [
        ("--nosuch", "unknown flag: --nosuch"),
        ("--cache=maybe", "--cache: invalid choice: 'maybe'"),
        ("--cache-ttl=soon", "--cache-ttl: invalid"),
        ("--destination=", "you must provide --context and --destination"),
        ("--context=git://a", "git://a is not a folder"),
        ("--dockerfile=nosuch", "error resolving dockerfile path"),
    ],
)
def test_error_names_invalid_flag(shared_builder, flag, told):
    assert told in shared_builder.expect_build_failure(shared_builder.context(""), flag)


def test_failed_command_leaves_no_layer(builder):
    message = "error building stage: failed to execute command: waiting for process to exit: exit status 3"
    context = builder.context("RUN echo why >&2; exit 3")
    assert builder.expect_build_failure(context, "--cache") == f"error building image: {message}"
    assert ("\nwhy\n" in builder.log, os.listdir(builder.cache / "layers")) == (True, [])


def test_reads_context_from_file_or_s3(builder, tmp_path):
    file = tmp_path / "objects/contexts/a.tar.gz"
    file.parent.mkdir(parents=True)
    file.write_bytes(archive())
    with serving(ObjectStore(tmp_path / "objects")) as store:
        builder.environ |= {"S3_ENDPOINT": store.url, "S3_FORCE_PATH_STYLE": "true", "AWS_REGION": "x"}
        builder.environ |= {"AWS_ACCESS_KEY_ID": "local", "AWS_SECRET_ACCESS_KEY": "local-secret"}
        images = [builder.build_image(url) for url in (f"tar://{file}", "s3://contexts/a.tar.gz")]
        missing = builder.expect_build_failure("s3://contexts/none")
        denied = builder.expect_build_failure("s3://contexts/a.tar.gz", AWS_SECRET_ACCESS_KEY="wrong")

    assert ({image.digest for image in images}, os.listdir(images[0].rootfs)) == ({images[0].digest}, ["x"])
    assert re.match("error resolving source context: failed to get s3://contexts/none.*NoSuchKey", missing)
    assert "SignatureDoesNotMatch" in denied


def test_rejects_escaping_or_corrupt_archive(builder, tmp_path):
    link = archive(type=tarfile.SYMTYPE, linkname=str(tmp_path))
    for content in (archive(name="../../evil"), link, archive()[:2500], b"garbage" + archive()):
        (tmp_path / "context").write_bytes(content)
        assert "resolving source context: failed to unpack" in builder.expect_build_failure(
            f"tar://{tmp_path}/context"
        )


def test_commands_get_only_package_settings(tmp_path, monkeypatch):
    monkeypatch.setenv("PIP_INDEX_URL", index := "https://user:password@packages.example")
    builder = Builder(tmp_path)
    pod_env = {"AWS_SECRET_ACCESS_KEY": "x", "TOKEN": "x", "HTTPS_PROXY": "z", "HOME": "/pod"}
    rootfs = builder.build_image(builder.context("ENV OWN=1\nRUN env > seen"), **pod_env).rootfs
    seen = dict(line.partition("=")[::2] for line in (rootfs / "app/seen").read_text().splitlines())

    wanted = {"OWN": "1", "PIP_INDEX_URL": index, "HTTPS_PROXY": "z", "HOME": os.environ["HOME"]}
    assert seen.items() >= wanted.items()
    assert not {"AWS_SECRET_ACCESS_KEY", "TOKEN", "PYTHONPATH", "LOCAL_IMAGE_STORE"} & seen.keys()
    assert (builder.cache / "environment.json").stat().st_mode & 0o777 == 0o600
    assert "password" not in json.dumps(builder.executor)


def spawn(builder, context, tag):
    command = [*builder.executor.entrypoint, f"--context={context}", "--cache", f"--destination={tag}"]
    with (builder.root / "log").open("a") as log:
        return subprocess.Popen(command, env=builder.environ, stderr=log)


@pytest.mark.parametrize(
    ("number", "command", "status"),
    [
        (signal.SIGTERM, "sleep 300 & echo $! > {}; wait", 143),
        (signal.SIGKILL, "echo $$ > {}; exec sleep 300", -9),
    ],
)
def test_command_ends_with_builder(builder, tmp_path, number, command, status):
    (pid := tmp_path / "pid").touch()
    images = builder.images.list()
    with spawn(builder, builder.context(f"RUN {command.format(pid)}"), DESTINATION) as process:
        eventually(pid.read_text)
        process.send_signal(number)
    eventually(lambda: not alive(int(pid.read_text())))
    is_clean = "context canceled" in (tmp_path / "log").read_text() and not os.listdir(builder.cache / "work")
    assert (process.returncode, is_clean, builder.images.list()) == (status, status > 0, images)


def test_signal_during_start_kills_command(tmp_path, monkeypatch):
    started, start = [], subprocess.Popen

    def interrupted(*arguments, **options):
        started.append(start(*arguments, **options))
        signal.raise_signal(signal.SIGINT)
        return started[0]

    monkeypatch.setattr(subprocess, "Popen", interrupted)
    with pytest.raises(KeyboardInterrupt):
        run_commands.run(["sleep", "300"], cwd=tmp_path, env=os.environ)
    assert started[0].returncode == -signal.SIGKILL


def test_concurrent_builders_run_shared_layer_once(builder, tmp_path):
    steps = f"RUN echo ran >> {tmp_path}/runs; sleep 0.3\nCOPY code ./"
    codes = {"a:1": "same", "b:1": "same", "c:1": "other"}
    processes = [spawn(builder, builder.context(steps, {"code": codes[tag]}), tag) for tag in codes]
    assert [process.wait(60) for process in processes] == [0, 0, 0]
    assert (tmp_path / "runs").read_text() == "ran\n"
    same, again, other = (builder.images.resolve(tag).digest for tag in codes)
    assert same == again != other
