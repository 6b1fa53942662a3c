"""Libraries shared by the engine, the control plane, the monitor and the CLI.

They do not import any other package of this project.
"""
