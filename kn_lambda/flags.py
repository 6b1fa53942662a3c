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


def _flag(words: str, text: str, **settings: Any) -> Flag:
    return tuple(words.split()), {"help": text, **settings}


def _switch(words: str, text: str) -> Flag:
    return _flag(words, text, action="store_true")


def _count(text: str) -> int | str:
    """Return a number, or `auto` for none of one's own."""
    return text if text == "auto" else int(text)


_OF_A_FUNCTION = "THIRD_PARTY/NAME, or NAME alone"
_HERE = _flag("name", f"{_OF_A_FUNCTION} (default: this folder's)", metavar="NAME", nargs="?", default=None)
_FOLLOW = _switch("-f --follow", "wait for new ones")
_YES = _switch("-y --yes", "do not ask")
_REASON = _flag("--reason", "the reason, which is recorded", metavar="TEXT", default="")
_ID = _flag("--id", "the event's id; repeated events with one id take effect once", default="")
_DATA = _flag(
    "data",
    "JSON; @FILE or - (standard input) with JSON, a text or bytes",
    metavar="DATA",
    nargs="?",
    default="",
)
_LETTER = _flag("letter", "its id", metavar="LETTER")
_SOME_LETTER = _flag("letter", "one of them (default: all)", metavar="LETTER", nargs="?", default="")
_CAUSE = _flag("--cause", "only those of this cause, such as timeout", metavar="CAUSE", default="")
_POISON = _switch("--poison", "in the separate queue of those that failed after every replay")
_LETTERS_PLAN = _switch("--plan", "list the letters that it would take, and change nothing")
_RUN = _flag("run", "its id, or the beginning of it", metavar="RUN")
_OF_EVENTS = _flag("--correlation", "only those of events with this correlation id", metavar="ID", default="")
_BUILD = _flag(
    "build",
    "its id, or a function's name for the latest (default: this folder's)",
    metavar="BUILD",
    nargs="?",
    default=None,
)
_CONTEXT = _flag("context_name", "the context's name", metavar="NAME")
_FOLDER = _flag("folder", "the project's folder", metavar="FOLDER", nargs="?", default=".")
_SEVERAL = (
    _flag("more", "further ones", metavar="FOLDER...", nargs="*", default=[]),
    _switch("--changed", "of all functions in and below the folders, those that differ from what runs"),
)
_KEY = _flag("key", "the variable's name", metavar="KEY")
_CLUSTER = (
    _flag("--kube-context", "the cluster, by its context in kubeconfig", metavar="NAME", default=""),
    _flag(
        "--namespace",
        "the functions' namespace in it (default: the service tells it)",
        metavar="NAME",
        default="",
    ),
)
_HANDLER = _flag("--handler", "the handler, such as app.main; auto: as found in the code", default="")
_CHANGES = (
    _switch("--plan", "show the changes with permissions and cost, and change nothing"),
    _flag("--plan-id", "apply exactly this plan, or nothing", metavar="ID", default=""),
    _ID,
    _REASON,
)
_WAITS = (
    _switch("--no-wait", "do not wait until it is ready"),
    _flag("--timeout", "how long to wait, such as 90s or 5m", metavar="TIME", default="10m"),
)
_JOB = (
    _switch("--job", "run it as a Job, for hours if need be; the function has to allow `jobs`"),
    _flag("--timeout", "how long the Job may take, such as 6h (default: as the function says)", default=""),
    _flag("--memory", "the Job's memory, such as 16Gi", default=""),
    _flag("--cpu", "the Job's cores, such as 4", default=""),
    _flag("--gpu", "the Job's GPUs", type=int, metavar="N"),
)
_SPEC = (
    _flag("--name", "the function's name (default: function.yaml's, or the folder's)", default=""),
    _flag("--env", "a variable; others are unchanged", metavar="KEY=VALUE", action="append", default=[]),
    _flag(
        "--secret",
        "a variable from `secret set KEY`, or from another Secret",
        metavar="KEY[=SECRET/ENTRY]",
        action="append",
        default=[],
    ),
    _flag("--unset", "a variable to remove", metavar="KEY", action="append", default=[]),
    _flag("--min", "fewest instances; auto takes it back", type=_count, metavar="N"),
    _flag("--max", "most instances; auto takes it back", type=_count, metavar="N"),
    _flag(
        "--canary", "traffic percentages for this deployment, such as 10,50", metavar="PERCENTS", default=""
    ),
    _HANDLER,
    _flag("--runtime", "such as python3.14 (default: detected from the files)", default=""),
    _flag("--image", "deploy this image instead of code", default=""),
    _switch("--force", "build even if the code is unchanged"),
    _flag(
        "--try",
        "try it on the last calls first; it waits unless all are answered the same",
        dest="tries",
        action="store_true",
    ),
)

_STATES = ("failed", "sent-again", "succeeded", "waiting", "running", "cancelled")

FLAGS: dict[str, tuple[Flag, ...]] = {
    "run": (_switch("--fresh", "delete the functions of earlier runs first"),),
    "init": (
        _flag("folder", "the new folder", metavar="FOLDER", nargs="?", default="hello"),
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
        _flag("--port", "where it listens", type=int, default=8080, metavar="N"),
        _flag("--event", "data for a call after each start", metavar="DATA", default=""),
        _HANDLER,
    ),
    "deploy": (_FOLDER, *_SPEC, *_CHANGES, *_WAITS, _YES, *_SEVERAL),
    "plan": (_FOLDER, *_SPEC, _switch("--expect-no-changes", "exit with 7 if there are changes")),
    "trial": (_HERE,),
    "approve": (_flag("plan", "its id, or the beginning of it", metavar="PLAN", nargs="?", default=""),),
    "reject": (_flag("plan", "its id, or the beginning of it", metavar="PLAN"), _REASON),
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
        _flag("type", "the event's type, such as order.paid", metavar="TYPE"),
        _DATA,
        _flag("--subject", "what it is about; for types of the platform THIRD_PARTY/NAME", default=""),
        _flag("--source", "where it comes from (default: kn-lambda)", default=""),
        _ID,
        _switch("--show-curl", "print the curl command instead of sending the event"),
    ),
    "logs": (
        _HERE,
        _FOLLOW,
        _flag("--tail", "number of latest lines", type=int, metavar="N"),
        _flag("--since", "maximum age, such as 10m", metavar="TIME", default=""),
        _flag("--revision", "only this revision", metavar="N", default=""),
        _flag("--grep", "only lines with this text", metavar="TEXT", default=""),
        _flag(
            "--correlation",
            "of all functions, the lines about events with this correlation id (default: of the last hour)",
            metavar="ID",
            default="",
        ),
    ),
    "build ls": (
        _flag("name", f"of one function: {_OF_A_FUNCTION}", metavar="NAME", nargs="?", default=""),
        _OF_EVENTS,
        _flag("--limit", "how many", type=int, default=20, metavar="N"),
    ),
    "build logs": (_BUILD,),
    "build cancel": (_BUILD,),
    "build retry": (_BUILD,),
    "ls": (
        _flag(
            "--phase",
            "absent, building, ready, updating, failed, or deleted, which are not listed without it",
            default="",
        ),
        _flag("--third-party", "only this third party", default=""),
        _flag("--limit", "maximum number", type=int, default=1000, metavar="N"),
    ),
    "get": (_HERE, _switch("-w --watch", "print it again after each change")),
    "history": (_HERE,),
    "events": (_HERE, _FOLLOW),
    "rollback": (
        _HERE,
        _flag("revision", "its number (default: what ran before)", metavar="REVISION", nargs="?", default=""),
        _flag("--event", "the revision of this event", metavar="ID", default=""),
        *_CHANGES,
        *_WAITS,
    ),
    "promote": (
        _HERE,
        _flag(
            "percent",
            "its share (default: the next step)",
            type=int,
            metavar="PERCENT",
            nargs="?",
            default=None,
        ),
        _switch("--all", "all of the traffic, without further steps"),
        _flag("--trial", "roll out what waits after this trial instead", metavar="ID", default=""),
        *_CHANGES,
    ),
    "diff": (
        _HERE,
        _flag(
            "revisions", "one or two numbers (default: the last two)", metavar="REVISION", nargs="*", type=int
        ),
        _switch("--drift", "changes by others to the function's objects"),
    ),
    "why": (
        _flag(
            "name",
            "a function, or one of its revisions (default: this folder's)",
            metavar="NAME[@REVISION]",
            nargs="?",
            default=None,
        ),
    ),
    "runs ls": (
        _flag(
            "name",
            f"{_OF_A_FUNCTION} (default: this folder's, or all)",
            metavar="NAME",
            nargs="?",
            default="",
        ),
        _switch("--all", "also the last calls that went well"),
        _switch("--slow", "of all those, the slowest first"),
        _flag(
            "--grep", "of all those, the ones with this in event, answer or error", metavar="TEXT", default=""
        ),
        _flag("-A --all-functions", "also in a function's folder", dest="everywhere", action="store_true"),
        _flag("--state", "only those in this state", choices=_STATES, default=""),
        _OF_EVENTS,
        _flag("--limit", "how many", type=int, default=20, metavar="N"),
    ),
    "runs show": (_RUN,),
    "runs logs": (_RUN, _FOLLOW),
    "runs cancel": (_RUN,),
    "runs retry": (
        _flag("run", "its id, or the beginning of it", metavar="RUN", nargs="?", default=""),
        _flag(
            "--all",
            "all failed calls of a function (default: this folder's); no Jobs and no durable runs",
            metavar="NAME",
            nargs="?",
            const=None,
            default="",
        ),
        _switch("--plan", "list the calls that it would take, and send nothing"),
        _YES,
        _flag(
            "--from",
            "a durable function: keep what was done before this step",
            dest="step",
            metavar="STEP",
            default="",
        ),
    ),
    "runs callback": (
        _RUN,
        _flag(
            "step", "its name, if the run waits for several answers", metavar="STEP", nargs="?", default=""
        ),
        _DATA,
        _flag("--fail", "answer with an error", metavar="TEXT", default=""),
    ),
    "runs check": (
        _HERE,
        _flag("--code", "with the code in this folder, before it is deployed", metavar="FOLDER", default=""),
    ),
    "runs move": (_HERE, _switch("--plan", "say what becomes of them, and change nothing")),
    "secret set": (_HERE, _KEY, *_CLUSTER),
    "secret ls": (_HERE, *_CLUSTER),
    "secret rm": (_HERE, _KEY, *_CLUSTER),
    "dead ls": (_CAUSE, _POISON),
    "dead show": (_LETTER, _POISON),
    "dead replay": (_SOME_LETTER, _CAUSE, _POISON, _LETTERS_PLAN, _YES),
    "dead purge": (_SOME_LETTER, _CAUSE, _POISON, _LETTERS_PLAN, _YES),
    "delete": (_flag("names", _OF_A_FUNCTION, metavar="NAME", nargs="+"), _YES, *_CHANGES),
    "console": (_flag("name", f"a function: {_OF_A_FUNCTION}", metavar="NAME", nargs="?", default=""),),
    "env restore": (
        _switch("--plan", "say what comes back, how, and what cannot; change nothing"),
        _YES,
        *_CLUSTER,
    ),
    "context use": (_CONTEXT,),
    "context set": (
        _CONTEXT,
        _flag("--third-party", "third party of functions named without one", default=""),
        _flag("--kube-context", "connect through this context of kubeconfig", default=""),
        _flag("--namespace", "the service's namespace in that cluster", default=""),
        _switch("--token-stdin", "read the token from standard input"),
    ),
    "context rm": (_CONTEXT,),
    "completion": (_flag("shell", "bash, zsh or fish", choices=("bash", "zsh", "fish"), metavar="SHELL"),),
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
        choices=("table", "json", "yaml", "name"),
        default="table",
        metavar="FORMAT",
    ),
    _flag("-c --context", "the context to use, see `context ls`", metavar="NAME"),
    _flag("--server", "address of the automation service", metavar="URL"),
    _switch("-q --quiet", "print only the result and errors"),
    _switch("-v --verbose", "print details of errors"),
    _switch("--no-input", "ask nothing"),
    _flag(
        "--color",
        "colours: auto, always or never",
        choices=("auto", "always", "never"),
        default="auto",
        metavar="WHEN",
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


def _places(command: str) -> list[dict[str, Any]]:
    """Return the positional arguments of a command."""
    return [settings for words, settings in FLAGS.get(command, ()) if not words[0].startswith("-")]


def parser(command: str) -> Parser:
    """Return the parser of one command. Building all of them takes longer than most commands."""
    text = COMMANDS[command][0]
    examples = copyable("".join(f"\n  kn-lambda {example}" for example in EXAMPLES.get(command, ())))
    places = [
        f"[{one['metavar']}]" if one.get("nargs") in ("?", "*") else one["metavar"]
        for one in _places(command)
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
