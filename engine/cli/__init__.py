"""The engine's command line, with the commands, files and exit codes of Pulumi's CLI.

`main` is the entry point. `arguments` and `flags` define the commands. `project`, `stack_file` and
`config_values` read the files. `backend`, `passphrase` and `selected_stack` read other settings, and
`session` combines them. `deploy_commands` has up, preview, refresh and destroy. Each other `…_commands`
module is named for its command group. `display` renders the output.
"""

from engine.cli.main import main

__all__ = ["main"]
