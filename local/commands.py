"""The `run`, `demo` and `deploy` commands of the local platform, and their output."""

import asyncio
import contextlib
import json
import os
import shlex
import shutil
import signal
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import aiohttp
from rich.console import Console
from rich.text import Text

from automation.source.languages import detect
from kn_lambda.config import local_platforms
from kn_lambda.config.settings import state_folder
from local import events_example, stack_configuration, start_message
from local.api_tokens import admin_token
from local.client import Client, ClientError
from local.deploy import DeployFailed, Deployment, Example
from local.emulator import installed_languages
from local.emulator.addresses import Addresses
from local.emulator.ports import FIXED_PORTS
from local.event_recorder import EventRecorder
from local.examples import ExampleTracker, Step
from local.processes import ROOT, Session, StartFailed
from local.progress import Phase, duration, literal_text, phase_table, renderer
from local.restarts import Backoff, PlatformEnded, supervise
from local.settings import interactive_environment, tracing_environment
from local.signals import catch_signals, run_until

WORK = ROOT / ".local"
CACHE = WORK / "cache"
EXAMPLES = ROOT / "examples"
NOT_RUNNING = "the local platform is not running; start it with `make run` in another terminal"
_FIRST_EXAMPLE = "hello"
"""The example that the printed next steps invoke."""
_POLL_SECONDS = 1.0


def load_examples(console: Console) -> list[Example]:
    """Return the examples to deploy. Those whose language is not installed are skipped with a message."""
    folders = [folder for folder in sorted(EXAMPLES.iterdir()) if (folder / "event.json").exists()]
    languages = {folder: detect([path.name for path in folder.iterdir()]).language.name for folder in folders}
    for language, reason in installed_languages.missing().items():
        names = ", ".join(folder.name for folder in folders if languages[folder] == language)
        console.print(literal_text(f"  skipped {names} ({language}): {reason}"))
    return [
        Example.load(folder) for folder in folders if languages[folder] not in installed_languages.missing()
    ]


async def demo(
    console: Console, work: Path = WORK, traces: str = "", *, overrides: Mapping[str, str] | None = None
) -> int:
    """Deploy, invoke and delete every example once. Return 0 only if every result is correct."""
    started_at = time.monotonic()
    session = Session(
        data=work / "demo",
        cache=work / "cache",
        service_environment=tracing_environment(traces),
        configuration=stack_configuration.load(overrides),
    )
    failed: list[str] | None = None
    try:
        console.print("Knative Lambda demo: deploys the example functions, invokes them and deletes them.")
        addresses = await start_session(session, console, fresh=True)
        async with Client(addresses, session.token) as client, EventRecorder(client) as recorder:
            deployments = await _deploy_all(client, recorder, load_examples(console), console, once=True)
        _report(deployments, console)
        failed = [d.timeline.failure for d in deployments if d.timeline.failure]
        console.print()
        if not session.configuration.builds_shared_code:
            console.print(literal_text(f"skipped {events_example.SCRIPT}: this stack does not read global/"))
        elif not await events_example.run(session.data, console):
            failed.append(events_example.SCRIPT)
        console.print()
        if failed:
            print_failure(console, "failed", f"{len(failed)} of {len(deployments) + 1}; logs: {session.data}")
        else:
            elapsed = duration(time.monotonic() - started_at)
            console.print(f"[green]ok[/green]: all results are correct; total time {elapsed}")
        return 1 if failed else 0
    except StartFailed as error:
        print_failure(console, "failed", error)
        return 1
    finally:
        await session.stop()
        if failed == []:  # Otherwise the logs are needed to find the cause.
            shutil.rmtree(session.data, ignore_errors=True)


async def run(
    console: Console,
    work: Path = WORK,
    traces: str = "",
    *,
    fresh: bool = False,
    overrides: Mapping[str, str] | None = None,
) -> int:
    """Start everything, deploy the examples, print the next steps, and run until Ctrl-C.

    `fresh` deletes the functions of earlier runs first. `overrides` take precedence over the stack file.
    """
    configuration = stack_configuration.load(overrides)
    session = Session(
        data=work / "run",
        cache=work / "cache",
        ports=FIXED_PORTS,
        dead_letter_api=True,
        service_environment=interactive_environment(configuration.settings) | tracing_environment(traces),
        announce=_register_platform,
        configuration=configuration,
    )
    interruption = catch_signals(signal.SIGINT, signal.SIGTERM)
    try:
        return await run_until(interruption, _run(session, console, fresh=fresh)) or 0
    finally:
        if started_processes := session.process_names:
            console.print("\nstopping all processes …")
        await session.stop()
        if started_processes:
            console.print(
                f"stopped; your functions are preserved for the next start (`{start_message.FRESH_COMMAND}` "
                "deletes them)"
            )


def _register_platform(addresses: Addresses) -> None:
    """Register the platform as trusted by kn-lambda."""
    with contextlib.suppress(OSError):  # The home folder may be read-only.
        local_platforms.register(
            Path(addresses.data),
            local_platforms.Addresses(addresses.service, addresses.api),
            state_folder(os.environ),
        )


async def _run(session: Session, console: Console, *, fresh: bool) -> int:
    """Start everything and keep it running. Return only if the start fails."""
    backoff = Backoff()
    while True:
        try:
            addresses = await start_session(session, console, fresh=fresh)
        except StartFailed as error:
            print_failure(console, "failed", error)
            return 1
        fresh = False
        try:
            async with asyncio.TaskGroup() as group:
                for process_name in session.process_names:
                    group.create_task(supervise(session, process_name, session.notify, Backoff()))
                group.create_task(_welcome(session, addresses, console))
        except* PlatformEnded:
            session.notify(f"restarting the local platform in {backoff.seconds:g} s")
        await session.stop()
        await backoff.wait()


async def _welcome(session: Session, addresses: Addresses, console: Console) -> None:
    """Print the addresses and next steps, and deploy new and changed examples."""
    _print_addresses(addresses, console)
    try:
        async with Client(addresses, session.token) as client:
            await EventRecorder.remove_stale_triggers(client)
            tracker = ExampleTracker(client, session.data / "examples.json")
            selected = [
                candidate
                for candidate in load_examples(console)
                if candidate.parser_id != start_message.GATED_EXAMPLE
            ]
            for example in selected:
                if example.parser_id == _FIRST_EXAMPLE:
                    await _sync_example(example, tracker, client, console)
            _print_next_steps(addresses, console)
            for example in sorted(selected, key=lambda candidate: candidate.is_compiled):
                if example.parser_id != _FIRST_EXAMPLE:
                    await _sync_example(example, tracker, client, console)
    except (aiohttp.ClientError, ClientError) as error:
        print_failure(console, "failed to deploy the examples", error)


async def _sync_example(example: Example, tracker: ExampleTracker, client: Client, console: Console) -> None:
    """Deploy an example if it is new or changed, once no other build is running.

    Building one at a time leaves the other build slots for the user. The first example does not wait, because
    the next steps follow it.
    """
    while example.parser_id != _FIRST_EXAMPLE and await client.is_building():
        await asyncio.sleep(_POLL_SECONDS)
    name, step = example.parser_id, (await tracker.steps([example.folder]))[example.folder]
    if step is Step.REPORT_CONFLICT:
        console.print(
            literal_text(f"  {name} differs from its example and was left unchanged; to restore the example:")
        )
        command = f"{start_message.command()} deploy {shlex.quote(str(example.folder))}"
        console.print(literal_text(f"    {command}"), soft_wrap=True)
    elif step is Step.DEPLOY:
        async with EventRecorder(client) as recorder:
            deployment = Deployment(example, client, recorder, lambda _: None)
            try:
                await deployment.deploy()
            except DeployFailed as error:
                print_failure(console, "failed to deploy an example", error)
                return
        await tracker.record_deployed(name)
        console.print(literal_text(f"  the example {name} is ready", "dim"))


def print_failure(console: Console, title: str, reason: object) -> None:
    """Print a failure with its reason."""
    console.print(Text.assemble(literal_text(title, "red"), literal_text(f": {reason}")))


async def deploy(console: Console, folder: Path, work: Path = WORK) -> int:
    """Deploy a folder to the running platform, and invoke the function."""
    addresses = _load_addresses(work)
    async with Client(addresses, admin_token(addresses)) as client, EventRecorder(client) as recorder:
        deployments = await _deploy_all(client, recorder, [Example.load(folder)], console)
    _report(deployments, console)
    return 1 if deployments[0].timeline.failure else 0


def _load_addresses(work: Path) -> Addresses:
    try:
        return Addresses.load(work / "run")
    except FileNotFoundError:
        raise DeployFailed(NOT_RUNNING) from None


async def start_session(session: Session, console: Console, *, fresh: bool) -> Addresses:
    """Start a session that prints its progress on the console. Raises StartFailed."""
    started_at = time.monotonic()
    session.notify = lambda text: console.print(literal_text(text), soft_wrap=True)

    def report(component: str) -> None:
        console.print(
            f"  {duration(time.monotonic() - started_at):>8}  starting the {component} …", highlight=False
        )

    for key in session.configuration.ignored_keys:
        remedy = f"remove it from --config or {stack_configuration.FILE}"
        warning = f"warning: the local platform ignores {key}; {remedy}"
        console.print(literal_text(warning, "yellow"), soft_wrap=True)
    addresses = await session.start(report, fresh=fresh)
    console.print(f"  {duration(time.monotonic() - started_at):>8}  ready", highlight=False)
    return addresses


async def _deploy_all(
    client: Client,
    recorder: EventRecorder,
    selected: Sequence[Example],
    console: Console,
    *,
    once: bool = False,
) -> list[Deployment]:
    """Deploy and invoke the examples concurrently, and delete them if `once` is set.

    A failure does not affect the others. Compiled examples are built sequentially: the first also compiles
    the standard library, which takes a minute, and the others use its cache.
    """
    compiler = asyncio.Lock()
    with renderer(console) as show:
        deployments = [Deployment(example, client, recorder, show) for example in selected]

        async def run_phases(deployment: Deployment) -> None:
            lock = compiler if deployment.example.is_compiled else contextlib.nullcontext()
            with contextlib.suppress(DeployFailed):  # The timeline contains the error.
                async with lock:
                    await deployment.deploy()
                await deployment.call()
                await deployment.call(Phase.WARM)
                if once:
                    await deployment.delete()

        await asyncio.gather(*(run_phases(deployment) for deployment in deployments))
    return deployments


def _report(deployments: Sequence[Deployment], console: Console) -> None:
    console.print()
    console.print(phase_table([deployment.timeline for deployment in deployments]))
    console.print()
    for deployment in deployments:
        if deployment.timeline.failure:
            print_failure(console, f"{deployment.example.parser_id} failed", deployment.timeline.failure)
        else:
            result = json.dumps(deployment.result)
            console.print(literal_text(f"{deployment.example.parser_id} returned {result}"), soft_wrap=True)


def _print_addresses(addresses: Addresses, console: Console) -> None:
    console.print(
        "\n[bold]The local platform is running.[/bold] Its addresses are reachable only from this machine:",
        highlight=False,
    )
    for name, value in start_message.labeled_addresses(addresses).items():
        console.print(literal_text(f"  {name:<20} {value}"), soft_wrap=True)
    console.print(literal_text(f"\n{start_message.TRUST_NOTICE}", "yellow"))
    console.print(
        f"\nPress Ctrl-C to stop. Functions are preserved; `{start_message.FRESH_COMMAND}` starts without "
        f"them."
    )


def _print_next_steps(addresses: Addresses, console: Console) -> None:
    console.print("\n[bold]Next, in another terminal:[/bold]")
    for text, command in start_message.next_steps(addresses):
        console.print(literal_text(f"\n  # {text}", "green"), soft_wrap=True)
        console.print(literal_text(f"  {command}"), soft_wrap=True)
    console.print()
