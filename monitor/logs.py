"""JSON logs on standard output, one object per line, with the build's ids."""

import json
import logging
import sys
import time
from typing import Any

from kn_common.monitor_variables import Build

_STANDARD = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}


class JsonFormatter(logging.Formatter):
    """Formats a record as one line of JSON. Values of `extra` become fields."""

    def __init__(self, build: Build | None) -> None:
        super().__init__()
        self._ids = _ids(build) if build else {}

    def format(self, record: logging.LogRecord) -> str:
        """Return the line without a line break."""
        created = time.gmtime(record.created)
        fields: dict[str, Any] = {
            "ts": f"{time.strftime('%Y-%m-%dT%H:%M:%S', created)}.{int(record.msecs):03d}Z",
            "level": record.levelname.lower(),
            "caller": record.name,
            "msg": record.getMessage(),
            **self._ids,
        }
        fields |= {name: value for name, value in vars(record).items() if name not in _STANDARD}
        if record.exc_info:
            fields["stack"] = self.formatException(record.exc_info)
        return json.dumps(fields, default=str, separators=(",", ":"))


def configure(build: Build | None) -> None:
    """Log to standard output at level INFO and above. `build` is None if it is unknown."""
    handler = logging.StreamHandler(sys.stdout)
    handler.setFormatter(JsonFormatter(build))
    logging.basicConfig(level=logging.INFO, handlers=[handler], force=True)


def _ids(build: Build) -> dict[str, str]:
    return {
        "correlation_id": build.correlation_id,
        "third_party_id": build.third_party_id,
        "parser_id": build.parser_id,
        "job_name": build.job_name,
        "build_id": build.build_id,
    }
