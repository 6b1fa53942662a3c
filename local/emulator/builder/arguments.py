"""Parses the Kaniko executor flags that the platform's builds use."""

import argparse
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from kn_common.durations import parse_go_duration
from local.emulator.builder.errors import BuildError

_IGNORED_FLAGS = """cache-repo compressed-caching image-download-retry image-fs-extract-retry insecure
    insecure-pull insecure-registry push-retry snapshot-mode use-new-run"""
"""These flags have no effect on one machine without a registry."""


class Options(NamedTuple):
    """The options of a build."""

    context: str
    """`s3://bucket/key`, `tar://path` or a folder's path."""
    destination: str
    dockerfile: str
    build_args: Mapping[str, str]
    cache: bool
    cache_ttl_seconds: float
    digest_file: str


def parse(arguments: Sequence[str]) -> Options:
    """Parse the command line (without the program's name). Raises BuildError."""
    parser = argparse.ArgumentParser("executor", allow_abbrev=False, exit_on_error=False)
    for name, default in {
        "context": "",
        "destination": "",
        "dockerfile": "Dockerfile",
        "digest-file": "",
    }.items():
        parser.add_argument(f"--{name}", default=default)
    parser.add_argument("--build-arg", dest="build_args", action="append", default=[])
    parser.add_argument("--cache", nargs="?", const="true", choices=["true", "false"])
    parser.add_argument("--cache-ttl", dest="cache_ttl_seconds", type=parse_go_duration, default="336h")
    parser.add_argument(*(f"--{name}" for name in _IGNORED_FLAGS.split()), dest="ignored", nargs="?")
    try:
        args, unknown = parser.parse_known_args(arguments)
    except argparse.ArgumentError as error:
        raise BuildError(f"Error: {error}") from None
    if unknown:
        raise BuildError(f"Error: unknown flag: {unknown[0]}")
    if not args.context or not args.destination:
        raise BuildError("Error: you must provide --context and --destination")
    args.build_args, args.cache = (
        dict(assignment.partition("=")[::2] for assignment in args.build_args),
        args.cache == "true",
    )
    return Options(*(getattr(args, name) for name in Options._fields))
