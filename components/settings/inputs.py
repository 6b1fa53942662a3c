"""Accepts the values that a program passes for stack keys: text, other plain values, and outputs."""

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Final

import pulumi

OUTPUT_KEYS: Final = (
    "awsOidcIssuerUrl",
    "awsOidcProviderArn",
    "buildRoleArn",
    "rabbitmqStorageClass",
    "registryKmsKeyArn",
    "serviceImage",
    "serviceRoleArn",
    "storageKmsKeyArn",
    "storesStorageClass",
)
"""The keys that accept outputs, besides the secrets. Other values decide which resources are declared."""


class SettingsError(pulumi.RunError, ValueError):
    """Invalid configuration. The message and `problems` list all validation errors.

    For a RunError, the Pulumi CLI prints only the message. For other exceptions it adds a traceback.
    """

    def __init__(self, problems: Sequence[str]) -> None:
        super().__init__("stack configuration:\n" + "\n".join(f"- {problem}" for problem in problems))
        self.problems = tuple(problems)


def encode_values(values: Mapping[str, object], problems: list[str]) -> dict[str, str]:
    """Return the values as Pulumi passes them from a stack file. None means that a key is not set."""
    texts = {}
    for key, value in values.items():
        try:
            texts[key] = value if isinstance(value, str) else "" if value is None else json.dumps(value)
        except TypeError as error:
            problems.append(
                f"{key} is not a plain value ({error}); pass a string, boolean, number, list or dict; only "
                f"secret keys and {', '.join(OUTPUT_KEYS)} accept outputs"
            )
    return texts


def parse_output(key: str, value: pulumi.Output[str], read: Callable[[str], str]) -> pulumi.Output[str]:
    """Return an output that fails the update if its value turns out to be invalid."""

    def parse(text: str) -> str:
        try:
            return read(str(text))
        except ValueError as error:
            raise SettingsError([f"{key} is {text!r}: {error}"]) from None

    return value.apply(parse)
