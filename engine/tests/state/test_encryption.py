"""Encryption by passphrase, as Pulumi does it."""

import base64
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pulumi
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from engine import CheckpointRefused, Engine, FileBackend, StackRef
from engine.state import encryption
from engine.tests.fake import Thing, World
from engine.tests.state.documents import SECRET_VALUE, secret_program
from tests.support import salts, states

text = st.text(st.characters(exclude_categories=["Cs"]), max_size=20)


@pytest.fixture(scope="module")
def salt() -> str:
    return salts.record("pass")


@given(message=text)
@settings(deadline=None)
def test_encryption_round_trips_with_random_nonce(salt: str, message: str) -> None:
    cipher = encryption.open_state("pass", salt)
    first, second = encryption.encrypt(cipher, message), encryption.encrypt(cipher, message)

    assert first != second
    assert encryption.decrypt(cipher, first) == encryption.decrypt(cipher, second) == message


DRAW_SALT, DERIVE = encryption.new_salt, encryption.derive  # the real functions, before fixtures patch them


@pytest.fixture
def engine(make_engine: Callable[..., Engine]) -> Engine:
    return make_engine(passphrase="correct horse")


def test_no_key_derivation_without_secrets(
    world: World, root: Path, stack: StackRef, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Deriving takes half a second of CPU; a stack without secrets must never pay for it."""

    def fail(*_: Any) -> None:
        raise AssertionError("a key was derived")

    monkeypatch.setattr(encryption.hashlib, "pbkdf2_hmac", fail)
    engine = Engine(FileBackend(root), {"fake": world.provider}, passphrase="never derived")

    def program() -> None:
        pulumi.export("id", Thing("a").id)

    engine.up(stack, program, config={"proj:x": "y"})

    assert engine.outputs(stack).values == {"id": "a-1"}
    assert "secrets_providers" not in states.latest(root, stack)
    engine.destroy(stack)


def test_stacks_of_one_engine_share_one_derivation(
    engine: Engine, root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    engine.up(StackRef("proj", "one"), secret_program)

    def fail(*_: Any) -> None:
        raise AssertionError("another key was derived")

    monkeypatch.setattr(encryption.hashlib, "pbkdf2_hmac", fail)
    engine.up(StackRef("proj", "two"), secret_program)

    assert engine.outputs(StackRef("proj", "two")).values["password"] == SECRET_VALUE
    one, two = (states.latest(root, StackRef("proj", name))["secrets_providers"] for name in ("one", "two"))
    assert one == two


def test_salts_are_unique() -> None:
    drawn = {DRAW_SALT() for _ in range(100)}

    assert len(drawn) == 100
    assert {len(salt) for salt in drawn} == {8}
    assert encryption.new_state("x").split(":")[1] != encryption.new_state("x").split(":")[1]


def test_keys_are_derived_as_pulumi_derives_them() -> None:
    """Other tests use precomputed keys for Pulumi's states, to skip the derivation."""
    (passphrase, salt), key = next(iter(salts.KNOWN.items()))

    assert DERIVE(passphrase, base64.b64decode(salt)) == base64.b64decode(key)


@pytest.mark.parametrize(
    "token", ["", "v1:a", "v2:YQ==:YQ==", "v1:%%:YQ==", "v1:YWFhYWFhYWFhYWFh:%", "v1:YQ==:YQ=="]
)
def test_corrupt_secret_is_not_wrong_passphrase(token: str) -> None:
    with pytest.raises(CheckpointRefused):
        encryption.decrypt(encryption.cipher_for("x", b"saltsalt"), token)


@pytest.mark.parametrize("record", ["", "v1:a", "v2:YQ==:v1:YQ==:YQ==", "v1:%:v1:YQ==:YQ=="])
def test_rejects_corrupt_salt_record(record: str) -> None:
    with pytest.raises(CheckpointRefused):
        encryption.open_state("x", record)
