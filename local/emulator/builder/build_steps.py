"""Converts instructions to steps with expanded variables, resolved paths and cache keys.

Each key covers the base image, every earlier instruction and the content of every file copied before. All
keys are therefore known before a command runs, and equal inputs have the same final key. This module reads
the context and writes nothing.
"""

import hashlib
import json
import posixpath
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from local.emulator.builder.dockerfile import Dockerfile, Instruction, Stage
from local.emulator.builder.dockerfile_variables import expand
from local.emulator.builder.errors import DockerfileError, StageError
from local.emulator.builder.files import content_hash
from local.emulator.images import Image, ImageConfig

_SHELL = ("/bin/sh", "-c")
_NO_SOURCE = "failed to execute command: resolving src"


class MakeFolder(NamedTuple):
    """WORKDIR: creates the folder."""

    path: str


class Copy(NamedTuple):
    """COPY: `sources` are in the context, and `target` is an absolute path in the image.

    A trailing `/` marks the target as a folder.
    """

    sources: tuple[Path, ...]
    target: str
    mode: int | None


class CopyFrom(NamedTuple):
    """COPY --from: `sources` are absolute paths in an earlier stage. `stage` is its zero-based index."""

    stage: int
    sources: tuple[str, ...]
    target: str
    mode: int | None


class Run(NamedTuple):
    """RUN: a command, its working directory in the image and its environment."""

    command: tuple[str, ...]
    workdir: str
    env: Mapping[str, str]


Action = MakeFolder | Copy | CopyFrom | Run


class Step(NamedTuple):
    """One instruction. Without an action it changes only the image's configuration."""

    instruction: Instruction
    action: Action | None
    key: str


class Plan(NamedTuple):
    """A stage that is ready to run. `key` is a hash of all its inputs."""

    base: Image
    steps: tuple[Step, ...]
    config: ImageConfig
    key: str
    earlier: tuple["Plan", ...] = ()
    """Earlier stages, which have to run first. Set only in the last stage."""


class _State(NamedTuple):
    config: ImageConfig
    args: Mapping[str, str] = {}
    earlier: Mapping[str, tuple[int, str]] = {}
    """Number and key of the earlier stages that COPY can use, by their names and numbers."""
    own_cmd: bool = False
    """Whether this file has a CMD. An ENTRYPOINT drops a CMD of the base image."""

    @property
    def variables(self) -> dict[str, str]:
        return {**self.args, **self.config.env}

    def path(self, path: str) -> str:
        resolved = posixpath.normpath(posixpath.join(self.config.workdir, path)).replace("//", "/", 1)
        return resolved + "/" if path.endswith(("/", "/.")) or path == "." else resolved


def base_references(dockerfile: Dockerfile, build_args: Mapping[str, str]) -> list[str]:
    """Return the base image of each FROM. Raises DockerfileError."""
    variables: dict[str, str] = {}
    for argument in dockerfile.global_args:
        ((name, default),) = argument.pairs
        variables[name] = build_args.get(name, _expand(argument, default, variables))
    return [_expand(stage.base, stage.base.words[0], variables) for stage in dockerfile.stages]


def plan(
    dockerfile: Dockerfile, bases: Sequence[Image], context: Path, build_args: Mapping[str, str]
) -> Plan:
    """Plan all stages. Raises DockerfileError, or StageError if a COPY source is not in the context.

    `bases` are the stages' base images, in the order of the stages.
    """
    plans: list[Plan] = []
    stage_keys: dict[str, tuple[int, str]] = {}
    for number, (stage, base) in enumerate(zip(dockerfile.stages, bases, strict=True)):
        plans.append(_plan_stage(stage, base, context, build_args, stage_keys))
        aliases = dict.fromkeys((str(number), *stage.base.words[1:]), (number, plans[-1].key))
        stage_keys = {**stage_keys, **aliases}
    *earlier, last = plans
    return last._replace(earlier=tuple(earlier))


def _plan_stage(
    stage: Stage,
    base: Image,
    context: Path,
    build_args: Mapping[str, str],
    earlier: Mapping[str, tuple[int, str]],
) -> Plan:
    state, steps = _State(base.config, earlier=earlier), []
    key = _hash_parts(base.digest)
    for instruction in stage.steps:
        state, action = _HANDLERS[instruction.name](state, instruction, context, build_args)
        inputs = (*_cache_key_inputs(action, state), *sorted(state.args.items()))
        key = _hash_parts(key, instruction.name, instruction.text, *inputs)
        steps.append(Step(instruction, action, key))
    return Plan(base, tuple(steps), state.config, key)


_Result = tuple[_State, Action | None]
_Handler = Callable[[_State, Instruction, Path, Mapping[str, str]], _Result]


def _env(state: _State, instruction: Instruction, _context: Path, _args: Mapping[str, str]) -> _Result:
    # All values of one ENV see the variables from before that instruction.
    new = {name: _expand(instruction, value, state.variables) for name, value in instruction.pairs}
    return state._replace(config=state.config._replace(env={**state.config.env, **new})), None


def _label(state: _State, instruction: Instruction, _context: Path, _args: Mapping[str, str]) -> _Result:
    new = {name: _expand(instruction, value, state.variables) for name, value in instruction.pairs}
    return state._replace(config=state.config._replace(labels={**state.config.labels, **new})), None


def _arg(state: _State, instruction: Instruction, _context: Path, args: Mapping[str, str]) -> _Result:
    ((name, default),) = instruction.pairs
    if name not in args and instruction.unset:
        return state, None
    value = args[name] if name in args else _expand(instruction, default, state.variables)
    return state._replace(args={**state.args, name: value}), None


def _workdir(state: _State, instruction: Instruction, _context: Path, _args: Mapping[str, str]) -> _Result:
    path = state.path(_expand(instruction, instruction.words[0], state.variables)).rstrip("/") or "/"
    return state._replace(config=state.config._replace(workdir=path)), MakeFolder(path)


def _user(state: _State, instruction: Instruction, _context: Path, _args: Mapping[str, str]) -> _Result:
    user = _expand(instruction, instruction.words[0], state.variables)
    return state._replace(config=state.config._replace(user=user)), None


def _expose(state: _State, instruction: Instruction, _context: Path, _args: Mapping[str, str]) -> _Result:
    ports = [_expand(instruction, word, state.variables) for word in instruction.words]
    for port in ports:
        number, _, protocol = port.partition("/")
        if not (number.isascii() and number.isdigit() and protocol in ("", "tcp", "udp")):
            raise DockerfileError(
                instruction.line, f"EXPOSE {port}: expected a port such as 8080 or 8080/tcp"
            )
    new = tuple(port if "/" in port else f"{port}/tcp" for port in ports)
    merged = tuple(dict.fromkeys((*state.config.exposed_ports, *new)))
    return state._replace(config=state.config._replace(exposed_ports=merged)), None


def _entrypoint(state: _State, instruction: Instruction, _context: Path, _args: Mapping[str, str]) -> _Result:
    cmd = state.config.cmd if state.own_cmd else ()
    return state._replace(config=state.config._replace(entrypoint=_command(instruction), cmd=cmd)), None


def _cmd(state: _State, instruction: Instruction, _context: Path, _args: Mapping[str, str]) -> _Result:
    return state._replace(config=state.config._replace(cmd=_command(instruction)), own_cmd=True), None


def _run(state: _State, instruction: Instruction, _context: Path, _args: Mapping[str, str]) -> _Result:
    return state, Run(_command(instruction), state.config.workdir, state.variables)


def _copy(state: _State, instruction: Instruction, context: Path, _args: Mapping[str, str]) -> _Result:
    *sources, target = (_expand(instruction, word, state.variables) for word in instruction.words)
    absolute = state.path(target)
    if len(sources) > 1:
        absolute = absolute.rstrip("/") + "/"
    mode = int(instruction.flags["chmod"], 8) if "chmod" in instruction.flags else None
    if "from" in instruction.flags:
        stage = _stage_of(instruction, state)
        return state, CopyFrom(
            stage, tuple(posixpath.join("/", source) for source in sources), absolute, mode
        )
    return state, Copy(tuple(_source(context, source) for source in sources), absolute, mode)


def _stage_of(instruction: Instruction, state: _State) -> int:
    name = instruction.flags["from"]
    if name not in state.earlier:
        raise DockerfileError(
            instruction.line,
            f"COPY --from={name}: no earlier stage has this name; the local builder can copy only from "
            "stages",
        )
    return state.earlier[name][0]


_HANDLERS: dict[str, _Handler] = {
    "ENV": _env,
    "LABEL": _label,
    "ARG": _arg,
    "WORKDIR": _workdir,
    "USER": _user,
    "EXPOSE": _expose,
    "ENTRYPOINT": _entrypoint,
    "CMD": _cmd,
    "RUN": _run,
    "COPY": _copy,
}


def _command(instruction: Instruction) -> tuple[str, ...]:
    return instruction.exec if instruction.exec is not None else (*_SHELL, instruction.text)


def _source(context: Path, source: str) -> Path:
    """Return the source's path in the context. As in Docker, `..` and a leading `/` cannot escape it."""
    relative = posixpath.normpath("/" + source).lstrip("/")
    path = context / relative
    real = path.resolve()
    if not real.is_relative_to(context.resolve()):
        raise StageError(f"{_NO_SOURCE}: {source!r} is outside the build context")
    if not real.exists():
        raise StageError(
            f"{_NO_SOURCE}: failed to get fileinfo for {source}: lstat"
            f" {relative}:"
            " no such file or directory in the build context"
        )
    return real


def _expand(instruction: Instruction, word: str, variables: Mapping[str, str]) -> str:
    try:
        return expand(word, variables)
    except ValueError as error:
        raise DockerfileError(instruction.line, f"{instruction.name}: {error}") from None


def _cache_key_inputs(action: Action | None, state: _State) -> list[object]:
    if isinstance(action, Copy):
        return [action.target, action.mode, *(content_hash(source) for source in action.sources)]
    if isinstance(action, CopyFrom):
        return [action.target, action.mode, state.earlier[str(action.stage)][1], *action.sources]
    if isinstance(action, Run):
        return [action.command, action.workdir, sorted(action.env.items())]
    return []


def _hash_parts(*parts: object) -> str:
    return hashlib.sha256(json.dumps(parts, default=list).encode()).hexdigest()
