"""Connects a command to the control plane that its flags, variables and files select."""

import contextlib
import os
from argparse import Namespace
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from kn_lambda.api import targets
from kn_lambda.api.client import Service
from kn_lambda.config.settings import Settings, resolve_context, resolve_settings
from kn_lambda.terminal import ignored_input
from kn_lambda.terminal.output import Output

_SETTING_FLAGS: Final = ("server", "context", "stage", "third_party")


def connect_service(args: Namespace) -> Service:
    """Return a client configured by flags, variables and files. Raises CommandError.

    If the command changes something, its tenant and stage are announced.
    """
    output = Output(quiet=args.quiet, colour=args.color)
    for warning in _find_ignored_settings(args):
        output.warn(warning)
    with contextlib.ExitStack() as stack:
        service = stack.enter_context(Service(settings_from_args(args), output.info))
        targets.announce_arguments(service, args)
        stack.pop_all()
    return service


def _find_ignored_settings(args: Namespace) -> Iterator[str]:
    yield from ignored_input.find_ignored_variables(os.environ)
    if args.context:
        name, context = resolve_context({"context": args.context}, os.environ)
        yield from ignored_input.find_overridden_context(name, context, os.environ, vars(args))


def settings_from_args(args: Namespace) -> Settings:
    """Return the settings of a command. Raises CommandError."""
    flags = {key: value for key, value in vars(args).items() if key in _SETTING_FLAGS}
    return resolve_settings(flags, os.environ, Path.cwd())
