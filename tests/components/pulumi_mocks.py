"""Runs a Pulumi program against the SDK's mocks and returns its resources as plain data.

Only the engine is replaced. A custom resource gets a Kubernetes-style ID, and its inputs become
its outputs. `declare` raises the program's errors, including assertions inside `apply`.
"""

import asyncio
import contextvars
import functools
import logging
import runpy
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pulumi
from google.protobuf import json_format
from pulumi.runtime import settings
from pulumi.runtime.mocks import MockMonitor
from pulumi.runtime.proto import InvokeResponse, ReadResourceResponse, RegisterResourceResponse

from components.settings import KEYS, PlatformSettings
from engine.program import sdk_shortcuts
from tests.components.examples import ACCOUNT, SHARED

ROOT = Path(__file__).parents[2]


class Declared(MockMonitor):
    """Records requests, and assigns Kubernetes-style IDs and AWS-style ARNs.

    The SDK's own responses would decode and encode all inputs again, which takes a third of the time.
    """

    def __init__(self):
        super().__init__(mocks=None)  # no component calls a provider's functions
        self.requests, self.outputs, self.exports, self.warnings = {}, {}, {}, []

    def RegisterResource(self, request):
        self.requests[request.name] = request
        inputs = request.object
        urn = self.make_urn(request.parent, request.type, request.name)
        response = RegisterResourceResponse(urn=urn, object=inputs)
        if request.type.startswith("aws:"):
            response.id = next((inputs[key] for key in ("name", "bucket") if key in inputs), request.name)
            response.object["arn"] = f"arn:aws:{request.type.split(':')[1].split('/')[0]}:::{response.id}"
        elif request.type.startswith("pulumi:"):
            response.id = request.name
        elif request.custom:
            metadata = dict(inputs["metadata"].items())
            response.id = f"{metadata.get('namespace', '')}/{metadata['name']}"
        return response

    def Invoke(self, request):
        return InvokeResponse(failures=[{"reason": "the account is empty"}])

    def ReadResource(self, request):
        """Return a Service that another stack created."""
        response = ReadResourceResponse(urn=self.make_urn(request.parent, request.type, request.name))
        ports = [{"port": 5432, "targetPort": 15432}]
        response.properties["spec"] = {"selector": {"app": request.id}, "ports": ports}
        return response

    def RegisterResourceOutputs(self, request):
        self.outputs[name_of(request.urn)] = json_format.MessageToDict(request.outputs)
        return super().RegisterResourceOutputs(request)

    def __contains__(self, name):
        return name in self.requests or f"platform-{name}" in self.requests

    def __getitem__(self, name):
        """Return a resource's inputs. The `platform-` prefix is optional."""
        return self.inputs(name if name in self.requests else f"platform-{name}")

    def of_kind(self, kind):
        """Return the inputs of the resources of a kind, by name."""
        return {name: self[name] for found, name, _ in self.identities() if found.endswith(f":{kind}")}

    def pod(self, name):
        """Return the pod of one of an environment's Deployments."""
        return self[f"{name}-deployment"]["spec"]["template"]["spec"]

    def is_secret(self, name):
        """Return whether a Secret's content is marked as secret."""
        return is_secret(self.raw_inputs(name)["stringData"])

    def inputs(self, name):
        """Return a resource's inputs, with secrets unwrapped and whole numbers as int."""
        return unwrap_secrets(self.raw_inputs(name))

    def raw_inputs(self, name):
        """Return a resource's inputs in wire format."""
        return json_format.MessageToDict(self.requests[name].object)

    def depends_on(self, name):
        """Return the names of what a resource waits for, without its parent."""
        return sorted(name_of(urn) for urn in self.requests[name].dependencies)

    def identities(self):
        """Return (type, name, parent's name) of every resource but the stack, by name."""
        rows = [(sent.type, name, name_of(sent.parent)) for name, sent in self.requests.items()]
        return sorted((row for row in rows if row[0] != "pulumi:pulumi:Stack"), key=lambda row: row[1])


sdk_shortcuts.install(Declared)
HOOKS = SimpleNamespace(register_resource_hook=lambda hook: None, register_error_hook=lambda hook: None)
"""No hook is called because nothing changes. The SDK would start a server for each hook."""


def declare(program, config=None, secrets=()):
    """Run the program in a loop and a context of its own, and return what it declared."""
    with asyncio.Runner() as runner:
        # The work is CPU-bound, so one thread is as fast as many and cheaper.
        runner.get_loop().set_default_executor(ThreadPoolExecutor(1))
        return contextvars.copy_context().run(_declare, program, config or {}, secrets)


def configured(program, keys):
    """Run a program with these stack keys. Secret keys are passed as secrets."""
    config = {f"knative-lambda:{key}": text for key, text in keys.items()}
    return declare(program, config, [f"knative-lambda:{key}" for key in keys if KEYS[key].is_secret])


def environment(name="dev", **keys):
    """Return what the platform's program declares with these keys, computed once per process."""
    return _environment(frozenset({"environment": name, "awsAccountId": ACCOUNT, **keys}.items()))


@functools.cache
def _environment(keys):
    return configured(lambda: runpy.run_path(str(ROOT / "__main__.py"), run_name="__main__"), dict(keys))


def environment_with(*names, **keys):
    """Return the first shared environment that sets `names` and has the values in `keys`."""
    matches = [one for one in SHARED if set(names) <= one.keys() and keys.items() <= one.items()]
    assert matches, "add these keys to one of SHARED in examples.py"
    return environment(**matches[0])


def parse(**keys):
    """Return the settings of an environment, dev unless they name another."""
    secrets = {key: keys.pop(key) for key in [*keys] if key in KEYS and KEYS[key].is_secret}
    return PlatformSettings.parse({"environment": "dev", "awsAccountId": ACCOUNT, **keys}, secrets)


def _declare(program, config, secrets):
    monitor = Declared()
    logger = logging.Logger("declared", logging.WARNING)
    logger.warning = monitor.warnings.append
    pulumi.runtime.set_mocks(None, project="knative-lambda", stack="test", monitor=monitor, logger=logger)
    pulumi.runtime.set_all_config(config, list(secrets))
    settings.get_engine().RequirePulumiVersion = lambda request: None
    settings.SETTINGS.callbacks = HOOKS

    @pulumi.runtime.test
    def run():
        program()
        exported = pulumi.runtime.get_root_resource().outputs
        return pulumi.Output.all(**exported).apply(monitor.exports.update)

    run()
    return monitor


def name_of(urn):
    return urn.rpartition("::")[2]


def unwrap_secrets(value):
    if isinstance(value, dict):
        if is_secret(value):
            return unwrap_secrets(value["value"])
        return {key: unwrap_secrets(item) for key, item in value.items()}
    if isinstance(value, list):
        return [unwrap_secrets(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def is_secret(value):
    """Return whether a value is marked as secret."""
    return isinstance(value, dict) and "4dabf18193072939515e22adb298388d" in value
