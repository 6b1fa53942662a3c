"""Secrets are encrypted in storage, stay marked in transit, and need the right passphrase."""

import json
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, IncorrectPassphrase, StackRef, UpdateFailed
from engine.provider import Properties, ProviderError
from engine.state import encryption
from engine.tests.fake import Group, Thing, World
from engine.tests.state.documents import SECRET_VALUE, secret_program
from engine.values.model import Secret
from tests.support import states

LINES = 'first "line"\nsecond line'
SIGNATURE = "4dabf18193072939515e22adb298388d"


@pytest.fixture
def engine(make_engine: Callable[..., Engine]) -> Engine:
    return make_engine(passphrase="correct horse")


def every_file(root: Path) -> str:
    """Return all that is stored, in one text."""
    return "\n".join(path.read_text() for path in root.rglob("*") if path.is_file())


def test_secrets_are_never_stored_in_plaintext(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(
        stack,
        secret_program,
        secret_config={"proj:token": f"{SECRET_VALUE}-too"},
        config={"proj:open": "yes"},
    )

    text = every_file(root)
    assert SECRET_VALUE not in text
    entry = engine.history(stack)[0]
    assert entry["config"]["proj:open"] == "yes"
    salt = states.latest(root, stack)["secrets_providers"]["state"]["salt"]
    cipher = encryption.open_state("correct horse", salt)
    assert encryption.decrypt(cipher, entry["config"]["proj:token"]["secure"]) == f"{SECRET_VALUE}-too"


def test_outputs_are_unwrapped_and_named_as_secret(engine: Engine, stack: StackRef) -> None:
    result = engine.up(stack, secret_program)

    assert result.outputs == {
        "password": SECRET_VALUE,
        "deep": {"in": [SECRET_VALUE]},
        "derived": "id of a-1",
    }
    assert result.secret_names == {"password", "deep"}
    outputs = engine.outputs(stack)
    assert (outputs.values, outputs.secret_names) == (result.outputs, result.secret_names)


def test_secrets_are_marked_in_state_and_provider(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    engine.up(stack, secret_program)

    recorded = states.named(root, stack, "a")
    assert recorded["inputs"]["password"].keys() == {SIGNATURE, "ciphertext"}
    assert recorded["outputs"]["password"].keys() == {SIGNATURE, "ciphertext"}
    assert recorded["inputs"]["plain"] == "x"
    assert world.resources["a-1"]["password"] == Secret(SECRET_VALUE)


def test_an_unchanged_secret_is_no_change(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, secret_program)
    before = states.checkpoint_file(root, stack).read_bytes()

    assert engine.up(stack, secret_program).changes == {"same": 3}
    assert states.checkpoint_file(root, stack).read_bytes() == before


def test_ciphertexts_of_other_resources_survive_an_update(
    engine: Engine, stack: StackRef, root: Path
) -> None:
    def program(size: int) -> Any:
        def run() -> None:
            Thing("kept", password=pulumi.Output.secret(SECRET_VALUE))
            Thing("changed", size=size)

        return run

    engine.up(stack, program(1))
    before = states.named(root, stack, "kept")
    engine.up(stack, program(2))

    assert states.named(root, stack, "kept") == before


def test_outputs_declared_secret_become_secret(engine: Engine, stack: StackRef, root: Path) -> None:
    def program() -> None:
        thing = Thing("a", pulumi.ResourceOptions(additional_secret_outputs=["answer"]), computed=True)
        pulumi.export("answer", thing.answer)

    assert engine.up(stack, program).secret_names == {"answer"}
    assert states.named(root, stack, "a")["additionalSecretOutputs"] == ["answer"]
    assert SIGNATURE in states.named(root, stack, "a")["outputs"]["answer"]


def test_secret_configuration_stays_secret(engine: Engine, stack: StackRef, world: World) -> None:
    def program() -> None:
        pulumi.export("token", pulumi.Config().require_secret("token"))
        Thing("a")

    config = {"proj:token": SECRET_VALUE, "fake:key": "k"}
    result = engine.up(stack, program, secret_config=config)

    assert result.secret_names == {"token"}
    assert world.configs == [{"key": Secret("k")}]


def test_wrong_passphrase_changes_nothing(
    engine: Engine, stack: StackRef, root: Path, make_engine: Callable[..., Engine]
) -> None:
    engine.up(stack, secret_program)
    before = states.checkpoint_file(root, stack).read_bytes()
    wrong = make_engine(passphrase="incorrect horse")

    with pytest.raises(IncorrectPassphrase):
        wrong.outputs(stack)
    with pytest.raises(IncorrectPassphrase):
        wrong.up(stack, secret_program)

    assert states.checkpoint_file(root, stack).read_bytes() == before
    assert engine.up(stack, secret_program).changes == {"same": 3}


def test_another_engine_decrypts_with_same_passphrase(
    engine: Engine, stack: StackRef, make_engine: Callable[..., Engine]
) -> None:
    engine.up(stack, secret_program)

    other = make_engine(passphrase="correct horse")

    assert other.outputs(stack).values["password"] == SECRET_VALUE
    assert other.up(stack, secret_program).changes == {"same": 3}


def test_events_show_no_secret(engine: Engine, stack: StackRef) -> None:
    events: list[dict[str, Any]] = []

    engine.up(
        stack, secret_program, secret_config={"proj:token": f"{SECRET_VALUE}-too"}, on_event=events.append
    )

    text = json.dumps(events)
    assert SECRET_VALUE not in text
    assert events[0]["preludeEvent"] == {"config": {"proj:token": "[secret]"}}
    assert (
        '{"4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270", "ciphertext": "[secret]"}'
        in text
    )


def test_errors_mask_secret_values(engine: Engine, stack: StackRef, world: World) -> None:
    world.fail("create", "a", f'Invalid value: "{SECRET_VALUE}" in {json.dumps(LINES)}')
    seen: list[Any] = []

    def program() -> None:
        word = pulumi.Output.secret(SECRET_VALUE)
        Thing("a", nested={"list": [word], "lines": pulumi.Output.secret(LINES)})

    with pytest.raises(UpdateFailed, match=r'Invalid value: "\[secret\]" in "\[secret\]"') as failure:
        engine.up(stack, program, on_event=seen.append)

    assert SECRET_VALUE not in str(failure.value) + str(failure.value.diagnostics) + json.dumps(seen)


def test_partial_failure_reasons_are_masked(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    world.fail_partially("create", "a", f"the server does not like {SECRET_VALUE}")

    with pytest.raises(UpdateFailed):
        engine.up(stack, secret_program)

    assert states.named(root, stack, "a")["initErrors"] == ["the server does not like [secret]"]
    assert SECRET_VALUE not in every_file(root)


def test_refresh_reasons_are_masked(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    def program() -> None:
        Thing("a", password=pulumi.Output.secret(SECRET_VALUE))

    engine.up(stack, program)
    world.unready["a"] = (f"cannot log in with {SECRET_VALUE}",)
    engine.refresh(stack)

    assert states.named(root, stack, "a")["initErrors"] == ["cannot log in with [secret]"]


def test_import_reasons_are_masked(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    world.resources["a-1"] = {"name": "a", "password": SECRET_VALUE}
    world.unready["a"] = (f"cannot log in with {SECRET_VALUE}",)

    def program() -> None:
        Thing("a", pulumi.ResourceOptions(import_="a-1"), password=pulumi.Output.secret(SECRET_VALUE))

    preview = engine.preview(stack, program)
    engine.up(stack, program)

    assert preview.changes["import"] == 1
    assert SECRET_VALUE not in states.checkpoint_file(root, stack).read_text()


@pytest.mark.parametrize("kind", [ProviderError, ValueError])
def test_exception_chain_is_masked(
    engine: Engine, stack: StackRef, world: World, kind: type[Exception]
) -> None:
    """Tracebacks show the whole chain, and unexpected provider errors can quote values too."""

    def fail(_: str, __: Properties) -> None:
        try:
            raise OSError(f"no user {SECRET_VALUE}")
        except OSError as error:
            raise kind(f"{SECRET_VALUE} was refused") from error

    world.faults["create", "a"] = fail

    with pytest.raises(UpdateFailed) as failure:
        engine.up(stack, lambda: Thing("a", password=pulumi.Output.secret(SECRET_VALUE)))

    trace = "".join(traceback.format_exception(failure.value))
    assert "[secret] was refused" in trace
    assert "no user [secret]" in trace
    assert SECRET_VALUE not in trace


def test_messages_show_no_secret_configuration(engine: Engine, stack: StackRef) -> None:
    seen: list[Any] = []
    inner = json.dumps({"token": "s3cr3t-token"})

    def program() -> None:
        config = pulumi.Config()
        pulumi.log.info(f"logged in with {config.require('password')}")
        raise ValueError(f"{config.require_object('login')['token']} is no good")

    with pytest.raises(UpdateFailed, match=r"\[secret\] is no good"):
        engine.up(
            stack,
            program,
            secret_config={"proj:password": SECRET_VALUE, "proj:login": inner},
            on_event=seen.append,
        )

    messages = [event["diagnosticEvent"]["message"] for event in seen if "diagnosticEvent" in event]
    assert messages[0] == "logged in with [secret]"
    assert "s3cr3t" not in json.dumps(seen)


def test_secrets_are_encrypted_everywhere_in_state(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    """In a trigger, nested in inputs, in outputs of components and of the stack, and through a refresh."""
    hidden = pulumi.Output.secret

    def program() -> None:
        a = Thing(
            "a",
            pulumi.ResourceOptions(replacement_trigger=hidden("s3cr3t-1")),
            nested={"list": [hidden("s3cr3t-2")]},
            key=hidden("s3cr3t-3"),
        )
        Group("g", None, {"in": hidden("s3cr3t-4")}, {"out": a.id.apply(lambda _: hidden("s3cr3t-5"))})
        pulumi.export("made", pulumi.Output.all(a.key).apply(lambda values: f"{values[0]} and more"))

    engine.up(stack, program)
    world.named("a").update(key="s3cr3t-6", nested={"list": ["x"]})
    engine.refresh(stack)

    assert "s3cr3t-" not in every_file(root)
    assert engine.outputs(stack).secret_names == {"made"}
    assert engine.up(stack, program).changes == {"same": 2, "update": 1}


def test_newly_secret_values_are_encrypted(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    engine.up(stack, lambda: Thing("a", key="s3cr3t", token="hidden"))

    result = engine.up(
        stack,
        lambda: Thing(
            "a",
            pulumi.ResourceOptions(additional_secret_outputs=["token"]),
            key=pulumi.Output.secret("s3cr3t"),
            token="hidden",
        ),
    )

    assert result.changes == {"same": 2}
    assert "s3cr3t" not in states.checkpoint_file(root, stack).read_text()
    assert "ciphertext" in states.named(root, stack, "a")["outputs"]["token"]


def test_config_uses_stack_salt(engine: Engine, stack: StackRef) -> None:
    """Pulumi expects the same salt record in both places."""
    engine.up(stack, secret_program)
    ours = engine.secrets(stack)

    token = ours.encrypt("in the file")

    assert token.startswith("v1:")
    assert encryption.Secrets("correct horse", ours.state).decrypt(token) == "in the file"
    with pytest.raises(IncorrectPassphrase):
        encryption.Secrets("battery staple", ours.state).decrypt(token)


def test_new_stack_config_gets_own_salt() -> None:
    secrets = encryption.Secrets("correct horse", None)
    assert secrets.state is None

    token = secrets.encrypt("first")

    assert encryption.Secrets("correct horse", secrets.state).decrypt(token) == "first"
