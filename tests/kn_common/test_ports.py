"""Tests port reservations, with the sockets of Linux and with those of other systems."""

import socket
import sys

import pytest

from kn_common import ports
from kn_common.ports import LOCALHOST, reserve_port, reserve_unbound_port
from tests.support.loopback import own_address

only_linux = pytest.mark.skipif(sys.platform != "linux", reason="it depends on how Linux shares ports")


@pytest.fixture(params=[pytest.param(True, marks=only_linux), False], ids=["linux", "other"])
def system(request, monkeypatch):
    monkeypatch.setattr(ports, "_IS_LINUX", request.param)


def serve_once(host, port):
    """Accept a connection and close it first, which leaves it in TIME_WAIT."""
    with socket.create_server((host, port)) as server, socket.create_connection((LOCALHOST, port)) as client:
        server.accept()[0].close()
        assert client.recv(1) == b""


@pytest.mark.parametrize("host", [LOCALHOST, ""])
def test_server_can_restart_and_clients_are_refused_meanwhile(system, host):
    with reserve_port() as port:
        for _ in range(2):
            with pytest.raises(ConnectionRefusedError):
                socket.create_connection((LOCALHOST, port))
            serve_once(host, port)


def test_reserved_port_is_in_use_for_the_kernel(system):
    with reserve_port() as port, socket.socket() as other, pytest.raises(OSError, match="in use"):
        other.bind((LOCALHOST, port))


def test_rejects_port_of_a_running_server(system):
    with (
        socket.create_server((LOCALHOST, 0)) as server,
        pytest.raises(OSError, match="in use"),
        reserve_port(server.getsockname()[1]),
    ):
        pass


@only_linux
def test_selected_port_is_held_on_all_addresses():
    with reserve_port() as port, socket.socket() as other, pytest.raises(OSError, match="in use"):
        other.bind(("127.0.0.2", port))


def test_rejects_second_reservation_of_a_preferred_port(system):
    with socket.socket() as keeper:  # Other programs must not get the port meanwhile.
        keeper.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        keeper.bind(("", 0))
        with reserve_port(port := keeper.getsockname()[1]), pytest.raises(OSError, match="ddress"):
            reserve_port(port).__enter__()


def test_unbound_port_is_not_chosen_twice(monkeypatch):
    with reserve_unbound_port() as first:
        monkeypatch.setattr(ports.random, "sample", lambda *_: [first])
        with pytest.raises(OSError, match="no free TCP port"), reserve_unbound_port():
            pass


@only_linux
def test_rejects_second_reservation_without_disturbing_the_first():
    with reserve_port() as port:
        with pytest.raises(OSError, match="Cannot assign"), reserve_port(port):
            pass
        serve_once(LOCALHOST, port)


def test_released_port_can_be_reserved_at_once(system):
    with socket.socket() as keeper:  # Other programs must not get the port between the reservations.
        keeper.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        keeper.bind(("", 0))
        for _ in range(2):
            with reserve_port(keeper.getsockname()[1]) as port:
                serve_once(LOCALHOST, port)


def test_servers_with_own_addresses_can_ask_for_the_same_port():
    with (
        own_address(19090) as (first, (first_port,)),
        own_address(19090) as (second, (second_port,)),
        socket.create_server((first, first_port)),
        socket.create_server((second, second_port)),
    ):
        assert (first, first_port) != (second, second_port)
