"""Calls AWS through boto3 clients that all threads share, and translates their errors.

boto3 is imported on the first call, so that processes without AWS resources do not load it.
"""

import contextlib
import threading
from collections.abc import Callable, Collection, Iterator
from typing import Any, Final

from engine.aws.config import Settings
from engine.aws.credentials import core_session
from engine.aws.retries import PROPAGATION_SECONDS, Backoff, request_retries
from engine.provider import OutcomeUnknown, ProviderError

Json = dict[str, Any]

_CONNECT_SECONDS, _READ_SECONDS = 10, 60
_MAX_CONNECTIONS: Final = 32
_ACCESS_DENIED_CODES = frozenset(("AccessDenied", "AccessDeniedException", "UnauthorizedOperation", "403"))
_INVALID_CREDENTIALS_CODES = frozenset(
    (
        "InvalidClientTokenId",
        "UnrecognizedClientException",
        "InvalidAccessKeyId",
        "ExpiredToken",
        "ExpiredTokenException",
        "SignatureDoesNotMatch",
    )
)


class ServiceError(ProviderError):
    """An AWS service rejected a request.

    `code` and `message` come from the service. `status` is the HTTP status.
    """

    def __init__(self, service: str, operation: str, code: str, message: str, status: int) -> None:
        super().__init__(
            f"{service}:{operation} failed with {code} (HTTP {status}): {message}{_remedy(code)}"
        )
        self.code = code
        self.message = message
        self.status = status


class Session:
    """The clients of one configuration, by service and region. Thread-safe."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self._lock = threading.RLock()
        self._core: Any = None
        self._boto: Any = None
        self._clients: dict[tuple[str, str], Any] = {}
        self._identity: Json | None = None

    @property
    def region(self) -> str:
        """The provider's region. Raises ProviderError if there is none."""
        region = self.settings.region or self._session().region_name
        if not region:
            raise ProviderError(
                "no AWS region is configured; set aws:region in the stack's configuration, or AWS_REGION"
            )
        return str(region)

    def client(self, service: str, region: str) -> Any:
        """Return the client of a service in a region. Clients are cached."""
        with self._lock:
            if (service, region) not in self._clients:
                self._clients[service, region] = self._new_client(service, region)
            return self._clients[service, region]

    def identity(self) -> Json:
        """Return the caller's `Account`, `Arn` and `UserId`. Requested only once."""
        with self._lock:
            if self._identity is None:
                region = self.settings.sts_region or self.region
                with _translate_errors("sts", "get_caller_identity"):
                    self._identity = dict(self.client("sts", region).get_caller_identity())
            return self._identity

    def partition(self, region: str) -> Any:
        """Return botocore's data of the region's partition: `partition`, `dnsSuffix`, `regions`."""
        name = self._session().get_partition_for_region(region)
        partitions = self._core.get_data("endpoints")["partitions"]
        return next(item for item in partitions if item["partition"] == name)

    def close(self) -> None:
        """Close all connections."""
        with self._lock:
            clients, self._clients = list(self._clients.values()), {}
        for client in clients:
            client.close()

    def _session(self) -> Any:
        with self._lock:
            if self._boto is None:
                import boto3

                with _translate_errors("credentials", "load"):
                    self._core = core_session(self.settings)
                    region = self.settings.region or None
                    self._boto = boto3.Session(botocore_session=self._core, region_name=region)
            return self._boto

    def _new_client(self, service: str, region: str) -> Any:
        settings = self.settings
        return self._session().client(
            service,
            region_name=region,
            endpoint_url=settings.endpoint(service),
            verify=False if settings.insecure else settings.custom_ca_bundle or None,
            config=client_config(settings),
        )


def client_config(settings: Settings) -> Any:
    """Return botocore's client configuration for these settings."""
    from botocore.config import Config

    style = {"addressing_style": "path"} if settings.s3_use_path_style else {}
    return Config(
        retries=request_retries(settings),
        connect_timeout=_CONNECT_SECONDS,
        read_timeout=_READ_SECONDS,
        max_pool_connections=_MAX_CONNECTIONS,
        use_fips_endpoint=settings.use_fips_endpoint or None,
        use_dualstack_endpoint=settings.use_dualstack_endpoint or None,
        s3=style,
    )


class Aws:
    """Calls to services in one region, with a deadline (in seconds of `time.monotonic`)."""

    def __init__(self, session: Session, region: str, deadline: float) -> None:
        self.session = session
        self.region = region
        self._deadline = deadline

    @property
    def partition(self) -> str:
        """The region's partition: `aws`, `aws-cn`, `aws-us-gov`."""
        return str(self.session.partition(self.region)["partition"])

    @property
    def dns_suffix(self) -> str:
        """The region's DNS suffix, usually `amazonaws.com`."""
        return str(self.session.partition(self.region)["dnsSuffix"])

    def call(self, service: str, operation: str, **parameters: Any) -> Json:
        """Send a request and return the response.

        Raises ServiceError if the service rejects it, and OutcomeUnknown if no response arrives.
        """
        with _translate_errors(service, operation):
            client = self.session.client(service, self.region)
            return dict(getattr(client, operation)(**parameters))

    def find(self, service: str, operation: str, gone: Collection[str], **parameters: Any) -> Json | None:
        """Send a request. Returns None if it fails with one of the codes in `gone`."""
        try:
            return self.call(service, operation, **parameters)
        except ServiceError as error:
            if error.code in gone:
                return None
            raise

    def pages(self, service: str, operation: str, key: str, **parameters: Any) -> Iterator[Any]:
        """Yield the items under `key` from all pages."""
        with _translate_errors(service, operation):
            client = self.session.client(service, self.region)
            for page in client.get_paginator(operation).paginate(**parameters):
                yield from page.get(key, ())

    def retry(
        self,
        action: Callable[[], Any],
        is_transient: Callable[[ServiceError], bool],
        seconds: float = PROPAGATION_SECONDS,
    ) -> Any:
        """Retry the action while it fails with a transient error.

        AWS is eventually consistent, so a new resource may be invisible for a few seconds.
        """
        backoff = Backoff(seconds, self._deadline)
        while True:
            try:
                return action()
            except ServiceError as error:
                if not is_transient(error) or not backoff.pause():
                    raise

    def wait(self, condition: Callable[[], Any], seconds: float) -> Any:
        """Poll until the condition returns a true value or `seconds` pass. Return its last value."""
        backoff = Backoff(seconds, self._deadline)
        while not (result := condition()) and backoff.pause():
            pass
        return result


@contextlib.contextmanager
def _translate_errors(service: str, operation: str) -> Iterator[None]:
    """Convert botocore errors to engine errors."""
    from botocore.exceptions import BotoCoreError, ClientError, HTTPClientError
    from botocore.parsers import ResponseParserError

    try:
        yield
    except ClientError as error:
        raise _service_error(service, operation, error) from error
    except (HTTPClientError, ResponseParserError) as error:
        # The request may have taken effect.
        raise OutcomeUnknown(f"{service}:{operation} returned no valid response: {error}") from error
    except BotoCoreError as error:
        raise ProviderError(
            f"{service}:{operation} was not sent: {error}{_credentials_remedy(error)}"
        ) from error


def _service_error(service: str, operation: str, error: Any) -> ServiceError:
    response = error.response
    details = response.get("Error", {})
    status = response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
    code = str(details.get("Code") or "Unknown").removeprefix("AWS.SimpleQueueService.")
    return ServiceError(service, operation, code, str(details.get("Message") or ""), status)


def _remedy(code: str) -> str:
    if code in _ACCESS_DENIED_CODES:
        return "; grant this action to the identity that the provider uses (aws:profile, aws:accessKey, ...)"
    if code in _INVALID_CREDENTIALS_CODES:
        return (
            "; the credentials are invalid or have expired: renew them, or set aws:profile or aws:accessKey"
        )
    return ""


def _credentials_remedy(error: Exception) -> str:
    from botocore.exceptions import NoCredentialsError, PartialCredentialsError

    if isinstance(error, NoCredentialsError | PartialCredentialsError):
        return (
            "; set aws:profile, or aws:accessKey and aws:secretKey, or AWS_ACCESS_KEY_ID and "
            "AWS_SECRET_ACCESS_KEY"
        )
    return ""
