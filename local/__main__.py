"""`python -m local run | demo | deploy FOLDER`: the command line of the local platform."""

import argparse
import asyncio
import os
import sys
from pathlib import Path

from rich.console import Console

from kn_common.loopback import exempt_from_proxy
from kn_common.open_files import raise_open_file_limit
from kn_lambda.config.local_platforms import advertise
from kn_lambda.config.settings import state_folder
from kn_lambda.terminal.flags import parse_assignment


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m local", description="Run Knative Lambda on this machine, without a cluster."
    )
    commands = parser.add_subparsers(dest="command", required=True)
    run = commands.add_parser("run", help="start the local platform, deploy examples/, and run until Ctrl-C")
    demo = commands.add_parser(
        "demo", help="deploy examples/ once, print the duration of each phase, and stop"
    )
    for subparser in (run, demo):
        subparser.add_argument(
            "--traces", metavar="URL", default="", help="OTLP/HTTP endpoint for spans (default: none)"
        )
        subparser.add_argument("--engine", help="the stack key engine (default: the stack file's value)")
    run.add_argument(
        "--fresh", action="store_true", help="delete the functions of earlier sessions before starting"
    )
    run.add_argument(
        "--config",
        metavar="KEY=VALUE",
        type=parse_assignment,
        action="append",
        default=[],
        help="set a stack key",
    )
    run.add_argument(
        "program",
        metavar="COMMAND",
        nargs=argparse.REMAINDER,
        help="after --, a command to run on a temporary platform",
    )
    deploy_parser = commands.add_parser(
        "deploy", help="deploy a folder to the running platform and invoke it"
    )
    deploy_parser.add_argument("folder", type=Path, help="a function folder, such as examples/hello")
    parser.add_argument("--work", type=Path, help="folder for data and build cache (default: .local)")
    arguments = parser.parse_args()
    if (program := getattr(arguments, "program", [])) and (program[0] != "--" or not program[1:]):
        run.error("put -- and then a command after the flags, such as: -- npm test")
    return arguments


def main() -> int:
    """Parse the arguments, run the command and return the exit status."""
    arguments = _parse_arguments()
    os.environ.update(exempt_from_proxy(os.environ))
    raise_open_file_limit()

    from aiohttp import ClientConnectorError

    from components.settings import SettingsError
    from local import commands as commands_of
    from local import stack_configuration, temporary_platform
    from local.deploy import DeployFailed

    console = Console(soft_wrap=not sys.stdout.isatty())
    work = (arguments.work or commands_of.WORK).resolve()
    try:
        if arguments.command == "deploy":
            return asyncio.run(commands_of.deploy(console, arguments.folder, work))
        overrides = {"engine": arguments.engine} if arguments.engine else {}
        if arguments.command == "demo":
            return asyncio.run(commands_of.demo(console, work, arguments.traces, overrides=overrides))
        overrides |= dict(arguments.config)
        if program := arguments.program[1:]:
            console = Console(stderr=True, soft_wrap=True)  # Standard output is the command's.
            return asyncio.run(temporary_platform.run(console, program, arguments.traces, overrides))
        with advertise(work, state_folder(os.environ)):
            return asyncio.run(
                commands_of.run(console, work, arguments.traces, fresh=arguments.fresh, overrides=overrides)
            )
    except DeployFailed as error:
        commands_of.print_failure(console, "failed", error)
        return 1
    except SettingsError as error:
        commands_of.print_failure(
            console, "failed", f"{error}\ncorrect it in --config or {stack_configuration.FILE}"
        )
        return 1
    except ClientConnectorError:
        commands_of.print_failure(console, "failed", commands_of.NOT_RUNNING)
        return 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
