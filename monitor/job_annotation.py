"""Writes a file's text into an annotation of the pod's Job: `python -m monitor.job_annotation JOB KEY FILE`.

The build of the control plane's image reports its digest this way, because no Broker exists yet.
"""

import contextlib
import os
import sys
import time
from pathlib import Path

from kn_common.monitor_variables import MonitorVariables
from kn_common.variables import VariableReader
from monitor.kubernetes import ApiUnavailable, annotate_job
from monitor.settings import api_server_url

_RETRY_SECONDS = (1, 2, 4, 8, 15)


def main(job: str, key: str, file: str) -> None:
    """Annotate the Job. Raises ApiUnavailable after half a minute of failures."""
    api = VariableReader(os.environ).values(MonitorVariables, "pod_namespace", "token_file", "ca_file")

    def annotate() -> None:
        annotate_job(
            api_server_url(os.environ),
            {key: Path(file).read_text().strip()},
            namespace=api["pod_namespace"],
            name=job,
            token_file=api.get("token_file", ""),
            ca_file=api.get("ca_file", ""),
        )

    for seconds in _RETRY_SECONDS:
        with contextlib.suppress(ApiUnavailable):
            return annotate()
        time.sleep(seconds)
    return annotate()


if __name__ == "__main__":
    main(*sys.argv[1:])
