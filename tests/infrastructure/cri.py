"""Checks whether a container runtime serves the Container Runtime Interface (CRI).

containerd accepts connections before its CRI plugin is initialized, and the kubelet exits if its first CRI
call fails. This module makes the same gRPC call. It writes the HTTP/2 frames itself, to need no gRPC library.
"""

import socket
from pathlib import Path

_DATA, _HEADERS, _RESET, _SETTINGS, _GO_AWAY = 0, 1, 3, 4, 7
_END_STREAM, _END_HEADERS = 1, 4
_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_EMPTY_MESSAGE = bytes(5)
_REQUEST_HEADERS = {
    b":method": b"POST",
    b":scheme": b"http",
    b":path": b"/runtime.v1.RuntimeService/Version",
    b":authority": b"localhost",
    b"content-type": b"application/grpc",
    b"te": b"trailers",
}


def is_ready(socket_path: Path) -> bool:
    """Return whether the runtime responds to the Version call. Raises OSError if it does not listen."""
    headers = b"".join(
        bytes([0, len(name)]) + name + bytes([len(value)]) + value for name, value in _REQUEST_HEADERS.items()
    )
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(5)
        connection.connect(str(socket_path))
        connection.sendall(
            _PREFACE
            + _encode_frame(_SETTINGS, 0, 0, b"")
            + _encode_frame(_HEADERS, _END_HEADERS, 1, headers)
            + _encode_frame(_DATA, _END_STREAM, 1, _EMPTY_MESSAGE)
        )
        with connection.makefile("rb") as response:
            while len(header := response.read(9)) == 9:
                kind, flags = header[3], header[4]
                if kind == _DATA:  # a failed call has only headers
                    return True
                if kind in (_RESET, _GO_AWAY) or (kind == _HEADERS and flags & _END_STREAM):
                    break
                response.read(int.from_bytes(header[:3]))
    return False


def _encode_frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload
