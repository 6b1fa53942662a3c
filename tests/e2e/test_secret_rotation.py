"""On the local platform a rotated token takes effect, in every function that references it."""

import json
from urllib.parse import urlsplit

import pytest

from kn_lambda.errors import Exit
from tests.kn_lambda.cli_helpers import write_files

pytestmark = pytest.mark.asyncio(loop_scope="session")

OLD, NEW = "old-token-of-the-tests", "new-token-of-the-tests"
HANDLER = "import os\n\ndef handler(event):\n    return os.environ['TOKEN']\n"


@pytest.mark.long
async def test_rotated_token_applies_without_build(kn, session, http, tmp_path):
    for name, spec in (("guarded", "http: {public: true, tokenFrom: TOKEN}"), ("consumer", "")):
        (tmp_path / name).mkdir()
        (tmp_path / name / "handler.py").write_text(HANDLER)
        (tmp_path / name / "function.yaml").write_text(f"spec:\n  scaling: {{minReplicas: 1}}\n  {spec}\n")

    async def statuses():
        codes = []
        for token in (OLD, NEW):
            headers = {"Host": host, "Authorization": f"Bearer {token}"}
            async with http.get(session.addresses.gateway, headers=headers) as response:
                codes.append(response.status)
        return codes

    assert "secret set demo/guarded TOKEN" in (await kn("deploy guarded --secret TOKEN", Exit.FAILED)).err
    await kn("describe guarded", Exit.UNKNOWN)
    await kn("secret set guarded TOKEN", keys=OLD.encode())
    host = urlsplit((await kn("deploy guarded --secret TOKEN")).out.strip()).netloc
    await kn("deploy consumer --secret TOKEN=function-demo-guarded/TOKEN")
    assert await statuses() == [200, 401]

    await kn("secret set guarded TOKEN --no-restart", keys=f"{OLD} {NEW}".encode())
    assert await statuses() == [200, 401]
    await kn("restart guarded")
    assert await statuses() == [200, 200]

    restarts = json.loads((await kn("secret set guarded TOKEN -o json", keys=NEW.encode())).out)["restarts"]
    assert {one["name"]: one["result"] for one in restarts} == {
        "demo/guarded": "ready",
        "demo/consumer": "ready",
    }
    assert await statuses() == [401, 200]
    assert NEW in (await kn("invoke consumer {}")).out

    await kn("rollback guarded 1")
    assert await statuses() == [401, 200]
    described = json.loads((await kn("describe guarded -o json")).out)
    assert len({one["build_id"] for one in described["revisions"]}) == 1
    assert described["address_problem"] is None
    await kn("delete guarded consumer --yes")
    await kn("secret rm guarded TOKEN")


@pytest.mark.long
async def test_functions_share_a_secret(kn, tmp_path):
    handler = "import os\n\ndef handler(event):\n    return os.environ.get('SHARED_KEY', 'unset')\n"
    for name in ("left", "right"):
        write_files(
            tmp_path / name, {"handler.py": handler, "function.yaml": "spec: {secrets: [SHARED_KEY]}"}
        )

    async def values():
        return [(await kn(f"invoke {name} {{}}")).out.strip() for name in ("left", "right")]

    assert "secret set --shared SHARED_KEY" in (await kn("deploy left", Exit.FAILED)).err
    await kn("secret set --shared SHARED_KEY", keys=b"first")
    await kn("deploy left right")
    await kn("secret set --shared SHARED_KEY", keys=b"second")
    assert await values() == ["second", "second"]

    await kn("secret set left SHARED_KEY", keys=b"own")
    assert await values() == ["own", "second"]
    assert "used by demo/right," in (await kn("secret rm --shared SHARED_KEY", Exit.USAGE_ERROR)).err

    write_files(tmp_path / "right", {"function.yaml": "spec: {secrets: []}"})
    await kn("deploy right")
    await kn("secret rm --shared SHARED_KEY")
    assert await values() == ["own", "unset"]
    await kn("delete left right --yes")
    await kn("secret rm left SHARED_KEY")


@pytest.mark.long
async def test_value_that_prevents_a_start_is_restored(kn, tmp_path):
    handler = "import os\n\nLIMIT = int(os.environ['LIMIT'])\n\ndef handler(event):\n    return LIMIT\n"
    write_files(tmp_path / "strict", {"handler.py": handler, "function.yaml": "spec: {secrets: [LIMIT]}"})
    await kn("secret set strict LIMIT", keys=b"7")
    await kn("deploy strict")

    failed = await kn("secret set strict LIMIT", Exit.FAILED, keys=b"seven")

    assert "the previous value of LIMIT was restored" in failed.err
    assert (await kn("invoke strict {}")).out.strip() == "7"
    await kn("delete strict --yes")
    await kn("secret rm strict LIMIT")
