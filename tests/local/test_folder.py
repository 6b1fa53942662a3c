"""Tests the local platform's data folder: lock, tokens, states and cleanup."""

import fcntl
import json
import os
import time
from pathlib import Path

import pytest

from kn_lambda.config.settings import resolve_settings
from local import commands, stack, unused_images
from local.api_tokens import tokens_file, write_token_list
from local.emulator.addresses import Addresses
from local.emulator.images import ImageConfig, ImageStore
from local.processes import Session, StartFailed
from local.settings import service_environment, tracing_environment

OLD = time.time() - unused_images.RETENTION_SECONDS - 60


def write(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


async def test_second_platform_cannot_use_locked_folder(here):
    log, second = write(Path(here.data, "platform.log")), Session(Path(here.data), Path(here.data))
    with write(Path(f"{here.data}.lock"), str(os.getpid())).open() as first:
        fcntl.flock(first, fcntl.LOCK_EX)
        with pytest.raises(StartFailed, match=r"another local platform is using .*/run; stop it first"):
            await second.start(fresh=True)
    await second.stop()
    assert log.exists()


def test_tokens_are_stable_and_private(here):
    first, second = (tokens_file(here, person).read_text().strip() for person in ("local", "reviewer"))
    named = [
        f"{first} name=local rights=deploy,approve,tokens",
        f"{second} name=reviewer rights=deploy,approve,tokens",
    ]
    assert write_token_list(here).read_text().splitlines() == named
    assert {file.stat().st_mode & 0o777 for file in Path(here.data).iterdir()} == {0o600}


def test_cli_finds_platform_without_config(here, tmp_path, monkeypatch):
    monkeypatch.setattr(os, "environ", {"HOME": str(tmp_path), "XDG_STATE_HOME": str(tmp_path / "state")})
    tokens_file(here)
    commands._register_platform(here)
    here.save()
    assert (resolve_settings({}, os.environ, tmp_path).server, Addresses.load(Path(here.data))) == (
        here.service,
        here,
    )


def test_service_inherits_only_required_variables(here, monkeypatch):
    monkeypatch.setenv("AWS_PROFILE", "production")
    variables = service_environment(here, 80)
    assert ("AWS_PROFILE" in variables, "PATH" in variables, variables["PORT"]) == (False, True, "80")
    assert [set(tracing_environment(url).values()) for url in ("", "http://a")] == [set(), {"http://a"}]


@pytest.mark.parametrize(
    ("recorded", "settled"),
    [
        ("/old place/.local/run/kubeconfig", "DATA/kubeconfig"),
        ('/"old"/run/service-kubeconfig', "DATA/service-kubeconfig"),
        ('{"apiVersion": "v1"}', '{"apiVersion": "v1"}'),
    ],
)
def test_state_kubeconfig_paths_follow_folder(tmp_path, recorded, settled):
    inputs = {"kubeconfig": recorded, "namespace": "/a/b"}
    state = write(tmp_path / "state/.pulumi/stacks/a/fn.json", json.dumps(inputs))
    stack.rewrite_kubeconfig_paths(tmp_path)
    assert json.loads(state.read_text()) == inputs | {"kubeconfig": settled.replace("DATA", str(tmp_path))}
    assert os.listdir(state.parent) == ["fn.json"]


def test_keeps_referenced_or_recent_images(tmp_path):
    unused_images.remove(tmp_path)  # the first start finds nothing
    store = ImageStore(tmp_path / "images")
    used, young, old = (store.register_builtin(f"fn:{user}", ImageConfig(user=user)) for user in "abc")
    for digest in (used, old):
        os.utime(store.root / "images" / digest.removeprefix("sha256:") / "config.json", (OLD, OLD))
    write(tmp_path / "state/.pulumi/stacks/fn.json", json.dumps({"image": f"fn@{used}"}))

    unused_images.remove(tmp_path)

    assert {entry.digest: entry.references for entry in store.list()} == {used: ("fn:a",), young: ("fn:b",)}
