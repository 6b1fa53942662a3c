"""Tests client certificates against a real RabbitMQ."""

import asyncio

import pytest

from automation.dead_letters import rabbitmq_connections
from tests.rabbitmq.conftest import serving
from tests.support import certificate_authority


@pytest.fixture(scope="module")
def strict(tmp_path_factory):
    """A server that rejects clients without a certificate."""
    with serving(tmp_path_factory.mktemp("strict"), client_certificates=True) as server:
        yield server


def login(rabbit, folder, certificates=None):
    """Return how to log in, with the client's certificate of a folder."""
    (folder / "guest").write_text("guest")
    files = {"certificate_file": "client.crt", "key_file": "client.key"}
    return rabbitmq_connections.Server(
        url=f"amqps://{rabbit.host}:{rabbit.tls_port}",
        username_file=folder / "guest",
        password_file=folder / "guest",
        ca_file=rabbit.authority,
        **({name: certificates / file for name, file in files.items()} if certificates else {}),
    )


async def try_connect(server):
    """Open a channel, because with TLS 1.3 the rejection comes after the handshake."""
    async with await rabbitmq_connections.connect(server) as connection:
        await rabbitmq_connections.open_channel(connection)


def test_accepts_certificate_from_ca(strict, tmp_path):
    asyncio.run(try_connect(login(strict, tmp_path, strict.authority.parent)))


def test_rejects_client_without_certificate(strict, tmp_path):
    with pytest.raises(rabbitmq_connections.AMQP_ERRORS):
        asyncio.run(try_connect(login(strict, tmp_path)))


def test_rejects_certificate_from_other_ca(strict, tmp_path):
    certificate_authority.issue(tmp_path)

    with pytest.raises(rabbitmq_connections.AMQP_ERRORS):
        asyncio.run(try_connect(login(strict, tmp_path, tmp_path)))
