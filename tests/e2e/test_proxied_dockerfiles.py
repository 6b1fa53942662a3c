"""A Dockerfile's server behind the proxy on the local platform."""

import json
from urllib.parse import urlsplit

import pytest

from kn_lambda.errors import Exit
from tests.e2e.test_public_functions import DOCKERFILE, OWN_SERVER, TOKEN
from tests.support.on_the_path import needs

pytestmark = [
    pytest.mark.asyncio(loop_scope="session"),
    pytest.mark.long,
    needs("go"),
]


async def test_server_in_a_dockerfile_is_public_with_a_token(kn, session, http, tmp_path):
    (folder := tmp_path / "proxied").mkdir()
    (folder / "Dockerfile").write_text(DOCKERFILE)
    (folder / "server.py").write_text(OWN_SERVER)
    (folder / "function.yaml").write_text("spec:\n  http: {public: true, tokenFrom: TOKEN}\n")
    rejected = await kn(f"deploy proxied --env TOKEN={TOKEN}", Exit.USAGE_ERROR)
    assert "set spec.runtime.protocol to http or lambda" in rejected.err

    with (folder / "function.yaml").open("a") as file:
        file.write("  runtime: {protocol: http}\n")
    host = urlsplit((await kn(f"deploy proxied --env TOKEN={TOKEN}")).out.strip()).netloc

    async def status(**headers):
        async with http.get(session.addresses.gateway, headers={"Host": host, **headers}) as response:
            return response.status

    assert [await status(), await status(Authorization=f"Bearer {TOKEN}")] == [401, 200]
    await kn.wait_for_output("GET /", "runs ls proxied --all")
    assert json.loads((await kn("describe proxied -o json")).out)["revisions"][0]["protocol"] == "http"
    await kn("delete proxied --yes")


@pytest.mark.parametrize("language", ["java", "rust"])
async def test_deploy_names_the_way_to_run_a_dockerfile_that_cannot_be_built(language, kn):
    await kn(f"init in-{language} --language {language}")

    assert "kn-lambda dev --run COMMAND" in (await kn(f"deploy in-{language}", Exit.FAILED)).err
    await kn(f"delete in-{language} --yes")
