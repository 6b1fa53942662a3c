"""The port in a server's $PORT is free but not reserved, so another process on the machine can take it."""

import socket

from tests.runtimes.process import PATIENCE_SECONDS

SHELL = 'web: echo "{\\"message\\": \\"assigned\\", \\"port\\": $PORT}"; sleep 600'
GO = """package main

import ("fmt"; "net/http"; "os"; "time")

func main() {
    fmt.Printf(`{"message": "assigned", "port": %s}`+"\\n", os.Getenv("PORT"))
    time.Sleep(time.Hour)
    http.ListenAndServe(":"+os.Getenv("PORT"), nil)
}
"""


def test_listener_of_another_process_is_not_taken_for_the_server(launch, language):
    if language == "go":
        function = launch({"main.go": GO, "go.mod": "module shop\n\ngo 1.24\n"}, HANDLER="web:main.main")
    else:
        function = launch({"Procfile": SHELL}, HANDLER="web:Procfile")
    with socket.create_server(("127.0.0.1", function.wait_for_record(message="assigned")["port"])) as other:
        other.settimeout(PATIENCE_SECONDS)
        for _ in range(3):  # A wrapper that accepts a listener connects to it at most twice.
            other.accept()[0].close()
    assert "ready" not in [record["message"] for record in function.records()]
