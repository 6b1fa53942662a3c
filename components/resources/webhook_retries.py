"""Makes an update wait for admission webhooks that do not serve yet."""

import asyncio
import time
from typing import Final

import pulumi

_TIMEOUT_SECONDS: Final = 180
_RETRY_SECONDS: Final = 5


def wait_for_webhooks(name: str) -> pulumi.ResourceTransformation:
    """Return a transformation that retries a step while the API server cannot call one of its webhooks.

    A ready pod does not prove that its webhook serves, because its endpoints and CA bundle follow later.
    Pulumi's plugin gives up too soon for that. The API server has stored nothing, so a retry is safe.
    """
    deadlines: dict[str, float] = {}
    is_preview = pulumi.runtime.is_dry_run()

    async def should_retry(args: pulumi.ErrorHookArgs) -> bool:
        if is_preview or "failed calling webhook" not in args.errors[0]:
            return False
        deadline = deadlines.setdefault(args.urn, time.monotonic() + _TIMEOUT_SECONDS)
        await asyncio.sleep(_RETRY_SECONDS)
        return time.monotonic() < deadline

    hook = pulumi.ErrorHook(f"{name} waits for webhooks", should_retry)

    def add_hook(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        if not args.type_.startswith("kubernetes:"):
            return None
        retried = pulumi.ResourceOptions(hooks=pulumi.ResourceHookBinding(on_error=[hook]))
        return pulumi.ResourceTransformationResult(
            args.props, pulumi.ResourceOptions.merge(args.opts, retried)
        )

    return add_hook
