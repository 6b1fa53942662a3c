"""Certificates that the platform's programs show to a real RabbitMQ, beside their passwords."""

import asyncio

import pytest

from automation.dead_letters import rabbitmq
from tests import authority
from tests.rabbitmq.conftest import serving


@pytest.fixture(scope="module")
def strict(tmp_path_factory):
    """A server that refuses clients without a certificate."""
    with serving(tmp_path_factory.mktemp("strict"), client_certificates=True) as server:
        yield server


def login(rabbit, folder, certificates=None):
    """Return how to log in, with the client's certificate of a folder."""
    (folder / "guest").write_text("guest")
    shown = {"certificate_file": "client.crt", "key_file": "client.key"}
    return rabbitmq.Server(
        url=f"amqps://127.0.0.1:{rabbit.tls_port}",
        username_file=folder / "guest",
        password_file=folder / "guest",
        ca_file=rabbit.authority,
        **({name: certificates / file for name, file in shown.items()} if certificates else {}),
    )


async def tried(server):
    """Open a channel, as a refusal comes after the handshake of TLS 1.3."""
    async with await rabbitmq.connect(server) as connection:
        await rabbitmq.open_channel(connection)


def test_client_with_a_certificate_of_the_authority_gets_in(strict, tmp_path):
    asyncio.run(tried(login(strict, tmp_path, strict.authority.parent)))


def test_client_with_a_password_alone_is_refused(strict, tmp_path):
    with pytest.raises(rabbitmq.AMQP_ERRORS):
        asyncio.run(tried(login(strict, tmp_path)))


def test_client_with_a_certificate_of_another_authority_is_refused(strict, tmp_path):
    authority.issue(tmp_path)

    with pytest.raises(rabbitmq.AMQP_ERRORS):
        asyncio.run(tried(login(strict, tmp_path, tmp_path)))
