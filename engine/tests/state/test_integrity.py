"""Inconsistent states are rejected."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from engine import CheckpointRefused, Engine, StackRef
from engine.tests.fake import Thing
from engine.tests.state.documents import latest, modified_checkpoint, third_resource, write_checkpoint
from engine.values.signatures import SECRET, SIGNATURE


@pytest.mark.parametrize(
    ("change", "named"),
    [
        pytest.param(lambda d: third_resource(d).pop("urn"), "lacks its URN or its type", id="urn"),
        pytest.param(
            lambda d: third_resource(d).update(replaceWith=["urn:r"]), "refers to urn:r", id="replaceWith"
        ),
        pytest.param(lambda d: latest(d)["resources"].reverse(), "not recorded before it", id="order"),
        pytest.param(
            lambda d: third_resource(d).update(inputs={"x": {SIGNATURE: SECRET}}),
            "either a ciphertext",
            id="no secret",
        ),
        pytest.param(
            lambda d: third_resource(d).update(
                inputs={"x": {SIGNATURE: SECRET, "ciphertext": "v1:a:b", "plaintext": "1"}}
            ),
            "either a ciphertext",
            id="two secrets",
        ),
        pytest.param(
            lambda d: (
                latest(d).update(secrets_providers={"type": "passphrase", "state": {"salt": "v1:x"}}),
                third_resource(d).update(inputs={"x": {SIGNATURE: SECRET, "ciphertext": "v1:a:b"}}),
            ),
            "salt .* is malformed",
            id="salt",
        ),
        pytest.param(
            lambda d: latest(d).update(secrets_providers={"type": "passphrase", "state": {}}),
            "secrets provider",
            id="no salt",
        ),
        pytest.param(lambda d: latest(d).update(manifest=[1]), "unreadable value", id="manifest"),
        pytest.param(lambda d: latest(d).update(resources={"a": 1}), "unreadable value", id="resources"),
        pytest.param(lambda d: latest(d).update(resources=[1]), "unreadable value", id="resource"),
        pytest.param(lambda d: third_resource(d).update(inputs=[1]), "unreadable value", id="inputs"),
        pytest.param(
            lambda d: third_resource(d).update(propertyDependencies=[1]),
            "unreadable value",
            id="dependencies",
        ),
        pytest.param(lambda d: d.update(features=[{}], version=4), "uses {}", id="feature"),
    ],
)
def test_rejects_broken_state_without_writing(
    engine: Engine, stack: StackRef, root: Path, change: Callable[[dict[str, Any]], object], named: str
) -> None:
    target = write_checkpoint(root, stack, modified_checkpoint(change))

    for attempt in (lambda: engine.up(stack, lambda: Thing("a")), lambda: engine.destroy(stack)):
        with pytest.raises(CheckpointRefused, match=named):
            attempt()

    assert target.read_bytes() == modified_checkpoint(change)
