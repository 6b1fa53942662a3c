"""Runs a subcommand of `kn-lambda env`, or a step of `kn-lambda env restore`."""

import sys

from installer import backup, bundle, command

_COMMANDS = {
    "up": command.main,
    "bundle": bundle.main,
    "backup": backup.back_up,
    "restore": backup.restore,
    "context": backup.print_context,
}
sys.exit(_COMMANDS[sys.argv[1]](sys.argv[2:]))
