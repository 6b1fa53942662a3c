"""Reads the monitor's settings from the variables that `kn_common.monitor_variables` declares."""

from collections import ChainMap
from collections.abc import Mapping
from dataclasses import dataclass

from kn_common.monitor_variables import Build, MonitorVariables, Rules, ScanSettings
from kn_common.variables import VariableReader, variable_name


class InvalidSettings(Exception):
    """Invalid environment variables. The message lists all of them."""


@dataclass(frozen=True, kw_only=True)
class Settings(MonitorVariables):
    """The build to watch, and the Broker."""

    build: Build
    rules: Rules
    scan: ScanSettings | None = None
    """None if scanning is disabled."""


def settings_from(environ: Mapping[str, str]) -> Settings:
    """Read the settings. Raises InvalidSettings with all errors."""
    api_url = variable_name(MonitorVariables, "api_url")
    reader = VariableReader(ChainMap({api_url: environ.get(api_url) or api_server_url(environ)}, environ))  # type: ignore[arg-type]
    rules, scan = Rules(**reader.values(Rules)), reader.values(ScanSettings, required=())
    build = Build(**reader.values(Build))
    values = {"pushed_image": build.image_uri} | reader.values(MonitorVariables)
    _check(reader)
    return Settings(
        **values, build=build, rules=rules, scan=ScanSettings(**scan) if "folder" in scan else None
    )


def build_from(environ: Mapping[str, str]) -> Build:
    """Read only the build's fields. Raises InvalidSettings with all errors."""
    reader = VariableReader(environ)
    values = reader.values(Build)
    _check(reader)
    return Build(**values)


def api_server_url(environ: Mapping[str, str]) -> str:
    """Return the API server's URL from the kubelet's variables, or "" if they are not set."""
    host, port = environ.get("KUBERNETES_SERVICE_HOST", ""), environ.get("KUBERNETES_SERVICE_PORT", "443")
    if not host:
        return ""
    return f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"


def _check(reader: VariableReader) -> None:
    if reader.problems:
        raise InvalidSettings("; ".join(reader.problems))
