"""Tests public functions and their tokens on the local platform."""

import json
from urllib.parse import urlsplit

import pytest

from kn_lambda.errors import Exit
from local.emulator.images import ImageStore

pytestmark = pytest.mark.asyncio(loop_scope="session")

TOKEN = "a-token-of-the-tests"


@pytest.mark.long
async def test_public_access_follows_function_yaml(kn, session, http, tmp_path):
    folder = tmp_path / "site"
    folder.mkdir()
    (folder / "requirements.txt").touch()
    (folder / "Procfile").write_text("web: python -m http.server --bind $HOST $PORT\n")

    async def deploy(http_spec, flags="", status=Exit.DONE):
        (folder / "function.yaml").write_text(f"spec:\n  http: {http_spec}\n")
        return await kn(f"deploy site {flags}", status)

    async def status(path="/", **headers):
        async with http.get(session.addresses.gateway + path, headers={"Host": host, **headers}) as response:
            return response.status

    url = (await deploy("{public: true}"))[1].strip()
    host = urlsplit(url).netloc
    assert host == f"demo-site.localhost:{urlsplit(session.addresses.gateway).port}"
    assert json.loads((await kn("describe site -o json"))[1])["public_url"] == url
    assert [await status(), await status("/_knative-lambda/metrics")] == [200, 403]
    assert await status(**{"Ce-Type": "t", "Connection": "X-Forwarded-For, Host"}) == 403

    stderr = (await deploy("{public: true, tokenFrom: TOKEN}", "--env TOKEN=short", Exit.FAILED)).err
    assert "TOKEN is not a valid secret for the public URL" in stderr
    await deploy("{public: true, tokenFrom: TOKEN}", f"--env TOKEN={TOKEN} --canary 30")
    assert {await status() for _ in range(20)} == {401}
    assert await status(**{"K-Kubelet-Probe": "x"}) == 401
    assert await status(Authorization=f"Bearer {TOKEN}") == 200

    assert "this rollback widens access" in (await kn("rollback site")).err
    assert await status() == 200

    await deploy("{}")
    assert await status() == 404
    await kn("delete site --yes")


OWN_SERVER = """
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Page(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

ThreadingHTTPServer((os.environ.get("HOST", ""), int(os.environ["PORT"])), Page).serve_forever()
"""
DOCKERFILE = 'FROM python:3.11-slim\nWORKDIR /app\nCOPY server.py .\nUSER 1000\nCMD ["python", "server.py"]\n'


@pytest.mark.long
async def test_only_wrapped_image_gets_public_traffic(kn, session, http, tmp_path):
    async def image_of(name, files):
        (folder := tmp_path / name).mkdir()
        for path, text in files.items():
            (folder / path).write_text(text)
        await kn(f"deploy {name}")
        built = json.loads((await kn(f"describe {name} -o json"))[1])["revisions"][0]["image_uri"]
        private = f"{built.partition('/')[0]}/knative-lambda-tenants-local/demo/{name}:1"
        ImageStore(session.data / "images").tag(private, built.partition("@")[2])
        return private

    async def publish(image, status):
        spec = {"env": {"TOKEN": TOKEN}, "http": {"public": True, "tokenFrom": "TOKEN"}}
        (tmp_path / "published").mkdir(exist_ok=True)
        (tmp_path / "published" / "function.yaml").write_text(json.dumps({"spec": spec}))
        return await kn(f"deploy published --image {image}", status)

    async def anonymous_status():
        host = f"demo-published.localhost:{urlsplit(session.addresses.gateway).port}"
        async with http.get(session.addresses.gateway, headers={"Host": host}) as response:
            return response.status

    bare = await image_of("bare", {"server.py": OWN_SERVER, "Dockerfile": DOCKERFILE})
    wrapped = await image_of("wrapped", {"parser.py": "def handler(event):\n    return {}\n"})

    assert "got 200 instead of 401" in (await publish(bare, Exit.FAILED)).err
    assert await anonymous_status() == 404
    await publish(wrapped, Exit.DONE)
    assert await anonymous_status() == 401
    assert "got 200 instead of 401" in (await publish(bare, Exit.FAILED)).err
    assert await anonymous_status() == 401
    await kn("delete bare wrapped published --yes")
