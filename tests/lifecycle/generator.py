"""Generates random commands, for the reference model and for the fault simulation.

Most faults are between two features. A generator therefore uses only a few features, so that they meet often.
"""

import random

from tests.lifecycle.commands import Command, parse

LENGTH = 8
"""Number of commands that a generated sequence runs. Those that make no sense at their turn do not count."""

_CODE = ("v1", "v2", "v3", "broken", "flaky", "crash", "bare", "errors", "wrong", "db")
_REPEATABLE = ("rollback", "wait", "approve", "resume", "unsuspend")
"""Commands that may be used twice between deployments. Repeating others would only waste a sequence."""
_FREQUENT_FEATURES = (
    ("--canary", "promote 30", "promote --all"),
    ("--no-wait",),
    ("rollback", "v3"),
    ("restart",),
    ("crash",),
    ("errors", "traffic"),
    ("broken", "--B=1"),
)
"""Features that interact with nearly all others."""
_FEATURES = (
    ("file:A=1", "file:A=2"),
    ("file:A=1", "--A=3", "--unset=A"),
    ("file:max=3", "--max=5", "--max=auto"),
    ("file:cron=1",),
    ("file:jobs=60",),
    ("file:runtime=3.12", "--runtime=3.11", "--runtime=auto"),
    ("file:handler=other", "--handler=third", "--handler=auto"),
    ("file:secret=1", "rotate"),
    ("file:rollout=timed", "wait", "promote 30"),
    ("file:http=public", "file:http=token"),
    ("file:http=public", "file:http=token", "file:http=internal", "rotate"),
    ("file:http=public", "file:http=token", "errors", "traffic"),
    ("file:http=public", "file:http=token", "--image", "bare"),
    ("file:http=public", "file:http=token", "broken", "crash"),
    ("--image",),
    ("configure", "--B=1"),
    ("configure", "--B=crash", "--A=3"),
    ("configure", "--canary", "--B=1", "promote --all"),
    ("rebuild", "rollback", "broken"),
    ("rebuild", "--canary", "--no-wait"),
    ("--test=1", "wrong", "rebuild", "promote-trial", "rollback"),
    ("file:test=1", "configure", "--B=wrong", "restart", "file:http=internal"),
    ("flaky", "retry", "--B=1"),
    ("--no-wait", "cancel", "retry", "--B=1"),
    ("--try", "wrong", "promote-trial", "discard"),
    ("--try", "--B=wrong", "configure", "discard"),
    ("--try", "db", "--B=1"),
    ("--canary", "promote 30", "restart", "--no-wait"),
    ("restart", "rollback", "v3"),
    ("file:runtime=3.12", "delete", "restore", "rollback"),
    ("errors", "traffic", "restart"),
    ("errors", "traffic", "rollback", "--image"),
    ("errors", "traffic", "wait"),
    ("rollback 1", "rollback 2", "rollback 3"),
    ("delete", "restore"),
    ("resend",),
    ("pause", "resume", "file:rollout=timed", "wait"),
    ("pause", "resume", "errors", "traffic", "wait"),
    ("pause", "resume", "suspend", "unsuspend", "file:cron=1", "file:http=token"),
    ("suspend", "unsuspend", "file:rollout=timed", "wait"),
    ("suspend", "unsuspend", "--no-wait", "file:secret=1", "rotate"),
    ("placement", "--no-wait"),
    ("placement", "isolation", "--canary"),
    ("isolation",),
    ("gate changes", "approve", "reject"),
    ("gate changes", "approve", "broken"),
    ("gate responses", "wrong", "promote-trial", "approve", "reject"),
    ("@staging", "file:secret=1", "rotate"),
    ("@preview", "file:cron=1"),
    ("--release", "rollback --release", "file:cron=1", "file:jobs=60"),
    ("--release", "rollback --release", "rollback", "restart"),
    ("--release", "rollback --release", "--try", "wrong"),
    ("@staging", "--from-stage", "--release", "rollback --release"),
    ("@staging", "--from-stage", "delete", "file:A=1", "file:http=token"),
    ("@other", "quota instances=20", "--max=5", "--max=15"),
    ("@other", "quota instances=20", "--max=15", "--try", "--B=1"),
    ("@other", "@staging", "quota functions=2", "delete", "restore"),
)
_OPENINGS = (
    "deploy v1; deploy v2 --canary; deploy v3 --release",
    "deploy v1; deploy v2 @staging; deploy v3 --no-wait; deploy v2 --from-stage",
    "deploy v1; deploy v2 --release; deploy v3 --no-wait",
)
"""Changes that overlap in a release or a promotion. Random commands seldom reach these states."""


class Generator:
    """Chooses features, and then commands that use them. It omits words that start with one of `without`."""

    def __init__(self, rng, without=(), *, always=()):
        self._random = rng
        features = [always, *(feature for feature in _FREQUENT_FEATURES if rng.random() < 0.35)]
        features += rng.sample(_FEATURES, rng.randint(2, 4))
        words = dict.fromkeys(word for feature in features for word in feature)
        words = [word for word in words if not word.startswith(tuple(without))]
        self._code = ["v1", "v2", *(word for word in words if word in _CODE)]
        self._file, self._flags, self._targets = (
            [word for word in words if word.startswith(prefix)] for prefix in ("file:", "--", "@")
        )
        options = (*self._code, *self._file, *self._flags, *self._targets)
        self._commands = [parse(word)[0] for word in words if word not in options]
        self._commands += [command for command in self._commands if command.name in _REPEATABLE]
        self._unused = list(self._commands)
        """The commands that have not been used since the last deployment."""

    def first_commands(self):
        """Return one or two plain deployments, because most commands need a history."""
        code = ("v1", "v2")[: self._random.randint(1, 2)]
        return [Command("deploy", (name, *self._choose(self._file, 0.5))) for name in code]

    def next_command(self):
        rng = self._random
        is_deployment = not self._unused or rng.random() < 0.2
        rng.shuffle(self._unused)
        name, words = Command("deploy") if is_deployment else self._unused.pop()
        if is_deployment:
            self._unused = list(self._commands)
            words = (rng.choice(self._code), *self._choose(self._file, 0.5), *self._choose(self._flags, 0.4))
        elif name == "configure":
            needs_code = ("--runtime", "--handler", "--image", "--release", "--from-stage")
            words = self._choose([flag for flag in self._flags if not flag.startswith(needs_code)], 0.5)
        elif "--no-wait" in self._flags:
            words = (*words, *self._choose(["--no-wait"], 0.4))
        if self._targets and rng.random() < 0.4:
            words = (*words, rng.choice(self._targets))
        return Command(name, tuple(words))

    def _choose(self, words, probability):
        """Return some of the words, with at most one value for each setting."""
        by_setting = {}
        for word in words:
            by_setting.setdefault(word.replace("unset=", "").partition("=")[0], []).append(word)
        rng = self._random
        return [rng.choice(values) for values in by_setting.values() if rng.random() < probability]


def generate(seed, without=()):
    """Return a seed's sequence. It is longer than LENGTH, because some commands will be skipped."""
    rng = random.Random(seed)
    has_opening = seed % 10 == 7 and not without
    generator = Generator(
        rng, without, always=("--release", "rollback --release", "rollback") if has_opening else ()
    )
    first = parse(rng.choice(_OPENINGS)) if has_opening else generator.first_commands()
    return [*first, *(generator.next_command() for _ in range(6 * LENGTH))]
