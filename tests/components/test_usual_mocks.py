"""`Platform` works under mocks that return the inputs as outputs, and nothing from functions."""

import asyncio
import contextlib
import contextvars
from concurrent.futures import ThreadPoolExecutor

import pulumi
import pytest

from components.platform import Platform
from components.settings import KEYS, PlatformSettings
from tests.components.examples import ACCOUNT, ISSUER, PROVIDER, SHARED
from tests.components.pulumi_mocks import HOOKS

CASES = [
    *(pytest.param({"environment": name}, id=name) for name in ("local", "dev", "stg", "prd")),
    pytest.param({"awsOidcProviderArn": PROVIDER}, id="oidc-provider"),
    pytest.param({"awsOidcIssuerUrl": f"https://{ISSUER}"}, id="oidc-issuer"),
    pytest.param({"awsEksCluster": "a", "awsAccountId": "", "operators": "none"}, id="eks"),
    pytest.param({"awsEksCluster": "a", "awsPodIdentity": True, "operators": "none"}, id="pods"),
    *(pytest.param(keys, id=f"shared-{n}", marks=pytest.mark.long) for n, keys in enumerate(SHARED)),
]


class Mocks(pulumi.runtime.Mocks):
    def __init__(self):
        self.types = set()

    def new_resource(self, args):
        self.types.add(args.typ)
        return f"{args.name}_id", args.inputs

    def call(self, args):
        return {}


@pytest.mark.parametrize("keys", CASES)
def test_platform_resolves_all_outputs(keys):
    mocks, outputs = Mocks(), {}
    keys = {"environment": "dev", "awsAccountId": ACCOUNT, "observabilityEnabled": "false", **keys}
    keys.pop("functionConnections", None)  # It needs the `spec` of a Service.

    @pulumi.runtime.test
    def declare():
        values = {
            key: pulumi.Output.secret(text) if KEYS[key].is_secret else text for key, text in keys.items()
        }
        platform = Platform("platform", PlatformSettings.parse(values))
        declared = {name: getattr(platform, name) for name in Platform.__annotations__}
        return pulumi.Output.all(**declared).apply(outputs.update)

    def run():
        pulumi.runtime.set_mocks(mocks)
        pulumi.runtime.settings.SETTINGS.callbacks = HOOKS  # The SDK never stops its server for hooks.
        declare()

    # The mocks would create an event loop in each thread, and never close it.
    with contextlib.closing(asyncio.new_event_loop()) as loop, asyncio.Runner() as runner:
        runner.get_loop().set_default_executor(ThreadPoolExecutor(1, "", asyncio.set_event_loop, (loop,)))
        contextvars.copy_context().run(run)

    assert "kubernetes:core/v1:Namespace" in mocks.types
    assert None not in outputs.values()
    assert bool(outputs["api_token"]) == (keys["environment"] != "local" and "serviceApiTokens" not in keys)
