"""`context ls|use|set|rm` and `login`: manage control plane connections and their tokens."""

import os
import shlex
from argparse import Namespace
from pathlib import Path
from typing import Any

from kn_common import textfiles
from kn_lambda.api.proxies import normalize_url
from kn_lambda.config import local_platforms
from kn_lambda.config.local_platforms import LOCAL
from kn_lambda.config.settings import (
    config_file,
    parse_stage,
    read_config,
    resolve_context,
    state_folder,
    write_config,
)
from kn_lambda.deployments.dry_runs import print_dry_run
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal import prompts
from kn_lambda.terminal.output import Output, table


def list_contexts(args: Namespace, output: Output) -> None:
    """List all contexts, and mark the current one."""
    config = _load_config()
    contexts: dict[str, Any] = {LOCAL: {"server": "the local platform"}, **config["contexts"]}
    current, _ = resolve_context({"context": args.context}, os.environ)
    rows = [
        (
            "*" if name == current else " ",
            name,
            context.get("server") or _describe_cluster(context),
            context.get("third_party"),
            context.get("stage"),
        )
        for name, context in contexts.items()
    ]
    entries = [
        {"name": name, "current": name == current, **{key: context[key] for key in context if key != "token"}}
        for name, context in contexts.items()
    ]
    output.result(entries, table(("", "NAME", "SERVER", "TENANT", "STAGE"), rows), list(contexts))


def use(args: Namespace, output: Output) -> None:
    """Select a context."""
    config = _load_config()
    if args.context_name not in (LOCAL, *config["contexts"]):
        raise CommandError(f"context {args.context_name!r} not found", Exit.UNKNOWN, "context ls")
    if args.plan:
        print_dry_run(output, f"{args.context_name} would become the current context", args.context_name)
        return
    write_config(config_file(os.environ), {**config, "current": args.context_name})
    output.info(f"switched to context {args.context_name}")


def set_context(args: Namespace, output: Output) -> None:
    """Add or change a context."""
    if args.context_name == LOCAL:
        _trust_local_platform(args, output)
        return
    config = _load_config()
    kube = {"context": args.kube_context, "namespace": args.namespace}
    updates = {
        "server": normalize_url(args.server) if args.server else "",
        "kube": {key: value for key, value in kube.items() if value},
        "third_party": args.third_party,
        "token": _read_token() if args.token_stdin else "",
    }
    existing = config["contexts"].get(args.context_name, {})
    context = {**existing, **{key: value for key, value in updates.items() if value}}
    if args.stage is not None:
        context.pop("stage", None)
        context |= {"stage": stage} if (stage := parse_stage(args.stage, "--stage")) else {}
    if not context.get("server") and not context.get("kube"):
        raise CommandError(
            "the control plane's address is required: use --server URL, or --kube-context and --namespace",
            Exit.USAGE_ERROR,
        )
    if args.plan:
        action = "updated" if existing else "created"
        message = f"context {args.context_name} would be {action} in {config_file(os.environ)}"
        print_dry_run(output, message, args.context_name)
        return
    contexts = {**config["contexts"], args.context_name: context}
    current = config.get("current") or args.context_name
    write_config(config_file(os.environ), {**config, "contexts": contexts, "current": current})
    output.info(f"saved context {args.context_name} in {config_file(os.environ)}")
    if current == args.context_name != config.get("current"):
        output.info(
            "it is now the current context; to switch to the local platform: kn-lambda context use local"
        )
    elif current != args.context_name:
        output.info(f"the current context is still {current}")
        output.info(f"  next: kn-lambda context use {shlex.quote(args.context_name)}")


def _trust_local_platform(args: Namespace, output: Output) -> None:
    """Trust a platform that another user started on this machine."""
    other_options = (args.kube_context, args.namespace, args.third_party, args.stage, args.token_stdin)
    if not args.server or any(other_options):
        raise CommandError(
            f"the context name {LOCAL} is reserved for the local platform; choose another name, or select "
            "a tenant and a stage there with KN_LAMBDA_TENANT and KN_LAMBDA_STAGE",
            Exit.USAGE_ERROR,
        )
    local_platforms.trust(args.server, Path.cwd(), state_folder(os.environ), dry_run=args.plan)
    if args.plan:
        print_dry_run(output, f"the local platform at {args.server} would be trusted", LOCAL)
        return
    output.info(f"the local platform at {args.server} is now trusted")


def remove(args: Namespace, output: Output) -> None:
    """Delete a context."""
    config = _load_config()
    if config["contexts"].pop(args.context_name, None) is None:
        raise CommandError(f"context {args.context_name!r} not found", Exit.UNKNOWN, "context ls")
    if args.plan:
        print_dry_run(output, f"context {args.context_name} would be deleted", args.context_name)
        return
    if config.get("current") == args.context_name:
        del config["current"]
    write_config(config_file(os.environ), config)
    output.info(f"deleted context {args.context_name}")


def _load_config() -> dict[str, Any]:
    """Return the contexts and the name of the current one."""
    return {"contexts": {}, **read_config(config_file(os.environ))}


def _read_token() -> str:
    """Read the token from standard input, without echo on a terminal."""
    try:
        text = textfiles.decode(prompts.read_secret("token"), "standard input")
    except textfiles.UnreadableText as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from error
    return text.strip().partition("\n")[0].strip()


def _describe_cluster(context: dict[str, Any]) -> str:
    kube = context.get("kube", {})
    return f"{kube.get('namespace', '')} in {kube.get('context', 'kubeconfig')}"


def login(args: Namespace, output: Output) -> None:
    """Store a token for the current context."""
    config = _load_config()
    name, _ = resolve_context({"context": args.context}, os.environ)
    if name not in config["contexts"]:
        raise CommandError("the local platform does not require a login", Exit.USAGE_ERROR, "context ls")
    config["contexts"][name]["token"] = _read_token()
    if args.plan:
        print_dry_run(output, f"the token would be saved for context {name}", name)
        return
    write_config(config_file(os.environ), config)
    output.info(f"saved the token for context {name}")
