"""Builds LogQL queries for Loki."""


def lines(namespace: str, pods: str, *labels: str) -> str:
    """Return the query for the log lines of pods whose names match a regular expression.

    `pod` is either a label or structured metadata, as in Grafana's k8s-monitoring chart. The stream selector
    sees only labels, so it also matches the empty string to select streams without that label.
    """
    selected = ", ".join((f'namespace="{namespace}"', *labels, f'pod=~"({pods})?"'))
    return f'{{{selected}}} | pod=~"{pods}"'
