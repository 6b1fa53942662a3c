"""Tests that a function's backlog on the local platform can be seen and purged."""

import pytest

pytestmark = pytest.mark.asyncio(loop_scope="session")

SLEEPS = "import time\ndef handler(event):\n    time.sleep(50)\n"


async def test_shows_and_purges_a_backlog(parser, kn):
    parser.write(SLEEPS)
    (parser.folder / "function.yaml").write_text("spec: {scaling: {maxReplicas: 1, containerConcurrency: 1}}")
    await kn(f"deploy {parser.folder}")
    assert "empty" in (await kn(f"describe {parser.id}")).out

    for _ in range(4):
        await kn(f"invoke {parser.id} --async")
    await kn.wait_for_output("3 events, oldest", f"describe {parser.id}")

    assert (await kn(f"backlog purge {parser.id} --yes")).out == "3 events deleted\n"
    assert "empty" in (await kn(f"describe {parser.id}")).out
    await kn(f"delete {parser.id} --yes")
