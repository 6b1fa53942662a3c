"""Libraries that the engine, the control plane and the CLI share. They import nothing else of ours."""
