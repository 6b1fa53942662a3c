"""The AWS provider of the standalone engine, for package `aws`, based on boto3.

boto3 is imported by the first call to AWS, not by this module.
"""

import functools
import threading

from engine.aws.client import Session
from engine.aws.config import Settings
from engine.aws.provider import AwsProvider
from engine.provider import Provider

__all__ = ["AwsProvider", "AwsProviders", "provider_factory"]


class AwsProviders:
    """Creates provider instances that share sessions. A `ProviderFactory`.

    Each distinct configuration has one session with its clients and connections, for all instances and
    threads. Keep one object for the life of the process.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._sessions: dict[Settings, Session] = {}

    def __call__(self) -> AwsProvider:
        """Return an unconfigured provider."""
        return AwsProvider(self._session_for)

    def close(self) -> None:
        """Close all connections. Existing instances open new ones when they are used."""
        with self._lock:
            sessions, self._sessions = list(self._sessions.values()), {}
        for session in sessions:
            session.close()

    def _session_for(self, settings: Settings) -> Session:
        with self._lock:
            if settings not in self._sessions:
                self._sessions[settings] = Session(settings)
            return self._sessions[settings]


@functools.cache
def _shared_providers() -> AwsProviders:
    return AwsProviders()


def provider_factory() -> Provider:
    """Return an unconfigured provider. Its sessions are shared by the process and never closed."""
    return _shared_providers()()
