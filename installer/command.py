"""`env up`: installs or upgrades an environment, and tests it.

A stack that this command has not created gets the engine's `up`. In both cases, `--config` encrypts secrets.
"""

import argparse
import contextlib
import os
import secrets
import shlex
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from components.settings import KEYS, token_rules
from components.settings.installation import ENV_UP
from doctor.cluster import Cluster
from doctor.stack import Stack
from engine.cli import arguments, config_values, providers, terminal
from engine.cli.backend import named_backend
from engine.cli.config_commands import assign
from engine.cli.exit_codes import CliError, Exit, usage_error
from engine.cli.main import command_name, report_error
from engine.cli.main import main as run_engine
from engine.cli.session import GlobalFlags, Session
from engine.errors import EngineError
from installer import project
from installer.choices import choose_configuration
from installer.cli_context import save_context
from installer.connection import connect_cluster
from installer.lagging_functions import wait_in_context
from installer.monitoring import find_prometheus_keys
from installer.pod_watcher import shorten
from installer.readiness import request_readiness, wait_for_control_plane
from installer.service_image import ImageBuild
from installer.update import update_stack
from kn_common.kubernetes_client import kubeconfig
from kn_lambda.errors import CommandError
from kn_lambda.scaffolding.environment_project import find_passphrase_variable

_DEFAULT_STACK: Final = "dev"
_PREFIX: Final = f"{project.PROJECT_NAME}:"
_MARK: Final = f"{_PREFIX}installer"
_CONTEXT: Final = "kubernetes:context"
_HOST: Final = f"{_PREFIX}serviceHost"
_TOKENS: Final = f"{_PREFIX}serviceApiTokens"
_MONITORING: Final = f"{_PREFIX}observabilityEnabled"
_AWAITS_PROMETHEUS: Final = "installer:connectPrometheus"
"""Marks a stack that is not connected yet, and whose user has not turned monitoring off."""
_SECRET_KEYS: Final = {f"{_PREFIX}{name}" for name, key in KEYS.items() if key.is_secret}


def main(argv: Sequence[str]) -> int:
    """Run the command, and return its exit code."""
    console = terminal.connect(os.environ, color="auto", non_interactive=True)
    verbose = False
    try:
        own, engine_argv = _build_parser().parse_known_args(argv)
        if not {"-h", "--help"}.isdisjoint(engine_argv):
            return _print_help()
        args = arguments.parser(command_name(os.environ)).parse_args(
            ["up", *engine_argv], argparse.Namespace(**arguments.DEFAULTS)
        )
        verbose = args.verbose
        console = terminal.connect(os.environ, color=args.color, non_interactive=args.non_interactive)
        return _Installation(args, own, console).run(engine_argv)
    # The top level: every error becomes a message for the user and an exit code.
    except (Exception, KeyboardInterrupt) as error:
        shown = CliError(error.message) if isinstance(error, CommandError) else error
        return int(report_error(shown, console, verbose=verbose))


def _build_parser() -> argparse.ArgumentParser:
    parser = arguments.Parser(prog="kn-lambda env up", add_help=False, usage=argparse.SUPPRESS)
    group = parser.add_argument_group(
        "installation flags",
        "If the stack does not exist, this command creates it and installs all that the cluster lacks. These "
        "flags apply only to such stacks.",
    )
    group.add_argument(
        "--kube-context",
        metavar="NAME",
        default="",
        help="the cluster of a first installation; required without a terminal"
        " (default: the current context)",
    )
    group.add_argument(
        "--bundle", metavar="FOLDER", default="", help="use the files of `kn-lambda env bundle`"
    )
    group.add_argument("--skip-test", action="store_true", help="do not deploy a test function afterwards")
    return parser


def _print_help() -> int:
    code = run_engine(["up", "--help"])
    sys.stdout.write(f"\n{_build_parser().format_help()}")
    return code


def _cli_environment() -> dict[str, str]:
    """Return the process's environment without the variables that would select another control plane."""
    return {name: value for name, value in os.environ.items() if not name.startswith("KN_LAMBDA_")}


class _Installation:
    """One run of the command."""

    def __init__(self, args: argparse.Namespace, own: argparse.Namespace, console: terminal.Terminal) -> None:
        self._args, self._own, self._console = args, own, console
        self._folder = project.choose_folder(args.cwd)
        self._stack = args.stack or os.environ.get("PULUMI_STACK", "")
        self._providers = providers.factories()

    def run(self, engine_argv: Sequence[str]) -> int:
        """Install or upgrade the stack. The engine gets the stacks that this command has not created."""
        if not self._is_marked():
            if self._is_foreign():
                return self._run_engine(engine_argv, "this command did not create the stack")
            self._create_stack()
        session = self._open_session()
        if self._args.json or self._args.target or self._args.target_replace or self._args.exclude:
            selection = ["--cwd", str(self._folder), "--stack", session.stack_name]
            return self._run_engine([*engine_argv, *selection], "--json, --target or --exclude is given")
        self._configure(session)
        with connect_cluster(Stack(session)) as cluster:
            if not session.exists(session.stack):
                session.init()
            if not session.selection.get():
                session.selection.put(session.stack.name)
            self._connect_prometheus(session, cluster)
            if self._args.preview_only:
                return update_stack(session, self._args, cluster)
            self._prepare_image(session, cluster)
            update_stack(session, self._args, cluster)
            namespace = session.engine.outputs(session.stack).values["namespace"]
            wait_for_control_plane(cluster.client, namespace, self._console.echo)
        return self._finish(session, namespace)

    def _connect_prometheus(self, session: Session, cluster: Cluster) -> None:
        config = session.file.config
        if f"{_PREFIX}functionPrometheusUri" in config:
            return
        found = find_prometheus_keys(cluster, str(config.get(f"{_PREFIX}monitoringNamespace", "")))
        keys = {
            key: value for key, value in found.items() if _PREFIX + key not in config.keys() - {_MONITORING}
        }
        if keys and config.pop(_AWAITS_PROMETHEUS, None):
            config |= {_PREFIX + key: value for key, value in keys.items()}
            if not self._args.preview_only:
                session.file.save()
            self._console.echo(f"These keys in {session.file.path} connect the cluster's Prometheus:")
            self._console.echo("\n".join(f"  {key}: {value}" for key, value in keys.items()))
        elif keys:
            flags = " ".join(f"--config {key}={value}" for key, value in keys.items())
            self._console.echo(f"The cluster has a Prometheus. To connect it, add {flags}")

    def _prepare_image(self, session: Session, cluster: Cluster) -> None:
        """Keep a build that an interrupted run has started, and repeat one whose image is lost."""
        resources = session.stacks.export(session.stack)["deployment"].get("resources") or []
        if not (build := ImageBuild.find(cluster, resources)):
            return
        if build.is_running():
            # The update replaces a Job that is not complete.
            if build.is_declared_in(Stack(session).manifests()):
                self._console.echo("Waiting for the build of the control plane's image, which still runs")
                build.wait()
        elif error := build.find_pull_error():
            self._console.echo(
                f"The control plane's image is built again, because a pull failed: {shorten(error)}"
            )
            self._args.replace = [*(self._args.replace or ()), build.urn]

    def _open_session(self) -> Session:
        env = {**os.environ, **find_passphrase_variable(self._folder, os.environ)}

        def create(stack: str) -> Session:
            flags = GlobalFlags(stack=stack, backend=self._args.backend, config_file=self._args.config_file)
            return Session(self._folder, flags, env, self._console, self._providers)

        return create(self._stack or create("").selection.get() or _DEFAULT_STACK)

    def _is_marked(self) -> bool:
        return project.has_project(self._folder) and self._open_session().file.config.get(_MARK) == ENV_UP

    def _is_foreign(self) -> bool:
        """Return whether the command may refer to a stack that exists, in this backend or in another."""
        if not project.has_project(self._folder):
            return False
        session = self._open_session()
        if session.project.name != project.PROJECT_NAME or session.file.salt:
            return True
        if not self._stack and (session.selection.get() or project.list_initialized_stacks(session.project)):
            return True
        if not named_backend(self._args.backend, session.env, session.project):
            return False
        try:
            stacks = session.stacks.stacks(project.PROJECT_NAME)
        except (CliError, EngineError):  # The engine reports it, unless the folder is new.
            return project.has_explicit_backend(session.project, self._args.backend, session.env)
        return session.stack.name in stacks if self._stack else bool(stacks)

    def _run_engine(self, argv: Sequence[str], reason: str) -> int:
        if used := [f"--{name.replace('_', '-')}" for name, value in vars(self._own).items() if value]:
            raise usage_error(f"{used[0]} cannot be used, because {reason}; remove the flag")
        env = {**os.environ, **find_passphrase_variable(self._folder, os.environ)}
        return run_engine(["up", *argv], env=env, secret_keys=_SECRET_KEYS)

    def _create_stack(self) -> None:
        """Write the stack's file. It is complete or absent, so that an interrupted run can be repeated."""
        self._require_named_cluster()
        if not project.has_project(self._folder):
            project.create_project(self._folder)
            self._console.echo(f"Created the project {self._folder}")
        if state := project.provide_backend(self._open_session().project, self._args.backend, os.environ):
            self._console.echo(f"Created the state backend {state}")
        if passphrase := project.provide_passphrase(self._open_session()):
            self._console.echo(f"Generated the passphrase {passphrase}; keep a copy of it and of the state")
        session = self._open_session()
        if session.exists(session.stack):
            raise usage_error(
                f"the backend has a stack {session.stack.name} already; choose a name with --stack"
            )
        self._apply_flags(session)
        config = session.file.config
        if context := self._own.kube_context or kubeconfig.active_context(Stack(session).cluster()):
            config[_CONTEXT] = context  # Later runs must not follow the kubeconfig's current context.
        configured = {
            key.removeprefix(_PREFIX): config_values.text_of(value)
            for key, value in config.items()
            if key.startswith(_PREFIX)
        }
        with connect_cluster(Stack(session)) as cluster:
            choices = choose_configuration(session.stack.name, configured, cluster)
        if configured.get("observabilityEnabled", "true") == "true":
            config[_AWAITS_PROMETHEUS] = "true"
        config |= {f"{_PREFIX}{choice.key}": choice.value for choice in choices}
        if _TOKENS not in config:
            line = f"{secrets.token_hex(32)} name=admin rights={','.join(token_rules.RIGHTS)}"
            config[_TOKENS] = config_values.secure(session.encrypt(line))
        session.file.save()
        self._console.echo(
            f"Configured the stack {session.stack.name} for the cluster {context} in {session.file.path}:"
        )
        for choice in choices:
            self._console.echo(f"  {choice.key}: {choice.value}  # {choice.reason}")

    def _require_named_cluster(self) -> None:
        """Keep a script with a mistyped stack name from installing into whichever cluster is current."""
        has_project = project.has_project(self._folder)
        is_named = (
            self._own.kube_context
            or any(assignment.startswith(f"{_CONTEXT}=") for assignment in self._args.config or ())
            or (has_project and _CONTEXT in self._open_session().file.config)
        )
        if is_named or self._console.interactive:
            return
        stack = f"no stack named '{self._stack}' found" if self._stack else "no stack selected"
        raise CliError(
            f"{stack if has_project else 'no Pulumi.yaml found'}; to install a new environment without a "
            "terminal, name its cluster with --kube-context NAME",
            Exit.STACK_NOT_FOUND if has_project else Exit.CONFIGURATION,
        )

    def _apply_flags(self, session: Session) -> None:
        assign(session, self._args.config or [], path=self._args.config_path, secret_keys=_SECRET_KEYS)
        self._args.config = []

    def _configure(self, session: Session) -> None:
        self._apply_flags(session)
        session.file.save()
        config, requested = session.file.config, self._own.kube_context
        if requested and requested != config.get(_CONTEXT):
            raise usage_error(
                f"--kube-context is {requested!r}, but the stack {session.stack.name} belongs to the context "
                f"{config.get(_CONTEXT)!r}; for another cluster, create another stack with --stack NAME"
            )
        if self._own.bundle:
            if not config.get(f"{_PREFIX}imageMirror"):
                raise usage_error(
                    "--bundle needs a registry with the images of its images.txt; add --config "
                    "imageMirror=HOST/PREFIX"
                )
            bundle = Path(self._own.bundle).expanduser().absolute()
            if not (bundle / "images.txt").is_file():
                raise usage_error(
                    f"--bundle {bundle} has no images.txt; create it with `kn-lambda env bundle`"
                )
            config[f"{_PREFIX}operatorsMirror"] = str(bundle)
            session.file.save()

    def _finish(self, session: Session, namespace: str) -> int:
        """Configure the CLI, test the environment, wait for its functions, and print the next commands."""
        source, stored = Stack(session).cluster(), session.file.config.get(_TOKENS, "")
        lines = config_values.text_of(config_values.reveal(stored, session.decrypt)).splitlines()
        parsed = filter(None, (token_rules.token(line.strip()) for line in lines))
        tokens = [line.token for line in parsed if token_rules.DEPLOY in line.rights and not line.tenant]
        kube = {"context": source.context, "namespace": namespace}
        name, is_current = save_context(os.environ, session.stack.name, kube, tokens)
        if source.kubeconfig and not kubeconfig.is_content(source.kubeconfig):
            os.environ["KUBECONFIG"] = os.path.expanduser(source.kubeconfig)  # for port forwarding
        if not self._own.skip_test and (code := self._run_test(name)):
            return code
        state = "The environment is ready."
        if self._own.skip_test and (problem := request_readiness(kube)):
            state = f"The environment is updated, but its control plane did not respond: {problem}."
        elif problem := wait_in_context(name, _cli_environment(), self._console.echo):
            state = f"The environment is updated, but its functions could not be checked: {problem}."
        flag = "" if is_current else f" --context {shlex.quote(name)}"
        self._console.echo(f"\n{state} Its kn-lambda context is {name}.")
        self._console.echo(f"  deploy a function:       kn-lambda init hello && kn-lambda deploy hello{flag}")
        self._console.echo(f"  get the console's link:  kn-lambda console{flag}")
        self._console.echo(f"  change the environment:  cd {shlex.quote(str(session.project.folder))}")
        if host := config_values.text_of(session.file.config.get(_HOST, "")):
            self._console.echo(
                f"  connect tenants and CI:  kn-lambda context set NAME --server https://{host}"
            )
        return Exit.SUCCESS

    def _run_test(self, context: str) -> int:
        self._console.echo("\nTesting the environment:")
        command = [sys.executable, "-P", "-m", "kn_lambda", "env", "test", f"--context={context}"]
        with subprocess.Popen(command, env=_cli_environment()) as process:
            with contextlib.suppress(KeyboardInterrupt):
                process.wait()
            return process.wait()  # After Ctrl-C, the test deletes its function.
