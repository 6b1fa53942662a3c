"""Output of the local platform's commands. Other modules do the work."""

import asyncio
import contextlib
import json
import os
import shlex
import shutil
import signal
import time
from collections.abc import Sequence
from pathlib import Path

import aiohttp
from rich.console import Console
from rich.text import Text

from automation.source.languages import detect
from emulator import installed_languages
from emulator.addresses import Addresses
from emulator.ports import FIXED_PORTS
from kn_lambda import local_platforms
from kn_lambda.settings import state_folder
from local import start_message
from local.api_tokens import admin_token
from local.client import Client, ClientError
from local.deploy import DeployFailed, Deployment, Example
from local.event_recorder import EventRecorder
from local.examples import Examples, Step
from local.processes import ROOT, Session, StartFailed
from local.progress import Phase, duration, phase_table, renderer, visible
from local.restarts import Backoff, PlatformEnded, keep
from local.settings import people_environment, tracing_environment

WORK = ROOT / ".local"
CACHE = WORK / "cache"
EXAMPLES = ROOT / "examples"
NOT_RUNNING = "the local platform is not running; start it with `make run` in another terminal"
_FIRST = "hello"
"""The example that the next steps call."""
_LOOK_SECONDS = 1.0


def examples(console: Console) -> list[Example]:
    """Return the examples to deploy. Those whose language is not installed are skipped with a message."""
    folders = [folder for folder in sorted(EXAMPLES.iterdir()) if (folder / "event.json").exists()]
    languages = {folder: detect([path.name for path in folder.iterdir()]).language.name for folder in folders}
    for language, why in installed_languages.missing().items():
        names = ", ".join(folder.name for folder in folders if languages[folder] == language)
        console.print(visible(f"  skipped {names} ({language}): {why}"))
    return [
        Example.load(folder) for folder in folders if languages[folder] not in installed_languages.missing()
    ]


async def demo(console: Console, work: Path = WORK, traces: str = "") -> int:
    """Deploy, call and delete every example once. Return 0 only if every result is correct."""
    began = time.monotonic()
    settings = tracing_environment(traces)
    session = Session(data=work / "demo", cache=work / "cache", service_environment=settings)
    failed: list[str] | None = None
    try:
        console.print("Knative Lambda demo: deploys the example functions, invokes them and deletes them.")
        addresses = await _start(session, console, fresh=True)
        async with Client(addresses, session.token) as client, EventRecorder(client) as recorder:
            deployments = await _deploy_all(client, recorder, examples(console), console, once=True)
        _report(deployments, console)
        failed = [d.timeline.failure for d in deployments if d.timeline.failure]
        console.print()
        if failed:
            failure(console, "failed", f"{len(failed)} of {len(deployments)}; logs: {session.data}")
        else:
            took = duration(time.monotonic() - began)
            console.print(f"[green]ok[/green]: all results are correct; total time {took}")
        return 1 if failed else 0
    except StartFailed as error:
        failure(console, "failed", error)
        return 1
    finally:
        await session.stop()
        if failed == []:  # Otherwise the logs are needed to find the cause.
            shutil.rmtree(session.data, ignore_errors=True)


async def run(console: Console, work: Path = WORK, traces: str = "", *, fresh: bool = False) -> int:
    """Start everything, deploy the examples, print the next steps, and run until Ctrl-C.

    `fresh` deletes the functions of earlier runs first.
    """
    session = Session(
        data=work / "run",
        cache=work / "cache",
        ports=FIXED_PORTS,
        dead_letter_api=True,
        service_environment=people_environment() | tracing_environment(traces),
        announce=_note,
    )
    stopped = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stopped.set)
    try:
        job = asyncio.create_task(_run(session, console, fresh=fresh))
        stop = asyncio.create_task(stopped.wait())
        await asyncio.wait({job, stop}, return_when=asyncio.FIRST_COMPLETED)
        stop.cancel()
        if not job.done():
            job.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            return await job
        return 0
    finally:
        if ran := session.parts:
            console.print("\nstopping all processes …")
        await session.stop()
        if ran:
            console.print(
                f"stopped; your functions are preserved for the next start (`{start_message.FRESH}` "
                "deletes them)"
            )


def _note(addresses: Addresses) -> None:
    """Have kn-lambda take the platform for this user's own."""
    with contextlib.suppress(OSError):  # A home that cannot be written to.
        local_platforms.register(
            Path(addresses.data),
            local_platforms.Addresses(addresses.service, addresses.api),
            state_folder(os.environ),
        )


async def _run(session: Session, console: Console, *, fresh: bool) -> int:
    """Start everything and keep it running. Return only if the start fails."""

    def report(text: str) -> None:
        console.print(visible(text), soft_wrap=True)

    backoff = Backoff()
    while True:
        try:
            addresses = await _start(session, console, fresh=fresh)
        except StartFailed as error:
            failure(console, "failed", error)
            return 1
        fresh = False
        try:
            async with asyncio.TaskGroup() as group:
                for part in session.parts:
                    group.create_task(keep(session, part, report, Backoff()))
                group.create_task(_welcome(session, addresses, console))
        except* PlatformEnded:
            report(f"restarting the local platform in {backoff.seconds:g} s")
        await session.stop()
        await backoff.wait()


async def _welcome(session: Session, addresses: Addresses, console: Console) -> None:
    """Print the addresses and the next steps, and deploy new and changed examples meanwhile."""
    _print_addresses(addresses, console)
    try:
        async with Client(addresses, session.token) as client:
            await EventRecorder.remove_left(client)
            known = Examples(client, session.data / "examples.json")
            chosen = [one for one in examples(console) if one.parser_id != start_message.GATED]
            for example in chosen:
                if example.parser_id == _FIRST:
                    await _offer(example, known, client, console)
            _print_next_steps(addresses, console)
            for example in sorted(chosen, key=lambda one: one.is_compiled):
                if example.parser_id != _FIRST:
                    await _offer(example, known, client, console)
    except (aiohttp.ClientError, ClientError) as error:
        failure(console, "failed to deploy the examples", error)


async def _offer(example: Example, known: Examples, client: Client, console: Console) -> None:
    """Deploy an example if it is new or changed, when nobody else builds.

    One at a time leaves the other slots to people's own builds.
    """
    while await client.is_building():
        await asyncio.sleep(_LOOK_SECONDS)
    name, step = example.parser_id, (await known.steps([example.folder]))[example.folder]
    if step is Step.TELL:
        console.print(
            visible(f"  {name} differs from its example and was left unchanged; to restore the example:")
        )
        again = f"{start_message.command()} deploy {shlex.quote(str(example.folder))}"
        console.print(visible(f"    {again}"), soft_wrap=True)
    elif step is Step.DEPLOY:
        async with EventRecorder(client) as recorder:
            deployment = Deployment(example, client, recorder, lambda _: None)
            try:
                await deployment.deploy()
            except DeployFailed as error:
                failure(console, "failed to deploy an example", error)
                return
        await known.deployed(name)
        console.print(visible(f"  the example {name} is ready", "dim"))


def failure(console: Console, what: str, why: object) -> None:
    """Print a failure with its reason."""
    console.print(Text.assemble(visible(what, "red"), visible(f": {why}")))


async def deploy(console: Console, folder: Path, work: Path = WORK) -> int:
    """Deploy a folder to the running platform, and call the function."""
    addresses = _running(work)
    async with Client(addresses, admin_token(addresses)) as client, EventRecorder(client) as recorder:
        deployments = await _deploy_all(client, recorder, [Example.load(folder)], console)
    _report(deployments, console)
    return 1 if deployments[0].timeline.failure else 0


def _running(work: Path) -> Addresses:
    try:
        return Addresses.load(work / "run")
    except FileNotFoundError:
        raise DeployFailed(NOT_RUNNING) from None


async def _start(session: Session, console: Console, *, fresh: bool) -> Addresses:
    began = time.monotonic()

    def report(part: str) -> None:
        console.print(f"  {duration(time.monotonic() - began):>8}  starting the {part} …", highlight=False)

    addresses = await session.start(report, fresh=fresh)
    console.print(f"  {duration(time.monotonic() - began):>8}  ready", highlight=False)
    return addresses


async def _deploy_all(
    client: Client,
    recorder: EventRecorder,
    chosen: Sequence[Example],
    console: Console,
    *,
    once: bool = False,
) -> list[Deployment]:
    """Deploy and call the examples concurrently, and delete them if `once` is set.

    A failure does not affect the others.

    Compiled examples are built one after the other. The first one also compiles the standard library, which
    takes a minute: the others then find it in the cache.
    """
    compiler = asyncio.Lock()
    with renderer(console) as show:
        deployments = [Deployment(example, client, recorder, show) for example in chosen]

        async def one(deployment: Deployment) -> None:
            turn = compiler if deployment.example.is_compiled else contextlib.nullcontext()
            with contextlib.suppress(DeployFailed):  # The timeline contains the error.
                async with turn:
                    await deployment.deploy()
                await deployment.call()
                await deployment.call(Phase.WARM)
                if once:
                    await deployment.delete()

        await asyncio.gather(*(one(deployment) for deployment in deployments))
    return deployments


def _report(deployments: Sequence[Deployment], console: Console) -> None:
    console.print()
    console.print(phase_table([deployment.timeline for deployment in deployments]))
    console.print()
    for deployment in deployments:
        if deployment.timeline.failure:
            failure(console, f"{deployment.example.parser_id} failed", deployment.timeline.failure)
        else:
            answer = json.dumps(deployment.answer)
            console.print(visible(f"{deployment.example.parser_id} returned {answer}"), soft_wrap=True)


def _print_addresses(addresses: Addresses, console: Console) -> None:
    console.print(
        "\n[bold]The local platform is running.[/bold] Its addresses are reachable only from this machine:",
        highlight=False,
    )
    for name, value in start_message.addresses_of(addresses).items():
        console.print(visible(f"  {name:<20} {value}"), soft_wrap=True)
    console.print(
        f"\nPress Ctrl-C to stop. Functions are preserved; `{start_message.FRESH}` starts without them."
    )


def _print_next_steps(addresses: Addresses, console: Console) -> None:
    console.print("\n[bold]Next, in another terminal:[/bold]")
    for text, command in start_message.next_steps(addresses):
        console.print(visible(f"\n  # {text}", "green"), soft_wrap=True)
        console.print(visible(f"  {command}"), soft_wrap=True)
    console.print()
