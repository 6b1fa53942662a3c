"""On the local platform a server of one's own is made public, gets a token, and is public no more."""

import json
from urllib.parse import urlsplit

import pytest

from kn_lambda.errors import Exit

pytestmark = pytest.mark.asyncio(loop_scope="session")

TOKEN = "a-token-of-the-tests"


@pytest.mark.long
async def test_a_function_is_public_as_its_file_says(kn, session, http, tmp_path):
    folder = tmp_path / "site"
    folder.mkdir()
    (folder / "requirements.txt").touch()
    (folder / "Procfile").write_text("web: python -m http.server --bind $HOST $PORT\n")

    async def deploy(said, flags="", status=Exit.DONE):
        (folder / "function.yaml").write_text(f"spec:\n  http: {said}\n")
        return await kn(f"deploy site {flags}", status)

    async def status(path="/", **headers):
        async with http.get(session.addresses.gateway + path, headers={"Host": host, **headers}) as answer:
            return answer.status

    url = (await deploy("{public: true}"))[1].strip()
    host = urlsplit(url).netloc
    assert host == f"demo-site.localhost:{urlsplit(session.addresses.gateway).port}"
    assert json.loads((await kn("get site -o json"))[1])["public_url"] == url
    assert [await status(), await status("/_knative-lambda/metrics")] == [200, 403]
    assert await status(**{"Ce-Type": "t", "Connection": "X-Forwarded-For, Host"}) == 403

    told = (await deploy("{public: true, tokenFrom: TOKEN}", "--env TOKEN=short", Exit.FAILED)).err
    assert "TOKEN cannot guard the public address" in told
    await deploy("{public: true, tokenFrom: TOKEN}", f"--env TOKEN={TOKEN}")
    assert [await status(), await status(Authorization=f"Bearer {TOKEN}")] == [401, 200]

    await deploy("{}")
    assert await status() == 404
    await kn("delete site --yes")
