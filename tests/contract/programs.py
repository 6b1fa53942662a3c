"""Programs that several tests, or other processes, run."""

from collections.abc import Callable
from typing import Any

import pulumi
from pulumi import CustomTimeouts, ResourceOptions

from tests.contract.resources import Cloud, Group, Thing


def thing(**fields: Any) -> Callable[[], None]:
    """Return the program of one resource `a` with these inputs; `opts` are the fields of its options."""
    options = fields.pop("opts", {})

    def program() -> None:
        Thing("a", ResourceOptions(**options), **fields)

    return program


def two() -> None:
    """Declare `a`, and `b`, which depends on it."""
    Thing("b", of=Thing("a", value=1).id)


def two_changed() -> None:
    """The same, `a` changed in place."""
    Thing("b", of=Thing("a", value=2).id)


def replaced() -> None:
    """`a` in a first version."""
    Thing("a", forced=1)


def replaced_anew() -> None:
    """`a` in a version that replaces the first."""
    Thing("a", forced=2)


def nothing() -> None:
    """Declare no resources."""


def variety() -> None:
    """Declare resources that use as many state features as possible."""
    token = pulumi.Config().require_secret("token")
    north = Cloud("north", region="north", token=token)
    group = Group("group", size=3, token=token)
    base = Thing(
        "base",
        text="ü",
        number=1.5,
        whole=10**12,
        nothing=None,
        nested={"list": [1, {"deep": token}], "empty": {}, "none": []},
        opts=ResourceOptions(parent=group, protect=False, custom_timeouts=CustomTimeouts(create="10m")),
    )
    Thing(
        "dependent",
        of=base.id,
        autonamed=True,
        made=pulumi.Output.secret({"user": "u"}),
        file=pulumi.StringAsset("content"),
        files=pulumi.AssetArchive({"a/b.txt": pulumi.StringAsset("b"), "c.txt": pulumi.StringAsset("c")}),
        opts=ResourceOptions(
            provider=north,
            depends_on=[group],
            ignore_changes=["autonamed"],
            additional_secret_outputs=["of"],
            replace_on_changes=["text"],
            retain_on_delete=False,
        ),
    )
    Thing("with", opts=ResourceOptions(deleted_with=base))
    Thing("seen", opts=ResourceOptions(id="seen"))
    pulumi.export("id", base.id)
    pulumi.export("token", token)
    pulumi.export("mixed", {"open": 1, "hidden": token})
