"""Runs a build: context, Dockerfile, steps, image. Works like Kaniko's executor, without a registry."""

import contextlib
import json
import os
import sys
import tempfile
import time
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import NamedTuple

from local.emulator.builder import dockerfile as dockerfiles
from local.emulator.builder.arguments import Options
from local.emulator.builder.build_steps import (
    Copy,
    CopyFrom,
    MakeFolder,
    Plan,
    Run,
    Step,
    base_references,
    plan,
)
from local.emulator.builder.cache import Cache
from local.emulator.builder.context import open_context
from local.emulator.builder.errors import RUN_WITHOUT_IMAGE, BuildError, StageError
from local.emulator.builder.files import difference, merge, resolve_inside, snapshot, transfer
from local.emulator.builder.run_commands import passthrough_variables, run
from local.emulator.builder.virtual_environments import make_relocatable
from local.emulator.images import Image, ImageError, ImageStore, Reference

ENVIRONMENT_FILE = "environment.json"
"""File in the cache folder with the user's package settings, written by `register_builder_images`."""
_START_TIME = time.monotonic()


class Settings(NamedTuple):
    """Folders of the image store and the cache, and the environment of the builder's process."""

    image_store: Path
    cache: Path
    environ: Mapping[str, str]

    @classmethod
    def read(cls, environ: Mapping[str, str]) -> "Settings":
        """Read LOCAL_IMAGE_STORE and LOCAL_BUILD_CACHE. Raises BuildError if one is missing."""
        missing = [name for name in ("LOCAL_IMAGE_STORE", "LOCAL_BUILD_CACHE") if not environ.get(name)]
        if missing:
            raise BuildError(
                f"error building image: {', '.join(missing)} not set; expected the path of a folder"
            )
        return cls(Path(environ["LOCAL_IMAGE_STORE"]), Path(environ["LOCAL_BUILD_CACHE"]), environ)

    def command_environment(self) -> dict[str, str]:
        """Return the variables that RUN gets in addition to those of the image."""
        saved: dict[str, str] = {}
        with contextlib.suppress(FileNotFoundError):
            saved = json.loads((self.cache / ENVIRONMENT_FILE).read_bytes())
        # HOME of this process may be a sandbox's; the saved one has the user's pip.conf.
        home = {"HOME": saved["HOME"]} if "HOME" in saved else {}
        # The cache may be in a Git checkout, into which an install script would write its hooks.
        ceiling = {"GIT_CEILING_DIRECTORIES": str(self.cache.resolve())}
        return {**saved, **passthrough_variables(self.environ), **home, **ceiling}


def build(options: Options, settings: Settings) -> None:
    """Build and tag the image, and write its digest. Raises BuildError."""
    store = ImageStore(settings.image_store)
    cache = Cache(settings.cache, ttl_seconds=options.cache_ttl_seconds)
    with tempfile.TemporaryDirectory(prefix="build-", dir=cache.work) as folder:
        build_plan = _prepare(options, settings, store, Path(folder))
        with cache.exclusive("image", build_plan.key) if options.cache else contextlib.nullcontext():
            digest = _find_cached_image(build_plan, store, cache) if options.cache else None
            if digest is None:
                stage = _Stage(
                    build_plan, settings.command_environment(), cache if options.cache else None, Path(folder)
                )
                digest = stage.build(store)
        _publish(digest, options, store)
    cache.prune()


def _log(text: str, level: str = "INFO") -> None:
    """Write a log line in Kaniko's format: `INFO[0003] Taking snapshot of full filesystem...`."""
    sys.stderr.write(f"{level}[{int(time.monotonic() - _START_TIME):04d}] {text}\n")
    sys.stderr.flush()  # the commands of RUN write directly to the same file


def _prepare(options: Options, settings: Settings, store: ImageStore, work: Path) -> Plan:
    context = open_context(options.context, work, settings.environ)
    parsed = dockerfiles.parse(_read_dockerfile(context, options.dockerfile))
    if (context / ".dockerignore").exists():
        _log("The local builder does not apply .dockerignore", "WARN")
    references = base_references(parsed, options.build_args)
    build_plan = plan(
        parsed,
        [_resolve_base_image(store, reference) for reference in references],
        context,
        options.build_args,
    )
    _log("Built cross stage deps: map[]")
    _log("Executing 0 build triggers")
    _log(f"Building stage '{references[0]}' [idx: '0', base-idx: '-1']")
    return build_plan


def _read_dockerfile(context: Path, path: str) -> str:
    file = context / path
    try:
        if file.stat().st_size > dockerfiles.MAX_BYTES:
            raise BuildError(
                f"error building image: the Dockerfile is larger than {dockerfiles.MAX_BYTES} bytes"
            )
        return file.read_text(encoding="utf-8-sig")  # BuildKit, and so Kaniko, skips the byte order mark, too
    except (OSError, UnicodeDecodeError) as error:
        raise BuildError(
            "error resolving dockerfile path: please provide a valid path to a Dockerfile within the"
            " build context"
            f" with --dockerfile ({path}: {error})"
        ) from error


def _resolve_base_image(store: ImageStore, reference: str) -> Image:
    _log(f"Retrieving image manifest {reference}")
    try:
        return store.resolve(reference)
    except ImageError as error:
        raise BuildError(
            f"error building image: unable to retrieve image {reference}: MANIFEST_UNKNOWN: {error}. "
            + _suggest_remedy(store)
        ) from error


def _suggest_remedy(store: ImageStore) -> str:
    """Return what to do about a missing base image. The builder cannot tell who wrote the Dockerfile."""
    images = sorted({name for summary in store.list() for name in summary.references[:1] if "/" not in name})
    return (
        f"The local platform has only the base images {', '.join(images)}. For another supported version of "
        "Python or Node.js, put it on the PATH and restart the platform. Or choose one of these, as in "
        f"--runtime python3.N or nodejsN, or with FROM in your own Dockerfile; {RUN_WITHOUT_IMAGE}"
    )


def _find_cached_image(build_plan: Plan, store: ImageStore, cache: Cache) -> str | None:
    """Return the digest of an earlier image with equal inputs, if it still exists."""
    try:
        digest = store.resolve(cache.result(build_plan.key) or "").digest
    except ImageError:
        return None
    for step in build_plan.steps:
        if isinstance(step.action, Run):
            _log(f"Using caching version of cmd: {step.instruction}")
    _log("Skipping unpacking as no commands require it.")
    for step in build_plan.steps:
        _log(str(step.instruction))
    return digest


def _publish(digest: str, options: Options, store: ImageStore) -> None:
    _log(f"Pushing image to {options.destination}")
    try:
        store.tag(options.destination, digest)
        _log(f"Pushed {Reference.parse(options.destination).repository}@{digest}")
        if options.digest_file:
            Path(options.digest_file).write_text(digest)
    except (ImageError, OSError) as error:
        raise BuildError(f"error pushing image: {error}") from error


class _Stage:
    """One stage of a build, which runs in its own folder."""

    def __init__(
        self, stage_plan: Plan, environment: Mapping[str, str], cache: Cache | None, work: Path
    ) -> None:
        self._plan = stage_plan
        self._earlier = [
            _Stage(stage, environment, cache, work / f"stage-{number}")
            for number, stage in enumerate(stage_plan.earlier)
        ]
        self._cache = cache
        self._environment = environment
        self._work = work
        self._oldest_layer = time.time()
        self._rootfs = work / "rootfs"

    def build(self, store: ImageStore) -> str:
        """Run the stages and add the image to the store. Return its digest. Raises BuildError."""
        for number, stage in enumerate(self._earlier):
            stage._earlier = self._earlier[:number]
            stage._run_steps()
        self._run_steps()
        self._oldest_layer = min(stage._oldest_layer for stage in (self, *self._earlier))
        return self._store_image(store)

    def _run_steps(self) -> None:
        self._rootfs.mkdir(mode=0o755, parents=True)
        _log("Unpacking rootfs as the image's own files are needed.")
        merge(self._plan.base.rootfs, self._rootfs, share=False)
        runs_left = sum(isinstance(step.action, Run) for step in self._plan.steps)
        for step in self._plan.steps:
            runs_left -= isinstance(step.action, Run)
            # A later RUN could write into files in place, so files are shared only after the last one.
            self._run_step(step, share=runs_left == 0)

    def _store_image(self, store: ImageStore) -> str:
        try:
            digest = store.add(self._rootfs, self._plan.config)
        except ImageError as error:
            raise StageError(f"failed to take snapshot: {error}") from error
        if self._cache is not None:
            self._cache.add_result(self._plan.key, digest, self._oldest_layer)
        return digest

    def _run_step(self, step: Step, *, share: bool) -> None:
        _log(str(step.instruction))
        try:
            match step.action:
                case MakeFolder(path):
                    _log(f"Changed working directory to {path}")
                    resolve_inside(self._rootfs, path).mkdir(parents=True, exist_ok=True)
                case Copy():
                    self._copy(step.action.sources, step.action.target, step.action.mode)
                case CopyFrom(number, sources, target, mode):
                    rootfs = self._earlier[number]._rootfs
                    self._copy([resolve_inside(rootfs, source) for source in sources], target, mode)
                case Run():
                    self._run(step, step.action, share=share)
        except (OSError, ValueError) as error:
            raise StageError(f"failed to execute command: {step.instruction.name}: {error}") from error

    def _copy(self, sources: Iterable[Path], path: str, mode: int | None) -> None:
        target = resolve_inside(self._rootfs, path)
        for source in sources:
            if source.is_dir():
                merge(source, target, share=False)
                _set_mode(source, target, mode)
                continue
            is_folder = path.endswith("/") or target.is_dir()
            file = resolve_inside(self._rootfs, f"{path}/{source.name}") if is_folder else target
            file.parent.mkdir(parents=True, exist_ok=True)
            transfer(source, file, share=False)
            _set_mode(source, file, mode)
        _log("Taking snapshot of files...")

    def _run(self, step: Step, action: Run, *, share: bool) -> None:
        if self._cache is None:
            self._execute(action)
            return
        with self._cache.exclusive("layer", step.key):
            _log(f"Checking for cached layer {step.key}...")
            layer = self._cache.layer(step.key)
            if layer is not None:
                _log(f"Using caching version of cmd: {step.instruction}")
                _log("Found cached layer, extracting to filesystem")
                layer.apply(self._rootfs, share=share)
                self._oldest_layer = min(self._oldest_layer, layer.created)
                return
            _log(f"No cached layer found for cmd {step.instruction}")
            before = snapshot(self._rootfs)
            self._execute(action)
            _log("Taking snapshot of full filesystem...")
            change = difference(before, snapshot(self._rootfs))
            _log(f"Pushing layer {step.key} to cache now")
            self._cache.add_layer(step.key, self._rootfs, change, share=share)

    def _execute(self, action: Run) -> None:
        _log(f"Cmd: {action.command[0]}")
        _log(f"Args: [{' '.join(action.command[1:])}]")
        _log(f"Running: [{' '.join(action.command)}]")
        folder = resolve_inside(self._rootfs, action.workdir)
        folder.mkdir(parents=True, exist_ok=True)
        temporary = self._work / "tmp"
        temporary.mkdir(exist_ok=True)
        env = {"TMPDIR": str(temporary), "PATH": os.defpath, **self._environment, **action.env}
        run(action.command, cwd=folder, env=env)
        make_relocatable(folder)


def _set_mode(source: Path, target: Path, mode: int | None) -> None:
    """Set the mode of files copied from `source`. Other files at the target keep their mode."""
    if mode is None:
        return
    for entry in (source, *(source.rglob("*") if source.is_dir() else ())):
        if not entry.is_symlink():
            (target / entry.relative_to(source)).chmod(mode)
