"""The port in a server's $PORT is reserved, so that no other process on the machine gets it."""

import socket

import pytest

SHELL = 'web: echo "{\\"message\\": \\"assigned\\", \\"port\\": $PORT}"; sleep 600'
GO = """package main

import ("fmt"; "net/http"; "os"; "time")

func main() {
    fmt.Printf(`{"message": "assigned", "port": %s}`+"\\n", os.Getenv("PORT"))
    time.Sleep(time.Hour)
    http.ListenAndServe(":"+os.Getenv("PORT"), nil)
}
"""


@pytest.mark.parametrize("env", [{}, {"KUBERNETES_SERVICE_HOST": "127.0.0.1"}], ids=["dev", "local platform"])
def test_port_is_reserved_before_the_server_listens(launch, language, env):
    if language == "go":
        files, handler = {"main.go": GO, "go.mod": "module shop\n\ngo 1.24\n"}, "web:main.main"
    else:
        files, handler = {"Procfile": SHELL}, "web:Procfile"
    function = launch(files, HANDLER=handler, **env)
    port = function.wait_for_record(message="assigned")["port"]
    with socket.socket() as other, pytest.raises(OSError, match="Address already in use"):
        other.bind(("127.0.0.1", port))
    assert "ready" not in [record["message"] for record in function.records()]
