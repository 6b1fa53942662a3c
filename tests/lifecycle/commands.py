"""Commands and their text form, such as `deploy v1 file:A=1; deploy v2 --canary; rollback`.

A command is a name followed by words:

    v2              The argument. For `deploy`, it is the code.
    file:A=1        A setting in function.yaml. Each `deploy` names the whole file.
    --A=1           A setting from a flag. `--unset=A` and `--max=auto` reset one.
    --canary        Options: `--canary`, `--try`, `--image` for a prebuilt image, and `--no-wait`.
    --release       Deploys as part of a new release. `rollback --release` undoes the function's last one.
    --from-stage    Promotes the image of the main function to a stage, or that of `@staging` to the main one.
    @staging        Another function of the same tenant: `@other`, or the stages `@staging` and `@preview`.

Settings in capitals are environment variables. The others are `max`, `runtime`, `handler`, `cron`, `jobs`,
`secret`, `rollout=timed`, `test` for `replayTest`, and `http`, which is `internal`, `public` or `token`.

Some code, and some values of variables, have an effect:

    broken          Does not build.
    flaky           Does not build at the function's first attempt.
    crash           Never becomes ready.
    bare            Is a prebuilt image without the runtime wrapper.
    errors          Fails its invocations.
    wrong           Differs in a replay test.
    db              Makes a replay test inconclusive.

Most commands are those of the CLI. These are not:

    configure       Deploys settings without code.
    promote-trial   Rolls out a change that its replay test has blocked. `discard` discards it.
    rebuild         Builds the code that serves again.
    restore         Rolls back a deleted function.
    retry           Retries the last build. `cancel` cancels it.
    rotate          Changes the function's Secret and restarts the function, as `secret set` does.
    resend          Sends the last event again.
    suspend         Suspends the tenant. `unsuspend` resumes it. `pause` and `resume` are for one function.
    traffic         Invokes the revisions that serve.
    wait            Lets time pass, until a timed canary's pause or a watch for errors has ended.

`gate changes`, `gate responses`, `quota NAME=LIMIT`, `placement` and `isolation` change the environment.

A command waits until builds, replay tests and rollouts have ended, unless it has `--no-wait`.
"""

from typing import NamedTuple

OPTION_PREFIXES = ("--", "file:", "@")
ENVIRONMENT_COMMANDS = ("gate", "quota", "placement", "isolation")
_AUTO = "auto"


class Command(NamedTuple):
    name: str
    words: tuple[str, ...] = ()

    def __str__(self):
        return " ".join((self.name, *self.words))

    def has(self, word):
        return word in self.words

    def without(self, word):
        return Command(self.name, tuple(other for other in self.words if other != word))

    @property
    def argument(self):
        return next((word for word in self.words if not word.startswith(OPTION_PREFIXES)), "")

    @property
    def target(self):
        """The function that the command is for. An empty string is the main one."""
        return next((word.removeprefix("@") for word in self.words if word.startswith("@")), "")

    @property
    def source(self):
        """The function that `--from-stage` promotes from."""
        return "" if self.target else "staging"

    @property
    def source_revision(self):
        """The revision that `--from-stage` has selected. The checker adds this word when it sends it."""
        return int(self._pairs("source:")["revision"])

    @property
    def is_prebuilt(self):
        return self.has("--image") or self.argument == "bare"

    @property
    def file(self):
        return self._pairs("file:")

    @property
    def flags(self):
        pairs = self._pairs("--")
        return {name: value for name, value in pairs.items() if name != "unset" and value != _AUTO}

    @property
    def unset(self):
        """The names of the settings that flags reset."""
        pairs = self._pairs("--")
        return {value if name == "unset" else name for name, value in pairs.items() if name not in self.flags}

    def _pairs(self, prefix):
        words = (word.removeprefix(prefix) for word in self.words if word.startswith(prefix) and "=" in word)
        return dict(word.split("=") for word in words)


def parse(text):
    """Return the commands of a sequence."""
    return [Command(name, tuple(words)) for name, *words in map(str.split, text.split(";"))]


def show(sequence):
    return "; ".join(map(str, sequence))
