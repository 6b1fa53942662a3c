"""The flags of each command."""

from __future__ import annotations

import argparse
from difflib import get_close_matches
from typing import TYPE_CHECKING, NamedTuple

from kn_common.durations import parse_period
from kn_lambda.command_list import COMMANDS, STAGE_COMMANDS
from kn_lambda.errors import CommandError, Exit

if TYPE_CHECKING:
    from typing import Any, NoReturn

    Flag = tuple[tuple[str, ...], dict[str, Any]]
    """Names of a flag, and argparse's settings."""


def _flag(names: str, help_text: str, metavar: str | None = None, default: Any = "", **settings: Any) -> Flag:
    return tuple(names.split()), {"help": help_text, "metavar": metavar, "default": default, **settings}


def _number(names: str, help_text: str, default: int | None = None) -> Flag:
    return _flag(names, help_text, "N", default, type=int)


def _switch(names: str, help_text: str, **settings: Any) -> Flag:
    return tuple(names.split()), {"help": help_text, "action": "store_true", **settings}


def _positional(name: str, help_text: str, metavar: str = "", **settings: Any) -> Flag:
    """Define a positional argument. It is optional if it has a default."""
    optional = {"nargs": "?"} if "default" in settings else {}
    return (name,), {"help": help_text, "metavar": metavar or name.upper(), **optional, **settings}


def _count(text: str) -> int | str:
    """Parse a number, or `auto`, which restores the default."""
    return text if text == "auto" else int(text)


def parse_assignment(text: str) -> tuple[str, str]:
    """Parse the value of `--config`."""
    key, separator, value = text.partition("=")
    if not (key and separator):
        raise argparse.ArgumentTypeError(
            f"invalid value {text!r}; use KEY=VALUE, such as functionTmpMib=1024"
        )
    return key, value


def _dry_run(text: str) -> Flag:
    return _switch("--dry-run", text, dest="plan")


def _all_tenants(text: str) -> Flag:
    return _switch("--all-tenants", text)


def _tenant(text: str) -> Flag:
    return _flag("--tenant", text, "TENANT", None, dest="third_party")


def _stage(text: str) -> Flag:
    return _flag("--stage", text, "NAME", default=None)


def _parse_state(name: str) -> str:
    """Return the API's name of a run's state, so that argparse also accepts the name that tables show."""
    return "sent-again" if name == "retrying" else name


LATEST_RELEASE = "latest"
_NAME_FORMAT = "as NAME or TENANT/NAME"
_THIS_FUNCTION = "the function in the current folder"
_FUNCTION = _positional("name", f"the function, {_NAME_FORMAT} (default: {_THIS_FUNCTION})", default=None)
_FOLLOW = _switch("-f --follow", "stream new entries as they arrive")
_YES = _switch("-y --yes", "skip the confirmation prompt")
_REASON = _flag("--reason", "a reason to record with the change", "TEXT")
_ID = _flag(
    "--id", "the event ID; repeating it repeats no change, Job or durable run, but does invoke a handler"
)
_DATA = _positional(
    "data", "inline JSON; or @FILE or - (standard input) to read JSON, text or binary data", default=""
)
_LETTER = _positional("letter", "the dead letter's ID, or a unique prefix of it", "ID")
_OPTIONAL_LETTER = _positional(
    "letter",
    "a dead letter's ID or a unique prefix of it, or a function (default: all that the flags select)",
    "ID|NAME",
    default="",
)
_EVENT = _flag("--event", "select only the event with this ID, as its sender set it", "ID")
_CAUSE = _flag("--cause", "select only dead letters with this cause, such as timeout", "CAUSE")
_POISON = _switch("--poison", "use the poison queue, which holds dead letters that failed every replay")
_TENANT_ID = _positional("tenant_id", "the tenant", "TENANT")
_CHECK_ONLY = _dry_run("check the change without applying it")
_DLQ_DRY_RUN = _dry_run("list the selected dead letters without changing anything")
_CONFIG_DRY_RUN = _dry_run("show what would change without writing the configuration file")
_RUN_ID = "the run ID, or a unique prefix of it"
_PLAN_ID = "the plan ID, or a unique prefix of it"
_RUN = _positional("run", _RUN_ID)
_CORRELATION = _flag("--correlation", "list only entries for events with this correlation ID", "ID")
_BUILD = _positional(
    "build", f"a build ID, or a function name for its latest build (default: {_THIS_FUNCTION})", default=None
)
_CONTEXT = _positional("context_name", "the context name", "NAME")
_FOLDER = _positional(
    "folder", "the folder of a function or of several functions (default: the current folder)", default="."
)
_MULTI_FOLDER_FLAGS = (
    _positional("more", "more function folders to deploy", "FOLDER...", nargs="*", default=[]),
    _switch(
        "--changed",
        "deploy only the changed functions in and below the folders, and continue if one is invalid",
    ),
    _switch("--prune", "afterwards, delete the functions that the application no longer declares"),
)
_KEY = _positional("key", "the name of the environment variable")
_CLUSTER = (
    _flag("--kube-context", "the kubeconfig context of the cluster", "NAME"),
    _flag("--namespace", "the functions' namespace (default: as reported by the control plane)", "NAME"),
)
_SECRET_LOCATION = (
    _switch("--shared", "use the secrets that all functions of the tenant's stage share, instead of NAME's"),
    _tenant("the tenant (default: the tenant of the context)"),
    *_CLUSTER,
)
_HANDLER = _flag(
    "--handler", "the handler, such as app.main or wsgi:application; auto detects it from the code"
)
_CHANGE_FLAGS = (
    _dry_run("show the plan, including permissions and cost, without changing anything"),
    _flag("--plan-id", "apply the change only if it still matches this plan", "ID"),
    _ID,
    _REASON,
)
_WAIT_FLAGS = (
    _switch("--no-wait", "do not wait for the function to become ready"),
    _flag("--timeout", "how long to wait, such as 90s or 5m (default: 10m)", "TIME", default="10m"),
)
_SECRET_CHANGE = (
    _switch(
        "--strict", "exit with 5, or 4 for a pending approval, if a function may still use the old value"
    ),
    _switch("--no-restart", "only store the value: nothing checks it, and the previous one is lost"),
    _dry_run("validate the change and list the restarts without storing the value"),
    *_WAIT_FLAGS,
    *_SECRET_LOCATION,
)
_JOB = (
    _switch("--job", "run as a Kubernetes Job, which can last hours; the function must enable `jobs`"),
    _flag("--timeout", "the Job's time limit, such as 6h (default: the function's setting)", "TIME"),
    _flag("--memory", "the Job's memory, such as 16Gi"),
    _flag("--cpu", "the Job's CPU cores, such as 4"),
    _number("--gpu", "the Job's number of GPUs"),
)
_CONFIRM_TARGET = _switch(
    "--confirm-target", "continue although the tenant or the stage looks like a mistake"
)
_SPEC = (
    _CONFIRM_TARGET,
    _flag(
        "--name",
        "the function name, or one of `functions` in function.yaml (default: its name, or the folder's)",
    ),
    _tenant("the function's tenant (default: the tenant in function.yaml, or of the context)"),
    _flag(
        "--env",
        "set an environment variable; other variables are unchanged",
        "KEY=VALUE",
        action="append",
        default=[],
    ),
    _flag(
        "--secret",
        "set an environment variable from `secret set KEY`, or from another Secret",
        "KEY[=SECRET/ENTRY]",
        action="append",
        default=[],
    ),
    _flag(
        "--unset",
        "remove an environment variable, or the override of a setting such as spec.schedules",
        "KEY",
        action="append",
        default=[],
    ),
    _flag("--min", "minimum number of instances; auto restores the default", "N", type=_count, default=None),
    _flag("--max", "maximum number of instances; auto restores the default", "N", type=_count, default=None),
    _flag("--canary", "roll out as a canary with these traffic percentages, such as 10,50", "PERCENTS"),
    _HANDLER,
    _flag("--runtime", "the runtime, such as python3.14; auto uses function.yaml and the project's files"),
    _flag("--image", "deploy this container image instead of building the code"),
    _flag(
        "--from-stage",
        "promote the images that run in this stage instead of building; the code must be the same",
        "NAME",
        default=None,
    ),
    _switch("--force", "build even if the code is unchanged"),
    _switch("--no-cache", "like --force, but also install the packages again instead of using cached layers"),
    _switch(
        "--replay-test",
        "replay recent invocations against the new code first, and roll out only if all responses match",
        dest="tries",
    ),
)
_TTL = _flag("--ttl", "make the stage temporary: delete it after this time, such as 3d", "TIME", default=None)
_STAGE = _stage("the stage, such as staging (default: the context's stage, or production)")
_TENANT = _tenant("the tenant, if the function's name has none (default: the context's tenant)")
_LISTED_TENANT = _tenant("the tenant (default: the context's for a function or a stage, otherwise all)")
_EXPECTED_STAGE = _stage("fail if the ID belongs to another stage")
_UNUSED_STAGE = _stage("the stage for suggested commands; an ID is found in any stage")
_SELECTED_TENANT = _tenant("the tenant (default: the context's tenant)")
_DLQ_SCOPE = (
    _SELECTED_TENANT,
    _STAGE,
    _all_tenants("cover all tenants and stages that the token can access"),
)

_STATES = ("failed", "sent-again", "succeeded", "waiting", "running", "cancelled")

FLAGS: dict[str, tuple[Flag, ...]] = {
    "run": (
        _switch("--fresh", "delete the functions of earlier sessions before starting"),
        _flag(
            "--config",
            "set a stack key for this run; can be repeated",
            "KEY=VALUE",
            [],
            type=parse_assignment,
            action="append",
        ),
        _positional(
            "program",
            "after --, a command to run on an empty platform, which is deleted afterwards",
            "COMMAND",
            nargs="*",
        ),
    ),
    "init": (
        _positional("folder", "the folder to create (default: hello)", default="hello"),
        _switch("--update", "add or update the files for editors and unit tests in an existing function"),
        _flag(
            "--template",
            "the kind of function: call (direct invocation, the default), event (event subscriber), "
            "http (HTTP endpoint), cron (scheduled), workflow (durable), mcp (MCP server) or mcp-gateway "
            "(functions as MCP tools)",
            "TEMPLATE",
            choices=("call", "event", "http", "cron", "workflow", "mcp", "mcp-gateway"),
            default="call",
        ),
        _flag(
            "--language",
            "the language: python (the default), nodejs, typescript, go, java or rust",
            "LANGUAGE",
            choices=("python", "nodejs", "typescript", "go", "java", "rust"),
            default="python",
        ),
        _dry_run("list the files without creating them"),
    ),
    "dev": (
        _positional(
            "folder",
            "the folder of a function or of several functions (default: the current folder)",
            default=".",
        ),
        _number(
            "--port", "the port to listen on, or the first of several (default: 8080, or the next free one)"
        ),
        _flag("--event", "invoke the function with this data after each start", "DATA"),
        _switch(
            "--enforce-auth", "require the token or the signature of a public function, as when deployed"
        ),
        _switch("--debug", "wait for a debugpy or Node.js debugger to attach"),
        _flag(
            "--debug-function",
            "like --debug, for one of several functions",
            "NAME",
            action="append",
            default=[],
        ),
        _HANDLER,
        _flag(
            "--run",
            "with runtime.protocol: the shell command that starts the Dockerfile's program on this machine",
            "COMMAND",
            dest="local_command",
        ),
    ),
    "deploy": (_FOLDER, *_SPEC, _TTL, *_CHANGE_FLAGS, *_WAIT_FLAGS, _YES, *_MULTI_FOLDER_FLAGS),
    "plan": (_FOLDER, *_SPEC, _TTL, _switch("--expect-no-changes", "exit with code 7 if there are changes")),
    "replay-test": (_FUNCTION,),
    "approve": (
        _positional("pending_plan", f"{_PLAN_ID} (default: list the pending plans)", "PLAN", default=""),
        _dry_run("show the plan without approving it"),
    ),
    "reject": (
        _positional("pending_plan", _PLAN_ID, "PLAN"),
        _REASON,
        _dry_run("show the plan without rejecting it"),
    ),
    "invoke": (
        _FUNCTION,
        _DATA,
        _switch("--text", "send the data as a string, even if it is valid JSON"),
        _switch("--bytes", "send the data as binary, even if it is valid JSON or text"),
        _switch("--async", "do not wait for the response"),
        _flag(
            "--schedule",
            "run this schedule now, with its payload; the name is optional if the function has only one",
            "SCHEDULE",
            default=None,
            nargs="?",
            const="",
        ),
        *_JOB,
        _ID,
        _dry_run("validate the request without invoking the function"),
    ),
    "send": (
        _positional("type", "the event type, such as order.paid"),
        _DATA,
        _flag("--subject", "the event subject; for platform event types, the function as TENANT/NAME"),
        _flag("--source", "the event source (default: kn-lambda)"),
        _ID,
        _switch("--show-curl", "print the curl command instead of sending the event"),
        _dry_run("show the event's subscribers or its plan without delivering it"),
    ),
    "logs": (
        _FUNCTION,
        _FOLLOW,
        _switch("-A --all-functions", "print the lines of all functions of the stage", dest="everywhere"),
        _number("--tail", "print only the last N lines"),
        _flag("--since", "print only lines newer than this duration, such as 10m", "TIME"),
        _flag("--revision", "print only lines from this revision", "N"),
        _flag("--grep", "print only lines that contain this text", "TEXT"),
        _flag(
            "--correlation",
            "print the lines of all functions for this correlation ID; --since defaults to 1h",
            "ID",
        ),
        _flag(
            "--event",
            "like --correlation, for the invocations of the event with this ID",
            "ID",
            dest="event_id",
        ),
    ),
    "build ls": (
        _positional("name", f"the function, {_NAME_FORMAT} (default: all functions)", default=""),
        _CORRELATION,
        _number("--limit", "maximum number of builds to list (default: 20)", default=20),
    ),
    "build logs": (_BUILD,),
    "build cancel": (_BUILD, _dry_run("check that the build can be cancelled without cancelling it")),
    "build retry": (_BUILD, _dry_run("check that the build can be retried without retrying it")),
    "ls": (
        _flag(
            "--phase",
            "list only functions in this phase: absent, building, ready, updating, failed or deleted; "
            "deleted functions are hidden by default",
        ),
        _flag("--runtime", "list only functions with this runtime or language, such as python3.11 or nodejs"),
        _tenant("list only the functions of this tenant (default: all tenants)"),
        _number("--limit", "maximum number of functions to list (default: 1000)", default=1000),
    ),
    "describe": (
        _FUNCTION,
        _switch("-w --watch", "print the status again after each change"),
        _switch("--url", "print only the function's URL: the public one, or else the cluster-local one"),
    ),
    "history": (_FUNCTION,),
    "releases": (_number("--limit", "maximum number of releases to list (default: 20)", default=20),),
    "events": (_FUNCTION, _FOLLOW),
    "rollback": (
        _FUNCTION,
        _positional("revision", "the revision number (default: the previous healthy revision)", default=""),
        _flag("--event", "roll back to the revision that this event created", "ID"),
        _flag(
            "--release",
            "roll back every function that a release has changed (default: the stage's latest release)",
            "ID",
            default=None,
            nargs="?",
            const=LATEST_RELEASE,
        ),
        *_CHANGE_FLAGS,
        *_WAIT_FLAGS,
        _YES,
    ),
    "restart": (_FUNCTION, *_CHANGE_FLAGS, *_WAIT_FLAGS),
    "upgrade": (
        _positional(
            "names",
            f"the functions, each {_NAME_FORMAT} (default: all functions of the stage)",
            "NAME...",
            nargs="*",
            default=[],
        ),
        _flag("--to", "the runtime to move to, such as python3.14", "RUNTIME"),
        _switch("--rebuild", "keep each runtime, and rebuild on its current base image"),
        _flag(
            "--containing",
            "select only functions whose SBOM lists this package, such as 'openssl<3.0.19'",
            "PACKAGE",
            default=None,
        ),
        _switch("--untested", "roll out functions that cannot have a replay test as canaries"),
        _switch("--retry", "also repeat upgrades that were blocked, failed or undone, and recent rebuilds"),
        _number("--parallel", "maximum number of upgrades in progress (default: 3)", default=3),
        _number("--max-failures", "stop after this many failures in a row (default: 5)", default=5),
        _flag("--timeout", "how long to wait for each function (default: 30m)", "TIME", default="30m"),
        _dry_run("show what would be upgraded, what is skipped, and why"),
        _REASON,
        _YES,
    ),
    "promote": (
        _FUNCTION,
        _positional(
            "percent", "the canary's traffic percentage (default: the next step)", type=int, default=None
        ),
        _switch("--all", "send all traffic to the canary and skip the remaining steps"),
        _flag(
            "--replay-test",
            "roll out the build that this replay test is blocking",
            "ID",
            dest="trial",
        ),
        *_CHANGE_FLAGS,
    ),
    "diff": (
        _FUNCTION,
        _positional(
            "revisions",
            "one or two revision numbers (default: the last two revisions)",
            "REVISION",
            nargs="*",
            type=int,
        ),
        _switch(
            "--drift",
            "check for changes made outside the platform, and revert them if the drift policy says so",
        ),
        _dry_run("with --drift, show the result of the last check without running a new one"),
    ),
    "why": (
        _positional(
            "name",
            f"the function, optionally with a revision number (default: {_THIS_FUNCTION})",
            "NAME[@REVISION]",
            default=None,
        ),
    ),
    "runs ls": (
        _positional(
            "name",
            f"the function, {_NAME_FORMAT} (default: {_THIS_FUNCTION}, or else all functions)",
            default="",
        ),
        _switch("--all", "include recent successful invocations"),
        _switch("--slow", "like --all, but list the slowest first"),
        _flag("--grep", "like --all, but only runs whose event, response or error contains TEXT", "TEXT"),
        _switch(
            "-A --all-functions",
            "list the runs of all functions, even in a function's folder",
            dest="everywhere",
        ),
        _flag(
            "--state",
            f"list only runs in this state: {', '.join(_STATES)}; retrying is an alias of sent-again",
            "STATE",
            type=_parse_state,
            choices=_STATES,
        ),
        _CORRELATION,
        _flag("--event", "like --all, but only the runs of the event with this ID", "ID"),
        _number("--limit", "maximum number of runs to list (default: 20)", default=20),
    ),
    "runs show": (
        _positional("run", f"{_RUN_ID}, or the ID that a sender gave an event", "RUN|EVENT"),
        _flag("--since", "for an event, search the logs of this duration, such as 2d", "TIME"),
    ),
    "runs logs": (_RUN, _FOLLOW),
    "runs cancel": (_RUN, _dry_run("check that the run can be cancelled without cancelling it")),
    "runs retry": (
        _positional("run", _RUN_ID, default=""),
        _flag(
            "--all",
            f"replay a function's dead letters, and retry its other failed runs (default: {_THIS_FUNCTION})",
            "NAME",
            nargs="?",
            const=None,
        ),
        _switch("--again", "retry the run even if a retry of it is running or has succeeded"),
        _dry_run("show what would be retried"),
        _YES,
        _flag(
            "--from",
            "retry a durable run from this step, keeping the results of earlier steps",
            "STEP",
            dest="step",
        ),
    ),
    "runs callback": (
        _RUN,
        _positional("step", "the step name; required if the run waits for several callbacks", default=""),
        _DATA,
        _flag("--fail", "fail the callback with this error message", "TEXT"),
        _dry_run("show which step would receive the callback without sending it"),
    ),
    "runs check": (
        _FUNCTION,
        _flag("--code", "check against the code in this folder, before you deploy it", "FOLDER"),
        _switch("--strict", "exit with 1 unless every run continues"),
    ),
    "runs move": (_FUNCTION, _dry_run("show what would happen to each run without moving any")),
    "secret set": (_FUNCTION, _KEY, _CONFIRM_TARGET, *_SECRET_CHANGE),
    "secret import": (
        _FUNCTION,
        _positional("file", "a file with NAME=VALUE lines, or - for standard input"),
        _CONFIRM_TARGET,
        *_SECRET_CHANGE,
        _YES,
    ),
    "secret ls": (_FUNCTION, *_SECRET_LOCATION),
    "secret rm": (
        _FUNCTION,
        _KEY,
        _dry_run("check that the secret can be deleted without deleting it"),
        *_SECRET_LOCATION,
    ),
    "token create": (
        _positional("token_name", "a name for the token, such as ci", "NAME"),
        _flag(
            "--permissions",
            "comma-separated permissions: read, operate, data, deploy, approve or tokens (default: read)",
            "LIST",
            default="read",
        ),
        _flag(
            "--tenant",
            "the only tenant that the token can access (default: the context's tenant)",
            "TENANT",
            default=None,
            dest="token_tenant",
        ),
        _flag(
            "--stage",
            "the only stage that the token can access, or a prefix such as 'pr-*' (default: the context's "
            "stage, or all stages)",
            "NAME",
            default=None,
            dest="token_stage",
        ),
        _all_tenants("let the token access all tenants and stages that your token can access"),
        _flag(
            "--ttl",
            "let the token expire after this time, such as 12h or 90d (default: when your token does)",
            "DURATION",
            default=None,
        ),
        _switch("--temporary-only", "let the token change only temporary stages; requires --stage"),
        _dry_run("check that the token can be created without creating it"),
    ),
    "tenants": (
        _flag("--tenant", "show only this tenant", "TENANT", dest="listed_tenant"),
        _flag(
            "--since",
            "show core-hours, GiB-hours and attempts since a date or for a duration, such as 30d",
            "TIME",
        ),
        _flag("--until", "end the period of --since before this date or time (default: now)", "TIME"),
        _switch("--by-function", "with --since, show the usage of each function in each stage"),
    ),
    "audit": (
        _flag("--user", "list only the changes by this token's name, or by this person", "NAME"),
        _flag("--tenant", "list only the changes of this tenant", "TENANT", dest="listed_tenant"),
        _flag("--since", "start at a date or time, or a duration ago, such as 12h", "TIME"),
        _flag("--until", "end before this date or time (default: now)", "TIME"),
        _number("--limit", "maximum number of events to list (default: 100)", default=100),
    ),
    "tenant set": (
        _TENANT_ID,
        _flag(
            "--quota",
            "override a quota with a number or `unlimited`, or restore its `default`; can be repeated",
            "NAME=LIMIT",
            default=[],
            action="append",
        ),
        _CHECK_ONLY,
    ),
    "tenant suspend": (_TENANT_ID, _CHECK_ONLY),
    "tenant resume": (_TENANT_ID, _CHECK_ONLY),
    "tenant delete": (_TENANT_ID, _dry_run("show what would be deleted and what would remain"), _YES),
    "pause": (_positional("name", f"the function, {_NAME_FORMAT}"), _CHECK_ONLY),
    "resume": (_positional("name", f"the function, {_NAME_FORMAT}"), _CHECK_ONLY),
    "token ls": (_flag("--tenant", "list only the tokens of this tenant", "TENANT", dest="token_tenant"),),
    "token revoke": (
        _positional("token_id", "the token's ID, as shown by `token ls`", "ID"),
        _dry_run("show which tokens would be revoked without revoking them"),
    ),
    "backlog purge": (
        _positional("name", f"the function, {_NAME_FORMAT}", default=""),
        _flag(
            "--outcomes",
            "instead of a function's events, delete this tenant's outcomes that wait for their callbacks",
            "TENANT",
            None,
        ),
        _dry_run("show the backlog without deleting it"),
        _YES,
    ),
    "dlq ls": (
        _positional("name", f"the function, {_NAME_FORMAT} (default: all functions)", default=""),
        _EVENT,
        _CAUSE,
        _POISON,
        _number("--limit", "maximum number of dead letters to list (default: 100)", default=100),
    ),
    "dlq show": (_LETTER, _POISON),
    "dlq replay": (
        _OPTIONAL_LETTER,
        _switch("--all", "replay all matching dead letters, instead of at most 100", dest="is_unlimited"),
        _EVENT,
        _CAUSE,
        _POISON,
        _DLQ_DRY_RUN,
        _YES,
    ),
    "dlq purge": (_OPTIONAL_LETTER, _EVENT, _CAUSE, _POISON, _DLQ_DRY_RUN, _YES),
    "delete": (
        _positional("names", f"the functions, each {_NAME_FORMAT}", "NAME", nargs="+"),
        _YES,
        *_CHANGE_FLAGS,
    ),
    "stage ls": (_tenant("list only the stages of this tenant"),),
    "stage delete": (
        _positional("stage_name", "the stage", "NAME"),
        _tenant("the stage's tenant (default: the context's tenant)"),
        _switch("--ignore-not-found", "succeed if the stage does not exist"),
        _dry_run("show what would be deleted without deleting it"),
        _YES,
    ),
    "console": (_positional("name", f"open the page of this function, {_NAME_FORMAT}", default=""),),
    "env test": (
        _tenant("the tenant of the temporary function (default: the context's tenant, or smoke-test)"),
        _flag(
            "--timeout", "how long to wait for each phase, such as 90s (default: 5m)", "TIME", default="5m"
        ),
        _switch("--keep", "do not delete the function, so that you can inspect it"),
        _dry_run("upload the code and plan its deployment, without deploying it"),
    ),
    "env restore": (
        _flag(
            "--from",
            "first restore the in-cluster storage from a file of `env backup`",
            "FILE",
            None,
            dest="backup",
        ),
        _switch("--include-secrets", "with --from, also restore the Secrets and API tokens that are missing"),
        _dry_run("show which functions can be restored, and how, without changing anything"),
        _YES,
        *_CLUSTER,
    ),
    "context use": (_CONTEXT, _CONFIG_DRY_RUN),
    "context set": (
        _CONTEXT,
        _flag(
            "--tenant",
            "the default tenant, for function names that do not include one",
            "TENANT",
            dest="third_party",
        ),
        _flag("--stage", "the default stage; production restores the default", "NAME", default=None),
        _flag("--kube-context", "connect through this kubeconfig context", "NAME"),
        _flag("--namespace", "the control plane's namespace in that cluster", "NAME"),
        _switch("--token-stdin", "read the token from standard input"),
        _CONFIG_DRY_RUN,
    ),
    "context rm": (_CONTEXT, _CONFIG_DRY_RUN),
    "login": (_CONFIG_DRY_RUN,),
    "completion": (_positional("shell", "the shell: bash, zsh or fish", choices=("bash", "zsh", "fish")),),
}
_SCOPE_FLAGS: dict[str, tuple[Flag, ...]] = {
    "dlq ls": (_LISTED_TENANT, _stage("the stage (default: the context's stage, or all stages)")),
    **dict.fromkeys(("dlq replay", "dlq purge"), _DLQ_SCOPE),
    **dict.fromkeys(("build ls", "runs ls"), (_LISTED_TENANT, _STAGE)),
    **dict.fromkeys(("reject", "runs cancel", "runs callback"), (_EXPECTED_STAGE,)),
    **dict.fromkeys(("runs logs", "dlq show"), (_UNUSED_STAGE,)),
    "runs show": (
        _tenant("the tenant of an event (default: the context's tenant, and then all others)"),
        _stage("the stage of an event (default: the context's stage, or all); a run is found in any stage"),
    ),
    **dict.fromkeys(("dev", "doctor"), (_STAGE,)),
    "releases": (_SELECTED_TENANT, _STAGE),
    "upgrade": (_SELECTED_TENANT, _STAGE, _all_tenants("upgrade the stage's functions in all tenants")),
    "send": (_tenant("the tenant of the event (default: the context's tenant)"), _STAGE),
    "approve": (
        _tenant("list only the plans of this tenant (default: all tenants)"),
        _stage("list only the plans of this stage (default: the context's stage, or all stages)"),
    ),
    "logs": (
        _TENANT,
        _stage("the stage (default: the context's stage, or production; in a search by ID, all stages)"),
    ),
}
"""`--tenant` and `--stage` for the commands that do not act on one function of the selected stage."""


def _scope_flags(command: str) -> tuple[Flag, ...]:
    has_tenant = any("--tenant" in names for names, _ in FLAGS.get(command, ()))
    return _SCOPE_FLAGS.get(command, (_STAGE,) if has_tenant else (_TENANT, _STAGE))


FLAGS |= {name: (*FLAGS.get(name, ()), *_scope_flags(name)) for name in STAGE_COMMANDS if COMMANDS[name][1]}
EXAMPLES = {
    "run": ("run", "run -- npm test"),
    "init": ("init hello", "init shop --template http --language typescript"),
    "dev": ("dev hello --event @hello/event.json", "dev .", "dev hello --debug"),
    "deploy": (
        "deploy hello",
        "deploy hello --env MODE=fast --canary 10,50",
        "deploy hello --dry-run",
        "deploy shop charge mail",
        "deploy . --stage pr-12 --ttl 3d",
        "deploy . --from-stage staging",
    ),
    "describe": ("describe hello", "describe hello --url --stage staging"),
    "rollback": ("rollback hello", "rollback hello 3", "rollback --release"),
    "upgrade": (
        "upgrade --to python3.14 --all-tenants --dry-run",
        "upgrade --to nodejs24 --untested shop checkout",
        "upgrade --rebuild --containing 'openssl<3.0.19'",
    ),
    "audit": ("audit --user ci --since 2d", "audit --tenant acme -o json"),
    "tenants": ("tenants", "tenants --since 7d", "tenants --since 2026-11-01 --until 2026-12-01 -o json"),
    "invoke": (
        """invoke hello '{"name": "Ada"}'""",
        "invoke hello @photo.png",
        "invoke hello - < notes.txt",
    ),
    "logs": (
        "logs hello --follow",
        "logs -A --stage pr-7 --follow",
        "logs --correlation order-42 --since 12h",
    ),
    "send": (
        """send order.paid '{"order": 17}'""",
        """send io.knative.lambda.command.build.start --subject demo/hello '{"force": true}'""",
    ),
    "runs ls": ("runs ls hello --all", """runs ls hello --grep '"order": 17'"""),
    "runs show": ("runs show 3f9a01c2", "runs show order-4711 --tenant acme"),
    "runs retry": ("runs retry 3f9a01c2", "runs retry --all hello"),
    "runs callback": ("runs callback 3fa1b2c4 true", "runs callback 3fa1b2c4 approval --fail 'too late'"),
    "secret import": ("secret import hello production.env", "secret import --shared .env --stage staging"),
    "secret set": (
        "secret set hello API_KEY",
        "secret set hello API_KEY < file",
        "secret set --shared WEBHOOK_KEY",
    ),
    "token create": (
        "token create ci --tenant acme --permissions deploy --ttl 90d",
        "token create previews --tenant acme --stage 'pr-*' --temporary-only --permissions deploy",
    ),
    "env restore": ("env restore --dry-run", "env restore --from backup.zip"),
    "context set": ("context set dev --server https://lambda.example.com --token-stdin < token",),
    "completion": (
        "completion bash > ~/.local/share/bash-completion/completions/kn-lambda",
        "completion zsh > ~/.zfunc/_kn-lambda",
        "completion fish > ~/.config/fish/completions/kn-lambda.fish",
    ),
}
COMMON = (
    _flag(
        "-o --output",
        "output format: table (the default), json, yaml or name",
        "FORMAT",
        choices=("table", "json", "yaml", "name"),
        default="table",
    ),
    _flag("-c --context", "the context to use (default: the current context)", "NAME", default=None),
    _flag("--server", "the URL of the control plane", "URL", default=None),
    _switch("-q --quiet", "print only the result and errors"),
    _switch("-v --verbose", "print error details"),
    _switch("--no-input", "never prompt for input"),
    _flag(
        "--color",
        "when to use color: auto (the default), always or never",
        "WHEN",
        choices=("auto", "always", "never"),
        default="auto",
    ),
)


_FLAG_TYPO_RATIO = 0.7
_STAGE_NAMES = ("production", "staging")
"""Stages that other tools select with a flag of their own, such as `--prod`."""
_TOKEN_COMMANDS = ("login", "context set")
KEY_ONLY_MESSAGE = (
    "pass only the key, not the value: arguments are visible to other users and are saved in the "
    "shell history"
)


class Option(NamedTuple):
    """The spellings of a flag, and its value if it is omitted."""

    names: tuple[str, ...]
    default: Any


def list_options(command: str) -> dict[str, Option]:
    """Return a command's flags and the global ones, by the name of their attribute."""
    options = {}
    for names, settings in (*FLAGS.get(command, ()), *COMMON):
        if long_name := next((name for name in names if name.startswith("--")), ""):
            attribute = settings.get("dest", long_name[2:].replace("-", "_"))
            options[attribute] = Option(names, settings.get("default", False))
    return options


class Parser(argparse.ArgumentParser):
    """Suggests corrections for mistyped flags, and accepts no abbreviations."""

    def error(self, message: str) -> NoReturn:
        """Raise the error for invalid arguments."""
        command = self.prog.partition(" ")[2]
        if message.startswith("unrecognized"):
            flags = [word.partition("=")[0] for word in message.split() if word.startswith("-")]
            if any("token" in flag for flag in flags) or (command in _TOKEN_COMMANDS and not flags):
                message = (  # The arguments are not repeated, because one of them may be a token.
                    "unrecognized arguments; to provide a token, set KN_LAMBDA_TOKEN, or pass it on standard "
                    "input to `login` or to `context set --token-stdin`"
                )
            elif command == "secret set":  # Any other argument may be the value.
                names = [flag for flag in flags if flag.startswith("--")]
                suggestion = self._suggest_flag(names[0][2:]) if names else ""
                message = " ".join(["unrecognized arguments", *names]) + (
                    suggestion or f"; {KEY_ONLY_MESSAGE}"
                )
            elif flags:
                message += self._suggest_flag(flags[0].lstrip("-"))
        raise CommandError(message, Exit.USAGE_ERROR, f"{command} --help")

    def _suggest_flag(self, name: str) -> str:
        from kn_lambda.similar_names import find_similar

        known = {flag[2:] for flag in self._option_string_actions if flag.startswith("--")}
        # The dashes are not compared, because they would make all short flags similar.
        if matches := get_close_matches(name, known, 1, _FLAG_TYPO_RATIO):
            return f"; did you mean --{matches[0]}?"
        stage = name if name in _STAGE_NAMES else find_similar(name, _STAGE_NAMES)
        return f"; did you mean --stage {stage}?" if stage and "stage" in known else ""


def parse_duration(text: str) -> float:
    """Parse a duration such as 90s, 5m or 2h to seconds. Raises CommandError."""
    seconds = parse_period(f"{text}s" if text.isdecimal() else text)
    if seconds is None:
        raise CommandError(f"invalid duration {text!r}: use a value such as 90s, 5m or 2h", Exit.USAGE_ERROR)
    return seconds


def build_parser(command: str, program: str = "kn-lambda") -> Parser:
    """Build the parser for one command. Building all parsers would take longer than most commands."""
    text = COMMANDS[command][0]
    examples = "".join(f"\n  {program} {example}" for example in EXAMPLES.get(command, ()))
    positionals = [
        f"[{options['metavar']}]" if options.get("nargs") in ("?", "*") else options["metavar"]
        for names, options in FLAGS.get(command, ())
        if not names[0].startswith("-")
    ]
    command_parser = Parser(
        prog=f"kn-lambda {command}",
        usage=" ".join([f"kn-lambda {command}", *positionals, "[flags]"]),
        description=f"{text[0].upper()}{text[1:]}." + (f"\n\nexamples:{examples}" if examples else ""),
        formatter_class=lambda prog: argparse.RawDescriptionHelpFormatter(prog, max_help_position=28),
        allow_abbrev=False,
    )
    command_parser.set_defaults(command=command)
    command_flags = command_parser.add_argument_group("flags") if command in FLAGS else command_parser
    for names, settings in FLAGS.get(command, ()):
        (command_flags if names[0].startswith("-") else command_parser).add_argument(*names, **settings)
    global_flags = command_parser.add_argument_group("global flags")
    for names, settings in COMMON:
        global_flags.add_argument(*names, **settings)
    return command_parser


def default_flags(command: str, **values: Any) -> argparse.Namespace:
    """Return the flags of a command without arguments, with some values replaced."""
    return argparse.Namespace(**{**vars(build_parser(command).parse_args([])), **values})
