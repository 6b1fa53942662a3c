"""Checkpoint files are either read, or rejected with a reason and left unchanged."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from engine import CheckpointRefused, Engine, IncorrectPassphrase, StackRef, Unsupported
from engine.state import checkpoint, encryption
from engine.state.codec import Codec
from engine.state.encryption import Secrets
from engine.tests.fake import Thing
from engine.tests.state.documents import latest, modified_checkpoint, third_resource, write_checkpoint
from engine.values.signatures import SECRET, SIGNATURE
from tests.support import salts, states

GOLDEN = Path(__file__).parents[1] / "golden" / "states"


@pytest.mark.parametrize("feature", sorted(checkpoint.UNMANAGED_FEATURES))
def test_unsupported_features_block_deploy_but_are_preserved(
    engine: Engine, stack: StackRef, root: Path, feature: str
) -> None:
    data = modified_checkpoint(
        lambda d: (
            d.update(version=4, features=[feature]),
            third_resource(d).update(viewOf=third_resource(d)["parent"], snippetID="s"),
        )
    )
    target = write_checkpoint(root, stack, data)

    for attempt in (
        lambda: engine.up(stack, lambda: Thing("a")),
        lambda: engine.preview(stack, lambda: Thing("a")),
        lambda: engine.refresh(stack),
        lambda: engine.destroy(stack),
    ):
        with pytest.raises(
            Unsupported, match=f"the state uses {feature}, which the standalone engine does not"
        ):
            attempt()

    assert target.read_bytes() == data
    assert engine.export(stack)["features"] == [feature]
    engine.rename(stack, StackRef("proj", "prod"))
    document = json.loads(states.checkpoint_file(root, StackRef("proj", "prod")).read_text())
    assert (document["version"], document["features"]) == (4, [feature])
    assert document["checkpoint"]["latest"]["resources"][2]["viewOf"].startswith("urn:pulumi:prod::proj::")


def test_rejects_secret_from_another_key(engine: Engine, stack: StackRef, root: Path) -> None:
    salt = encryption.new_state("")
    foreign = encryption.encrypt(encryption.cipher_for("other", b"saltsalt"), "1")
    data = modified_checkpoint(
        lambda d: (
            latest(d).update(secrets_providers={"type": "passphrase", "state": {"salt": salt}}),
            third_resource(d).update(inputs={"x": {SIGNATURE: SECRET, "ciphertext": foreign}}),
        )
    )
    target = write_checkpoint(root, stack, data)

    with pytest.raises(IncorrectPassphrase):
        engine.up(stack, lambda: Thing("a"))

    assert target.read_bytes() == data


def test_lone_surrogate_is_replaced_like_go(engine: Engine, stack: StackRef, root: Path) -> None:
    """Python can read lone surrogates, but cannot encode them."""
    data = modified_checkpoint(
        lambda d: third_resource(d).update(
            inputs={"half": "a\ud83db", "whole": "\ud83d\ude00", "slash": "\\ud83d"}
        )
    )
    write_checkpoint(root, stack, data)

    inputs = engine.resources(stack)[2].inputs

    assert inputs == {"half": "a\ufffdb", "whole": "\U0001f600", "slash": "\\ud83d"}


FRAGMENTS: list[Any] = [
    None,
    True,
    0,
    -1.5,
    "",
    "x",
    [],
    [None],
    {},
    {"a": 1},
    {SIGNATURE: SECRET},
    {SIGNATURE: 1},
]


def all_paths(value: Any, path: tuple[Any, ...] = ()) -> list[tuple[Any, ...]]:
    """Return the paths of everything in a document."""
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    return [path, *(nested for key, item in items for nested in all_paths(item, (*path, key)))]


RETAINED_URN_SUFFIXES = ("::golden-dev", "::golden", "::namespace", "::secret-marked")


def small_checkpoint() -> dict[str, Any]:
    """Return a checkpoint of Pulumi's with a secret and a pending operation, and few resources."""
    document: dict[str, Any] = json.loads((GOLDEN / "killed.json").read_bytes())
    resources = latest(document)["resources"]
    latest(document)["resources"] = [
        item
        for item in resources
        if item["urn"].endswith(RETAINED_URN_SUFFIXES) or "providers" in item["type"]
    ]
    return document


ORIGINAL = small_checkpoint()
PATHS = [place for place in all_paths(ORIGINAL) if place and "stackTrace" not in place]


@given(place=st.sampled_from(PATHS), fragment=st.sampled_from(FRAGMENTS))
@settings(deadline=None, max_examples=3 * settings.default.max_examples)  # there are many paths
def test_arbitrary_content_is_read_or_rejected(place: tuple[Any, ...], fragment: Any) -> None:
    document = json.loads(json.dumps(ORIGINAL))
    holder = document
    for step in place[:-1]:
        holder = holder[step]
    holder[place[-1]] = fragment
    data = json.dumps(document).encode()

    try:
        parsed = checkpoint.parse(data)
        codec = Codec(Secrets("golden", parsed.salt, lambda: salts.record("golden")))
        written = codec.encode("organization/golden/dev", codec.decode(parsed))
    except (CheckpointRefused, IncorrectPassphrase):
        return
    parsed = checkpoint.parse(written)
    Codec(Secrets("golden", parsed.salt, lambda: salts.record("golden"))).decode(parsed)


@pytest.mark.parametrize(
    ("change", "named"),
    [
        pytest.param(lambda d: d.update(version=5), "version 5", id="version"),
        pytest.param(lambda d: d.update(version=4, features=["taint", "feet"]), "uses feet", id="feature"),
        pytest.param(lambda d: latest(d)["manifest"].update(magic="ab"), "checksum", id="magic"),
        pytest.param(lambda d: third_resource(d).pop("type"), "lacks its URN or its type", id="type"),
        pytest.param(lambda d: third_resource(d).pop("provider"), "without a provider", id="no provider"),
        pytest.param(
            lambda d: third_resource(d).update(provider="x"), "not a provider reference", id="bad provider"
        ),
        pytest.param(
            lambda d: third_resource(d).update(provider=third_resource(d)["provider"][:-1] + "2"),
            "not recorded before",
            id="provider id",
        ),
        pytest.param(
            lambda d: third_resource(d).update(parent="urn:pulumi:x"), "refers to urn:pulumi:x", id="parent"
        ),
        pytest.param(
            lambda d: third_resource(d).update(dependencies=["urn:d"]), "refers to urn:d", id="dependency"
        ),
        pytest.param(
            lambda d: third_resource(d).update(propertyDependencies={"p": ["urn:p"]}),
            "refers to urn:p",
            id="property",
        ),
        pytest.param(
            lambda d: third_resource(d).update(deletedWith="urn:w"), "refers to urn:w", id="deletedWith"
        ),
        pytest.param(
            lambda d: latest(d)["resources"].append(third_resource(d)), "recorded twice", id="twice"
        ),
        pytest.param(
            lambda d: latest(d)["resources"][0].update(id="x"),
            "is a component but has the id",
            id="component id",
        ),
        pytest.param(
            lambda d: third_resource(d).update(inputs={"x": {SIGNATURE: SECRET, "ciphertext": "v1:a:b"}}),
            "no secrets provider to decrypt",
            id="secret without provider",
        ),
        pytest.param(
            lambda d: third_resource(d).update(inputs={"x": {SIGNATURE: "feed"}}),
            "unknown kind 'feed'",
            id="special kind",
        ),
        pytest.param(
            lambda d: latest(d).update(secrets_providers={"type": "service", "state": {}}),
            "'service'",
            id="service",
        ),
        pytest.param(lambda d: d.update(checkpoint={"latest": []}), "not a JSON object", id="latest"),
    ],
)
def test_rejects_invalid_state_without_writing(
    engine: Engine, stack: StackRef, root: Path, change: Callable[[dict[str, Any]], object], named: str
) -> None:
    target = states.checkpoint_file(root, stack)
    target.parent.mkdir(parents=True)
    target.write_bytes(modified_checkpoint(change))

    with pytest.raises(CheckpointRefused, match=named):
        engine.up(stack, lambda: Thing("a"))

    assert target.read_bytes() == modified_checkpoint(change)


def test_rejects_garbage_bytes(engine: Engine, stack: StackRef, root: Path) -> None:
    target = states.checkpoint_file(root, stack)
    target.parent.mkdir(parents=True)
    for data in (b"", b"\xff\xfe", b"[]", b"null", b'{"version":3}x', b'{"version":"3"}'):
        target.write_bytes(data)
        with pytest.raises(CheckpointRefused):
            engine.outputs(stack)


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda d: d.update(version=3.0), id="a float version"),
        pytest.param(lambda d: latest(d).pop("manifest"), id="no manifest"),
        pytest.param(
            lambda d: third_resource(d).update(sourcePosition="project:///x#1", unheard="of"),
            id="unknown members",
        ),
        pytest.param(lambda d: d["checkpoint"].pop("latest"), id="no deployment"),
        pytest.param(
            lambda d: third_resource(d).update(pendingReplacement=True, provider="urn:pulumi:x::1"),
            id="pending",
        ),
    ],
)
def test_checkpoints_that_pulumi_accepts_are_accepted(
    engine: Engine, stack: StackRef, root: Path, change: Callable[[dict[str, Any]], object]
) -> None:
    target = states.checkpoint_file(root, stack)
    target.parent.mkdir(parents=True)
    target.write_bytes(modified_checkpoint(change))

    engine.up(stack, lambda: Thing("a"))

    states.assert_sound(root, stack)
