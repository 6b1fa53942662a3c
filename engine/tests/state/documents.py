"""A valid checkpoint that tests can modify."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pulumi

from engine import StackRef
from engine.tests.fake import Group, Thing
from tests.support import states

SECRET_VALUE = "hunter2-in-the-clear"


def modified_checkpoint(change: Callable[[dict[str, Any]], object]) -> bytes:
    """Returns a valid checkpoint with `change` applied."""
    urn = "urn:pulumi:dev::proj::pulumi:"
    stack = f"{urn}pulumi:Stack::proj-dev"
    provider = f"{urn}providers:fake::default"
    thing = "urn:pulumi:dev::proj::fake:index:Thing::a"
    document: dict[str, Any] = {
        "version": 3,
        "checkpoint": {
            "stack": "organization/proj/dev",
            "latest": {
                "manifest": {"time": "2026-01-01T00:00:00Z", "magic": "", "version": ""},
                "resources": [
                    {"urn": stack, "custom": False, "type": "pulumi:pulumi:Stack"},
                    {"urn": provider, "custom": True, "id": "1", "type": "pulumi:providers:fake"},
                    {
                        "urn": thing,
                        "custom": True,
                        "id": "a-1",
                        "type": "fake:index:Thing",
                        "parent": stack,
                        "provider": f"{provider}::1",
                        "propertyDependencies": {},
                    },
                ],
            },
        },
    }
    change(document)
    return json.dumps(document).encode()


def latest(document: dict[str, Any]) -> dict[str, Any]:
    return document["checkpoint"]["latest"]


def third_resource(document: dict[str, Any]) -> dict[str, Any]:
    return latest(document)["resources"][2]


def write_checkpoint(root: Path, stack: StackRef, data: bytes) -> Path:
    """Put a checkpoint into the backend."""
    target = states.checkpoint_file(root, stack)
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(data)
    return target


def secret_program() -> None:
    """Put a secret everywhere."""
    word = pulumi.Output.secret(SECRET_VALUE)
    thing = Thing("a", password=word, nested={"list": [word]}, plain="x")
    Group("group", outputs={"word": word})
    pulumi.export("password", word)
    pulumi.export("deep", {"in": [word]})
    pulumi.export("derived", thing.id.apply(lambda id_: f"id of {id_}"))
