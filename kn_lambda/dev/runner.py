"""Keeps one function of `kn-lambda dev` running, and restarts it when its files change."""

import contextlib
import functools
import os
import tempfile
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from automation.events.configuration import Durable, Public
from automation.events.field_readers import Fields
from automation.events.function_spec.aliases import to_wire_names
from automation.events.function_spec.settings import durable_limits, http_settings, read_retries
from automation.events.schedules import schedules
from automation.events.triggers import returned_event_types, subscriptions
from automation.specs.variables import variables_of
from components.manifests.function_connections import FUNCTIONS, FUNCTIONS_URL
from components.manifests.function_defaults import RETRIES
from components.manifests.function_variables import RETRY_ERRORS, DurableVariables, default_aws_variables
from components.naming import stages
from kn_common.ports import LOCALHOST
from kn_lambda.dev.client import TENANT, Target
from kn_lambda.dev.debugging import Debugger, stable_work_dir
from kn_lambda.dev.durable import REGION
from kn_lambda.dev.env_files import list_env_files, read_env_file
from kn_lambda.dev.file_changes import FolderWatcher
from kn_lambda.dev.process import RunningFunction, read_spec, resolve_handler, serve, wait_until_ready
from kn_lambda.dev.server import DevServer
from kn_lambda.dev.written_files import WrittenFiles
from kn_lambda.errors import CommandError
from kn_lambda.project.durable_functions import is_durable
from kn_lambda.project.function_checks import find_warnings, validate_locally
from kn_lambda.project.monorepo_files import find_dependencies
from kn_lambda.project.project_files import collect_contents, list_files
from kn_lambda.terminal.output import Output

_DEBUG_TIMEOUT_SECONDS: Final = 86_400
_INTERNAL_HOST: Final = "[::1]"
"""The Host header of `dev` itself while the usual ones count as public.

Applications accept it like localhost. No client sends it, because functions do not listen on that address.
"""


@dataclass(kw_only=True)
class FunctionRunner:
    """Runs one function."""

    name: str
    folder: Path
    root: Path
    """The folder that `dev` was started for. It is `folder` or one of its parents."""
    server: DevServer
    output: Output
    announce: Callable[[RunningFunction, bool], None]
    """Called when the function is ready. The second argument is true for a restart after a crash."""
    handler: str = ""
    stage: str = ""
    """The stage whose overrides apply. Empty for production."""
    debugger: Debugger | None = None
    enforces_auth: bool = False
    """Whether requests need the token or the signature of a public function."""
    is_stopping: threading.Event = field(default_factory=threading.Event)

    @property
    def _target(self) -> Target:
        return self.server.router.targets[self.name]

    def register(self) -> None:
        """Tell the router the valid entries of the function's spec. Raises CommandError."""
        document = self._read_spec()
        spec, target = _to_fields(document), self._target
        self.server.router.subscribe(self.name, subscriptions(spec), returned_event_types(spec))
        file_with_sdk = collect_contents(self.folder, resolve_handler(document, self.handler)).durable
        target.durable = (durable_limits(spec) or Durable()) if is_durable(document, file_with_sdk) else None
        retries = read_retries(spec)
        target.attempts = retries.get("retry_attempts", RETRIES + 1) if retries else 1
        target.schedules = schedules(spec)
        target.host = _INTERNAL_HOST if self.enforces_auth else LOCALHOST

    def run(self) -> None:
        """Run until `is_stopping` is set. The function's process ends with the calling thread."""
        written = WrittenFiles(self.output.info)
        watcher, has_crashed = FolderWatcher(self.folder, self._list_files, written.select), False
        with self._create_work_dir() as work_dir:
            while not self.is_stopping.is_set():
                try:
                    has_crashed = self._run_once(Path(work_dir).resolve(), watcher, written, has_crashed)
                except (CommandError, FileNotFoundError) as error:  # A switch of branches removes files.
                    self.output.error(error if isinstance(error, CommandError) else _describe_missing(error))
                    has_crashed = False
                    watcher.wait(self.is_stopping.is_set)
                if not self.is_stopping.is_set():
                    reason = "the process exited" if has_crashed else self._describe_change(watcher.changed)
                    self.output.info(f"{reason}; restarting")

    def _create_work_dir(self) -> contextlib.AbstractContextManager[str]:
        if self.debugger:
            return stable_work_dir(self.folder, self.name)
        return tempfile.TemporaryDirectory(prefix="kn-lambda-")

    def _run_once(
        self, work_dir: Path, watcher: FolderWatcher, written: WrittenFiles, had_crashed: bool
    ) -> bool:
        """Run the function until it must be restarted. Return whether it has crashed."""
        target = self._target
        watcher.reset([*list_env_files(self.folder, self.root), *self._shared_paths()])
        if not self.folder.is_dir():
            raise CommandError(f"{self.folder} has been removed; the function starts again when it is back")
        try:
            os.getcwd()
        except FileNotFoundError:  # A folder that was removed and created again is a different one.
            os.chdir(self.root)
        manifest = self.folder, self.stage, self.name
        for warning in (*find_warnings(*manifest), *validate_locally(*manifest)):
            self.output.warn(warning)
        self.register()
        variables = self._variables()
        self._warn_about_missing_secrets(variables)
        with serve(
            self.folder,
            work_dir,
            target.port,
            self.handler,
            self.output,
            variables,
            self.debugger,
            self.stage,
            self.name,
            written.observe,
        ) as function:

            def has_exited() -> bool:
                return function.process.poll() is not None

            with written.starting(functools.partial(target.is_invoking, function.handler)):
                is_ready = wait_until_ready(
                    function, target, lambda: self.is_stopping.is_set() or watcher.has_changed()
                )
                watcher.has_changed()  # The last writes of the start must not count as later edits.
            if not is_ready:
                if has_exited():  # Only a change can fix a failed start.
                    watcher.wait(self.is_stopping.is_set)
                return False
            target.is_ready.set()
            try:
                self._suggest_commands()
                self.announce(function, had_crashed)
                return not watcher.wait(lambda: self.is_stopping.is_set() or has_exited())
            finally:
                target.is_ready.clear()

    def _describe_change(self, paths: list[str]) -> str:
        others = f" and {len(paths) - 1} more" if paths[1:] else ""
        return f"{os.path.relpath(paths[0], self.root)}{others} changed"

    def _suggest_commands(self) -> None:
        """Print how to start what no request to the function's port can start."""
        invoke, server = f"kn-lambda invoke {TENANT}/{self.name}", f"--server {self.server.url}"
        if self._target.durable:
            self.output.info(f"to start a durable run: {invoke} DATA {server}")
        for schedule in self._target.schedules:
            self.output.info(f"schedules run only on demand: {invoke} --schedule {schedule.name} {server}")

    def _read_spec(self) -> dict[str, Any]:
        return read_spec(self.folder, self.stage, self.name)

    def _warn_about_missing_secrets(self, variables: Mapping[str, str]) -> None:
        keys = self._read_spec().get("secrets") or ()
        if missing := [key for key in keys if key not in variables and key not in os.environ]:
            self.output.warn(
                f"{self.name} lists {', '.join(missing)} in secrets, but no value is set; add "
                f"{missing[0]}=VALUE to {os.path.relpath(self.root / '.env')}, or export it in this terminal"
            )

    def _list_files(self) -> list[Path]:
        return list(list_files(self.folder, resolve_handler(self._read_spec(), self.handler)).values())

    def _shared_paths(self) -> list[Path]:
        """Return the code outside of the function's folder that it depends on."""
        with contextlib.suppress(CommandError, FileNotFoundError):  # Starting the function reports the error.
            dependencies = find_dependencies(self.folder, self._list_files())
            return [*dependencies.packages, *dependencies.files]
        return []

    def _variables(self) -> dict[str, str]:
        """Return the variables that override those in function.yaml. Raises CommandError."""
        spec, variables = self._read_spec(), dict[str, str]()
        connections = spec.get("connections")
        if isinstance(connections, list) and FUNCTIONS in connections and FUNCTIONS_URL not in os.environ:
            variables[FUNCTIONS_URL] = self.server.functions_url
        if errors := read_retries(_to_fields(spec)).get("retry_errors"):
            variables[RETRY_ERRORS] = errors
        if self.debugger:
            variables["TIMEOUT_SECONDS"] = str(_DEBUG_TIMEOUT_SECONDS)
        elif "PYTHONBREAKPOINT" not in os.environ:
            variables["PYTHONBREAKPOINT"] = "kn_lambda.debugger.set_trace"
        for path in filter(Path.exists, list_env_files(self.folder, self.root)):
            self.output.info(f"reading variables from {os.path.relpath(path)}")
            variables |= read_env_file(path, self.output.warn)
        if self._target.durable:
            variables |= self._durable_variables({*os.environ, *variables_of(spec.get("env")), *variables})
        variables |= self._auth_variables(http_settings(_to_fields(spec)).get("public") or Public())
        variables |= {stages.VARIABLE: self.stage} if self.stage else {}
        return variables | self.server.variables_for(self.name)

    def _durable_variables(self, defined: set[str]) -> dict[str, str]:
        """Point the SDK to the server. The developer's own AWS settings stay, for other AWS clients."""
        defaults = default_aws_variables(REGION)
        if defined & {"AWS_PROFILE", "AWS_ACCESS_KEY_ID"}:
            defaults = {name: value for name, value in defaults.items() if "REGION" in name}
        missing = {name: value for name, value in defaults.items() if name not in defined}
        return missing | vars(DurableVariables(AWS_ENDPOINT_URL_LAMBDA=self.server.url))

    def _auth_variables(self, public: Public) -> dict[str, str]:
        """Return the variables that make the runtime authenticate requests, or say that it does not."""
        settings = {"tokenFrom": public.token_from, "signatureFrom": public.signature_from}
        if not (names := " and ".join(f"http.{name}" for name, value in settings.items() if value)):
            return {}
        if not self.enforces_auth:
            self.output.info(f"not enforcing {names}; to authenticate requests, pass --enforce-auth")
            return {}
        return {
            "FUNCTION_TOKEN_FROM": public.token_from,
            "FUNCTION_SIGNATURE_FROM": public.signature_from,
            "FUNCTION_EXTRA_HOSTS": f"* localhost {LOCALHOST}",
        }


def _to_fields(spec: Mapping[str, Any]) -> Fields:
    """Return a reader of a spec that ignores problems, because `validate_locally` reports them."""
    return Fields(to_wire_names(Fields(spec, [], "spec")), [], "spec")


def _describe_missing(error: FileNotFoundError) -> CommandError:
    return CommandError(f"{error.filename or 'the current folder'} has been removed")
