"""The control plane deletes the Knative Revisions that a function no longer needs."""

import pytest

from local.deploy import TENANT
from local.emulator.serving.manifests import ROUTING_STATE_LABEL
from tests.e2e.conftest import objects
from tests.kn_lambda.cli_helpers import write_files
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.asyncio(loop_scope="session")

REVISIONS = "/apis/serving.knative.dev/v1/namespaces/knative-lambda-local/revisions"
UNROUTED_AT = "serving.knative.dev/routingStateModified"
HANDLER = "import os\n\ndef handler(event):\n    return os.environ['VERSION']\n"


async def test_only_the_stable_revision_and_the_canary_remain(kn, client, tmp_path):
    async def list_numbers():
        revisions = await objects(client, REVISIONS, "tidy")
        return sorted(int(revision["metadata"]["name"].rpartition("-")[2]) for revision in revisions)

    async def end_timeouts(count):
        def select_unrouted(revisions):
            return [
                each for each in revisions if each["metadata"]["labels"][ROUTING_STATE_LABEL] == "reserve"
            ]

        revisions = await eventually_async(
            lambda: objects(client, REVISIONS, "tidy"),
            until=lambda found: len(select_unrouted(found)) == count,
        )
        for revision in select_unrouted(revisions):
            metadata = revision["metadata"]
            assert metadata["annotations"][UNROUTED_AT] >= metadata["creationTimestamp"]
            metadata["annotations"][UNROUTED_AT] = "2020-01-01T00:00:00Z"
            del metadata["resourceVersion"]  # Its status changes while it scales down.
            await client.api("PUT", f"{REVISIONS}/{metadata['name']}", revision)

    write_files(tmp_path, {"tidy/handler.py": HANDLER})
    for flags in ("--env VERSION=one", "--env VERSION=two", "--env VERSION=three --canary 10"):
        await kn(f"deploy tidy --tenant {TENANT} {flags}")

    await end_timeouts(1)
    await eventually_async(list_numbers, until=lambda numbers: len(numbers) == 2 and 1 not in numbers)

    await kn(f"rollback {TENANT}/tidy 1")
    assert "one" in (await kn(f"invoke {TENANT}/tidy")).out
    await end_timeouts(2)
    await eventually_async(list_numbers, until=lambda numbers: len(numbers) == 1)
