"""The flags of each command."""

from __future__ import annotations

import argparse
from difflib import get_close_matches
from typing import TYPE_CHECKING

from kn_lambda.command_list import COMMANDS
from kn_lambda.errors import CommandError, Exit
from kn_lambda.hints import copyable

if TYPE_CHECKING:
    from typing import Any, NoReturn

    Flag = tuple[tuple[str, ...], dict[str, Any]]
    """Names of a flag, and argparse's settings."""


def _flag(words: str, text: str, metavar: str | None = None, default: Any = "", **settings: Any) -> Flag:
    return tuple(words.split()), {"help": text, "metavar": metavar, "default": default, **settings}


def _number(words: str, text: str, default: int | None = None) -> Flag:
    return _flag(words, text, "N", default, type=int)


def _switch(words: str, text: str, **settings: Any) -> Flag:
    return tuple(words.split()), {"help": text, "action": "store_true", **settings}


def _place(name: str, text: str, metavar: str = "", **settings: Any) -> Flag:
    """Return a positional argument. One with a default may be left out."""
    optional = {"nargs": "?"} if "default" in settings else {}
    return (name,), {"help": text, "metavar": metavar or name.upper(), **optional, **settings}


def _count(text: str) -> int | str:
    """Return a number, or `auto` for none of one's own."""
    return text if text == "auto" else int(text)


_OF_A_FUNCTION = "THIRD_PARTY/NAME, or NAME alone"
_HERE = _place("name", f"{_OF_A_FUNCTION} (default: this folder's)", default=None)
_FOLLOW = _switch("-f --follow", "wait for new ones")
_YES = _switch("-y --yes", "do not ask")
_REASON = _flag("--reason", "the reason, which is recorded", "TEXT")
_ID = _flag("--id", "the event's id; repeated events with one id take effect once")
_DATA = _place("data", "JSON; @FILE or - (standard input) with JSON, a text or bytes", default="")
_LETTER = _place("letter", "its id")
_SOME_LETTER = _place("letter", "one of them (default: all)", default="")
_CAUSE = _flag("--cause", "only those of this cause, such as timeout", "CAUSE")
_POISON = _switch("--poison", "in the separate queue of those that failed after every replay")
_LETTERS_PLAN = _switch("--plan", "list the letters that it would take, and change nothing")
_RUN = _place("run", "its id, or the beginning of it")
_OF_EVENTS = _flag("--correlation", "only those of events with this correlation id", "ID")
_BUILD = _place("build", "its id, or a function's name for the latest (default: this folder's)", default=None)
_CONTEXT = _place("context_name", "the context's name", "NAME")
_FOLDER = _place("folder", "the project's folder", default=".")
_SEVERAL = (
    _place("more", "further ones", "FOLDER...", nargs="*", default=[]),
    _switch("--changed", "of all functions in and below the folders, those that differ from what runs"),
)
_KEY = _place("key", "the variable's name")
_CLUSTER = (
    _flag("--kube-context", "the cluster, by its context in kubeconfig", "NAME"),
    _flag("--namespace", "the functions' namespace in it (default: the service tells it)", "NAME"),
)
_HANDLER = _flag("--handler", "the handler, such as app.main; auto: as found in the code")
_CHANGES = (
    _switch("--plan", "show the changes with permissions and cost, and change nothing"),
    _flag("--plan-id", "apply exactly this plan, or nothing", "ID"),
    _ID,
    _REASON,
)
_WAITS = (
    _switch("--no-wait", "do not wait until it is ready"),
    _flag("--timeout", "how long to wait, such as 90s or 5m", "TIME", default="10m"),
)
_JOB = (
    _switch("--job", "run it as a Job, for hours if need be; the function has to allow `jobs`"),
    _flag("--timeout", "how long the Job may take, such as 6h (default: as the function says)"),
    _flag("--memory", "the Job's memory, such as 16Gi"),
    _flag("--cpu", "the Job's cores, such as 4"),
    _number("--gpu", "the Job's GPUs"),
)
_SPEC = (
    _flag("--name", "the function's name (default: function.yaml's, or the folder's)"),
    _flag("--env", "a variable; others are unchanged", "KEY=VALUE", action="append", default=[]),
    _flag(
        "--secret",
        "a variable from `secret set KEY`, or from another Secret",
        "KEY[=SECRET/ENTRY]",
        action="append",
        default=[],
    ),
    _flag("--unset", "a variable to remove", "KEY", action="append", default=[]),
    _flag("--min", "fewest instances; auto takes it back", "N", type=_count, default=None),
    _flag("--max", "most instances; auto takes it back", "N", type=_count, default=None),
    _flag("--canary", "traffic percentages for this deployment, such as 10,50", "PERCENTS"),
    _HANDLER,
    _flag("--runtime", "such as python3.14 (default: detected from the files)"),
    _flag("--image", "deploy this image instead of code"),
    _switch("--force", "build even if the code is unchanged"),
    _switch(
        "--try", "try it on the last calls first; it waits unless all are answered the same", dest="tries"
    ),
)

_STATES = ("failed", "sent-again", "succeeded", "waiting", "running", "cancelled")

FLAGS: dict[str, tuple[Flag, ...]] = {
    "run": (_switch("--fresh", "delete the functions of earlier runs first"),),
    "init": (
        _place("folder", "the new folder", default="hello"),
        _flag(
            "--template",
            "what starts it: a call (default), an event, a request, the clock; or steps that wait",
            choices=("call", "event", "request", "clock", "steps"),
            default="call",
        ),
        _flag(
            "--language", "its language", choices=("python", "nodejs", "typescript", "go"), default="python"
        ),
    ),
    "dev": (
        _FOLDER,
        _number("--port", "where it listens", default=8080),
        _flag("--event", "data for a call after each start", "DATA"),
        _HANDLER,
    ),
    "deploy": (_FOLDER, *_SPEC, *_CHANGES, *_WAITS, _YES, *_SEVERAL),
    "plan": (_FOLDER, *_SPEC, _switch("--expect-no-changes", "exit with 7 if there are changes")),
    "trial": (_HERE,),
    "approve": (_place("plan", "its id, or the beginning of it", default=""),),
    "reject": (_place("plan", "its id, or the beginning of it"), _REASON),
    "invoke": (
        _HERE,
        _DATA,
        _switch("--text", "the data is a text, whatever it looks like"),
        _switch("--bytes", "the data is bytes, whatever it looks like"),
        _switch("--async", "do not wait for the response"),
        *_JOB,
        _ID,
    ),
    "send": (
        _place("type", "the event's type, such as order.paid"),
        _DATA,
        _flag("--subject", "what it is about; for types of the platform THIRD_PARTY/NAME"),
        _flag("--source", "where it comes from (default: kn-lambda)"),
        _ID,
        _switch("--show-curl", "print the curl command instead of sending the event"),
    ),
    "logs": (
        _HERE,
        _FOLLOW,
        _number("--tail", "number of latest lines"),
        _flag("--since", "maximum age, such as 10m", "TIME"),
        _flag("--revision", "only this revision", "N"),
        _flag("--grep", "only lines with this text", "TEXT"),
        _flag(
            "--correlation",
            "of all functions, the lines about events with this correlation id (default: of the last hour)",
            "ID",
        ),
    ),
    "build ls": (
        _place("name", f"of one function: {_OF_A_FUNCTION}", default=""),
        _OF_EVENTS,
        _number("--limit", "how many", default=20),
    ),
    "build logs": (_BUILD,),
    "build cancel": (_BUILD,),
    "build retry": (_BUILD,),
    "ls": (
        _flag(
            "--phase",
            "absent, building, ready, updating, failed, or deleted, which are not listed without it",
        ),
        _flag("--third-party", "only this third party"),
        _number("--limit", "maximum number", default=1000),
    ),
    "get": (_HERE, _switch("-w --watch", "print it again after each change")),
    "history": (_HERE,),
    "events": (_HERE, _FOLLOW),
    "rollback": (
        _HERE,
        _place("revision", "its number (default: what ran before)", default=""),
        _flag("--event", "the revision of this event", "ID"),
        *_CHANGES,
        *_WAITS,
        _YES,
    ),
    "restart": (_HERE, *_CHANGES, *_WAITS),
    "promote": (
        _HERE,
        _place("percent", "its share (default: the next step)", type=int, default=None),
        _switch("--all", "all of the traffic, without further steps"),
        _flag("--trial", "roll out what waits after this trial instead", "ID"),
        *_CHANGES,
    ),
    "diff": (
        _HERE,
        _place("revisions", "one or two numbers (default: the last two)", "REVISION", nargs="*", type=int),
        _switch("--drift", "changes by others to the function's objects"),
    ),
    "why": (
        _place(
            "name",
            "a function, or one of its revisions (default: this folder's)",
            "NAME[@REVISION]",
            default=None,
        ),
    ),
    "runs ls": (
        _place("name", f"{_OF_A_FUNCTION} (default: this folder's, or all)", default=""),
        _switch("--all", "also the last calls that went well"),
        _switch("--slow", "of all those, the slowest first"),
        _flag("--grep", "of all those, the ones with this in event, answer or error", "TEXT"),
        _switch("-A --all-functions", "also in a function's folder", dest="everywhere"),
        _flag("--state", "only those in this state", choices=_STATES),
        _OF_EVENTS,
        _number("--limit", "how many", default=20),
    ),
    "runs show": (_RUN,),
    "runs logs": (_RUN, _FOLLOW),
    "runs cancel": (_RUN,),
    "runs retry": (
        _place("run", "its id, or the beginning of it", default=""),
        _flag(
            "--all",
            "all failed calls of a function (default: this folder's); no Jobs and no durable runs",
            "NAME",
            nargs="?",
            const=None,
        ),
        _switch("--plan", "list the calls that it would take, and send nothing"),
        _YES,
        _flag("--from", "a durable function: keep what was done before this step", "STEP", dest="step"),
    ),
    "runs callback": (
        _RUN,
        _place("step", "its name, if the run waits for several answers", default=""),
        _DATA,
        _flag("--fail", "answer with an error", "TEXT"),
    ),
    "runs check": (
        _HERE,
        _flag("--code", "with the code in this folder, before it is deployed", "FOLDER"),
    ),
    "runs move": (_HERE, _switch("--plan", "say what becomes of them, and change nothing")),
    "secret set": (
        _HERE,
        _KEY,
        _switch("--no-restart", "do not restart the functions that use it"),
        *_WAITS,
        *_CLUSTER,
    ),
    "secret ls": (_HERE, *_CLUSTER),
    "secret rm": (_HERE, _KEY, *_CLUSTER),
    "dead ls": (_CAUSE, _POISON),
    "dead show": (_LETTER, _POISON),
    "dead replay": (_SOME_LETTER, _CAUSE, _POISON, _LETTERS_PLAN, _YES),
    "dead purge": (_SOME_LETTER, _CAUSE, _POISON, _LETTERS_PLAN, _YES),
    "delete": (_place("names", _OF_A_FUNCTION, "NAME", nargs="+"), _YES, *_CHANGES),
    "console": (_place("name", f"a function: {_OF_A_FUNCTION}", default=""),),
    "env restore": (
        _switch("--plan", "say what comes back, how, and what cannot; change nothing"),
        _YES,
        *_CLUSTER,
    ),
    "context use": (_CONTEXT,),
    "context set": (
        _CONTEXT,
        _flag("--third-party", "third party of functions named without one"),
        _flag("--kube-context", "connect through this context of kubeconfig"),
        _flag("--namespace", "the service's namespace in that cluster"),
        _switch("--token-stdin", "read the token from standard input"),
    ),
    "context rm": (_CONTEXT,),
    "completion": (_place("shell", "bash, zsh or fish", choices=("bash", "zsh", "fish")),),
}
EXAMPLES = {
    "init": ("init hello", "init shop --template request --language typescript"),
    "dev": ("dev hello --event @hello/event.json",),
    "deploy": (
        "deploy hello",
        "deploy hello --env MODE=fast --canary 10,50",
        "deploy hello --plan",
        "deploy shop charge mail",
        "deploy functions --changed",
    ),
    "invoke": (
        """invoke hello '{"name": "Ada"}'""",
        "invoke hello @photo.png",
        "invoke hello - < notes.txt",
    ),
    "logs": ("logs hello --follow", "logs --correlation order-42 --since 12h"),
    "send": (
        """send order.paid '{"order": 17}'""",
        """send io.knative.lambda.command.build.start --subject demo/hello '{"force": true}'""",
    ),
    "runs ls": ("runs ls hello --all", """runs ls hello --grep '"order": 17'"""),
    "runs retry": ("runs retry 3f9a01c2", "runs retry --all hello"),
    "runs callback": ("runs callback 3fa1b2c4 true", "runs callback 3fa1b2c4 approval --fail 'too late'"),
    "secret set": ("secret set hello API_KEY", "secret set hello API_KEY < file"),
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
        "the result as table, json, yaml or name",
        "FORMAT",
        choices=("table", "json", "yaml", "name"),
        default="table",
    ),
    _flag("-c --context", "the context to use, see `context ls`", "NAME", default=None),
    _flag("--server", "address of the automation service", "URL", default=None),
    _switch("-q --quiet", "print only the result and errors"),
    _switch("-v --verbose", "print details of errors"),
    _switch("--no-input", "ask nothing"),
    _flag(
        "--color",
        "colours: auto, always or never",
        "WHEN",
        choices=("auto", "always", "never"),
        default="auto",
    ),
)


_UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}


class Parser(argparse.ArgumentParser):
    """Suggests corrections for mistyped flags, and accepts no abbreviations."""

    def error(self, message: str) -> NoReturn:
        """Raise the error for invalid arguments."""
        mistyped = (
            [word for word in message.split() if word.startswith("-")] if "unrecognized" in message else []
        )
        near = mistyped and get_close_matches(mistyped[0], self._option_string_actions, 1)
        meant = f"; did you mean {near[0]}?" if near else ""
        raise CommandError(f"{message}{meant}", Exit.MISUSED, f"{self.prog.partition(' ')[2]} --help")


def seconds(text: str) -> float:
    """Parse a duration such as 90s, 5m or 2h to seconds. Raises CommandError."""
    number, unit = (text[:-1], text[-1]) if text[-1:] in _UNITS else (text, "s")
    if not number.isdecimal():
        raise CommandError(f"{text!r} is not a duration; give 90s, 5m or 2h", Exit.MISUSED)
    return float(number) * _UNITS[unit]


def parser(command: str) -> Parser:
    """Return the parser of one command. Building all of them takes longer than most commands."""
    text = COMMANDS[command][0]
    examples = copyable("".join(f"\n  kn-lambda {example}" for example in EXAMPLES.get(command, ())))
    places = [
        f"[{one['metavar']}]" if one.get("nargs") in ("?", "*") else one["metavar"]
        for words, one in FLAGS.get(command, ())
        if not words[0].startswith("-")
    ]
    found = Parser(
        prog=f"kn-lambda {command}",
        usage=" ".join([f"kn-lambda {command}", *places, "[flags]"]),
        description=f"{text[0].upper()}{text[1:]}." + (f"\n\nsuch as:{examples}" if examples else ""),
        formatter_class=lambda prog: argparse.RawDescriptionHelpFormatter(prog, max_help_position=28),
        allow_abbrev=False,
    )
    own = found.add_argument_group("flags") if command in FLAGS else found
    for words, settings in FLAGS.get(command, ()):
        (own if words[0].startswith("-") else found).add_argument(*words, **settings)
    shared = found.add_argument_group("flags of all commands")
    for words, settings in COMMON:
        shared.add_argument(*words, **settings)
    return found
