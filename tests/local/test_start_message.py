"""What `make run` prints at its start: addresses, and commands that there are."""

import shlex
from dataclasses import replace

import pytest

from emulator.addresses import Addresses
from kn_lambda.flags import parser
from local.start_message import addresses_of, next_steps

HERE = Addresses(
    api="http://127.0.0.1:1",
    storage="http://127.0.0.1:2",
    eventing="http://127.0.0.1:3",
    gateway="http://127.0.0.1:4",
    service="http://127.0.0.1:5",
    data="/data",
)


@pytest.mark.parametrize("is_made", [False, True])
def test_every_command_to_copy_is_one_that_there_is(tmp_path, monkeypatch, is_made):
    monkeypatch.chdir(tmp_path)
    if is_made:
        (tmp_path / "mine").mkdir()
    (_, link), *commands = next_steps(replace(HERE, data=str(tmp_path)))
    token = (tmp_path / "api-token").read_text().strip()
    assert (link.startswith(f"{HERE.service}/console#ticket="), token in link) == (True, False)
    assert any("init mine" in command for _, command in commands) != is_made
    for _, command in commands:
        for part in command.split(" && "):
            program, word, *rest = shlex.split(part)
            if program == "cat":
                assert word == str(tmp_path / "api-token")
                continue
            assert program.endswith("kn-lambda")
            assert word == "--help" or parser(word).parse_args(rest)


def test_all_addresses_are_shown():
    assert set(addresses_of(HERE).values()) == {
        HERE.broker, HERE.service, HERE.gateway, HERE.storage, HERE.api, HERE.data,
        f"{HERE.service}/console",
    }  # fmt: skip


def test_addresses_survive_their_file(tmp_path):
    here = Addresses(**{**HERE.__dict__, "data": str(tmp_path)})
    here.save()
    assert Addresses.load(tmp_path) == here
    assert [path.name for path in tmp_path.iterdir()] == ["addresses.json"]
