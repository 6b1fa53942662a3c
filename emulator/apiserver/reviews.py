"""Objects that are only posted: questions of who one is, and what somebody may do."""

from dataclasses import dataclass

from aiohttp import web

from emulator.apiserver import errors
from emulator.apiserver.errors import bad_request
from emulator.apiserver.interfaces import Server
from emulator.apiserver.objects import Object
from emulator.apiserver.rbac import OPEN_TO_ALL, Attributes, denial, is_allowed
from emulator.apiserver.replies import json_reply
from emulator.apiserver.requests import read_body
from emulator.apiserver.tokens import User


@dataclass(frozen=True)
class Review:
    """A kind of review."""

    group: str
    kind: str
    plural: str
    version: str = "v1"


_AUTHORIZATION, _AUTHENTICATION = "authorization.k8s.io", "authentication.k8s.io"
REVIEWS = (
    Review(_AUTHENTICATION, "SelfSubjectReview", "selfsubjectreviews"),
    Review(_AUTHORIZATION, "SelfSubjectAccessReview", "selfsubjectaccessreviews"),
    Review(_AUTHORIZATION, "SubjectAccessReview", "subjectaccessreviews"),
)


def find(path: str) -> Review | None:
    """Return the review for a path; None if there is none."""
    parts = path.strip("/").split("/")
    for review in REVIEWS:
        if parts[:3] == ["apis", review.group, review.version] and parts[-1] == review.plural:
            return review
    return None


async def answer(server: Server, user: User, request: web.BaseRequest, review: Review) -> web.Response:
    """Return a posted review with its status."""
    body = read_body(await request.read(), request.headers.get("Content-Type", ""))
    if not isinstance(body, dict):
        raise bad_request(f"a {review.kind} must be a JSON object")
    if review.plural not in OPEN_TO_ALL:
        attributes = Attributes(verb="create", group=review.group, resource=review.plural)
        if not is_allowed(server.store, user, attributes):
            text = f"{review.plural}.{review.group} is forbidden: {denial(user, attributes)}"
            raise errors.ApiError(403, "Forbidden", text, {"group": review.group, "kind": review.plural})
    status = _status(server, user, review, body.get("spec") or {})
    head = {"kind": review.kind, "apiVersion": f"{review.group}/{review.version}"}
    metadata = body.get("metadata") or {"creationTimestamp": None}
    return json_reply(
        {**head, "metadata": metadata, "spec": body.get("spec") or {}, "status": status}, status=201
    )


def _status(server: Server, user: User, review: Review, spec: Object) -> Object:
    if review.kind == "SelfSubjectReview":
        return {"userInfo": {"username": user.name, "groups": list(user.groups)}}
    if spec.get("resourceAttributes") is None:
        return {"allowed": True}  # other paths are open to all users
    asked = user if review.kind == "SelfSubjectAccessReview" else _named_user(spec)
    attributes = _attributes(spec["resourceAttributes"])
    if is_allowed(server.store, asked, attributes):
        return {"allowed": True, "reason": f'RBAC: allowed for "{asked.name}"'}
    return {"allowed": False, "reason": denial(asked, attributes)}


def _named_user(spec: Object) -> User:
    return User(str(spec.get("user", "")), tuple(spec.get("groups") or ()))


def _attributes(wanted: Object) -> Attributes:
    resource = wanted.get("resource", "")
    if wanted.get("subresource"):
        resource += f"/{wanted['subresource']}"
    return Attributes(
        verb=wanted.get("verb", ""),
        group=wanted.get("group", ""),
        resource=resource,
        namespace=wanted.get("namespace", ""),
        name=wanted.get("name", ""),
    )
