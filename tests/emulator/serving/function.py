"""The test function, which echoes each request. It imports little because it starts often."""

import json
import os
import socket
import sys
import threading
import time


def wait_for(gate):
    while os.path.exists(f"{os.environ['GATES']}/{gate}"):
        time.sleep(0.005)


def serve(connection):
    with connection, connection.makefile("rb") as stream:
        while line := stream.readline():
            method, target, _ = line.decode().split()
            headers = dict(
                header.decode().strip().lower().split(": ") for header in iter(stream.readline, b"\r\n")
            )
            body = stream.read(int(headers.get("content-length", 0)))
            is_chunked = "transfer-encoding" in headers
            while is_chunked and (chunk := stream.read(int(stream.readline(), 16) + 2)[:-2]):
                body += chunk
            if target == "/crash":
                os._exit(3)
            if target == "/cut":
                return connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 500000\r\n\r\nhalf")
            if target == "/stream":
                connection.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nfirst\r\n")
                wait_for("held")
                return connection.sendall(b"4\r\nlast\r\n0\r\n\r\n")
            if target == "/held":
                os.write(1, b"held\n")
                wait_for("held")
            seen = {"target": target, "length": len(body), "pid": os.getpid()}
            seen["version"] = os.environ["VERSION"]
            response = json.dumps(headers | seen).encode() if method != "HEAD" else b""
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(response), response))
    return None


if __name__ == "__main__":
    wait_for("start")
    if os.environ["VERSION"] == "broken" or os.path.exists(f"{os.environ['GATES']}/{os.environ['VERSION']}"):
        sys.exit("cannot import the parser")
    server = socket.create_server((os.environ["HOST"], int(os.environ["PORT"])))
    while True:
        threading.Thread(target=serve, args=[server.accept()[0]]).start()
