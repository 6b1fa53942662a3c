"""Runs the control plane of another checkout on this checkout's local platform."""

from pathlib import Path

from local.processes import Session


def use_control_plane(session: Session, root: Path) -> None:
    """Select the checkout for the next start of a session's control plane."""
    # Without PYTHONSAFEPATH, Python would import the release in the working directory.
    variables = {"PYTHONPATH": str(root), "PYTHONSAFEPATH": "1"}
    session.service_environment = {**session.service_environment, **variables}
    has_own_program = (root / "local" / "control_plane.py").exists()
    session.service_module = "local.control_plane" if has_own_program else "service"
