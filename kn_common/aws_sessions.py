"""Creates botocore sessions that share their API models."""

import functools

from botocore.loaders import Loader, create_loader
from botocore.session import Session


def create_session(profile: str | None = None) -> Session:
    """Return a new session."""
    session = Session(profile=profile)
    session.register_component("data_loader", _get_loader(session.get_config_variable("data_path")))
    return session


@functools.cache
def _get_loader(folders: str | None) -> Loader:
    """Return the loader of the API models. They are megabytes of JSON, so a process parses them once."""
    return create_loader(folders)
