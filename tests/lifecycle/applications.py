"""The model of an application's commands, as users run them in the CLI.

It has one property: exit code 0 means that the requested state holds, or that the output names what it waits
for. That state then lasts until a user asks for another one.

A sequence starts with `application`, which deploys three functions that share a secret. With `--gate`,
changes of `api` need an approval. These commands follow:

    release     Edits the folder, and runs `deploy .`. `file:api=v2` changes code, `file:mail=gone` removes a
                function, and `file:secret=0` stops using the secret. Options are passed on.
    revert      Undoes the last edit, and runs `deploy .`.
    undo        `rollback --release --yes`
    debug       `deploy NAME --env LOG=debug`, for the function in `@NAME`.
    rotate      `secret set`. `revoke` is `secret rm`.
    upgrade     `upgrade --rebuild`
    run         Starts a durable run that never ends.
    approve     Approves the pending change.
    outage      Makes the invocations of all functions fail.
    step        Lets builds, replay tests and rollouts take one step.
"""

import json
import random
import re

from kn_lambda.errors import Exit
from tests.lifecycle.application_world import DURABLE, NAMES, start_world
from tests.lifecycle.commands import Command, parse
from tests.lifecycle.properties import expect

FIRST_COMMAND = "application"
_FEATURES = (
    "release; undo; outage",
    "release; debug @api; undo",
    "release --replay-test --no-wait; step --no-wait; revert",
    "release --replay-test file:api=wrong; revert",
    "release --no-wait; undo --no-wait; undo",
    "release --canary=10; revert; undo",
    "run; release file:secret=0; revoke; undo",
    "release file:mail=crash --no-wait; step --no-wait; rotate",
    "release; upgrade; undo",
    "release file:mail=gone; release --prune; revert",
)
"""Incidents. A sequence mixes some of them."""


def generate(seed):
    rng = random.Random(seed)
    incidents = [parse(text) for text in rng.sample(_FEATURES, 3)]
    sequence = [Command(FIRST_COMMAND, ("--gate",) if rng.random() < 0.3 else ())]
    while incidents := list(filter(None, incidents)):
        name, words = (rng.choice(incidents) if rng.random() < 0.3 else incidents[0]).pop(0)
        if name == "release":
            edited = rng.sample(NAMES[:2] if "--replay-test" in words else NAMES, rng.randint(1, 2))
            words = (*(f"file:{function}=v{len(sequence) + 1}" for function in edited), *words)
        sequence += [Command(name, words), *([Command("approve")] if rng.random() < 0.3 else [])]
    return sequence


def run(sequence, length, played):
    """Run up to `length` commands, and add each to `played`. Raises Violation."""
    with start_world(has_gate=sequence[0].has("--gate")) as world:
        checker = _Checker(world)
        for command in sequence:
            if len(played) != length and checker.allows(command):
                played.append(command)
                getattr(checker, command.name)(command)
                if not command.has("--no-wait"):
                    checker.settle()
        checker.settle()


class _Checker:
    def __init__(self, world):
        self._world = world
        self._folders = [dict.fromkeys(NAMES, ("v1", True))]
        self._requested = {}
        """The version that a function must get, by its name."""
        self._withdrawn = {}
        """The code that a function must not serve again."""
        self._released = {}
        """The code that the last release has given each function that it has changed."""
        self._replaced = {}
        """The code that served before that release."""
        self._secret, self._has_run_with_secret = "", False

    def allows(self, command):
        conditions = {
            "revert": len(self._folders) > 1,
            "approve": self._world.state("api").pending_approval,
            "debug": command.target in self._folders[-1],
            "run": self._world.list_serving(DURABLE),
        }
        return conditions.get(command.name, True)

    def _kn(self, line, command=None, text=""):
        options = [word for word in command.words if word.startswith("--")] if command else []
        result = self._world.kn(" ".join([line, *options]), text)
        expect("a command has no defect", result.status == Exit.DEFECT and result.err, False)
        return result

    def settle(self):
        world = self._world
        world.settle()
        for name, version in self._requested.items():
            expect(
                "what was requested serves",
                version in world.list_serving(name) | world.list_pending(name),
                True,
            )
        for name, code in self._withdrawn.items():
            expect("a rollback stands", code in self._list_code(name), False)
        expect("a valid secret is not replaced", world.secret, self._secret)

    def _list_code(self, name):
        return {code for code, _ in self._world.list_serving(name) | self._world.list_pending(name)}

    def application(self, _):
        self.rotate(None)
        self._deploy(Command("release"))
        expect("the application is deployed", self._requested, self._folders[0])

    def release(self, command):
        edits, folder = command.file, {}
        for name, (code, has_secret) in self._folders[-1].items():
            if edits.get(name) != "gone":
                folder[name] = edits.get(name, code), has_secret and "secret" not in edits
        self._folders.append(folder)
        self._deploy(command)

    def revert(self, command):
        self._folders.pop()
        self._deploy(command)

    def _deploy(self, command):
        world, folder = self._world, self._folders[-1]
        world.write_folder(folder)
        serving = {name: {code for code, _ in world.list_serving(name)} for name in NAMES}
        status, out, err = self._kn("deploy . --yes -o json", command)
        self._requested, self._withdrawn = {}, {}
        replies = {
            each["name"].partition("/")[2]: each["reply"] for each in json.loads(out) if each["release"]
        }
        if changed := [name for name, reply in replies.items() if reply.get("status") != "skipped"]:
            self._released, self._replaced = {name: folder[name][0] for name in changed}, serving
        for name in NAMES if status == Exit.DONE else ():
            requested = {folder[name]} if name in folder else set()
            if requested:
                # A rollout that has begun continues until the folder's build has ended and replaces it.
                is_building = command.has("--no-wait") and requested <= world.list_pending(name)
                pending = world.list_pending(name, with_rollout=not is_building)
                expect("only the folder's code is pending", pending - requested, set())
            if world.list_serving(name) != requested:
                expect("the output names what it waits for", _names_wait(err, name), True)
                is_unfinished = command.has("--no-wait") or requested < world.list_serving(name)
                expect(
                    "the folder's code serves",
                    is_unfinished if requested else not command.has("--prune"),
                    True,
                )
            if requested and folder[name][0] != "crash":
                self._requested[name] = folder[name]

    def undo(self, command):
        world = self._world
        others = {name: world.state(name).desired_at for name in NAMES if name not in self._released}
        versions = [world.state(name).desired_at for name in NAMES]
        status, _, err = self._kn("rollback --release --yes", command)
        self._requested = {}
        expect(
            "only the last release is undone", {name: world.state(name).desired_at for name in others}, others
        )
        if status == Exit.FAILED:
            expect(
                "a failed rollback prints what finishes it",
                bool(re.search(r"kn-lambda rollback .*acme/", err)),
                True,
            )
            expect("a rollback starts only revisions that can run", "was aborted" in err, False)
        if "no longer exists" in err:
            expect(
                "a missing secret changes nothing", [world.state(name).desired_at for name in NAMES], versions
            )
        for name, code in self._released.items() if status == Exit.DONE else ():
            is_pending = world.state(name).pending_approval
            expect(
                "the output names a pending approval",
                bool(is_pending) and is_pending.plan_id not in err,
                False,
            )
            if self._replaced[name] and code not in self._replaced[name]:
                self._withdrawn[name] = code

    def debug(self, command):
        self._kn(f"deploy {command.target} --env LOG=debug --no-wait")
        self._requested.pop(command.target, None)
        self._withdrawn.pop(command.target, None)

    def approve(self, _):
        self._world.approve("api")
        self._withdrawn.pop("api", None)

    def rotate(self, _):
        value = f"{self._secret}new"
        if self._kn("secret set --shared KEY --no-wait", text=value).status == Exit.DONE:
            self._secret = value

    def revoke(self, _):
        world = self._world
        if self._kn("secret rm --shared KEY").status == Exit.DONE:
            versions = (
                each for name in NAMES for each in world.list_serving(name) | world.list_pending(name)
            )
            is_used = self._has_run_with_secret or any(has_secret for _, has_secret in versions)
            expect("a secret in use is not deleted", is_used, False)
            self._secret = ""

    def upgrade(self, _):
        self._world.settle()
        self._world.clock.forward(hours=1)  # The watch for errors ends.
        self._world.invoke(failed_percent=0)
        self._kn("upgrade --rebuild --all-tenants --yes")

    def run(self, _):
        self._has_run_with_secret |= self._world.start_run()[1]

    def outage(self, _):
        self._world.invoke(failed_percent=100)
        self._requested = {}  # A deployment may be rolled back automatically, but a rollback may not.

    def step(self, _):
        self._world.step()


def _names_wait(messages, name):
    waits = "build|rolled out|not ready|% of|no longer declared|failed"
    return any(re.search(rf"\b{name}\b", line) and re.search(waits, line) for line in messages.splitlines())
