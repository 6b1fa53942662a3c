"""`context ls|use|set|rm` and `login`: configured automation services, and their tokens."""

import os
import shlex
from argparse import Namespace
from pathlib import Path
from typing import Any

import textfiles
from kn_lambda import local_platforms, prompts
from kn_lambda.dry_runs import print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.local_platforms import LOCAL
from kn_lambda.output import Output, shown, table
from kn_lambda.settings import address, config_file, context_of, read_config, state_folder, write_config


def list_contexts(given: Namespace, output: Output) -> None:
    """List all contexts, and mark the current one."""
    config = _configured()
    contexts: dict[str, Any] = {LOCAL: {"server": "the local platform"}, **config["contexts"]}
    current, _ = context_of({"context": given.context}, os.environ)
    rows = [
        ("*" if name == current else " ", name, one.get("server") or _place(one), one.get("third_party"))
        for name, one in contexts.items()
    ]
    told = [
        {"name": name, "current": name == current, **{key: one[key] for key in one if key != "token"}}
        for name, one in contexts.items()
    ]
    output.result(told, table(("", "NAME", "SERVER", "TENANT"), rows), list(contexts))


def use(given: Namespace, output: Output) -> None:
    """Select a context."""
    config = _configured()
    if given.context_name not in (LOCAL, *config["contexts"]):
        raise CommandError(f"context {given.context_name!r} not found", Exit.UNKNOWN, "context ls")
    if given.plan:
        print_dry_run(output, f"{given.context_name} would become the current context", given.context_name)
        return
    write_config(config_file(os.environ), {**config, "current": given.context_name})
    output.say(f"switched to context {given.context_name}")


def set_context(given: Namespace, output: Output) -> None:
    """Add or change a context."""
    if given.context_name == LOCAL:
        _choose_local(given, output)
        return
    config = _configured()
    kube = {"context": given.kube_context, "namespace": given.namespace}
    said = {
        "server": address(given.server) if given.server else "",
        "kube": {key: value for key, value in kube.items() if value},
        "third_party": given.third_party,
        "token": _read_token() if given.token_stdin else "",
    }
    known = config["contexts"].get(given.context_name, {})
    context = {**known, **{key: value for key, value in said.items() if value}}
    if not context.get("server") and not context.get("kube"):
        raise CommandError(
            "the control plane's address is required: use --server URL, or --kube-context and --namespace",
            Exit.MISUSED,
        )
    if given.plan:
        action = "updated" if known else "created"
        message = f"context {given.context_name} would be {action} in {config_file(os.environ)}"
        print_dry_run(output, message, given.context_name)
        return
    contexts = {**config["contexts"], given.context_name: context}
    current = config.get("current") or given.context_name
    write_config(config_file(os.environ), {**config, "contexts": contexts, "current": current})
    output.say(f"saved context {given.context_name} in {config_file(os.environ)}")
    if current == given.context_name != config.get("current"):
        output.say(
            "it is now the current context; to switch to the local platform: kn-lambda context use local"
        )
    elif current != given.context_name:
        output.say(f"the current context is still {shown(str(current))}")
        output.say(f"  next: kn-lambda context use {shlex.quote(given.context_name)}")


def _choose_local(given: Namespace, output: Output) -> None:
    """Have a platform on this machine that somebody else started count as the user's own."""
    others = (given.kube_context, given.namespace, given.third_party, given.token_stdin)
    if not given.server or any(others):
        raise CommandError(
            f"the context name {LOCAL} is reserved for the local platform; choose another name", Exit.MISUSED
        )
    local_platforms.choose(given.server, Path.cwd(), state_folder(os.environ), dry_run=given.plan)
    if given.plan:
        print_dry_run(output, f"the local platform at {given.server} would be trusted", LOCAL)
        return
    output.say(f"the local platform at {given.server} is now trusted")


def remove(given: Namespace, output: Output) -> None:
    """Delete a context."""
    config = _configured()
    if config["contexts"].pop(given.context_name, None) is None:
        raise CommandError(f"context {given.context_name!r} not found", Exit.UNKNOWN, "context ls")
    if given.plan:
        print_dry_run(output, f"context {given.context_name} would be deleted", given.context_name)
        return
    if config.get("current") == given.context_name:
        del config["current"]
    write_config(config_file(os.environ), config)
    output.say(f"deleted context {given.context_name}")


def _configured() -> dict[str, Any]:
    """Return the contexts, and which one is the current one."""
    return {"contexts": {}, **read_config(config_file(os.environ))}


def _read_token() -> str:
    """Read the token from standard input, without echo on a terminal."""
    try:
        return textfiles.decode(prompts.hidden("token"), "standard input").partition("\n")[0].strip()
    except textfiles.UnreadableText as error:
        raise CommandError(str(error), Exit.MISUSED) from error


def _place(context: dict[str, Any]) -> str:
    kube = context.get("kube", {})
    return f"{kube.get('namespace', '')} in {kube.get('context', 'kubeconfig')}"


def login(given: Namespace, output: Output) -> None:
    """Store a token for the current context."""
    config = _configured()
    name, _ = context_of({"context": given.context}, os.environ)
    if name not in config["contexts"]:
        raise CommandError("the local platform does not require a login", Exit.MISUSED, "context ls")
    config["contexts"][name]["token"] = _read_token()
    if given.plan:
        print_dry_run(output, f"the token would be saved for context {name}", name)
        return
    write_config(config_file(os.environ), config)
    output.say(f"saved the token for context {name}")
