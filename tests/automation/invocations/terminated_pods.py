"""Pods whose function container has terminated, as the API server reports them."""


def terminated_pod(
    code=1, message="", *, at="2026-01-31T12:00:00Z", where="lastState", reason="Error", **metadata
):
    ended = {"terminated": {"exitCode": code, "reason": reason, "finishedAt": at, "message": message}}
    status = {"name": "function", "state": {"running": {}}, "lastState": {}, where: ended}
    proxy = {"name": "queue-proxy", "state": {"running": {}}, "lastState": {}}
    limits = {"limits": {"memory": "512Mi"}}
    return {
        "metadata": metadata,
        "spec": {"containers": [{"name": "queue-proxy"}, {"name": "function", "resources": limits}]},
        "status": {"containerStatuses": [proxy, status]},
    }
