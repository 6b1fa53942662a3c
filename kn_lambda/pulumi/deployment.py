"""Plans, deploys and deletes a Function with the code of `kn-lambda deploy`."""

import contextlib
import contextvars
import hashlib
import io
import json
import threading
from argparse import Namespace
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from pathlib import Path
from typing import Any, Final

from automation.api_types.functions import FunctionJson
from automation.api_types.plans import ReplyJson
from automation.secrets.secret_values import VERSIONED_KEY
from automation.specs.overrides import apply_override
from automation.specs.variables import expand_secrets
from engine.provider import Properties
from engine.reporting.masking import masked
from engine.values.model import contains_unknown
from kn_common.kubernetes_client import progress
from kn_lambda.api.function_secrets import SecretOwner, fetch_keys, function_secret_name
from kn_lambda.api.transport import function_path
from kn_lambda.commands.deploy import apply_flags, wait_for_deployment
from kn_lambda.commands.missing_secrets import report_missing_values, require_secrets, resolve_secrets
from kn_lambda.deployments import rollout
from kn_lambda.deployments.plans import other_user_flag, send_change, show_plan
from kn_lambda.deployments.uploads import (
    confirm_overwrite,
    describe_overwrite,
    find_current,
    pack_code,
    upload,
)
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project import git
from kn_lambda.project.durable_functions import infer_durable_spec
from kn_lambda.project.function_checks import explain_rejection, find_warnings, translate_spec
from kn_lambda.project.function_yaml import read_manifest
from kn_lambda.pulumi.connection import Connection
from kn_lambda.pulumi.secret_variables import secret_values, store_values
from kn_lambda.terminal.flags import default_flags
from kn_lambda.terminal.output import Output

_EVENT_TYPE: Final = "function.deploy"
"""This event type replaces all settings, so it also reverts those that were changed with flags."""
_UNKNOWN_VALUE: Final = "[unknown]"
_CANCEL_POLL_SECONDS: Final = 0.1


def read_source_manifest(path: str, stage: str = "", function: str = "") -> dict[str, Any]:
    """Return the function.yaml that belongs to a folder or file. Raises CommandError."""
    source = Path(path)
    if not source.exists():
        raise CommandError(
            f"path {path!r} does not exist; specify a folder that contains code, relative to {Path.cwd()}",
            Exit.USAGE_ERROR,
        )
    return read_manifest(_function_folder(path), stage, function)


def _function_folder(path: str) -> Path:
    return Path(path) if Path(path).is_dir() else Path(path).parent


def hash_source(connection: Connection, name: str, inputs: Properties) -> str:
    """Return a hash of the code, of function.yaml and of the origin of its secrets.

    Uploads nothing. Raises CommandError.
    """
    file_spec = _read_file_spec(inputs)
    spec, current = _merge(file_spec, inputs.get("spec", {})), find_current(connection, name)
    secrets, _ = resolve_secrets(connection, name, spec.get("secrets") or (), connection.kube_context)
    with pack_code(Path(inputs["path"]), spec, current, Output(quiet=True)) as code:
        return hash_json([code.sha256, file_spec, *sorted(secrets.items())])


def read_spec(inputs: Properties) -> dict[str, Any]:
    """Return the settings of function.yaml, overridden by the input `spec`. Raises CommandError."""
    return _merge(_read_file_spec(inputs), inputs.get("spec", {}))


def _read_file_spec(inputs: Properties) -> dict[str, Any]:
    return read_source_manifest(inputs["path"], inputs.get("stage", ""), inputs["name"]).get("spec") or {}


def hash_json(value: Any) -> str:
    """Return a hash that does not depend on the order of keys."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


def delete_function(connection: Connection, name: str) -> None:
    """Delete a function. Raises CommandError, also if the deletion is pending approval."""
    _reject_pending(connection, name, send_change(connection, "service.delete", {}, _deploy_flags(), name))


def warn_about_secrets(connection: Connection, name: str) -> None:
    """Name the secrets that end with a function, apart from its secret variables, if they can be listed."""
    with contextlib.suppress(CommandError):
        stored = fetch_keys(connection, SecretOwner(*name.split("/")), connection.kube_context)
        if keys := [key for key in stored if not VERSIONED_KEY.fullmatch(key)]:
            progress.notify(f"warning: deleting {name} also deletes its own secrets: {', '.join(keys)}")


class Deployment:
    """One deployment of a Function's inputs. Methods raise CommandError."""

    def __init__(
        self,
        connection: Connection,
        name: str,
        inputs: Properties,
        *,
        preview: bool,
        keeps_code: bool = False,
    ) -> None:
        """Upload the code, which the control plane needs for a plan as well.

        With `keeps_code`, the deployed code takes the place of the folder's, if there is any.
        """
        self._connection, self._name = connection, name
        self._manifest = _function_folder(inputs["path"]), inputs.get("stage", ""), inputs["name"]
        """The folder of function.yaml, and the stage and the function that it is read for."""
        self._has_spec_input = bool(inputs.get("spec"))
        self._secret_values = secret_values(inputs)
        self._secret_keys, notes = store_values(connection, name, self._secret_values, dry_run=True)
        for note in notes:
            progress.notify(f"warning: {note}")
        env = inputs.get("env", {})
        flags = _deploy_flags(
            folder=inputs["path"],
            plan=preview,
            env=[
                f"{variable}={_UNKNOWN_VALUE if contains_unknown(env[variable]) else env[variable]}"
                for variable in sorted(env.keys() - self._secret_keys.keys())
            ],
            secret=[
                f"{variable}={function_secret_name(name)}/{key}"
                for variable, key in sorted(self._secret_keys.items())
            ],
            unset=list(env),
        )
        output = self._output(progress.notify if preview else progress.report)
        spec = translate_spec(read_spec(inputs))
        # `unset` exempts the variables of function.yaml that the inputs override.
        require_secrets(flags, connection, name, {"flags": {}, "file": spec}, output)
        flags.unset = []
        secrets, missing = resolve_secrets(
            connection, name, spec.get("secrets") or (), connection.kube_context
        )
        report_missing_values(flags, name, [key for key in missing if key not in env], output)
        spec = apply_flags(expand_secrets(spec, secrets), flags, function_secret_name(name))
        code = _reuse_deployed_code(connection, name, spec) if keeps_code else None
        self.deploys_folder = code is None
        self._excluded: Sequence[str] = ()
        commit = {}
        if code is None:
            current = find_current(connection, name)
            confirm_overwrite([describe_overwrite(current, flags, name)], flags, output)
            uploaded = upload(Path(inputs["path"]), connection, name, spec, current, output)
            code, self._excluded = dict(uploaded.spec), uploaded.excluded
            commit = git.commit_of(uploaded.sources)
        tenant, function = name.split("/")
        metadata = {"namespace": tenant, "name": function}
        self._data = {"metadata": metadata, "spec": {**spec, **code}, "managed_by": "pulumi", **commit}
        if not self.deploys_folder:
            self._data["keeps_code"] = True

    def plan(self) -> ReplyJson:
        """Return the control plane's plan. It rejects the same settings as the deployment."""
        # With the input `spec`, a rejected value need not come from function.yaml.
        explain = contextlib.nullcontext() if self._has_spec_input else explain_rejection(*self._manifest)
        with explain:
            return send_change(
                self._connection, _EVENT_TYPE, self._data, _deploy_flags(plan=True), self._name
            )

    def show(self, plan: ReplyJson) -> None:
        """Add a plan to the output of the preview."""
        output = self._output(progress.notify)
        for warning in find_warnings(*self._manifest):
            output.warn(warning)
        show_plan(plan, output)
        for note in plan["reply"].get("notes", ()):
            output.info(note)
        if gates := plan.get("gates"):
            output.info(f"this change requires approval ({', '.join(gates)})")

    def apply(self, seconds: float | None) -> FunctionJson:
        """Deploy the function, and return it when it is ready. `seconds` overrides the CLI's timeout."""
        connection, name, flags = self._connection, self._name, _deploy_flags()
        deadline = rollout.deadline(f"{seconds:.0f}s" if seconds else flags.timeout)
        if store_values(connection, name, self._secret_values, dry_run=False)[0] != self._secret_keys:
            raise CommandError(
                f"another update has just changed the secrets of {name}; try again", Exit.FAILED
            )
        reply = send_change(connection, _EVENT_TYPE, self._data, flags, name)
        _reject_pending(connection, name, reply)
        output = self._output(progress.report)
        output.info(reply["message"])
        return self._wait_until_canceled(
            lambda: wait_for_deployment(connection, name, reply, deadline, output, self._excluded)
        )

    def _wait_until_canceled(self, wait: Callable[[], FunctionJson]) -> FunctionJson:
        """Run `wait` in a thread, because a long poll or a log stream cannot be interrupted."""
        result: Future[FunctionJson] = Future()

        def run() -> None:
            try:
                result.set_result(wait())
            except Exception as error:
                result.set_exception(error)

        threading.Thread(target=contextvars.copy_context().run, args=(run,), daemon=True).start()
        while not self._connection.canceled.is_set():
            with contextlib.suppress(TimeoutError):
                result.exception(_CANCEL_POLL_SECONDS)
                return result.result()
        raise CommandError(
            f"canceled; the deployment of {self._name} continues",
            Exit.INTERRUPTED,
            f"describe {self._name} --watch",
        )

    def _output(self, send: Callable[[str], None]) -> Output:
        """Return an Output that masks secrets, which a plan quotes if they were plain variables before."""
        stream = _MessageStream(lambda text: send(masked(text, self._secret_values.values())))
        return Output(colour="never", out=stream, err=stream)


class _MessageStream(io.StringIO):
    """Passes each write to a function."""

    def __init__(self, send: Callable[[str], None]) -> None:
        super().__init__()
        self._send = send

    def write(self, text: str) -> int:
        self._send(text.rstrip("\n"))
        return len(text)


def _deploy_flags(**values: Any) -> Namespace:
    """Return the flags of `kn-lambda deploy --yes`, with some values replaced."""
    return default_flags("deploy", yes=True, **values)


def _merge(base: Mapping[str, Any], overrides: Mapping[str, Any]) -> dict[str, Any]:
    """Merge as for a stage's overrides. Keys are sorted, because gRPC does not preserve their order."""
    return apply_override(base, json.loads(json.dumps(overrides, sort_keys=True)))


def _reuse_deployed_code(connection: Connection, name: str, spec: Mapping[str, Any]) -> dict[str, Any] | None:
    """Upload the deployed code again, and return its `spec` fields. Return None if no revision has worked.

    The event that replaces all settings needs a source. The control plane does not rebuild unchanged code.
    """
    current = find_current(connection, name)
    if current is None:
        return None
    working = [each for each in current.get("revisions", ()) if each["ready_at"] and not each["failure"]]
    if not working:
        return None
    path = function_path(name, "revisions", working[0]["revision"], "code")
    archive = connection.request("GET", path, accept=(404,))
    if archive.status == 404:
        raise CommandError(
            f"ignore_changes covers the code of {name}, but the control plane does not have the deployed "
            "code; deploy it again with kn-lambda, or remove that option",
            Exit.USAGE_ERROR,
        )
    stored = connection.store_archive(name, archive.body, hashlib.sha256(archive.body).hexdigest())
    durable, _ = infer_durable_spec(spec, "", current["configuration"])
    return {"source": {"type": "s3", "s3": stored}, **durable}


def _reject_pending(connection: Connection, name: str, reply: ReplyJson) -> None:
    if reply["status"] == "parked":
        raise CommandError(
            f"the change of {name} is pending approval ({', '.join(reply['gates'])})",
            Exit.WAITS,
            f"as a different user, run `kn-lambda approve {reply['plan_id']}{other_user_flag(connection)}`; "
            "then repeat this command",
        )
