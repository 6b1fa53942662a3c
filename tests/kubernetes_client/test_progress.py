"""Tests progress reports from provider calls."""

from kn_common.kubernetes_client import progress


def test_report_without_listener_does_nothing() -> None:
    progress.report("nobody hears this")
