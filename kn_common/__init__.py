"""Libraries shared by the engine, the control plane, the monitor, the CLI and the client.

They do not import any other package of this project.
"""
