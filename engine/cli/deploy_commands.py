"""The commands up, preview, refresh and destroy: preview, confirmation, execution and report."""

import argparse
import contextlib
import traceback
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from pulumi import RunError

from engine import Cancellation, Options, StackMoved, UpdateCanceled, UpdateFailed
from engine.cli import configuration, confirmation, signals
from engine.cli.config_commands import assign
from engine.cli.display import summary
from engine.cli.display.rows import Board
from engine.cli.display.tree import DisplayOptions
from engine.cli.display.views import JsonView, LineView, LiveView, View, capture_output, is_live
from engine.cli.exit_codes import CliError, Exit, Unfinished, usage_error
from engine.cli.program import ProjectProgram
from engine.cli.session import Session
from engine.reporting.events import EventSink
from engine.reporting.masking import config_secret_strings

_REFRESH_NOTE: Final = (
    "\nNo resources will be modified as part of this refresh; just your stack's state will be.\n"
)
_DESTROYED: Final = (
    "The resources in the stack have been deleted, but the history and configuration associated with the "
    "stack are still maintained.\nIf you want to remove the stack completely, run `stack rm {stack}`."
)


@dataclass(frozen=True)
class Call:
    """Arguments that all operations pass to the engine."""

    options: Options
    on_event: EventSink


@dataclass(frozen=True)
class Verb:
    """A kind of operation: its names, and the engine's calls to preview and run it."""

    name: str
    progress_title: str
    preview: Callable[[Call], object]
    run: Callable[[Call], object]
    note: str = ""


class Deployment:
    """One operation on one stack, configured by the flags. Raises StackNotFound."""

    def __init__(
        self,
        session: Session,
        args: argparse.Namespace,
        *,
        create_view: Callable[[Board, str], View] | None = None,
        overrides: Mapping[str, str] | None = None,
    ) -> None:
        """`create_view` replaces the display. `overrides` is configuration that is used, but not saved."""
        self._create_view = create_view
        self._session = session
        self._args = args
        self._terminal = session.terminal
        self._display_options = _display_options_from(args)
        self._program: ProjectProgram | None = None
        self._board: Board | None = None
        stack = session.existing
        assign(session, args.config or [], path=args.config_path, secret_keys=args.secret_keys)
        session.file.save()
        declared, stack_config = session.project.config, {**session.file.config, **(overrides or {})}
        self._configuration = configuration.resolve(
            stack.name, session.project.name, declared, stack_config, session.decrypt
        )
        self._terminal.hidden.update(config_secret_strings(self._configuration.secret.values()))

    def up(self) -> Exit:
        """Preview, ask for a confirmation, and deploy the program."""
        return self._run(self._update_verb())

    def preview(self) -> Exit:
        """Show the changes of an update."""
        with signals.interruptible(self._show_notice) as cancellation:
            board = self._run_with_display(self._update_verb(), cancellation, preview=True)
        return self._exit_code(board, "preview")

    def refresh(self) -> Exit:
        """Preview, ask for a confirmation, and update the state from the real resources."""
        engine, stack, args = self._session.engine, self._session.stack, self._args

        def run_refresh(call: Call) -> object:
            clear = args.clear_pending_creates
            return engine.refresh(
                stack, clear_pending_creates=clear, message=args.message, **self._common_arguments(call)
            )

        return self._run(Verb("refresh", "Refreshing", run_refresh, run_refresh, _REFRESH_NOTE))

    def destroy(self) -> Exit:
        """Preview, ask for a confirmation, and delete the stack's resources."""
        engine, stack, args = self._session.engine, self._session.stack, self._args
        program = self._load_program() if args.run_program or self._has_hooks("BeforeDelete") else None
        expect = self._read_state_version()

        def run_destroy(call: Call) -> object:
            return engine.destroy(
                stack, program=program, expect=expect, message=args.message, **self._common_arguments(call)
            )

        code = self._run(Verb("destroy", "Destroying", run_destroy, run_destroy))
        if not args.preview_only:
            self._finish_destroy()
        return code

    def _finish_destroy(self) -> None:
        stack = self._session.stack
        if self._args.remove:
            self._session.remove_stack(stack)
            self._terminal.warn(f"Stack '{stack.name}' has been removed!")
        elif not self._args.json and not self._args.target and not self._args.exclude:
            self._terminal.echo(_DESTROYED.format(stack=stack.name))

    def _update_verb(self) -> Verb:
        engine, stack, program = self._session.engine, self._session.stack, self._load_program()
        # The confirmation applies only to the state version that was previewed.
        expect = self._read_state_version()

        def preview(call: Call) -> object:
            return engine.preview(stack, program, expect=expect, **self._common_arguments(call))

        def update(call: Call) -> object:
            message = self._args.message
            return engine.up(stack, program, expect=expect, message=message, **self._common_arguments(call))

        return Verb("update", "Updating", preview, update)

    def _run(self, verb: Verb) -> Exit:
        args = self._args
        needs_confirmation = not (args.yes or args.skip_preview or args.preview_only)
        if needs_confirmation and (not self._terminal.interactive or args.json):
            raise usage_error(confirmation.NEEDS_YES)
        previewed = None
        if not args.skip_preview or args.preview_only:
            with signals.interruptible(self._show_notice) as cancellation:
                previewed = self._run_with_display(verb, cancellation, preview=True)
        if previewed is not None and args.preview_only:
            return self._exit_code(previewed, verb.name)
        if needs_confirmation and previewed is not None:
            self._confirm(verb, previewed)
        if previewed is None:
            self._check_update_hooks(verb)
        planned = None if previewed is None else previewed.plan()
        with signals.interruptible(self._show_notice) as cancellation:
            board = self._run_with_display(verb, cancellation, preview=False, planned=planned)
        self._session.adopt_salt()
        return self._exit_code(board, verb.name)

    def _has_hooks(self, when: str) -> bool:
        deployment = self._session.engine.export(self._session.stack)["deployment"]
        return any((item.get("resourceHooks") or {}).get(when) for item in deployment.get("resources") or ())

    def _check_update_hooks(self, verb: Verb) -> None:
        """Run a silent preview, so that hooks can reject the update before it changes anything."""
        if not self._program or not self._has_hooks("BeforeUpdate"):
            return
        with signals.interruptible(self._show_notice) as cancellation:
            silent_call = Call(self._options(cancellation, preview=True), lambda event: None)
            try:
                with self._program.isolated(), capture_output(silent_call.on_event):
                    verb.preview(silent_call)
            except (UpdateFailed, UpdateCanceled, StackMoved):
                self._run_with_display(verb, cancellation, preview=True)  # shows the error and raises it

    def _confirm(self, verb: Verb, previewed: Board) -> None:
        details = None if self._args.diff else lambda: summary.differences(previewed, self._display_options)
        confirmation.ask_for_approval(self._terminal, verb.name, details, note=verb.note)

    def _run_with_display(
        self,
        verb: Verb,
        cancellation: Cancellation,
        *,
        preview: bool,
        planned: frozenset[tuple[str, str]] | None = None,
    ) -> Board:
        stack = self._session.stack
        self._board = board = Board(stack.project, stack.name, preview=preview, planned=planned)
        title = f"{f'Previewing {verb.name}' if preview else verb.progress_title} ({stack.name})"
        run_operation = verb.preview if preview else verb.run
        operation_name, error_class = ("preview", CliError) if preview else (verb.name, Unfinished)
        try:
            with self._display(board, title) as sink:
                run_operation(Call(self._options(cancellation, preview=preview), sink))
        except StackMoved as error:
            raise CliError(
                f"stack '{stack.name}' was changed by another operation after this command read it; no "
                "changes were made. Run the command again"
            ) from error
        except UpdateCanceled as error:
            code = Exit.CANCELLED if error.terminated else Exit.FAILURE
            raise error_class(f"{operation_name} canceled", code) from error
        except UpdateFailed as error:
            self._print_error_location(error)
            # The error was already shown with its resource.
            raise error_class(f"{operation_name} failed") from error
        if self._args.diff and not self._args.json:
            self._print(summary.differences(board, self._display_options))
        return board

    @contextlib.contextmanager
    def _display(self, board: Board, title: str) -> Iterator[EventSink]:
        view = self._view(board, title)
        isolation = self._program.isolated() if self._program else contextlib.nullcontext()
        with view, isolation, capture_output(view, self._terminal.hidden):
            yield view

    def _view(self, board: Board, title: str) -> View:
        if self._args.json:
            return JsonView(board, self._terminal)
        if self._args.show_config:
            self._print(summary.configuration(self._configuration.masked_values()))
        if self._create_view:
            return self._create_view(board, title)
        view_class = LiveView if is_live(self._terminal) else LineView
        outputs = not self._args.suppress_outputs
        return view_class(board, self._terminal, self._display_options, title, outputs=outputs)

    def _exit_code(self, board: Board, verb: str) -> Exit:
        if self._args.expect_no_changes and board.changed:
            raise CliError(f"no changes were expected for {verb} but changes were proposed", Exit.CHANGES)
        return Exit.SUCCESS

    def _options(self, cancellation: Cancellation, *, preview: bool) -> Options:
        args = self._args
        replace_targets = args.target_replace or ()
        return Options(
            preview_only=preview,
            refresh=args.refresh == "true" if args.refresh else self._session.project.refresh,
            targets=(*(args.target or ()), *replace_targets),
            target_dependents=args.target_dependents,
            excludes=tuple(args.exclude or ()),
            exclude_dependents=args.exclude_dependents,
            replace=(*(args.replace or ()), *replace_targets),
            continue_on_error=args.continue_on_error,
            parallel=args.parallel,
            lock_timeout=args.lock_timeout,
            cancellation=cancellation,
        )

    def _common_arguments(self, call: Call) -> dict[str, Any]:
        return {
            "config": self._configuration.plain,
            "secret_config": self._configuration.secret,
            "options": call.options,
            "on_event": call.on_event,
        }

    def _load_program(self) -> ProjectProgram:
        self._program = ProjectProgram(self._session.project.folder / self._session.project.main)
        return self._program

    def _read_state_version(self) -> str:
        return self._session.engine.outputs(self._session.stack).version

    def _print_error_location(self, error: UpdateFailed) -> None:
        """Show the program's line that raised an exception.

        With --verbose the full traceback follows instead.
        """
        cause = error.__cause__
        # A RunError is a deliberate message from the program, so its location is not shown.
        if cause is None or isinstance(cause, RunError) or self._args.verbose:
            return
        for frame in reversed(traceback.extract_tb(cause.__traceback__)):
            if self._program and self._program.owns(frame.filename):
                filename = Path(frame.filename).name
                self._terminal.warn(f"  at {filename}, line {frame.lineno}, in {frame.name}: {frame.line}")
                return

    def _print(self, lines: list[Any]) -> None:
        for line in lines:
            self._terminal.echo(line)

    def _show_notice(self, text: str) -> None:
        if self._board is not None and is_live(self._terminal) and not self._args.json:
            self._board.notice = text
        else:
            signals.write_now(text)


def _display_options_from(args: argparse.Namespace) -> DisplayOptions:
    return DisplayOptions(
        show_sames=args.show_sames,
        show_reads=args.show_reads,
        show_replacement_steps=args.show_replacement_steps,
        urns=args.urns,
        debug=args.debug,
    )
