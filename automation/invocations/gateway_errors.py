"""Interprets the errors of the proxies in front of a function."""


def was_function_reached(status: int, body: bytes) -> bool:
    """Return whether the request may have reached the function, from the proxy's error text.

    queue-proxy returns 502 with Go's error. Envoy-based gateways return 503 with the reset reason.
    """
    if status == 502:
        return b"connection refused" not in body and b"dial" not in body
    return b"connection termination" in body or b"remote reset" in body
