"""Generates passwords and tokens that a stack's state keeps."""

import secrets

import pulumi


def generate_secret(name: str, parent: pulumi.Resource) -> pulumi.Output[str]:
    """Return a random string that no update changes. To rotate it, replace the resource."""
    stash = pulumi.Stash(
        name,
        input=pulumi.Output.secret(secrets.token_hex(24)),
        opts=pulumi.ResourceOptions(parent=parent, ignore_changes=["input"]),
    )
    # Pulumi's usual mocks return only the inputs.
    return pulumi.Output.secret(stash.output.apply(lambda stored: stored or stash.input))
