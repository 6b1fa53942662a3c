"""The API server's HTTP layer: authenticates, authorises and routes requests.

There are two ports. The platform's own programs use plain HTTP. kubectl and other clients that send
credentials only over TLS use HTTPS with a self-signed certificate. `healthz`, `livez`, `readyz` and `version`
need no authentication. All other paths need a bearer token, even on loopback, because a client with write
access can start processes.

Unlike a real server, it has no anonymous user, impersonation, list chunking, bookmarks or warnings. It
accepts protobuf only for small kinds. exec, attach and port-forward return 501.
"""

import base64
import datetime
import logging

from aiohttp import web

from local.emulator.apiserver import discovery, errors
from local.emulator.apiserver.certificate import self_signed
from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.http_verbs import Verbs, reply, verb_of
from local.emulator.apiserver.kinds import ACCESS_REVIEW, POD, SERVICEACCOUNT
from local.emulator.apiserver.pod_logs import LogSource, PodLogs
from local.emulator.apiserver.rbac import Attributes, denial_reason
from local.emulator.apiserver.requests import Target, read_object
from local.emulator.apiserver.store import Store
from local.emulator.apiserver.tokens import Tokens, User
from local.emulator.http_server import HttpServer
from local.emulator.objects import Json, at, now, timestamp

_log = logging.getLogger(__name__)
_NAME = "knative-lambda-local"
_TOKEN_SECONDS = 3600


class ApiServer(HttpServer):
    """Serves a store over HTTP and HTTPS. The node sets `logs`, which reads the logs of pods.

    `access_log` gets a line for each request.
    """

    def __init__(
        self, store: Store, tokens: Tokens, *, port: int = 0, access_log: logging.Logger | None = None
    ) -> None:
        super().__init__(self._handle, port, handler_cancellation=True, access_log=access_log)
        self._certificate, tls = self_signed(_NAME)
        self._secure = HttpServer(self._handle, tls=tls, handler_cancellation=True, access_log=access_log)
        self._pod_logs = PodLogs()
        self.store = store
        self.tokens = tokens
        self.verbs = Verbs(store)
        self.logs: LogSource | None = None

    def kubeconfig(self) -> Json:
        """Return the administrator's kubeconfig for the HTTPS port."""
        authority = base64.b64encode(self._certificate).decode()
        cluster = {"server": self._secure.url, "certificate-authority-data": authority}
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": _NAME,
            "clusters": [{"name": _NAME, "cluster": cluster}],
            "users": [{"name": _NAME, "user": {"token": self.tokens.admin_token}}],
            "contexts": [
                {"name": _NAME, "context": {"cluster": _NAME, "user": _NAME, "namespace": "default"}}
            ],
        }

    async def start(self) -> None:
        """Listen on both ports."""
        await super().start()
        await self._secure.start()

    async def stop(self) -> None:
        """Close all watches and stop listening."""
        for watch in self.verbs.watches:
            watch.close()
        await self._secure.stop()
        await super().stop()

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        try:
            return await self._route(request)
        except ApiError as error:
            return reply(error.status(), error.code)
        except Exception:
            _log.exception("request failed: %s %s", request.method, request.path)
            return reply(
                ApiError(500, "InternalError", "Internal error occurred: see the server's log").status(), 500
            )

    async def _route(self, request: web.BaseRequest) -> web.StreamResponse:
        path = request.path.rstrip("/")
        if path in ("/healthz", "/livez", "/readyz", "/version"):
            return reply(discovery.VERSION) if path == "/version" else web.Response(text="ok")
        scheme, _, token = request.headers.get("Authorization", "").partition(" ")
        if scheme.lower() != "bearer" or not (user := self.tokens.authenticate(token.strip())):
            raise ApiError(401, "Unauthorized", "Unauthorized")
        if "Impersonate-User" in request.headers:  # ignoring the header would give a wrong result
            raise ApiError(
                501,
                "NotImplemented",
                "the local platform does not support impersonation (--as); use `kubectl create token`",
            )
        if (request.method, path) == ("GET", "/openapi/v2"):
            if "protobuf" in request.headers.get("Accept", ""):
                return web.Response(body=discovery.OPENAPI_V2_PROTOBUF)
            return reply(discovery.OPENAPI_V2)
        if (target := Target.of(path)) is None:
            if request.method != "GET" or path not in discovery.documents():
                raise errors.path_not_found()
            return reply(discovery.documents()[path])
        verb = verb_of(request, target)
        if target.kind is ACCESS_REVIEW:
            return reply(self._review_access(user, await read_object(request)), 201)
        attributes = Attributes(
            verb, target.kind.group, target.kind.plural, target.subresource, target.namespace, target.name
        )
        if reason := denial_reason(self.store, user, attributes):
            raise errors.forbidden(target.kind, target.name, reason)
        return await self._handle_resource(request, target, verb)

    async def _handle_resource(
        self, request: web.BaseRequest, target: Target, verb: str
    ) -> web.StreamResponse:
        kind, namespace, name, subresource = target
        if not subresource or (
            subresource == "status" and kind.status and verb in ("get", "update", "patch")
        ):
            response: web.StreamResponse = await getattr(self.verbs, verb)(request, target)
            return response
        if (kind, subresource, verb) == (SERVICEACCOUNT, "token", "create"):
            return reply(self._create_token(target, await read_object(request)), 201)
        if (kind, subresource, verb) == (POD, "log", "get") and self.logs is not None:
            return await self._pod_logs.send(request, self.store.get(POD, namespace, name), self.logs)
        if kind is POD:
            text = f"the local platform does not support pods/{subresource}; use `kubectl logs`"
            raise ApiError(501, "NotImplemented", text)
        raise errors.path_not_found()

    def _review_access(self, user: User, review: Json) -> Json:
        """Return whether the user may perform an action. Non-resource paths are open to all users."""
        attributes = at(review, "spec.resourceAttributes")
        reason = attributes and denial_reason(
            self.store, user, Attributes(*(attributes.get(name, "") for name in Attributes._fields))
        )
        return review | {"status": {"allowed": not reason, "reason": reason or ""}}

    def _create_token(self, target: Target, request: Json) -> Json:
        """Respond to a TokenRequest with a new token of the service account."""
        self.store.get(SERVICEACCOUNT, target.namespace, target.name)
        seconds = at(request, "spec.expirationSeconds") or _TOKEN_SECONDS
        pod_uid = at(request, "spec.boundObjectRef.uid", "")
        token = self.tokens.mint(target.namespace, target.name, pod_uid, lifetime_seconds=seconds)
        expiry = timestamp(now() + datetime.timedelta(seconds=seconds))
        return request | {"status": {"token": token, "expirationTimestamp": expiry}}
