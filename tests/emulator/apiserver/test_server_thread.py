"""Tests that the API server of the tests leaves no socket open, which would fail an unrelated test."""

import base64
import contextlib
import gc
import http.client
import ssl

from tests.emulator.apiserver.server_thread import local_server


def test_closes_the_connection_of_a_tls_client_that_does_not_read(recwarn):
    with contextlib.ExitStack() as clients, local_server() as running:
        cluster = running.server.kubeconfig()["clusters"][0]["cluster"]
        tls = ssl.create_default_context(
            cadata=base64.b64decode(cluster["certificate-authority-data"]).decode()
        )
        client = http.client.HTTPSConnection(cluster["server"].removeprefix("https://"), context=tls)
        clients.callback(client.close)
        client.request("GET", "/healthz")
        assert client.getresponse().read() == b"ok"

    del running
    gc.collect()

    assert [str(warning.message) for warning in recwarn] == []
