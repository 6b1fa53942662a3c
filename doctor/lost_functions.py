"""Says what comes back of an environment's functions after a loss, without their cluster and the service.

`python -m doctor.lost_functions` prints the same as the service's route for each function, as a JSON list. It
reads what the service would: stacks and code from the state bucket, and the registry.
"""

import json
import os
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

from automation.adapters import function_stacks, registries
from automation.adapters.s3 import S3Store
from automation.background.drift import Restorer
from automation.builds.kept_code import RevisionCodeStore
from automation.errors import FunctionUnknown, PlatformError
from automation.events.model import FunctionId
from automation.function_stacks import records
from automation.function_stacks.function_list import FunctionList
from automation.functions.plans import Step
from automation.parts import utc_now
from automation.rollout_watcher import FunctionTriggers
from automation.settings import AutomationSettings
from doctor import object_storage
from doctor.cluster import Manifest
from doctor.stack import Stack
from engine import EngineError
from engine.cli import terminal
from engine.cli.main import reported
from engine.cli.session import Given, Session
from service.rest.functions import shown
from service.settings import read

_TOGETHER: Final = 8


def main() -> int:
    """Print the plans for the functions of the selected stack in this folder."""
    talk = terminal.connect(os.environ, color="auto", non_interactive=True)
    try:
        stack = Stack(Session(Path.cwd(), Given(stack="", config_file=""), os.environ, talk, {}))
        found = list(plans(settings_of(stack.manifests())))
    except PlatformError as error:
        why = f": {error.__cause__}" if error.__cause__ else ""
        return int(reported(EngineError(f"{error.message}{why}"), talk, verbose=False))
    # Top level of the program: every error becomes a message and an exit status.
    except (Exception, KeyboardInterrupt) as error:
        return int(reported(error, talk, verbose=False))
    sys.stdout.write(json.dumps(found))
    return 0


def settings_of(manifests: Sequence[Manifest]) -> AutomationSettings:
    """Return the service's settings, and give this process its credentials for the storage."""
    variables = object_storage.variables(manifests)
    os.environ |= {name: value for name, value in variables.items() if name.startswith("AWS_")}
    return read(variables).automation


def plans(settings: AutomationSettings) -> Iterator[dict[str, Any]]:
    """Yield what brings each function back if no object of it is left. Raises PlatformError."""
    engine, store, registry = function_stacks.create(settings), S3Store(settings), registries.create(settings)
    restorer = Restorer(
        lambda function: records.read(engine, function).state,
        RevisionCodeStore(store, settings),
        differences=_all_gone,
        apply=lambda function, stimulus: None,  # it only plans
        repository=settings.image_repository,
        look=lambda function: None,
        triggers=FunctionTriggers(None),
        has_image=registry.has_image,
        jobs=frozenset,
    )

    def one(function: FunctionId) -> dict[str, Any] | None:
        try:
            return shown(function, restorer.plan(function))
        except FunctionUnknown:  # it was deleted
            return None

    try:
        with ThreadPoolExecutor(_TOGETHER) as pool:
            yield from filter(None, pool.map(one, FunctionList(engine, utc_now).ids()))
    finally:
        for part in (registry, store):
            part.close()
        engine.close(0)


def _all_gone(stack: str) -> tuple[Step, ...]:
    kinds = ("core/v1:ServiceAccount", "core/v1:ConfigMap", "serving.knative.dev/v1:Service")
    return tuple(Step(op="delete", type=f"kubernetes:{kind}", name=stack, id=stack) for kind in kinds)


if __name__ == "__main__":
    sys.exit(main())
