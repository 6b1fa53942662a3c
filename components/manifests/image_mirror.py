"""Points image references to a registry that mirrors them."""


def mirrored(image: str, mirror: str) -> str:
    """Return the image's reference in the mirror, which replaces its registry. An empty mirror keeps it."""
    if not mirror:
        return image
    host, separator, path = image.partition("/")
    if not separator:
        return f"{mirror}/library/{image}"
    has_registry = "." in host or ":" in host or host == "localhost"
    return f"{mirror}/{path if has_registry else image}"
