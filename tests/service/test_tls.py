"""HTTPS beside HTTP, by certificates that are really checked."""

import asyncio
import contextlib
import shutil
import ssl

import httpx
import pytest

from service.http_settings import TlsSettings, read_http
from service.server import Certificate, CertificateUnusable, Server
from service.variables import Variables
from tests.authority import issue


@contextlib.asynccontextmanager
async def serving(app, folder, **ports):
    """Run a server on two free ports and on `ports`, by their variables."""
    files = {"TLS_CERT_FILE": str(folder / "tls.crt"), "TLS_KEY_FILE": str(folder / "tls.key")}
    variables = Variables({"PORT": "0", "TLS_PORT": "0", **files, **ports})
    server = Server(app, read_http(variables, "local"))
    assert not variables.problems
    running = asyncio.create_task(server.serve())
    try:
        while len(getattr(server, "servers", ())) != 2 + len(ports):
            assert not running.done()
            await asyncio.sleep(0.01)
        yield server
    finally:
        server.should_exit = True
        await running


async def health(address, folder):
    """Return the status of /health as a client sees it that trusts this authority only."""
    trust = ssl.create_default_context(cafile=folder / "ca.crt")
    async with httpx.AsyncClient(verify=trust, trust_env=False) as client:
        return (await client.get(f"{address}/health")).status_code


async def test_http_and_https_are_served_and_logged(client, automation, logged, tmp_path):
    issue(tmp_path)
    async with serving(client.app, tmp_path) as server:
        (line,) = logged("listening")
        assert [line["address"], line["secure_address"]] == server.addresses
        assert [address.partition(":")[0] for address in server.addresses] == ["http", "https"]
        assert [await health(address, tmp_path) for address in server.addresses] == [200, 200]

    assert automation.closed_with


async def test_a_renewed_certificate_is_served_once_it_is_whole(client, tmp_path_factory):
    issue(old := tmp_path_factory.mktemp("old"))
    issue(new := tmp_path_factory.mktemp("new"))
    async with serving(client.app, old) as server:
        for change, believed, other in [
            (lambda: None, old, new),
            (lambda: shutil.copy(new / "tls.key", old), old, new),
            ((old / "tls.crt").unlink, old, new),
            (lambda: shutil.copy(new / "tls.crt", old), new, old),
        ]:
            change()
            assert await health(server.addresses[1], believed) == 200
            with pytest.raises(httpx.ConnectError, match="CERTIFICATE_VERIFY_FAILED"):
                await health(server.addresses[1], other)


def test_old_protocols_and_a_key_of_another_certificate_are_refused(tmp_path):
    issue(tmp_path)
    files = TlsSettings(port=0, certificate=tmp_path / "tls.crt", key=tmp_path / "tls.key")
    assert Certificate(files).context.minimum_version is ssl.TLSVersion.TLSv1_2

    files.key.write_text("x")
    with pytest.raises(CertificateUnusable, match="belong together"):
        Certificate(files)
