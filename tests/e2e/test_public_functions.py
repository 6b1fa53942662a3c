"""On the local platform a server of one's own is made public, gets a token, and is public no more."""

import json
from urllib.parse import urlsplit

import pytest

from kn_lambda.errors import Exit
from tests.e2e.test_command_line import kn  # noqa: F401 - a fixture

pytestmark = pytest.mark.asyncio(loop_scope="session")

TOKEN = "a-token-of-the-tests"


async def test_a_function_is_public_as_its_file_says(kn, session, http, tmp_path):  # noqa: F811
    folder = tmp_path / "site"
    folder.mkdir()
    (folder / "requirements.txt").touch()
    (folder / "Procfile").write_text("web: python -m http.server --bind $HOST $PORT\n")

    async def deploy(said, *flags):
        (folder / "function.yaml").write_text(f"spec:\n  http: {said}\n")
        return await kn("deploy", "site", *flags)

    async def status(path="/", **headers):
        async with http.get(session.addresses.gateway + path, headers={"Host": host, **headers}) as answer:
            return answer.status

    url = (await deploy("{public: true}"))[1].strip()
    host = urlsplit(url).netloc
    assert host == f"cli-site.localhost:{urlsplit(session.addresses.gateway).port}"
    assert json.loads((await kn("get", "site", "-o", "json"))[1])["public_url"] == url
    assert [await status(), await status("/_knative-lambda/metrics")] == [200, 403]
    assert await status(**{"Ce-Type": "t", "Connection": "X-Forwarded-For, Host"}) == 403

    ended, _, told = await deploy("{public: true, tokenFrom: TOKEN}", "--env", "TOKEN=short")
    assert (ended, "TOKEN cannot guard the public address" in told) == (Exit.FAILED, True), told
    await deploy("{public: true, tokenFrom: TOKEN}", "--env", f"TOKEN={TOKEN}")
    assert [await status(), await status(Authorization=f"Bearer {TOKEN}")] == [401, 200]

    await deploy("{}")
    assert await status() == 404
    assert (await kn("delete", "site", "--yes"))[0] == Exit.DONE
