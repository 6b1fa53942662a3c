"""Tests that secrets reach providers and never appear in files or events."""

import json
from pathlib import Path

import pulumi
import pytest
from pulumi import ResourceOptions

from engine import IncorrectPassphrase
from engine.values.model import Secret
from tests.contract.engines import expect_failure, state
from tests.contract.resources import Thing

SECRET = "s3cr3t-and-unmistakable"
CIPHERTEXT = "ciphertext"


def read_all_files(root: Path) -> str:
    return "\n".join(path.read_text(errors="replace") for path in root.rglob("*") if path.is_file())


def program():
    token = pulumi.Config().require_secret("token")
    a = Thing("a", token=token, nested={"deep": [token]}, plain="open")
    b = Thing("b", of=a.name, opts=ResourceOptions(additional_secret_outputs=["made"]), made="later")
    pulumi.export("token", token)
    pulumi.export("derived", token.apply(lambda text: text.upper()))
    pulumi.export("nested", {"inner": token, "open": 1})
    pulumi.export("made", b.name)


def test_secrets_reach_only_providers(engine, world, stack, root):
    events: list[dict] = []
    result = engine.up(stack, program, secret_config={"proj:token": SECRET}, on_event=events.append)

    assert world.calls("create")[0]["inputs"]["token"] == SECRET
    assert result.outputs["token"] == SECRET
    assert result.outputs["derived"] == SECRET.upper()
    assert result.outputs["nested"] == {"inner": SECRET, "open": 1}
    assert result.secret_names == {"token", "derived", "nested"}
    assert SECRET not in read_all_files(root)
    assert SECRET.upper() not in read_all_files(root)
    assert SECRET not in json.dumps(events)


def test_secrets_are_encrypted_in_state_and_history(engine, stack):
    """A secret input makes the output with the same name secret. Outputs can also be declared secret."""
    engine.up(stack, program, config={"proj:size": "3"}, secret_config={"proj:token": SECRET}, message="why")

    record = next(item for item in engine.resources(stack) if item.urn.endswith("::a"))
    assert record.inputs["token"] == record.outputs["token"] == Secret(SECRET)
    assert record.inputs["plain"] == record.outputs["plain"] == "open"
    assert CIPHERTEXT in state(engine, stack, "a")["outputs"]["token"]
    assert CIPHERTEXT in state(engine, stack, "b")["outputs"]["made"]
    assert state(engine, stack, "b")["additionalSecretOutputs"] == ["made"]
    entry = engine.history(stack)[0]
    assert (entry["config"]["proj:size"], set(entry["config"]["proj:token"])) == ("3", {"secure"})
    assert (entry["kind"], entry["result"], entry["message"]) == ("update", "succeeded", "why")
    assert entry["resourceChanges"] == {"create": 3}
    for token, changes in ((SECRET, {"same": 3}), ("another", {"same": 2, "update": 1})):
        assert engine.up(stack, program, secret_config={"proj:token": token}).changes == changes


def test_wrong_passphrase_is_rejected(kind, make, engine, stack):
    engine.up(stack, program, secret_config={"proj:token": SECRET})
    before = engine.export(stack)
    wrong_engine = make(kind, passphrase="wrong")

    with pytest.raises(IncorrectPassphrase):
        wrong_engine.up(stack, program, secret_config={"proj:token": SECRET})
    with pytest.raises(IncorrectPassphrase):
        wrong_engine.outputs(stack)

    assert engine.export(stack) == before


def test_configuration_reaches_program_and_default_provider(engine, stack):
    def program_with_config():
        config = pulumi.Config()
        response = pulumi.runtime.invoke("testbed:index:sum", {"numbers": [2, 3]})
        pulumi.export("size", config.require_int("size"))
        pulumi.export("shape", config.require_object("shape"))
        pulumi.export("answer", response.value)

    result = engine.up(
        stack,
        program_with_config,
        config={"proj:size": "3", "proj:shape": '{"round": true}', "testbed:region": "north"},
    )

    assert result.outputs == {"size": 3, "shape": {"round": True}, "answer": {"sum": 5, "region": "north"}}


def test_missing_config_error_names_key(engine, world, stack):
    with expect_failure("proj:token"):
        engine.up(stack, program)
    assert world.names == []
