"""Runs the stages of a Node.js function's Dockerfile on this machine."""

import os
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from kn_lambda import child_processes
from kn_lambda.dev.copies import copy_files, find_original, mirror_project
from kn_lambda.dev.packages import install_packages, prepend_to_path
from kn_lambda.project.project_files import MODULES

_MULTI_STAGE_DOCKERFILE: Final = re.compile(r"(?s)(FROM \S+ AS build\n.*\n)RUN ([^\n]+)\n(FROM .+)")
"""Captures the build stage's setup, its last command, and the final stage."""
_COMPILER: Final = "compiler"


@dataclass(frozen=True)
class NodejsBuild:
    """Prepares a function's code in `work_dir`, which contains the wrapper. Methods raise CommandError."""

    folder: Path
    work_dir: Path
    files: Mapping[str, Path]
    build: Mapping[str, bytes]
    """The generated files for the function's folder alone."""
    packages: Path | None
    """The node_modules that the user has installed, possibly in a parent folder."""
    node: Path
    report: Callable[[str], None]

    def compile(self, files: Mapping[str, Path], build: Mapping[str, bytes]) -> list[str] | None:
        """Compile the TypeScript in an upload, and return the command. Return None if its build would not."""
        stages = _MULTI_STAGE_DOCKERFILE.fullmatch(build["Dockerfile"].decode())
        if not (stages and f"/{_COMPILER}\n" in stages[1] and (tools := self._install(stages[1]))):
            return None
        code, compiler = self.work_dir / "code", self.work_dir / _COMPILER
        compiler.unlink(missing_ok=True)
        compiler.symlink_to(tools / _COMPILER)
        copy_files(files, code)
        command = self._run_build(stages[2])
        # As in an image build, the packages arrive after the compiler has run.
        root = find_original(self.folder, code)
        for parent in {parent for name in files for parent in Path(name).parents}:
            _link_packages(code / parent, root / parent / MODULES)
        final_stage = "FROM " + self.build["Dockerfile"].decode().rpartition("FROM ")[2]
        packages = self._provide_packages(final_stage.replace("--from=build /app/code", "code"))
        _link_packages(code / self.folder.relative_to(root), packages)
        return command

    def prepare(self, *, is_own_server: bool) -> list[str]:
        """Install the packages, run the project's build script if it needs that, and return the command."""
        code, text = self.work_dir / "code", self.build["Dockerfile"].decode()
        if stages := _MULTI_STAGE_DOCKERFILE.fullmatch(text):
            copy_files(self.files, code)
            _link_packages(code, packages := self._provide_packages(stages[1]))
            command = self._run_build(stages[2])
            _link_packages(code, packages)  # The build removes them.
            return command
        installed = None if self.packages else self._provide_packages(text)
        if installed and is_own_server:  # Its processes resolve symlinks, and would not find the packages.
            mirror_project(self.folder, self.files, code)
            _link_packages(code, installed)
            return self._create_command()
        code.symlink_to(self.folder)
        # Node.js looks for packages in the code's parent folders. Here, those are the symlink's parents.
        _link_packages(self.work_dir, installed)
        return self._create_command("--preserve-symlinks") if installed else self._create_command()

    def _provide_packages(self, stage: str) -> Path | None:
        if self.packages:
            return self.packages
        return app / "code" / MODULES if (app := self._install(stage)) else None

    def _install(self, stage: str) -> Path | None:
        build, wrapper = {**self.build, "Dockerfile": stage.encode()}, self.work_dir / "wrapper"
        return install_packages(self.folder, self.files, build, wrapper, self.node, self.report)

    def _run_build(self, script: str) -> list[str]:
        self.report(f"building {self.folder.name}")
        variables = {**os.environ, "PATH": prepend_to_path(self.node)}
        child_processes.run(["sh", "-c", script], self.work_dir, variables)
        return self._create_command("--enable-source-maps")

    def _create_command(self, *options: str) -> list[str]:
        return [str(self.node), *options, str(self.work_dir / "wrapper" / "main.js")]


def _link_packages(folder: Path, packages: Path | None) -> None:
    if packages and packages.exists() and not (folder / MODULES).exists():
        (folder / MODULES).symlink_to(packages)
