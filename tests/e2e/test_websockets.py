"""Tests WebSockets through the local platform's gateway."""

import asyncio
import shutil
from urllib.parse import urlsplit

import pytest

from tests.runtimes.toolchains import PARSERS
from tests.support.websocket_client import Rejected, open_websocket, wait_until_closed

pytestmark = pytest.mark.asyncio(loop_scope="session")

TOKEN = "a-token-of-the-tests"


def chat(address, host):
    with pytest.raises(Rejected, match="401"), open_websocket(address, "/", host):
        pass
    headers = {"Authorization": f"Bearer {TOKEN}"}
    with open_websocket(address, "/chat?room=1", host, headers) as client:
        assert (client.recv(), "own=1" in client.headers["set-cookie"]) == ("/chat?room=1", True)
        for text in ("tea", "x" * 1_000_000):
            client.send(text)
            assert client.recv() == text
    with open_websocket(address, "/bye", host, headers) as client:
        assert client.recv() == "/bye"
        wait_until_closed(client)
    with open_websocket(address, "/dropped", host, headers) as client:
        client.recv()
        client.shutdown()


async def test_public_websocket_with_token(kn, session, tmp_path):
    folder = shutil.copytree(PARSERS / "python" / "websocket", tmp_path / "chat")
    (folder / "function.yaml").write_text("spec: {http: {public: true, tokenFrom: TOKEN}}")
    host = urlsplit((await kn(f"deploy chat --env TOKEN={TOKEN}")).out.strip()).netloc
    gateway = urlsplit(session.addresses.gateway)
    await asyncio.to_thread(chat, (gateway.hostname, gateway.port), host)
    await kn.wait_for_output("/dropped…101", "logs chat -o json")
    await kn("delete chat --yes")
