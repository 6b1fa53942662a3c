"""The local platform on a slow machine, behind a proxy, and in a folder with an unusual name."""

import os
import time
from dataclasses import replace
from unittest.mock import Mock

import pytest

from kn_common.loopback import LOOPBACK_HOSTS, exempt_from_proxy
from kn_common.state_storage.folder import FileBackend
from local.emulator.node.paths import PathMap
from local.processes import SERVICE, Session
from local.settings import dead_letter_environment, declare_ownership, service_environment


@pytest.mark.virtual_clock
async def test_slow_start_is_reported_and_awaited(tmp_path):
    notices, ready_at = [], time.monotonic() + 70
    session = Session(tmp_path, tmp_path, notify=notices.append, _children={SERVICE: Mock(returncode=None)})

    async def is_ready():
        return time.monotonic() > ready_at

    await session._wait_for(SERVICE, is_ready)

    log = tmp_path / "service.log"
    assert notices == [f"the control plane is still starting; its log is {log} (Ctrl-C stops waiting)"] * 3


def test_nothing_looks_up_instance_metadata(here, monkeypatch):
    assert os.environ["AWS_EC2_METADATA_DISABLED"] == "true"
    monkeypatch.delenv("AWS_EC2_METADATA_DISABLED")
    here = replace(here, dead_letter_api=here.service)

    for variables in (service_environment(here, 1), dead_letter_environment(here)):
        assert (variables["AWS_EC2_METADATA_DISABLED"], variables["NO_PROXY"]) == ("true", LOOPBACK_HOSTS)


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({}, None),
        ({"HTTP_PROXY": "p"}, LOOPBACK_HOSTS),
        ({"all_proxy": "p", "no_proxy": "a, b", "NO_PROXY": "b,c"}, f"a,b,c,{LOOPBACK_HOSTS}"),
        ({"https_proxy": "p", "NO_PROXY": "*"}, "*"),
    ],
)
def test_loopback_is_added_to_the_users_exemptions(variables, expected):
    result = exempt_from_proxy(variables)

    assert result.get("NO_PROXY") == result.get("no_proxy") == expected


@pytest.mark.parametrize("name", ["My Projects é", "a%20b", "why?#", "Ada's (old)"])
def test_folder_survives_urls_and_variables(here, tmp_path, name):
    (data := tmp_path / name).mkdir()
    url = service_environment(replace(here, data=str(data)), 1)["PULUMI_BACKEND_URL"]
    FileBackend(FileBackend(url).url).write("key", b"state")
    paths = PathMap({str(tmp_path): tmp_path / "volume"}, tmp_path / "rootfs")

    assert (url.isascii(), (data / "state/key").read_bytes()) == (True, b"state")
    assert paths.translate_image(f"{data}:/bin") == f"{data}:/bin"


def test_only_the_emulators_buckets_count_as_created(here):
    variables = service_environment(here, 1)

    assert declare_ownership(here, variables) == {"STORAGE_OWNERSHIP": "created"}
    assert declare_ownership(here, variables | {"S3_ENDPOINT": "http://127.0.0.1:9000"}) == {}
