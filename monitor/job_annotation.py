"""Annotates the pod's Job with its image: `python -m monitor.job_annotation JOB DIGEST_FILE`.

The build of the control plane's image reports its result this way, because no Broker exists yet.
"""

import contextlib
import os
import sys
import time
from pathlib import Path

from kn_common.architecture import OWN_ARCHITECTURE
from kn_common.monitor_variables import ARCHITECTURE_ANNOTATION, DIGEST_ANNOTATION, MonitorVariables
from kn_common.variables import VariableReader
from monitor.kubernetes import ApiUnavailable, annotate_job
from monitor.settings import api_server_url

_RETRY_SECONDS = (1, 2, 4, 8, 15)


def main(job: str, digest_file: str) -> None:
    """Annotate the Job. Raises ApiUnavailable after half a minute of failures."""
    api = VariableReader(os.environ).values(MonitorVariables, "pod_namespace", "token_file", "ca_file")

    def annotate() -> None:
        annotate_job(
            api_server_url(os.environ),
            {
                DIGEST_ANNOTATION: Path(digest_file).read_text().strip(),
                ARCHITECTURE_ANNOTATION: OWN_ARCHITECTURE,
            },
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
