"""A pytest plugin that prepares this process, and so all that it starts, for any developer's machine."""

import os
from urllib.request import getproxies

from kn_common.loopback import LOOPBACK_HOSTS, exempt_from_proxy
from kn_common.open_files import raise_open_file_limit


def pytest_configure() -> None:
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    if getproxies():  # On macOS, these include the system's proxies, which any such variable turns off.
        os.environ.update(exempt_from_proxy({"NO_PROXY": LOOPBACK_HOSTS, **os.environ}))
    raise_open_file_limit()
