"""Connects a command to the control plane that its flags, variables and files select."""

import contextlib
import os
from argparse import Namespace
from pathlib import Path
from typing import Final

from kn_lambda.api import targets
from kn_lambda.api.client import Service
from kn_lambda.config.settings import Settings, resolve_settings
from kn_lambda.terminal.output import Output

_SETTING_FLAGS: Final = ("server", "context", "stage", "third_party")


def connect_service(args: Namespace) -> Service:
    """Return a client configured by flags, variables and files. Raises CommandError.

    If the command changes something, its tenant and stage are announced.
    """
    output = Output(quiet=args.quiet, colour=args.color)
    with contextlib.ExitStack() as stack:
        service = stack.enter_context(Service(settings_from_args(args), output.info))
        targets.announce_arguments(service, args)
        stack.pop_all()
    return service


def settings_from_args(args: Namespace) -> Settings:
    """Return the settings of a command. Raises CommandError."""
    flags = {key: value for key, value in vars(args).items() if key in _SETTING_FLAGS}
    return resolve_settings(flags, os.environ, Path.cwd())
